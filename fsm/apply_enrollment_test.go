package fsm

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func TestRestoreDoesNotReviveJoinTokensOrEnrollments(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	h.mustApply(&command.InitCluster{ClusterID: "source"})
	h.mustApply(&command.CreateJoinToken{Token: model.JoinToken{ID: "00", Hash: []byte{0}, MaxUses: 2}, ExpiresIn: job.Day})
	h.mustApply(&command.EnrollAgent{Agent: "w", JoinTokenHash: []byte{0}, KeyHash: []byte{1}})
	backup := h.writeBackupFile()
	h.mustApply(&command.RevokeEnrollment{Agent: "w"})
	h.mustApply(&command.RevokeJoinToken{ID: "00"})
	h.lastIndex += 1000
	if _, err := h.machine.InstallSnapshot(t.Context(), backup, SnapshotMarker{Index: h.lastIndex, Term: 1, Configuration: []byte("conf")}); err != nil {
		t.Fatal(err)
	}
	if e := h.machine.Enrollment("w"); e == nil || e.State != job.EnrollmentRevoked || h.machine.JoinToken("00") != nil || len(h.machine.Tokens()) > 0 {
		t.Errorf("got enrollment %+v and join token %+v, want both revoked", e, h.machine.JoinToken("00"))
	}
	h.mustApply(&command.CreateJoinToken{Token: model.JoinToken{ID: "02", Hash: []byte{2}, MaxUses: 2}, ExpiresIn: job.Day})
	h.mustReject(&command.EnrollAgent{Agent: "other", JoinTokenHash: []byte{2}, KeyHash: []byte{1}}, "enrollment_revoked")
}

func TestRestoreDoesNotGiveLabelsToNewOwners(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	h.mustApply(&command.InitCluster{ClusterID: "source"})
	h.mustApply(&command.CreateJoinToken{Token: model.JoinToken{ID: "00", Hash: []byte{0}, MaxUses: 9}, ExpiresIn: job.Day})
	enroll := func(id string, key byte) {
		h.mustApply(&command.EnrollAgent{Agent: id, JoinTokenHash: []byte{0}, KeyHash: []byte{key}})
	}
	enroll("same", 1)
	enroll("rekeyed", 2)
	owners := map[string]string{"same": "agent:default/same", "rekeyed": "agent:default/rekeyed", "enrolled": "ann", "moved": "ann"}
	for id, owner := range owners {
		h.mustApply(&command.SetAgent{Agent: model.Agent{ID: id, Identity: owner, Status: job.AgentLost}})
		h.mustApply(&command.LabelAgents{IDs: []string{id}, Set: job.Labels{{Key: "env", Value: "prod"}}})
	}
	backup := h.writeBackupFile()
	h.mustApply(&command.RevokeEnrollment{Agent: "rekeyed"})
	h.mustApply(&command.DeleteEnrollment{Agent: "rekeyed"})
	h.mustApply(&command.PruneAgents{IDs: []string{"enrolled", "moved"}})
	enroll("rekeyed", 3)
	enroll("enrolled", 4)
	h.mustApply(&command.SetAgent{Agent: model.Agent{ID: "moved", Identity: "bob", Status: job.AgentLost}})
	owners["enrolled"], owners["moved"] = "agent:default/enrolled", "bob"
	h.lastIndex += 1000
	if _, err := h.machine.InstallSnapshot(t.Context(), backup, SnapshotMarker{Index: h.lastIndex, Term: 1, Configuration: []byte("conf")}); err != nil {
		t.Fatal(err)
	}
	for id, owner := range owners {
		if a, err := h.machine.Agent(model.Key(id)); err != nil || a.Identity != owner || (len(a.ServerLabels) > 0) != (id == "same") {
			t.Errorf("got agent %+v (%v), want the owner %s, and labels only if its key is unchanged", a, err, owner)
		}
	}
}
