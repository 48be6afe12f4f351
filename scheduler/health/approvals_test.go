package health

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/schema"
)

func TestRestoreDropsCachedApprovals(t *testing.T) {
	t.Parallel()
	ctx, m := t.Context(), startTestMachine(t)
	c := New(Config{Machine: m})
	wantApprovals := func(when string, want int) {
		t.Helper()
		n := &namespace{name: job.DefaultNamespace}
		if err := c.checkApprovals(ctx, n); err != nil || len(n.conditions) != want {
			t.Fatalf("%s: got %v, %v; want %d entries", when, n.conditions, err, want)
		}
	}
	backup := filepath.Join(t.TempDir(), "backup.db")
	if _, err := m.Backup(ctx, backup, time.Now(), "test"); err != nil {
		t.Fatal(err)
	}
	wantApprovals("without runs", 0)
	c.approvals.scansByNamespace[job.DefaultNamespace] = approvalScan{sinceByRun: map[runRef]job.Time{{"w", 1}: 1}, expiresAt: time.Now().Add(time.Hour)}
	wantApprovals("while cached", 1)

	index, term := m.AppliedPosition()
	if _, err := m.InstallSnapshot(ctx, backup, fsm.SnapshotMarker{Index: index + 1, Term: term}); err != nil {
		t.Fatal(err)
	}
	wantApprovals("after the restore", 0)
}

// startTestMachine returns the running state machine of a new cluster.
func startTestMachine(t *testing.T) *fsm.Machine {
	t.Helper()
	m, err := fsm.Open(t.Context(), fsm.Config{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.WithoutCancel(t.Context()))
	done := make(chan error, 1)
	go func() { done <- m.Run(ctx) }()
	t.Cleanup(func() {
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	})
	e := command.Entry{LeaderTime: job.TimeOf(time.Now()), WriterVersion: "test", Items: []command.Item{
		{Command: &command.Migrate{ToVersion: schema.NewestSupportedVersion}}, {Command: &command.InitCluster{ClusterID: "c1"}},
	}}
	data, err := e.Append(nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := m.Apply([]fsm.Entry{{Index: 1, Term: 1, Data: data}}); err != nil {
		t.Fatal(err)
	}
	return m
}
