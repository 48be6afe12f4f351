package featuretest

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
)

func TestRestoreDoesNotReviveJoinTokensOrEnrollments(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	h.MustApply(&command.InitCluster{ClusterID: "source"})
	h.MustApply(&command.CreateJoinToken{Token: model.JoinToken{ID: "00", Hash: []byte{0}, MaxUses: 2}, ExpiresIn: job.Day})
	h.MustApply(&command.EnrollAgent{Agent: "w", JoinTokenHash: []byte{0}, KeyHash: []byte{1}})
	backup := h.WriteBackupFile()
	h.MustApply(&command.RevokeEnrollment{Agent: "w"})
	h.MustApply(&command.RevokeJoinToken{ID: "00"})
	h.LastIndex += 1000
	if _, err := h.Machine.InstallSnapshot(t.Context(), backup, fsm.SnapshotMarker{Index: h.LastIndex, Term: 1, Configuration: []byte("conf")}); err != nil {
		t.Fatal(err)
	}
	if e := h.Machine.Enrollment("w"); e == nil || e.State != job.EnrollmentRevoked || h.Machine.JoinToken("00") != nil || len(h.Machine.Tokens()) > 0 {
		t.Errorf("got enrollment %+v and join token %+v, want both revoked", e, h.Machine.JoinToken("00"))
	}
	h.MustApply(&command.CreateJoinToken{Token: model.JoinToken{ID: "02", Hash: []byte{2}, MaxUses: 2}, ExpiresIn: job.Day})
	h.MustReject(&command.EnrollAgent{Agent: "other", JoinTokenHash: []byte{2}, KeyHash: []byte{1}}, "enrollment_revoked")
}

func TestRestoreDoesNotGiveLabelsToNewOwners(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	h.MustApply(&command.InitCluster{ClusterID: "source"})
	h.MustApply(&command.CreateJoinToken{Token: model.JoinToken{ID: "00", Hash: []byte{0}, MaxUses: 9}, ExpiresIn: job.Day})
	enroll := func(id string, key byte) {
		h.MustApply(&command.EnrollAgent{Agent: id, JoinTokenHash: []byte{0}, KeyHash: []byte{key}})
	}
	enroll("same", 1)
	enroll("rekeyed", 2)
	owners := map[string]string{"same": "agent:default/same", "rekeyed": "agent:default/rekeyed", "enrolled": "ann", "moved": "ann"}
	for id, owner := range owners {
		h.MustApply(&command.SetAgent{Agent: model.Agent{ID: id, Identity: owner, Status: job.AgentLost}})
		h.MustApply(&command.LabelAgents{IDs: []string{id}, Set: job.Labels{{Key: "env", Value: "prod"}}})
	}
	backup := h.WriteBackupFile()
	h.MustApply(&command.RevokeEnrollment{Agent: "rekeyed"})
	h.MustApply(&command.DeleteEnrollment{Agent: "rekeyed"})
	h.MustApply(&command.PruneAgents{IDs: []string{"enrolled", "moved"}})
	enroll("rekeyed", 3)
	enroll("enrolled", 4)
	h.MustApply(&command.SetAgent{Agent: model.Agent{ID: "moved", Identity: "bob", Status: job.AgentLost}})
	owners["enrolled"], owners["moved"] = "agent:default/enrolled", "bob"
	h.LastIndex += 1000
	if _, err := h.Machine.InstallSnapshot(t.Context(), backup, fsm.SnapshotMarker{Index: h.LastIndex, Term: 1, Configuration: []byte("conf")}); err != nil {
		t.Fatal(err)
	}
	for id, owner := range owners {
		if a, err := h.Machine.Agent(model.Key(id)); err != nil || a.Identity != owner || (len(a.ServerLabels) > 0) != (id == "same") {
			t.Errorf("got agent %+v (%v), want the owner %s, and labels only if its key is unchanged", a, err, owner)
		}
	}
}
