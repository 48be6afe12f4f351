package server

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testenv"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/recovery"
)

// TestCountersIncreaseAfterRestoreAndRecovery performs each kind of restore and recovery while one
// agent keeps running. Each of these operations discards part of the cluster's history. Afterward,
// the cluster must issue higher job IDs, fencing tokens, revisions and workflow versions than ever
// before. It must also reject the values that were issued in the discarded history.
func TestCountersIncreaseAfterRestoreAndRecovery(t *testing.T) {
	testenv.RequireLong(t, "dispatch waits for a lease after each disaster")
	t.Parallel()
	ctx, cluster := t.Context(), newTestCluster(t)
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	nodes := cluster.startAndBootstrap(3)
	lagging, node := nodes[0], nodes[1]
	held, err := lagging.client.Submit(ctx, api.Submission{Type: "hold", Payload: holdPayload{ReleaseFile: filepath.Join(t.TempDir(), "never")}})
	must(held, err)
	definition := func(name string) []byte { return fmt.Appendf(nil, "{workflow: w, steps: [{job: %s}]}", name) }
	must(lagging.client.PutWorkflow(ctx, "w", definition("first"), client.Precondition{}))
	backup := filepath.Join(t.TempDir(), "backup.db")
	must(lagging.client.Backup(ctx, backup, nil))
	lagging.stop()
	startChild(t, "agent", httpAddrEnv+"="+node.httpAddr, agentIDEnv+"=survivor")

	get := func(path, lastEventID string) string {
		t.Helper()
		r, err := http.NewRequestWithContext(timeoutContext(t), http.MethodGet, "http://"+node.httpAddr+path, nil)
		must(r, err)
		if lastEventID != "" {
			r.Header.Set("Last-Event-ID", lastEventID)
		}
		if strings.Contains(path, "/logs") {
			r.Header.Set("Accept", "text/event-stream")
		}
		resp, err := http.DefaultClient.Do(r)
		must(resp, err)
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		must(body, err)
		return string(body)
	}
	logs := fmt.Sprintf("/v1/jobs/%d/logs?follow=false", held.ID)

	var last struct {
		id       job.ID
		fence    job.Fence
		rev      uint64
		version  int
		position string
	}
	check := func(stage string) {
		t.Helper()
		c := node.client
		var running *job.Job
		var position string
		cluster.eventually(stage+": the agent runs the job", func() (bool, string) {
			_, rest, _ := strings.Cut(get(logs, ""), "id: ")
			position, _, _ = strings.Cut(rest, "\n")
			running, err = c.Get(ctx, held.ID)
			return err == nil && position != "", fmt.Sprint(running, err)
		})
		j, err := c.Submit(ctx, api.Submission{Type: "nobody"})
		must(j, err)
		w, err := c.PutWorkflow(ctx, "w", definition(stage), client.Precondition{})
		must(w, err)
		if j.ID <= last.id || running.Fence <= last.fence || running.Rev <= last.rev || w.Version <= last.version || j.ID >= 1<<48 {
			t.Errorf("%s: ID %d, fence %d, revision %d and version %d follow %+v", stage, j.ID, running.Fence, running.Rev, w.Version, last)
		}
		if last.id != 0 {
			if _, err := c.Get(ctx, last.id); !errors.Is(err, job.ErrJobNotFound) {
				t.Errorf("%s: lost job %d: %v", stage, last.id, err)
			}
			for _, x := range []struct{ path, lastEventID, want string }{
				{fmt.Sprintf("/v1/events?after=%d.0", last.fence), "", "restored or recovered"},
				{fmt.Sprintf("/v1/events?after=%d", running.Fence+1e9), "", "not from this cluster"},
				{fmt.Sprintf("/v1/jobs/%d/events", held.ID), fmt.Sprintf("%d.0", last.fence), "events_trimmed"},
				{logs, last.position, "events_trimmed"},
				{logs, position, "event: end"},
				{fmt.Sprintf("/v1/workflows/w?version=%d", last.version), "", "version_not_found"},
				{"/v1/workflows/w/diff", "", "first"},
			} {
				if body := get(x.path, x.lastEventID); !strings.Contains(body, x.want) {
					t.Errorf("%s: %s after %q returns %s; want %q", stage, x.path, x.lastEventID, body, x.want)
				}
			}
		}
		must(c.StartRun(ctx, "w", nil, client.RunOptions{Version: w.Version}))
		must(c.Backup(ctx, filepath.Join(t.TempDir(), "check.db"), nil)) // validates the rows
		last.id, last.fence, last.rev, last.version, last.position = j.ID, running.Fence, running.Rev, w.Version, position
	}
	// replace kills the current node and starts next on the same HTTP address, so that the agent
	// reconnects to it.
	replace := func(next *testNode, env ...string) {
		t.Helper()
		node.Kill()
		next.httpAddr, node = node.httpAddr, next
		node.spawn(env...)
		waitForNodesReady(t, node)
	}
	check("original")

	nodes[2].Kill()
	r, err := recovery.Open(ctx, recovery.Config{Data: lagging.dataDir})
	must(r, err)
	must(r.Run(ctx))
	must(nil, r.Close())
	replace(lagging)
	check("recovered")

	rebuilt := cluster.addNodes(1)[0]
	must(nil, runRecovery(ctx, recovery.Config{Data: rebuilt.dataDir, Backup: backup}))
	replace(rebuilt, bootstrapExpectEnvFor(1))
	check("rebuilt")

	for _, stage := range []string{"new_cluster", "second_new_cluster"} {
		replace(cluster.addNodes(1)[0], bootstrapExpectEnvFor(1))
		must(node.client.Restore(ctx, backup, client.RestoreOptions{}))
		check(stage)
	}
	must(node.client.Restore(ctx, backup, client.RestoreOptions{AllowIDReuse: true}))
	check("same_cluster")
}
