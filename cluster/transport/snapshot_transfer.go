package transport

import (
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/internal/obs"
)

// errSnapshotInterrupted is what becomes of sending or receiving a database when the node
// stops.
var errSnapshotInterrupted = errors.New("the node stops")

// progressLogInterval is how often the log tells how far a database has come.
const progressLogInterval = 3 * time.Second

// snapshotTransfer is how far a database has come on its way to or from another node.
type snapshotTransfer struct {
	log        *slog.Logger
	outbound   bool // false: it comes
	totalBytes int64
	start      time.Time

	transferredBytes     atomic.Int64 // bytes, with those of the request
	lastProgressUnixNano atomic.Int64 // when transferredBytes last changed
	lastLoggedAt         time.Time    // only used by the goroutine that calls addBytes
	completionLogged     bool         // logged that all is there; likewise

	mu          sync.Mutex
	conn        closer // nil until it is there
	interrupted bool
}

// newSnapshotTransfer begins to follow a database; node is where it goes, "" when it comes.
func newSnapshotTransfer(t *Transport, node string, size int64) *snapshotTransfer {
	now := time.Now()
	transfer := &snapshotTransfer{log: t.log, outbound: node != "", totalBytes: size, start: now, lastLoggedAt: now}
	if transfer.outbound {
		transfer.log = transfer.log.With(obs.PeerNode(node))
	}
	transfer.lastProgressUnixNano.Store(now.UnixNano())
	return transfer
}

// addBytes counts bytes. Only one goroutine may call it.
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
			t.log.Info("sending the database", progress)
		} else {
			t.log.Info("receiving the database", progress)
		}
	}
}

// logCompletion tells once that all of it is there, or sent.
func (t *snapshotTransfer) logCompletion() {
	if t.completionLogged {
		return
	}
	t.completionLogged = true
	took := time.Since(t.start)
	if t.outbound {
		t.log.Info("the database is sent, now it is installed there", obs.Bytes(t.totalBytes), obs.Elapsed(took))
	} else {
		t.log.Info("the database is here, now it is installed", obs.Bytes(t.totalBytes), obs.Elapsed(took))
	}
}

// progressBytes is how much has come, or gone. What the request itself takes is not worth
// subtracting.
func (t *snapshotTransfer) progressBytes() int64 { return min(t.transferredBytes.Load(), t.totalBytes) }

func (t *snapshotTransfer) isComplete() bool { return t.transferredBytes.Load() >= t.totalBytes }

// attachConn says over which connection it goes. False means that it was interrupted before.
func (t *snapshotTransfer) attachConn(c closer) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.conn = c
	return !t.interrupted
}

// interrupt ends it.
func (t *snapshotTransfer) interrupt() {
	t.mu.Lock()
	c := t.conn
	t.interrupted = true
	t.mu.Unlock()
	if c != nil {
		go func() { _ = c.Close() }() // the caller holds locks that Close needs
	}
}

// failureCause returns why it has failed: an interruption, or what it looked like.
func (t *snapshotTransfer) failureCause(err error) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err != nil && t.interrupted {
		return errSnapshotInterrupted
	}
	return err
}
