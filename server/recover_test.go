package server

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/recovery"
)

// runStandalone runs a standalone node in dir until the test ends or stop is called.
func runStandalone(t *testing.T, dir string) (c *client.Client, stop func()) {
	t.Helper()
	s := newNode(t, Config{Data: dir, OnRepair: func(description string) { t.Errorf("the leader repaired its accounting: %s", description) }})
	stop = runNode(t, s)
	return newClient(t, s.URL()), stop
}

func TestRecovery(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c, stop := runStandalone(t, dir)
	j, err := c.Submit(t.Context(), api.Submission{Type: "echo"})
	if err != nil {
		t.Fatal(err)
	}
	before, err := c.Cluster(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, dryRun := range []bool{false, true} {
		if _, err := recovery.Open(t.Context(), recovery.Config{Data: dir, DryRun: dryRun}); err == nil || !strings.Contains(err.Error(), "in use by another node (process") {
			t.Errorf("recovery of a running node (dry run: %t): got %v, want an error that the directory is in use", dryRun, err)
		}
	}
	stop()

	dry, err := recovery.Open(t.Context(), recovery.Config{Data: dir, DryRun: true})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := New(Config{Data: dir}); err == nil || !strings.Contains(err.Error(), "or a recovery dry run;") {
		t.Errorf("start during a dry run: got %v, want an error that the directory is in use", err)
	}
	if err := dry.Close(); err != nil {
		t.Fatal(err)
	}

	for range 2 { // a recovery can be repeated
		r, err := recovery.Open(t.Context(), recovery.Config{Data: dir})
		if err != nil {
			t.Fatal(err)
		}
		if r.Node != before.Node || r.LastCommandTime == 0 || len(r.OtherServers) != 0 {
			t.Errorf("%+v", r)
		}
		done, err := r.Run(t.Context())
		if err != nil || done.ClusterID == before.ClusterID || done.ClusterID == "" {
			t.Fatalf("got %+v, %v; want a new cluster ID", done, err)
		}
		if err := r.Close(); err != nil {
			t.Error(err)
		}
	}

	c, _ = runStandalone(t, dir)
	if got, err := c.Get(t.Context(), j.ID); err != nil || got.Type != "echo" {
		t.Errorf("got %v, %v; want the job from before the recovery", got, err)
	}
	after, err := c.Cluster(t.Context())
	if err != nil || after.ClusterID == before.ClusterID || after.Node != before.Node {
		t.Errorf("got %+v, %v; want a new cluster ID and the same node ID", after, err)
	}
	var id struct{ Cluster string }
	if b, err := os.ReadFile(filepath.Join(dir, "node.json")); err != nil || json.Unmarshal(b, &id) != nil || id.Cluster != after.ClusterID {
		t.Errorf("node.json: got %+v, %v; want the new cluster ID", id, err)
	}
}

func TestRecoveryRejectsNonDataDirectory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, path := range []string{dir, filepath.Join(dir, "no"), ""} {
		if _, err := recovery.Open(t.Context(), recovery.Config{Data: path}); err == nil || !strings.Contains(err.Error(), "--data DIR") {
			t.Errorf("%q: %v", path, err)
		}
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) != 0 {
		t.Errorf("got directory entries %v, %v; want none", entries, err)
	}
}
