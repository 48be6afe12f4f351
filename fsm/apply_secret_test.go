package fsm

import (
	"slices"
	"testing"

	"github.com/orrery-io/orrery/fsm/command"
)

func TestRestoreDoesNotReviveSecrets(t *testing.T) {
	t.Parallel()
	set := func(h *harness, name, value string) {
		h.mustApply(&command.SetSecret{Name: name, KeyID: "k", Ciphertext: []byte(value)})
		h.mustApply(auditCommand("ann", "setSecret"))
	}
	restore := func(h *harness, path string, want ...string) {
		t.Helper()
		h.lastIndex += 1000
		if _, err := h.machine.InstallSnapshot(t.Context(), path, SnapshotMarker{Index: h.lastIndex, Term: 1, Configuration: []byte("conf")}); err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, s := range h.machine.Secrets() {
			got = append(got, s.Name+"="+string(s.Ciphertext))
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("got secrets %q, want %q", got, want)
		}
	}
	h := newHarness(t, Config{})
	h.mustApply(&command.InitCluster{ClusterID: "source"})
	set(h, "A", "old")
	set(h, "B", "old")

	// A new cluster takes the secrets that it lacks, but only once.
	other := newHarness(t, Config{})
	other.mustApply(&command.InitCluster{ClusterID: "other"})
	other.mustApply(&command.SetIdentity{Name: "ann"})
	set(other, "A", "own")
	restore(other, h.writeBackupFile(), "A=own", "B=old")
	other.mustApply(&command.DeleteSecret{Name: "B"})
	restore(other, h.writeBackupFile(), "A=own")

	backup := h.writeBackupFile()
	set(h, "A", "new")
	set(h, "C", "new")
	h.mustApply(&command.DeleteSecret{Name: "B"})
	h.mustApply(&command.SetNamespace{Name: "later"})
	if r := h.applyInNamespace("later", &command.SetSecret{Name: "D", KeyID: "k", Ciphertext: []byte("new")}); r.Err != nil {
		t.Fatal(r.Err)
	}
	restore(h, backup, "A=new", "C=new")
}
