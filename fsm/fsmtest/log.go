package fsmtest

import (
	"context"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/schema"
)

// Log applies what is proposed at once. Several goroutines may use it.
type Log struct {
	Machine *fsm.Machine
	t       testing.TB

	mu         sync.Mutex
	index      uint64
	now        job.Time
	rejectHook func(items []command.Item) error
	// prepareHook is asked for each entry, as by the proposer; nil is not.
	prepareHook func(items []command.Item) func([]command.Result, error)
}

// Open returns a log on a new state machine in dir, which ends with stop. In a bubble
// stop must be called before the test ends.
func Open(t testing.TB, dir string) (l *Log, stop func()) {
	t.Helper()
	m, err := fsm.Open(t.Context(), fsm.Config{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	l = &Log{Machine: m, t: t}
	ctx, cancel := context.WithCancel(context.Background()) //nolint:usetesting // ends before the machine is closed
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := m.Run(ctx); err != nil {
			t.Error(err)
		}
	})
	l.MustApply(&command.Migrate{To: schema.Newest}, &command.Init{ClusterID: "test"})
	return l, func() {
		cancel()
		wg.Wait()
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	}
}

// RunInBubble runs a test in a bubble of virtual time.
func RunInBubble(t *testing.T, f func(t *testing.T, l *Log)) {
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
func (l *Log) SetPrepareHook(f func(items []command.Item) func([]command.Result, error)) {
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
	done := func([]command.Result, error) {}
	if l.prepareHook != nil {
		done = l.prepareHook(items)
	}
	l.index++
	l.now = max(l.now, job.TimeOf(time.Now()))
	e := command.Entry{Time: l.now, Version: "test", Items: items}
	data, err := e.Append(nil)
	if err != nil {
		return nil, err
	}
	results, err := l.Machine.Apply([]fsm.Entry{{Index: l.index, Term: 1, Data: data}})
	if err != nil {
		l.t.Error(err)
		return nil, err
	}
	done(results[0], nil)
	return results[0], nil
}

// MustApply has commands applied, each of which must succeed.
func (l *Log) MustApply(commands ...command.Command) []command.Result {
	l.t.Helper()
	items := make([]command.Item, len(commands))
	for i, c := range commands {
		items[i].Command = c
	}
	results, err := l.Propose(l.t.Context(), items...)
	if err != nil {
		l.t.Fatal(err)
	}
	for i, r := range results {
		if r.Err != nil {
			l.t.Fatalf("%T: %v", commands[i], r.Err)
		}
	}
	return results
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
	l.index++
	if _, err := l.Machine.Install(l.t.Context(), path, fsm.SnapshotMarker{Index: l.index, Term: 1}); err != nil {
		l.t.Fatal(err)
	}
}

// StartService has a service lead until stop is called; it must not fail.
func (l *Log) StartService(lead func(ctx context.Context, term uint64) error) (stop func()) {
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
