package featuretest

import (
	"slices"
	"testing"

	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
)

func TestRestoreDoesNotReviveSecrets(t *testing.T) {
	t.Parallel()
	set := func(h *machinetest.Harness, name, value string) {
		h.MustApply(&command.SetSecret{Name: name, KeyID: "k", Ciphertext: []byte(value)})
		h.MustApply(auditCommand("ann", "setSecret"))
	}
	restore := func(h *machinetest.Harness, path string, want ...string) {
		t.Helper()
		h.LastIndex += 1000
		if _, err := h.Machine.InstallSnapshot(t.Context(), path, fsm.SnapshotMarker{Index: h.LastIndex, Term: 1, Configuration: []byte("conf")}); err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, s := range h.Machine.Secrets() {
			got = append(got, s.Name+"="+string(s.Ciphertext))
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("got secrets %q, want %q", got, want)
		}
	}
	h := machinetest.New(t, fsm.Config{})
	h.MustApply(&command.InitCluster{ClusterID: "source"})
	set(h, "A", "old")
	set(h, "B", "old")

	// A new cluster takes the secrets that it lacks, but only once.
	other := machinetest.New(t, fsm.Config{})
	other.MustApply(&command.InitCluster{ClusterID: "other"})
	other.MustApply(&command.SetIdentity{Name: "ann"})
	set(other, "A", "own")
	restore(other, h.WriteBackupFile(), "A=own", "B=old")
	other.MustApply(&command.DeleteSecret{Name: "B"})
	restore(other, h.WriteBackupFile(), "A=own")

	backup := h.WriteBackupFile()
	set(h, "A", "new")
	set(h, "C", "new")
	h.MustApply(&command.DeleteSecret{Name: "B"})
	h.MustApply(&command.SetNamespace{Name: "later"})
	if r := applyInNamespace(h, "later", &command.SetSecret{Name: "D", KeyID: "k", Ciphertext: []byte("new")}); r.Err != nil {
		t.Fatal(r.Err)
	}
	restore(h, backup, "A=new", "C=new")
}
