package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

func TestFindRescueFilesRanksByTermThenIndex(t *testing.T) {
	parent, temp := t.TempDir(), t.TempDir()
	t.Setenv("TMPDIR", temp)
	save := func(parent, cluster string, term, index uint64) string {
		d := &Dir{path: filepath.Join(parent, "data"), identity: nodeIdentity{NodeID: "n-a"}}
		path, err := d.saveRescueBackup(RescuableDatabase{ClusterID: cluster, Index: index, Term: term, Backup: writeEmptyFile})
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

func writeEmptyFile(path string) error { return os.WriteFile(path, nil, 0o600) }

// newLostDir returns a missing data directory whose node belonged to the given cluster.
func newLostDir(t *testing.T, clusterID string) *Dir {
	t.Helper()
	path := filepath.Join(t.TempDir(), "data")
	t.Setenv("TMPDIR", t.TempDir())
	return &Dir{path: path, identity: nodeIdentity{NodeID: "n-a", ClusterID: clusterID}}
}

func TestRelatedRescueFilesOmitOtherClustersInTempDir(t *testing.T) {
	d := newLostDir(t, "A")
	save := func(dataDir, cluster string) {
		t.Helper()
		saver := &Dir{path: dataDir, identity: nodeIdentity{NodeID: "n-b"}}
		if _, err := saver.saveRescueBackup(RescuableDatabase{ClusterID: cluster, Index: 5, Backup: writeEmptyFile}); err != nil {
			t.Fatal(err)
		}
	}
	want := func(dataDir string, clusters ...string) {
		t.Helper()
		var got []string
		for _, f := range FindRelatedRescueFiles(dataDir) {
			got = append(got, f.ClusterID)
		}
		if !slices.Equal(got, clusters) {
			t.Errorf("%s: got files of the clusters %q, want %q", dataDir, got, clusters)
		}
	}

	inTemp := filepath.Join(os.Getenv("TMPDIR"), "data")
	save(inTemp, "A")
	save(inTemp, "B")
	want(d.path)
	want(inTemp + "-new")
	want(inTemp, "A", "B")

	save(d.path+"-sibling", "C")
	want(d.path, "C")

	if err := errors.Join(os.Mkdir(d.path, 0o700), d.saveIdentity()); err != nil {
		t.Fatal(err)
	}
	want(d.path, "A", "C")
}

func TestNodeWithoutClusterLeavesNoRescueFile(t *testing.T) {
	d := newLostDir(t, "")
	if advice := d.saveRescueFile(false, RescuableDatabase{Backup: writeEmptyFile}); strings.Contains(advice, "rebuild") {
		t.Errorf("got %q, want no advice to rebuild", advice)
	}
	if entries, err := os.ReadDir(filepath.Dir(d.path)); err != nil || len(entries) > 0 {
		t.Errorf("the node left %v (%v)", entries, err)
	}
	if _, err := d.saveRescueBackup(RescuableDatabase{Backup: writeEmptyFile}); err != nil {
		t.Fatal(err)
	}
	if files, err := FindRescueFiles(d.path), CheckNewClusterAllowed(d.path); len(files) > 0 || err != nil {
		t.Errorf("got %v and %v, want a file without a cluster ID to be ignored", files, err)
	}
}

func TestUnfinishedRescueBlocksNewCluster(t *testing.T) {
	check := func(d *Dir, when string) {
		t.Helper()
		if err := CheckNewClusterAllowed(d.path); err == nil || !strings.Contains(err.Error(), "rebuild the cluster from the latest backup") {
			t.Errorf("%s: got %v, want advice to use a backup", when, err)
		}
		if files := FindRescueFiles(d.path); len(files) > 0 {
			t.Errorf("%s: found the rescue files %v", when, files)
		}
	}
	d := newLostDir(t, "A")
	d.saveRescueFile(false, RescuableDatabase{Backup: writeEmptyFile})
	check(d, "database not received yet")

	d = newLostDir(t, "A")
	d.saveRescueFile(true, RescuableDatabase{ClusterID: "A", Index: 5, Backup: func(string) error {
		check(d, "killed during the rescue")
		return syscall.ENOSPC
	}})
	check(d, "disk full")
	if err := CheckNewClusterAllowed(d.path + "2"); err != nil {
		t.Errorf("another data directory: %v", err)
	}

	d = newLostDir(t, "A")
	d.saveRescueFile(true, RescuableDatabase{ClusterID: "A", Index: 5, Backup: func(path string) error {
		if strings.HasPrefix(path, filepath.Dir(d.path)) {
			return errors.New("no space next to the data directory")
		}
		return writeEmptyFile(path)
	}})
	if files, markers := findRescueFilesAndMarkers(d.path); len(files) != 1 || len(markers) > 0 {
		t.Errorf("got the files %v and the markers %v, want one file and no markers", files, markers)
	}
}

func TestRescueAdvisesOwnFileOnlyIfNoOtherHasMoreData(t *testing.T) {
	for _, c := range []struct {
		name        string
		db          RescuableDatabase
		split       *SplitBrainEvidence
		wantOwnFile bool
	}{
		{"more recent", RescuableDatabase{ClusterID: "A", Term: 4, Index: 5}, nil, true},
		{"less recent", RescuableDatabase{ClusterID: "A", Term: 2, Index: 50}, nil, false},
		{"later cluster", RescuableDatabase{ClusterID: "B", FormerClusterIDs: []string{"A"}, Term: 1, Index: 5}, nil, true},
		{"unrelated cluster", RescuableDatabase{ClusterID: "B", Term: 9, Index: 50}, nil, false},
		{"split brain", RescuableDatabase{ClusterID: "A", Term: 4, Index: 50}, &SplitBrainEvidence{ClusterID: "C"}, false},
	} {
		d := newLostDir(t, c.db.ClusterID)
		if _, err := d.saveRescueBackup(RescuableDatabase{ClusterID: "A", Term: 3, Index: 9, Backup: writeEmptyFile}); err != nil {
			t.Fatal(err)
		}
		d.identity.SplitBrain, c.db.Backup = c.split, writeEmptyFile
		if advice := d.saveRescueFile(true, c.db); strings.Contains(advice, "--from-backup "+filepath.Dir(d.path)) != c.wantOwnFile {
			t.Errorf("%s: got %q, want a command with the node's own file: %t", c.name, advice, c.wantOwnFile)
		}
	}
}

func TestRebuildAsRootRejectsAnotherUsersMissingDirectory(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("requires root")
	}
	d := newLostDir(t, "A")
	file, err := d.saveRescueBackup(RescuableDatabase{ClusterID: "A", Index: 5, Backup: writeEmptyFile})
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Chown(file, 54321, -1); err != nil {
		t.Skip("cannot change the owner of a file:", err)
	}
	if _, err := OpenForRebuild(d.path, file, "test"); err == nil || !strings.Contains(err.Error(), "install -d -m 700 -o 54321 "+d.path) {
		t.Errorf("OpenForRebuild() = %v, want advice to create the directory for the node's user", err)
	}
}

func TestRescueFileOwnersInWorldWritableDirectory(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("requires root")
	}
	const nodeUser, stranger = 54321, 54322
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	d := newLostDir(t, "A")
	file, err := d.saveRescueBackup(RescuableDatabase{ClusterID: "A", Index: 5, Backup: writeEmptyFile})
	must(err)
	dir := filepath.Dir(file)
	marker := dir + lossMarkerSuffix
	must(os.Symlink(file, marker)) // the link's owner counts, although root owns its target
	check := func(when string, owner, want int, wantOwnerNamed bool) {
		t.Helper()
		if err := errors.Join(os.Lchown(dir, owner, -1), os.Lchown(marker, owner, -1)); err != nil {
			t.Skip("cannot change the owner of a file:", err)
		}
		if files, markers := findRescueFilesAndMarkers(d.path); len(files) != want || len(markers) != want {
			t.Errorf("%s: got the files %v and the markers %v, want %d of each", when, files, markers, want)
		}
		err := CheckNewClusterAllowed(d.path)
		if named := err != nil && strings.Contains(err.Error(), "owned by the user 54322"); named != wantOwnerNamed {
			t.Errorf("%s: got %v, want the owner to be named: %t", when, err, wantOwnerNamed)
		}
	}
	check("private directory", stranger, 1, false)
	must(os.Chmod(filepath.Dir(dir), 0o777))
	check("missing data directory", stranger, 1, true)
	for euid, want := range map[int]bool{nodeUser: false, stranger: true} {
		if name, accepted := checkRescueOwner(dir, d.path, euid); name != "" || accepted != want {
			t.Errorf("as user %d: got %q and %t, want no name and %t", euid, name, accepted, want)
		}
	}
	must(os.Mkdir(d.path, 0o700))
	check("root's data directory", stranger, 0, false)
	must(os.Mkdir(d.EntryPath(RebuildDir), 0o700))
	check("rebuild as root", stranger, 1, true)
	must(os.Chown(d.path, nodeUser, -1))
	check("unrelated user", stranger, 0, false)
	check("node's user", nodeUser, 1, false)
	check("root", 0, 1, false)
}

func TestRebuildExplainsDanglingLink(t *testing.T) {
	link := newLostDir(t, "A").path
	if err := os.Symlink("volume", link); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{link, filepath.Join(link, "node")} {
		if _, err := OpenForRebuild(path, "backup.db", "test"); err == nil || !strings.Contains(err.Error(), link+" is a symbolic link whose target volume is missing") {
			t.Errorf("OpenForRebuild(%q) = %v, want an error that names the missing target", path, err)
		}
	}
}
