package fsmtest

import (
	"context"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/schema"
)

// Log applies what is proposed at once. Several goroutines may use it.
type Log struct {
	Machine *fsm.Machine
	t       testing.TB

	mu         sync.Mutex
	sequencer  Sequencer
	rejectHook func(items []command.Item) error
	// prepareHook is asked for each entry, as by the proposer; nil is not.
	prepareHook PrepareFunc
}

// Open returns a log on a new state machine in dir, which ends with stop. In a bubble
// stop must be called before the test ends.
func Open(t testing.TB, dir string) (l *Log, stop func()) {
	t.Helper()
	m, stop := StartMachine(t, dir)
	l = &Log{Machine: m, t: t, sequencer: Sequencer{Term: 1}}
	l.MustApply(&command.Migrate{ToVersion: schema.NewestSupportedVersion}, &command.Init{ClusterID: "test"})
	return l, stop
}

// RunInVirtualTime runs a test in a bubble of virtual time.
func RunInVirtualTime(t *testing.T, f func(t *testing.T, l *Log)) {
	t.Helper()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		l, stop := Open(t, dir)
		defer stop() // also when f ends the test
		f(t, l)
	})
}

// SetRejectHook has f asked before anything is applied; nil ends that.
func (l *Log) SetRejectHook(f func(items []command.Item) error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rejectHook = f
}

// SetPrepareHook has f asked for each entry, as the proposer does; nil ends that.
func (l *Log) SetPrepareHook(f PrepareFunc) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.prepareHook = f
}

// Propose is a leader.Propose.
func (l *Log) Propose(ctx context.Context, items ...command.Item) ([]command.Result, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.rejectHook != nil {
		if err := l.rejectHook(items); err != nil {
			return nil, err
		}
	}
	return l.sequencer.Apply(l.t, l.Machine, l.prepareHook, items)
}

// MustApply has commands applied, each of which must succeed.
func (l *Log) MustApply(commands ...command.Command) []command.Result {
	l.t.Helper()
	return MustPropose(l.t, l.Propose, commands...)
}

// Backup writes a backup of the current state and returns its path.
func (l *Log) Backup() string {
	l.t.Helper()
	path := filepath.Join(l.t.TempDir(), "backup.db")
	if _, err := l.Machine.Backup(l.t.Context(), path, time.Now(), "test"); err != nil {
		l.t.Fatal(err)
	}
	return path
}

// Restore replaces the state with a backup and consumes the file. Stop all services first, as a
// leader does.
func (l *Log) Restore(path string) {
	l.t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sequencer.LastIndex++
	if _, err := l.Machine.InstallSnapshot(l.t.Context(), path, fsm.SnapshotMarker{Index: l.sequencer.LastIndex, Term: 1}); err != nil {
		l.t.Fatal(err)
	}
}

// StartLeaderService has a service lead until stop is called; it must not fail.
func (l *Log) StartLeaderService(lead func(ctx context.Context, term uint64) error) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background()) //nolint:usetesting // stopped before the machine
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := lead(ctx, 1); err != nil {
			l.t.Errorf("lead: %v", err)
		}
	}()
	return sync.OnceFunc(func() {
		cancel()
		<-done
	})
}
