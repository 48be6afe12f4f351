//go:build linux

package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
)

// diskHangTimeout is how long the suite waits for another node to take over when the leader's disk
// hangs. A node exits after a write has hung for 5 s. The remaining time is a margin for a busy
// machine.
const diskHangTimeout = 12 * time.Second

func diskFaults() []fault {
	return []fault{
		{name: "slow-disk", baseDuration: 1500 * time.Millisecond, needsOwnDisk: true, inject: func(ctx context.Context, h *harness, r *rand.Rand, duration time.Duration) error {
			n := h.nodes[r.IntN(len(h.nodes))]
			for end := time.Now().Add(duration); time.Now().Before(end) && ctx.Err() == nil; {
				if err := n.disk.freeze(); err != nil {
					return err
				}
				ctxutil.Sleep(ctx, 150*time.Millisecond)
				if err := n.disk.thaw(); err != nil {
					return err
				}
				ctxutil.Sleep(ctx, 20*time.Millisecond)
			}
			return nil
		}},
		{name: "hung-disk", baseDuration: time.Second, needsOwnDisk: true, inject: hangDisk},
		{name: "full-disk", baseDuration: time.Second, needsOwnDisk: true, inject: fillDisk},
		{name: "power", baseDuration: 500 * time.Millisecond, needsOwnDisk: true, inject: func(ctx context.Context, h *harness, r *rand.Rand, duration time.Duration) error {
			defer ctxutil.Sleep(ctx, duration)
			return h.cutPower(r, h.nodes[r.IntN(len(h.nodes))])
		}},
		{name: "power-all", baseDuration: 500 * time.Millisecond, needsOwnDisk: true, inject: func(ctx context.Context, h *harness, _ *rand.Rand, duration time.Duration) error {
			defer ctxutil.Sleep(ctx, duration)
			return h.cutPower(nil, h.nodes...)
		}},
		powerDuringWriteFault("power-write", false),
		powerDuringWriteFault("power-all-write", true),
		powerAfterCommitFault("power-leader-commit", true),
		powerAfterCommitFault("power-follower-commit", false),
		{name: "damage-log", baseDuration: time.Second, minNodes: 3, inject: corruptFileFault("raft/raft.db")},
		{name: "damage-database", baseDuration: time.Second, minNodes: 3, inject: corruptFileFault("db/gen-*/state.db")},
		{name: "damage-wal", baseDuration: time.Second, minNodes: 3, inject: corruptFileFault("db/gen-*/state.db-wal")},
	}
}

// hangDisk freezes the leader's disk until another node becomes the leader. The old leader must
// exit. If it kept sending heartbeats, it could remain the leader even though it cannot write.
func hangDisk(ctx context.Context, h *harness, _ *rand.Rand, duration time.Duration) error {
	n, err := h.waitForLeader(ctx)
	if err != nil {
		return err
	}
	before, err := h.cluster.fetchStatus(ctx, n)
	if err != nil {
		return err
	}
	n.allowExit()
	if err := n.disk.freeze(); err != nil {
		return err
	}
	defer func() { _ = n.disk.thaw() }()
	if len(h.nodes) == 1 {
		ctxutil.Sleep(ctx, diskHangTimeout)
	} else {
		// Another node must take over while the disk is still frozen.
		taken := false
		for end := time.Now().Add(diskHangTimeout); time.Now().Before(end) && ctx.Err() == nil && !taken; ctxutil.Sleep(ctx, 50*time.Millisecond) {
			l := h.cluster.findLeader(ctx)
			if l != nil && l != n {
				st, err := h.cluster.fetchStatus(ctx, l)
				taken = err == nil && st.Term > before.Term
			}
		}
		if !taken && ctx.Err() == nil {
			h.violations.add(7, "the disk of leader %s hung for %s, but no other node took over", n.name, diskHangTimeout)
		}
		ctxutil.Sleep(ctx, duration)
	}
	if err := n.disk.thaw(); err != nil {
		return err
	}
	return awaitExitAfterHang(ctx, h, n)
}

// awaitExitAfterHang waits for a node to exit after its disk hung, and checks that the node logged
// the cause.
//
// It is not a violation if the node keeps running. The hang may have blocked the whole process, for
// example through a page fault in a memory-mapped file. A blocked node sends no heartbeats, so
// another node takes over even though it does not exit.
func awaitExitAfterHang(ctx context.Context, h *harness, n *node) error {
	select {
	case <-n.process().Exited:
	case <-time.After(3 * time.Second):
		h.logf("  %s was blocked and is still running", n.name)
		n.mu.Lock()
		n.exitAllowed = false
		n.mu.Unlock()
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if !strings.Contains(lastLines(n.logFile, 12), "disk") {
		h.violations.add(0, "%s exited after its disk hung but did not log the cause; its log ends with: %s", n.name, lastLines(n.logFile, 4))
	}
	return nil
}

// fillDisk fills a node's disk until the node exits, and then frees the space.
func fillDisk(ctx context.Context, h *harness, r *rand.Rand, duration time.Duration) error {
	n := h.nodes[r.IntN(len(h.nodes))]
	n.allowExit()
	if len(h.nodes) == 1 {
		from := job.TimeOf(time.Now())
		defer func() { h.fullDiskPeriods = append(h.fullDiskPeriods, [2]job.Time{from, job.TimeOf(time.Now())}) }()
	}
	if err := n.disk.fill(); err != nil {
		return err
	}
	defer func() { _ = n.disk.removeFiller() }()
	// The node is not required to exit, because its files may contain enough unused space for it to
	// keep running for a while.
	select {
	case <-n.process().Exited:
		if text := lastLines(n.logFile, 12); !strings.Contains(text, "full") && !strings.Contains(text, "space") {
			h.violations.add(0, "%s exited on a full disk but did not log the cause; its log ends with: %s", n.name, lastLines(n.logFile, 4))
		}
	case <-time.After(duration + 6*time.Second):
		h.logf("  %s still had unused space in its files", n.name)
		h.killNode(n)
	case <-ctx.Done():
	}
	return nil
}

// cutPower simulates a simultaneous power loss on the given nodes. It kills their processes and
// discards their unsynced writes. If tear is not nil, it selects unsynced pages that survive.
func (ha *harness) cutPower(tear *rand.Rand, nodes ...*node) error {
	for _, n := range nodes {
		n.allowExit()
		_ = n.process().Signal(syscall.SIGKILL)
	}
	for _, n := range nodes {
		<-n.process().Exited
		if err := n.disk.loseUnsyncedWrites(tear); err != nil {
			return err
		}
	}
	return nil
}

// corruptFileFault returns a fault that stops a follower and corrupts one of its files. The
// follower must then either fail to start or recover its data from the other nodes. If it fails to
// start, the fault replaces it with a new, empty node.
func corruptFileFault(pattern string) func(context.Context, *harness, *rand.Rand, time.Duration) error {
	return func(ctx context.Context, h *harness, r *rand.Rand, _ time.Duration) error {
		n, err := h.randomFollower(ctx, r)
		if err != nil {
			return err
		}
		st, err := h.cluster.fetchStatus(ctx, n)
		if err != nil {
			return err
		}
		h.killNode(n)
		files, err := filepath.Glob(filepath.Join(n.dataDir(), pattern))
		if err != nil || len(files) == 0 {
			h.logf("  %s has no %s", n.name, pattern)
			return err
		}
		file := files[len(files)-1]
		if err := n.markLog(corruptedMarker); err != nil {
			return err
		}
		description, err := corruptFile(file, r)
		if err != nil {
			return err
		}
		h.logf("  %s: %s in %s", n.name, description, filepath.Base(file))
		if err := h.startNode(n); err != nil {
			return err
		}
		n.allowExit()
		if err := h.cluster.waitReady(ctx, n, time.Minute); err == nil {
			h.logf("  %s started despite the corruption", n.name)
			return h.checkEqualAfterCorruption(ctx, n, st.Node, description)
		}
		if n.process().alive() {
			return fmt.Errorf("%s neither recovered nor exited: %s", n.name, lastLines(n.logFile, 2))
		}
		h.logf("  %s failed to start: %s", n.name, lastLines(n.logFile, 1))
		return h.replaceNode(ctx, n, st.Node)
	}
}

const bitFlipDescription = "one bit flipped"

// corruptFile truncates a file, flips one bit, or overwrites part of it with random bytes. It
// returns a description of the damage.
func corruptFile(file string, r *rand.Rand) (string, error) {
	info, err := os.Stat(file)
	if err != nil {
		return "", err
	}
	size := info.Size()
	if size == 0 {
		return "no damage", nil
	}
	method := r.IntN(3)
	if method == 0 {
		to := r.Int64N(size)
		return fmt.Sprintf("truncated to %d of %d bytes", to, size), os.Truncate(file, to)
	}
	f, err := os.OpenFile(file, os.O_RDWR, 0)
	if err != nil {
		return "", err
	}
	defer f.Close()
	if method == 1 {
		one := make([]byte, 1)
		at := r.Int64N(size)
		if _, err := f.ReadAt(one, at); err != nil {
			return "", err
		}
		one[0] ^= 1 << r.IntN(8)
		_, err = f.WriteAt(one, at)
		return fmt.Sprintf(bitFlipDescription+" at offset %d of %d", at, size), err
	}
	garbage := make([]byte, min(size, 16<<10))
	for i := range garbage {
		garbage[i] = byte(r.Uint32())
	}
	at := r.Int64N(size - int64(len(garbage)) + 1)
	_, err = f.WriteAt(garbage, at)
	return fmt.Sprintf("%d random bytes at offset %d of %d", len(garbage), at, size), err
}
