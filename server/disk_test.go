package server

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testenv"
)

// TestDiskBudget submits jobs to a node on a small disk until the node rejects them. The node must
// delete its automatic backup before it rejects jobs. It must also keep serving, and recover when
// jobs are deleted.
func TestDiskBudget(t *testing.T) {
	t.Parallel()
	if raceEnabled {
		t.Skip("encoding hundreds of large payloads takes minutes with the race detector")
	}
	if os.Geteuid() != 0 {
		t.Skip("needs root to mount a small file system")
	}
	ctx := timeoutContext(t)
	mount, size := t.TempDir(), testenv.NormalOrLong(128, 512)
	if err := mountSmallDisk(ctx, t, mount, fmt.Sprint(size, "m")); err != nil {
		t.Skipf("cannot mount a small file system: %v", err)
	}
	c := newTestCluster(t)
	n := c.addNodes(1)[0]
	n.dataDir = filepath.Join(mount, "data")
	n.spawn(clusterAddrEnv+"=", clusterKeyFileEnv+"=")
	waitForNodesReady(t, n)
	requested := filepath.Join(t.TempDir(), "backup.db")
	if _, err := n.client.Backup(ctx, requested, nil); err != nil {
		t.Errorf("backup on a small, empty disk: %v", err)
	}
	backup := filepath.Join(n.dataDir, "backups", "orrery-20260101T000000Z.db.zst")
	if err := os.MkdirAll(filepath.Dir(backup), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(backup, make([]byte, size<<20/4), 0o600); err != nil {
		t.Fatal(err)
	}

	release := filepath.Join(t.TempDir(), "release")
	startChild(t, "agent", httpAddrEnv+"="+n.httpAddr, agentIDEnv+"=worker")
	running, err := n.client.Submit(ctx, api.Submission{Type: "hold", Payload: holdPayload{release}})
	if err != nil {
		t.Fatal(err)
	}
	waitForEvent(ctx, t, n.client, running.ID, job.JobStarted)

	// The client would retry a 429, so use plain HTTP.
	random, payload := rand.NewChaCha8([32]byte{}), make([]byte, 128<<10)
	submit := func() (id job.ID, code string) {
		_, _ = random.Read(payload)
		body, _ := json.Marshal(map[string]any{"type": "unhandled", "payload": payload})
		res, err := http.Post("http://"+n.httpAddr+"/v1/jobs", "application/json", bytes.NewReader(body))
		if err != nil {
			t.Fatalf("%v\n%s", err, n.stderr)
		}
		defer res.Body.Close()
		var response struct {
			ID   job.ID
			Code string
		}
		if err := json.NewDecoder(res.Body).Decode(&response); err != nil {
			t.Fatal(err)
		}
		return response.ID, response.Code
	}
	fill := func() (ids []job.ID) {
		for {
			id, code := submit()
			if code == "disk_low" {
				return ids
			} else if code == "overloaded" { // the node throttles writes as the disk fills up, so try again
				continue
			} else if code != "" {
				t.Fatalf("job %d was rejected with %s", len(ids), code)
			}
			ids = append(ids, id)
		}
	}
	const untriggered = "steps: [{log: x}]"
	apply := func(name, source string, want int) {
		t.Helper()
		req, _ := http.NewRequestWithContext(ctx, http.MethodPut, "http://"+n.httpAddr+"/v1/workflows/"+name, bytes.NewBufferString("{workflow: "+name+", "+source+"}"))
		req.Header.Set("Content-Type", "application/yaml")
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		if res.StatusCode != want {
			t.Errorf("applying workflow %s returned %d, want %d", name, res.StatusCode, want)
		}
	}
	apply("triggered", "triggers: [{name: t, event: {type: queue.paused}}], "+untriggered, http.StatusCreated)
	ids := fill()
	apply("new", untriggered, http.StatusTooManyRequests)
	apply("triggered", untriggered, http.StatusOK)
	if _, err := os.Stat(backup); err == nil {
		t.Error("new work was rejected while an automatic backup still used space")
	}
	n.waitForOutput("deleted an automatic backup")

	writeFile(t, release, "")
	if j, err := n.client.Wait(ctx, running.ID); err != nil || j.State != job.Completed {
		t.Fatalf("the running job did not complete: %+v, %v", j, err)
	}
	for _, id := range ids {
		if _, err := n.client.Cancel(ctx, id, ""); err != nil {
			t.Fatal(err)
		}
		if err := n.client.Delete(ctx, id); err != nil {
			t.Fatal(err)
		}
	}
	c.eventually("new jobs are accepted again", func() (bool, string) {
		_, code := submit()
		return code == "", code
	})
	t.Logf("%d jobs fit on a disk of %d MiB", len(ids), size)
	if testenv.IsLongRun() {
		if again := fill(); len(again) < len(ids)/2 {
			t.Errorf("only %d jobs fit after %d were deleted", len(again), len(ids))
		}
	}
	n.stop()
	checkDatabaseIntegrity(t, n.dataDir)
}
