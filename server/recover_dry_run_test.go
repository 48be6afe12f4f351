package server

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/server/recovery"
)

// TestRecoveryDryRunChangesNothing does a dry run of recovery on data directories with various
// kinds of damage. Each directory belongs to a node that was stopped or killed. A real recovery
// must then reach the log index that the dry run reported.
func TestRecoveryDryRunChangesNothing(t *testing.T) {
	t.Parallel()
	damages := map[string]struct {
		damage    damageFunc
		wantError bool
	}{
		"intact":                {damage: removeFiles()},
		"no raft directory":     {damage: removeFiles("raft")},
		"no log file":           {damage: removeFiles("raft/raft.db")},
		"no journal":            {damage: removeFiles("raft/journal-0")},
		"log damaged":           {damage: truncateFile("raft/raft.db")},
		"no db directory":       {damage: removeFiles("db")},
		"no node.json or LOCK":  {damage: removeFiles("node.json", "LOCK")},
		"no shared memory file": {damage: removeFiles(stateDatabasePath + "-shm")},
		"empty database file": {damage: func(in *incident, dir string) {
			removeFiles(stateDatabasePath+"-wal")(in, dir)
			writeFile(in.t, filepath.Join(dir, stateDatabasePath), "")
		}},
		"invalid write-ahead log": {damage: overwriteWithGarbage(stateDatabasePath + "-wal")},
		"unused generation":       {damage: func(in *incident, dir string) { in.must(os.Mkdir(filepath.Join(dir, "db/gen-2"), 0o700)) }},
		"database quarantined": {damage: func(in *incident, dir string) {
			_, err := database.Quarantine(filepath.Join(dir, "db"))
			in.must(err)
		}},
		"no CURRENT":         {damage: removeFiles("db/CURRENT"), wantError: true},
		"nothing to recover": {damage: removeFiles("db", "raft"), wantError: true},
	}
	for ending, end := range map[string]func(*testNode){"stopped": (*testNode).stop, "killed": func(n *testNode) { n.Kill() }} {
		t.Run(ending, func(t *testing.T) {
			t.Parallel()
			original := newIncident(t, 1)
			original.submit(original.nodes[0]) // after a kill, this job is probably only in the journal
			end(original.nodes[0])
			for name, tt := range damages {
				t.Run(name, func(t *testing.T) {
					in, dir := &incident{t: t}, newDataDir(t)
					in.runCommand("cp", "-a", original.nodes[0].dataDir, dir)
					tt.damage(in, dir)
					before := hashTree(t, dir)
					dry, err := recovery.Open(t.Context(), recovery.Config{Data: dir, DryRun: true})
					if (err != nil) != tt.wantError {
						t.Fatalf("got error %v, want an error: %t", err, tt.wantError)
					}
					if err == nil {
						if _, err := dry.Run(t.Context()); err == nil {
							t.Error("Run succeeded in a dry run")
						}
						in.must(dry.Close())
					}
					in.checkTreeUnchanged(dir, before)
					if !tt.wantError {
						in.checkRecoveryMatchesDryRun(dir, dry)
					}
				})
			}
			original.recoverNode(original.nodes[0])
			original.checkJobs()
		})
	}
}

func (in *incident) checkRecoveryMatchesDryRun(dir string, dry *recovery.Recovery) {
	in.t.Helper()
	r, err := recovery.Open(in.t.Context(), recovery.Config{Data: dir})
	in.must(err)
	done, err := r.Run(in.t.Context())
	in.must(errors.Join(err, r.Close()))
	if done.LastIndex != dry.LastUsableIndex {
		in.t.Errorf("recovered up to index %d, but the dry run found %+v", done.LastIndex, dry.RecoveryInspection)
	}
}

// checkTreeUnchanged compares dir with an earlier result of hashTree.
func (in *incident) checkTreeUnchanged(dir string, before map[string]string) {
	in.t.Helper()
	if after := hashTree(in.t, dir); !maps.Equal(before, after) {
		in.t.Fatalf("the directory changed:\nbefore: %v\nafter:  %v", before, after)
	}
}

// hashTree returns the modification time and content hash of dir and everything in it, by path.
func hashTree(t *testing.T, dir string) map[string]string {
	t.Helper()
	tree, root := map[string]string{}, os.DirFS(dir)
	err := fs.WalkDir(root, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		var content []byte
		if err == nil && !entry.IsDir() {
			content, err = fs.ReadFile(root, path)
		}
		if err == nil {
			tree[path] = fmt.Sprintf("%d/%x", info.ModTime().UnixNano(), sha256.Sum256(content))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return tree
}
