package integrity

import (
	"bufio"
	"context"
	"crypto/sha256"
	"slices"
	"sync"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/notify"
)

// maxVerifications is how many verifications are remembered.
const maxVerifications = 8

// Verifier runs verifications and keeps the most recent ones. The zero value is ready to use.
type Verifier struct {
	mu            sync.Mutex
	verifications []*Verification    // oldest first
	started       notify.Broadcaster // list has grown
}

// Verification is the result of hashing and checking a database. Read its fields only after Done is
// closed.
type Verification struct {
	index     uint64
	Done      chan struct{} // closed when sum or err is there
	Sum       []byte
	Err       error
	Anomalies job.AnomalyReport
	cancel    context.CancelFunc
}

// Stop cancels the running verifications and waits for them.
func (h *Verifier) Stop() {
	h.mu.Lock()
	list := slices.Clone(h.verifications)
	h.mu.Unlock()
	for _, x := range list {
		x.cancel()
		<-x.Done
	}
}

// Find returns the verification at a log index, or nil.
func (h *Verifier) Find(index uint64) *Verification {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, x := range h.verifications {
		if x.index == index {
			return x
		}
	}
	return nil
}

// Start verifies db as of the log index that it has just been flushed to. It hashes and checks the
// rows in the background, in a read transaction, so apply may continue.
//
// finish is called with the outcome, and returns the error to store in the Verification.
func (h *Verifier) Start(db *database.DB, index uint64, finish func(context.Context, job.AnomalyReport, error) error) error {
	sum := sha256.New()
	w := &rowHasher{w: bufio.NewWriterSize(sum, 64<<10)}
	ctx, cancel := context.WithCancel(context.Background())
	tx, err := db.BeginSnapshot(ctx)
	if err != nil {
		cancel()
		return err
	}
	x := &Verification{index: index, Done: make(chan struct{}), cancel: cancel}
	h.mu.Lock()
	if len(h.verifications) == maxVerifications {
		h.verifications[0].cancel()
		h.verifications = h.verifications[1:]
	}
	h.verifications = append(h.verifications, x)
	h.mu.Unlock()
	h.started.Broadcast()
	go func() {
		defer close(x.Done)
		defer cancel()
		defer tx.Close()
		err := w.hashAll(ctx, tx)
		if err == nil {
			err = database.IntegrityCheck(ctx, tx, db.Path)
		}
		if err == nil {
			x.Anomalies, err = Check(ctx, tx, index)
		}
		if x.Err = finish(ctx, x.Anomalies, database.ExplainError(db.Path, err)); x.Err == nil {
			x.Sum = sum.Sum(nil)
		}
	}()
	return nil
}

// NextStarted returns a channel that is closed when the next verification starts.
func (h *Verifier) NextStarted() <-chan struct{} { return h.started.Wait() }
