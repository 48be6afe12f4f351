package datadir

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestFindRescueFilesRanksByTermThenIndex(t *testing.T) {
	parent, temp := t.TempDir(), t.TempDir()
	t.Setenv("TMPDIR", temp)
	save := func(parent, cluster string, term, index uint64) string {
		d := &Dir{path: filepath.Join(parent, "data"), identity: nodeIdentity{NodeID: "n-a"}}
		path, err := d.saveRescueBackup(cluster, index, term, func(path string) error { return os.WriteFile(path, nil, 0o600) })
		if err != nil {
			t.Fatal(err)
		}
		return path
	}
	// The first file is saved in the temporary directory, because its parent directory does not
	// exist.
	want := []string{save(filepath.Join(parent, "missing"), "A", 3, 32), save(parent, "A", 3, 9), save(parent, "A", 2, 1<<40), save(parent, "B", 9, 99)}
	collected := filepath.Join(parent, filepath.Base(want[1]))
	if err := os.Rename(want[1], collected); err != nil {
		t.Fatal(err)
	}
	want[1] = collected
	if err := os.Remove(save(parent, "A", 4, 1)); err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, f := range FindRescueFiles(filepath.Join(parent, "data")) {
		if f.NodeID != "n-a" || (f.ClusterID == "B") != (f.Term == 9) {
			t.Errorf("got %+v, want the node and cluster that saved the file", f)
		}
		if f.SameDataDir != (f.Index != 32) {
			t.Errorf("got %+v, want SameDataDir for every file except the one from another data directory", f)
		}
		got = append(got, f.Path)
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
