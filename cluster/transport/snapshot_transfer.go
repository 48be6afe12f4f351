package transport

import (
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/internal/obs"
)

// errSnapshotInterrupted is the error of a snapshot transfer that was aborted by shutdown.
var errSnapshotInterrupted = errors.New("the node is shutting down")

// progressLogInterval is how often the progress of a snapshot transfer is logged.
const progressLogInterval = 3 * time.Second

// snapshotTransfer tracks the progress of a snapshot that is being sent or received.
type snapshotTransfer struct {
	log        *slog.Logger
	outbound   bool // true when sending, false when receiving
	totalBytes int64
	start      time.Time

	transferredBytes     atomic.Int64 // includes the encoded request
	lastProgressUnixNano atomic.Int64 // when transferredBytes last changed
	lastLoggedAt         time.Time    // only used by the goroutine that calls addBytes
	completionLogged     bool         // only used by the goroutine that calls addBytes

	mu          sync.Mutex
	conn        closer // nil until attachConn is called
	interrupted bool
}

// newSnapshotTransfer starts tracking a snapshot of size bytes. node is the recipient, or "" for an
// inbound snapshot.
func newSnapshotTransfer(t *Transport, node string, size int64) *snapshotTransfer {
	now := time.Now()
	transfer := &snapshotTransfer{log: t.log, outbound: node != "", totalBytes: size, start: now, lastLoggedAt: now}
	if transfer.outbound {
		transfer.log = transfer.log.With(obs.PeerNode(node))
	}
	transfer.lastProgressUnixNano.Store(now.UnixNano())
	return transfer
}

// addBytes records n transferred bytes and logs the progress. Only one goroutine may call it.
func (t *snapshotTransfer) addBytes(n int) {
	if n == 0 {
		return
	}
	now := time.Now()
	t.transferredBytes.Add(int64(n))
	t.lastProgressUnixNano.Store(now.UnixNano())
	switch {
	case t.isComplete():
		t.logCompletion()
	case now.Sub(t.lastLoggedAt) >= progressLogInterval:
		t.lastLoggedAt = now
		progress := slog.String("progress", obs.FormatBytes(t.progressBytes())+" of "+obs.FormatBytes(t.totalBytes))
		if t.outbound {
			t.log.Info("sending snapshot", progress)
		} else {
			t.log.Info("receiving snapshot", progress)
		}
	}
}

// logCompletion logs that all bytes have been transferred. Calls after the first do nothing.
func (t *snapshotTransfer) logCompletion() {
	if t.completionLogged {
		return
	}
	t.completionLogged = true
	took := time.Since(t.start)
	if t.outbound {
		t.log.Info("snapshot sent; waiting for the node to install it", obs.Bytes(t.totalBytes), obs.Elapsed(took))
	} else {
		t.log.Info("snapshot received; installing it", obs.Bytes(t.totalBytes), obs.Elapsed(took))
	}
}

// progressBytes returns the number of bytes transferred so far. The raw count also includes the
// encoded request that precedes the snapshot, so the result is capped at totalBytes.
func (t *snapshotTransfer) progressBytes() int64 { return min(t.transferredBytes.Load(), t.totalBytes) }

func (t *snapshotTransfer) isComplete() bool { return t.transferredBytes.Load() >= t.totalBytes }

// attachConn sets the connection that the interrupt method will close. It returns false if the
// transfer was already interrupted.
func (t *snapshotTransfer) attachConn(c closer) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.conn = c
	return !t.interrupted
}

// interrupt aborts the transfer by closing its connection.
func (t *snapshotTransfer) interrupt() {
	t.mu.Lock()
	c := t.conn
	t.interrupted = true
	t.mu.Unlock()
	if c != nil {
		go func() { _ = c.Close() }() // asynchronous, because the caller holds locks that Close needs
	}
}

// failureCause returns errSnapshotInterrupted if the transfer failed after an interrupt, and err
// otherwise.
func (t *snapshotTransfer) failureCause(err error) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err != nil && t.interrupted {
		return errSnapshotInterrupted
	}
	return err
}
