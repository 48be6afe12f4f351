package datadir

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestDataDir(t *testing.T) {
	t.Parallel()
	// wantError checks that Open fails with a one-line error that contains all the words.
	wantError := func(t *testing.T, path string, words ...string) {
		t.Helper()
		d, err := Open(path, "test")
		if err == nil {
			_ = d.Close()
			t.Fatalf("Open succeeded, want an error containing %q", words)
		}
		for _, w := range words {
			if !strings.Contains(err.Error(), w) {
				t.Errorf("error %q does not contain %q", err, w)
			}
		}
		if strings.Contains(err.Error(), "\n") {
			t.Errorf("error %q is more than one line", err)
		}
	}
	t.Run("the node ID is preserved", func(t *testing.T) {
		t.Parallel()
		path := filepath.Join(t.TempDir(), "a", "b")
		d, err := Open(path, "test")
		if err != nil {
			t.Fatal(err)
		}
		first := d.identity.NodeID
		if err := d.SetClusterID("c-1"); err != nil {
			t.Fatal(err)
		}
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
		if d, err = Open(path, "test"); err != nil {
			t.Fatal(err)
		}
		defer d.Close()
		if d.identity.NodeID != first || d.identity.ClusterID != "c-1" {
			t.Fatalf("got %+v, want node %s of cluster c-1", d.identity, first)
		}
	})
	t.Run("a directory in use is rejected", func(t *testing.T) {
		t.Parallel()
		path := t.TempDir()
		d, err := Open(path, "test")
		if err != nil {
			t.Fatal(err)
		}
		defer d.Close()
		wantError(t, path, "in use by another node", "--data")
	})
	t.Run("a different cluster ID is rejected", func(t *testing.T) {
		t.Parallel()
		d, err := Open(t.TempDir(), "test")
		if err != nil {
			t.Fatal(err)
		}
		defer d.Close()
		if err := d.SetClusterID("c-1"); err != nil {
			t.Fatal(err)
		}
		if err := d.SetClusterID("c-2"); err == nil || !strings.Contains(err.Error(), "two clusters were mixed") {
			t.Fatalf("got %v, want a cluster mismatch error", err)
		}
	})
	t.Run("a newer layout is rejected and left unchanged", func(t *testing.T) {
		t.Parallel()
		path := t.TempDir()
		content := `{"layout":99,"node":"n-x","version":"v9"}`
		writeFile(t, filepath.Join(path, "node.json"), content)
		wantError(t, path, "v9", "layout 99", "newer")
		if b, err := os.ReadFile(filepath.Join(path, "node.json")); err != nil || string(b) != content {
			t.Fatalf("node.json became %q, %v", b, err)
		}
	})
	t.Run("a damaged identity is rejected", func(t *testing.T) {
		t.Parallel()
		path := t.TempDir()
		writeFile(t, filepath.Join(path, "node.json"), "{")
		wantError(t, path, "damaged", "orrery cluster recover")
	})
	t.Run("a directory with unrelated files is rejected", func(t *testing.T) {
		t.Parallel()
		path := t.TempDir()
		writeFile(t, filepath.Join(path, "thesis.txt"), "")
		wantError(t, path, "not empty", "thesis.txt", "--data")
		if left, err := os.ReadDir(path); err != nil || len(left) != 1 {
			t.Fatalf("got directory entries %v, %v; want only the original file", left, err)
		}
	})
	t.Run("a database without an identity is rejected", func(t *testing.T) {
		t.Parallel()
		path := t.TempDir()
		if err := os.Mkdir(filepath.Join(path, "raft"), 0o700); err != nil {
			t.Fatal(err)
		}
		wantError(t, path, "no node.json")
	})
	t.Run("a file instead of a directory is rejected", func(t *testing.T) {
		t.Parallel()
		path := filepath.Join(t.TempDir(), "file")
		writeFile(t, path, "")
		wantError(t, path, "not a directory")
	})
}

func writeFile(t *testing.T, path, content string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestOpenAsRootRejectsAnotherUsersData(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("requires root")
	}
	dir := t.TempDir()
	for _, step := range []struct {
		entry    string
		owner    int
		rejected bool
	}{
		{".", 54321, true},
		{".", 0, false},
		{".", 54321, false}, // root now owns the node's files
		{IdentityFile, 54321, true},
	} {
		if err := os.Chown(filepath.Join(dir, step.entry), step.owner, -1); err != nil {
			t.Skip("cannot change the owner of a file:", err)
		}
		d, err := Open(dir, "test")
		if err == nil {
			_ = d.Close()
		}
		if (err != nil) != step.rejected || err != nil && !strings.Contains(err.Error(), "sudo -u '#54321'") {
			t.Fatalf("%+v: Open() = %v", step, err)
		}
	}
}
