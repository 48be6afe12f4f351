package fsmtest

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/integrity"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// StartMachine opens a state machine in dir and runs it until stop is called. A new database
// starts with the newest schema.
func StartMachine(t testing.TB, dir string) (m *fsm.Machine, stop func()) {
	t.Helper()
	CreateMigratedDatabase(t, dir)
	m, err := fsm.Open(t.Context(), fsm.Config{Dir: dir})
	testenv.NoError(t, err)

	ctx, cancel := context.WithCancel(context.Background()) //nolint:usetesting // ends before the machine is closed
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := m.Run(ctx); err != nil {
			t.Error(err)
		}
	})

	return m, func() {
		cancel()
		wg.Wait()
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	}
}

// PrepareFunc is a test's stand-in for Scheduler.PrepareEntry. It receives an entry's items before the
// entry is encoded, and returns a callback that later receives the entry's results.
type PrepareFunc func(items []command.Item) func([]command.Result, error)

// Sequencer stands in for Raft by assigning each entry an index and a time. It is not safe for
// concurrent use.
type Sequencer struct {
	// LastIndex is the index of the last entry. Term is the term used for new entries.
	LastIndex, Term uint64
	lastEntryTime   job.Time
}

// Apply applies items to m as the next entry. prepare may be nil.
func (s *Sequencer) Apply(
	t testing.TB, m *fsm.Machine, prepare PrepareFunc, items []command.Item,
) (results []command.Result, err error) {
	if prepare != nil {
		done := prepare(items)
		defer func() { done(results, err) }()
	}

	s.LastIndex++
	s.lastEntryTime = max(s.lastEntryTime, job.TimeOf(time.Now()))
	entry := command.Entry{LeaderTime: s.lastEntryTime, WriterVersion: "test", Items: items}
	data, err := entry.Append(nil)
	if err != nil {
		return nil, err
	}

	resultsByEntry, err := m.Apply([]fsm.Entry{{Index: s.LastIndex, Term: s.Term, Data: data}})
	if err != nil {
		t.Error(err)
		return nil, err
	}
	return resultsByEntry[0], nil
}

// MustPropose proposes commands as one entry and fails the test unless all of them succeed.
func MustPropose(
	t testing.TB, propose func(context.Context, ...command.Item) ([]command.Result, error), commands ...command.Command,
) []command.Result {
	t.Helper()
	items := make([]command.Item, len(commands))
	for i, c := range commands {
		items[i].Command = c
	}

	results, err := propose(t.Context(), items...)
	testenv.NoError(t, err)
	for i, r := range results {
		if r.Err != nil {
			t.Fatalf("%T: %v", commands[i], r.Err)
		}
	}
	return results
}

// BackupStateHash returns the state hash of an uncompressed backup file, which is comparable with the
// result of fsm.Machine.WaitForStateHash at the backup's index.
func BackupStateHash(t testing.TB, path string) []byte {
	t.Helper()
	db := database.OpenImmutable(path)
	defer db.Close()
	hash, err := integrity.StateHash(t.Context(), db)
	testenv.NoError(t, err)
	return hash
}
