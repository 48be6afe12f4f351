package integrity

import (
	"context"
	"slices"
	"sync"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/notify"
)

// maxVerificationsKept is the number of recent verifications that a Verifier keeps.
const maxVerificationsKept = 8

// Verifier hashes and checks a database in the background, and keeps the most recent results. The
// zero value is ready to use.
type Verifier struct {
	mu            sync.Mutex
	verifications []*Verification    // oldest first
	startSignal   notify.Broadcaster // broadcast when a verification starts
}

// Verification is the result of hashing and checking a database. Read its fields only after Done is
// closed.
type Verification struct {
	logIndex  uint64
	Done      chan struct{} // closed when StateHash or Err is set
	StateHash []byte
	Err       error
	Anomalies job.AnomalyReport
	cancel    context.CancelFunc
}

// Stop cancels the running verifications and waits for them.
func (v *Verifier) Stop() {
	v.mu.Lock()
	verifications := slices.Clone(v.verifications)
	v.mu.Unlock()

	for _, verification := range verifications {
		verification.cancel()
		<-verification.Done
	}
}

// Find returns the verification at the given log index, or nil if there is none.
func (v *Verifier) Find(index uint64) *Verification {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, x := range v.verifications {
		if x.logIndex == index {
			return x
		}
	}
	return nil
}

// Start starts verifying db. The caller must have just flushed db up to the given log index. The
// rows are hashed and checked in the background. That work uses a read transaction, so the state
// machine can keep applying entries.
//
// When the work ends, the finish function receives the anomalies and any error. The error that
// finish returns is stored in Verification.Err.
func (v *Verifier) Start(db *database.DB, index uint64, finish func(context.Context, job.AnomalyReport, error) error) error {
	ctx, cancel := context.WithCancel(context.Background())
	tx, err := db.BeginSnapshot(ctx)
	if err != nil {
		cancel()
		return err
	}

	verification := &Verification{logIndex: index, Done: make(chan struct{}), cancel: cancel}
	v.mu.Lock()
	if len(v.verifications) == maxVerificationsKept {
		v.verifications[0].cancel()
		v.verifications = v.verifications[1:]
	}
	v.verifications = append(v.verifications, verification)
	v.mu.Unlock()
	v.startSignal.Broadcast()

	go func() {
		defer close(verification.Done)
		defer cancel()
		defer tx.Close()

		var hash []byte
		err := database.IntegrityCheck(ctx, tx, db.Path)
		if err == nil {
			err = CheckStructure(ctx, tx, db.Migrations())
		}
		if err == nil {
			hash, err = StateHash(ctx, tx)
		}
		if err == nil {
			verification.Anomalies, err = Check(ctx, tx, index)
		}

		verification.Err = finish(ctx, verification.Anomalies, database.ExplainError(db.Path, err))
		if verification.Err == nil {
			verification.StateHash = hash
		}
	}()
	return nil
}

// NextStartSignal returns a channel that is closed when the next verification starts.
func (v *Verifier) NextStartSignal() <-chan struct{} { return v.startSignal.WaitChan() }
