package fsmtest

import (
	"context"
	"database/sql"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// FakeRaftLog is a stand-in for the Raft log that applies proposals immediately. It is safe for concurrent
// use.
type FakeRaftLog struct {
	Machine *fsm.Machine
	t       testing.TB
	dir     string

	mu         sync.Mutex
	sequencer  Sequencer
	rejectHook func(items []command.Item) error
	// prepareHook, if not nil, is called before each entry is encoded.
	prepareHook PrepareFunc
}

// Open starts a state machine in dir and returns a FakeRaftLog for it. Call stop to shut the machine down.
// In a synctest bubble, stop must be called before the test function returns.
func Open(t testing.TB, dir string) (l *FakeRaftLog, stop func()) {
	t.Helper()
	m, stop := StartMachine(t, dir)
	l = &FakeRaftLog{Machine: m, t: t, dir: dir, sequencer: Sequencer{Term: 1}}
	l.MustApply(&command.Migrate{ToVersion: schema.NewestSupportedVersion}, &command.InitCluster{ClusterID: "test"})
	return l, stop
}

// RunInVirtualTime runs f with a new FakeRaftLog in a synctest bubble.
func RunInVirtualTime(t *testing.T, f func(t *testing.T, l *FakeRaftLog)) {
	t.Helper()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		l, stop := Open(t, dir)
		defer stop() // also runs if f calls t.Fatal
		f(t, l)
	})
}

// SetRejectHook sets a function that is called before each proposal is applied. If f returns an
// error, the proposal fails with that error. Pass nil to remove the hook.
func (l *FakeRaftLog) SetRejectHook(f func(items []command.Item) error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rejectHook = f
}

// SetPrepareHook sets a function that is called before each entry is encoded. The real proposer
// calls Scheduler.PrepareEntry at that point. Pass nil to remove the hook.
func (l *FakeRaftLog) SetPrepareHook(f PrepareFunc) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.prepareHook = f
}

// Propose applies items as one log entry. It has the signature of leader.Propose.
func (l *FakeRaftLog) Propose(ctx context.Context, items ...command.Item) ([]command.Result, error) {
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

// MustApply applies commands as one entry and fails the test unless all of them succeed.
func (l *FakeRaftLog) MustApply(commands ...command.Command) []command.Result {
	l.t.Helper()
	return MustPropose(l.t, l.Propose, commands...)
}

// Backup writes a backup of the current state and returns its path.
func (l *FakeRaftLog) Backup() string {
	l.t.Helper()
	path := filepath.Join(l.t.TempDir(), "backup.db")
	_, err := l.Machine.Backup(l.t.Context(), path, time.Now(), "test")
	testenv.NoError(l.t, err)
	return path
}

// Restore replaces the state with a backup. The backup file cannot be used again afterward. Stop
// all services first, as a leader does.
func (l *FakeRaftLog) Restore(path string) {
	l.t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()

	l.sequencer.LastIndex++
	marker := fsm.SnapshotMarker{Index: l.sequencer.LastIndex, Term: 1}
	_, err := l.Machine.InstallSnapshot(l.t.Context(), path, marker)
	testenv.NoError(l.t, err)
}

// StartLeaderService runs the given service function in a goroutine until stop is called. The test
// fails if the service returns an error.
func (l *FakeRaftLog) StartLeaderService(lead func(ctx context.Context, term uint64) error) (stop func()) {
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

// FailReads makes the reads of a table fail until repair is called. It first restores a backup of the
// current state, which evicts all cached rows. Stop all services before you call it.
func (l *FakeRaftLog) FailReads(table string) (repair func()) {
	l.t.Helper()
	l.Restore(l.Backup())
	l.execSQL("ALTER TABLE " + table + " RENAME TO hidden")
	return func() { l.execSQL("ALTER TABLE hidden RENAME TO " + table) }
}

// DamageRows overwrites the rows of a table that match a SQL condition. It first restores a backup of
// the current state, which evicts all cached rows. Stop all services before you call it.
func (l *FakeRaftLog) DamageRows(table, condition string) {
	l.t.Helper()
	l.Restore(l.Backup())
	l.execSQL("UPDATE " + table + " SET doc = zeroblob(length(doc)) WHERE " + condition)
}

func (l *FakeRaftLog) execSQL(statement string) {
	l.t.Helper()
	generation, err := database.FindCurrentGeneration(l.dir)
	testenv.NoError(l.t, err)
	db, err := sql.Open("sqlite", generation.DatabasePath()+"?_pragma=busy_timeout(10000)")
	testenv.NoError(l.t, err)
	defer db.Close()

	_, err = db.ExecContext(l.t.Context(), statement)
	testenv.NoError(l.t, err)
}
