package httpapi

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
)

func TestRestoreDropsCachedApprovals(t *testing.T) {
	t.Parallel()
	b := newTestAPI(t)
	b.submit()
	ctx, m := t.Context(), b.API.machine
	h := &overviewHandler{machine: m}
	wantApprovals := func(when string, want int) {
		t.Helper()
		if found, err := h.pendingApprovals(ctx, job.DefaultNamespace); err != nil || len(found) != want {
			t.Fatalf("%s: got %v, %v; want %d entries", when, found, err, want)
		}
	}
	backup := filepath.Join(t.TempDir(), "backup.db")
	if _, err := m.Backup(ctx, backup, time.Now(), "test"); err != nil {
		t.Fatal(err)
	}
	wantApprovals("without runs", 0)
	h.approvals.scans[job.DefaultNamespace] = approvalScan{found: []api.AttentionItem{{Kind: "approvals"}}, expires: time.Now().Add(time.Hour)}
	wantApprovals("while cached", 1)

	index, term := m.Applied()
	if _, err := m.Install(ctx, backup, fsm.SnapshotMarker{Index: index + 1, Term: term}); err != nil {
		t.Fatal(err)
	}
	wantApprovals("after the restore", 0)
}
