package fsm

import (
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/model"
)

// auditActions returns the actions of an identity's audit entries, newest first.
func (ha *harness) auditActions(identity string) (actions []string) {
	ha.t.Helper()
	if err := ha.machine.Flush(ha.t.Context()); err != nil {
		ha.t.Fatal(err)
	}
	entries, _, err := ha.machine.Query().AuditEntries(ha.t.Context(), &query.AuditFilter{Identity: identity}, 0, 1000)
	if err != nil {
		ha.t.Fatal(err)
	}
	for _, e := range entries {
		actions = append(actions, e.Action)
	}
	return actions
}

func auditCommand(identity, action string) *command.RecordAudit {
	return &command.RecordAudit{Entry: model.AuditEntry{Category: job.AuditChange, Identity: identity, Action: action}}
}

func TestFullAuditLogEvictsFromLargestStream(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	h.mustApply(auditCommand("ann", "first"))
	for range 30 {
		h.mustApply(auditCommand("mallory", "noise"))
	}
	h.reopen()
	h.mustApply(auditCommand("mallory", "last"))
	h.machine.liveStore.ApplyMu.Lock()
	a := h.machine.state.newApplier()
	a.Begin(h.lastIndex, h.now)
	a.Audit.Prune(3)
	h.machine.liveStore.ApplyMu.Unlock()
	if n := h.machine.AuditEvictions(); n != 29 {
		t.Errorf("got %d evictions, want 29", n)
	}
	h.mustApply(auditCommand("ann", "second"))
	if got, want := h.auditActions(""), []string{"second", "last", "noise", "first"}; !slices.Equal(got, want) {
		t.Errorf("got entries %q, want %q", got, want)
	}
}

func TestAuditEntriesExpire(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	h.mustApply(auditCommand("ann", "old"))
	h.mustApply(auditCommand("bob", "old"))
	h.now = h.now.Add(job.AuditRetention / 2)
	h.mustApply(auditCommand("ann", "recent"))
	h.reopen()
	h.now = h.now.Add(job.AuditRetention/2 + job.Hour)
	h.mustApply(submitCommand(func(s *model.Spec) { s.Type = "exec" }))
	if got, want := h.auditActions(""), []string{"createPrivilegedJob", "recent"}; !slices.Equal(got, want) {
		t.Errorf("got entries %q, want %q", got, want)
	}
}

func TestRestoreDoesNotReviveCredentials(t *testing.T) {
	t.Parallel()
	newToken := func(id string) *command.CreateToken {
		return &command.CreateToken{Token: model.Token{ID: id, Kind: "api", Identity: "ann", Hash: []byte(id)}}
	}
	restore := func(h *harness, path string) {
		t.Helper()
		h.lastIndex += 1000
		if _, err := h.machine.InstallSnapshot(t.Context(), path, SnapshotMarker{Index: h.lastIndex, Term: 1, Configuration: []byte("conf")}); err != nil {
			t.Fatal(err)
		}
	}
	h := newHarness(t, Config{})
	h.mustApply(&command.InitCluster{ClusterID: "source"})
	h.mustApply(&command.SetIdentity{Name: "ann", Roles: []model.RoleBinding{{Role: "admin", Namespace: "*"}}})
	h.mustApply(newToken("revoked"))

	// A new cluster takes the backup's identities, but only once.
	other := newHarness(t, Config{})
	other.mustApply(&command.InitCluster{ClusterID: "other"})
	if restore(other, h.writeBackupFile()); other.machine.Token("revoked") == nil {
		t.Fatal("a new cluster did not take the backup's token")
	}
	other.mustApply(&command.DeleteIdentity{Name: "ann"})
	if restore(other, h.writeBackupFile()); len(other.machine.Identities())+len(other.machine.Tokens()) > 0 {
		t.Error("a second restore revived the deleted identity")
	}

	path := h.writeBackupFile()
	h.mustApply(&command.SetNamespace{Name: "later"})
	h.mustApply(&command.SetIdentity{Name: "ann", Roles: []model.RoleBinding{{Role: "viewer", Namespace: "default"}, {Role: "admin", Namespace: "later"}}})
	h.mustApply(&command.RevokeToken{ID: "revoked"})
	h.mustApply(newToken("new"))
	h.mustApply(auditCommand("ann", "after the backup"))
	restore(h, path)
	if h.machine.Token("revoked") != nil || h.machine.Token("new") == nil {
		t.Errorf("got tokens %v, want only the new one", h.machine.Tokens())
	}
	if roles := h.machine.Identity("ann").Roles; len(roles) != 1 || roles[0].Role != "viewer" {
		t.Errorf("got roles %v, want only viewer", roles)
	}
	if got := h.auditActions("ann"); len(got) != 1 {
		t.Errorf("got audit entries %q, want the one from after the backup", got)
	}
}
