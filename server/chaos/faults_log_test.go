//go:build linux

package chaos

import (
	"bytes"
	"context"
	"math/rand/v2"
	"os"
	"sync"
	"time"

	"github.com/orrery-io/orrery/internal/shared/ctxutil"
)

// logPipe carries a node's output to its log file, as a log collector would.
type logPipe struct {
	writeEnd     *os.File
	copyFinished chan struct{} // closed when all output is in the file

	mu       sync.Mutex
	resumeCh chan struct{} // nil unless the reader is stalled
}

// newLogPipe starts copying to file, and closes file when it is done.
func newLogPipe(file *os.File) (*logPipe, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	p := &logPipe{writeEnd: w, copyFinished: make(chan struct{})}
	go func() {
		defer close(p.copyFinished)
		defer file.Close()
		defer r.Close()
		buf := make([]byte, 32<<10)
		for {
			n, err := r.Read(buf)
			if err != nil {
				return
			}
			_, _ = file.Write(bytes.ReplaceAll(buf[:n], []byte{0}, nil))
			p.mu.Lock()
			resumed := p.resumeCh
			p.mu.Unlock()
			if resumed != nil {
				<-resumed
			}
		}
	}()
	return p, nil
}

// stall stops reading from the pipe and fills it with zero bytes, so that the node's next write
// blocks. The zero bytes are not copied to the log file.
func (p *logPipe) stall() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.resumeCh = make(chan struct{})
	go func() { _, _ = p.writeEnd.Write(make([]byte, 2<<20)) }() // more than a pipe holds
}

func (p *logPipe) resume() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.resumeCh != nil {
		close(p.resumeCh)
		p.resumeCh = nil
	}
}

// close waits until all of the process's output has been copied to the log file. Call it after the
// process has exited.
func (p *logPipe) close() {
	p.resume()
	_ = p.writeEnd.Close()
	<-p.copyFinished
}

func logFaults() []fault {
	return []fault{{name: "blocked-log", baseDuration: 2 * time.Second, minNodes: 3, inject: blockLogs}}
}

// blockLogs stops reading the log output of every node. It also isolates a follower, so that Raft
// produces log messages. The cluster must keep accepting jobs, and the leader must still stop on
// SIGTERM.
func blockLogs(ctx context.Context, h *harness, r *rand.Rand, duration time.Duration) error {
	follower, err := h.randomFollower(ctx, r)
	if err != nil {
		return err
	}
	for _, n := range h.nodes {
		output := n.process().logPipe
		output.stall()
		defer output.resume()
	}
	h.net.block(linksBetween([]string{follower.name}, h.otherNodeNames(follower))...)
	ctxutil.Sleep(ctx, duration)
	if _, err := h.submitProbeUntilAcked(ctx, maxUnavailability); err != nil && ctx.Err() == nil {
		h.violations.add(7, "no job could be submitted while the logs were blocked: %v", err)
	}
	h.net.heal()
	ctxutil.Sleep(ctx, duration)
	// The follower may need a snapshot. Until it has caught up, there is no quorum without the leader.
	if err := h.cluster.waitReady(ctx, follower, 30*time.Second); err != nil {
		return err
	}
	leader, err := h.waitForLeader(ctx)
	if err != nil {
		return err
	}
	h.stopUnderLoad(ctx, leader)
	return nil
}
