//go:build long

package featuretest_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server"
	"github.com/orrery-io/orrery/server/simtest"
)

// TestCountersIncreaseAfterRestoreAndRecovery performs each kind of restore and recovery while one
// agent keeps running. Each of these operations discards part of the cluster's history. Afterward,
// the cluster must issue higher job IDs, fencing tokens, revisions and workflow versions than ever
// before. It must also reject the values that were issued in the discarded history.
func TestCountersIncreaseAfterRestoreAndRecovery(t *testing.T) {
	runRecoveryTest(t, func(t *testing.T, c clusterTest) {
		ctx := t.Context()
		nodes := c.Start(3)
		lagging, node := nodes[0], nodes[1]
		held := succeeds(lagging.Client.Submit(ctx, api.Submission{Type: "hold"}))(t)
		definition := func(name string) []byte { return fmt.Appendf(nil, "{workflow: w, steps: [{job: %s}]}", name) }
		succeeds(lagging.Client.Workflows.Put(ctx, "w", definition("first"), client.Precondition{}))(t)
		backup := c.backUp(lagging)
		lagging.Stop()
		c.startHoldingAgent(agent.Config{Addrs: []string{node.URL()}, ID: "survivor"}, nil)

		get := func(path, lastEventID string) string {
			t.Helper()
			raw := newRawClient(t, c.Cluster, node).with("Last-Event-ID", lastEventID)
			if strings.Contains(path, "/logs") {
				raw = raw.with("Accept", "text/event-stream")
			}
			_, body := raw.do(http.MethodGet, path, "")
			return body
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
			time.Sleep(time.Minute) // the agent reconnects
			succeeds(node.Client.Cluster.Resume(ctx, client.ResumeOptions{Force: true}))(t)
			var position string
			c.Eventually("the job's log in the stage "+stage, func() error {
				_, rest, _ := strings.Cut(get(logs, ""), "id: ")
				position, _, _ = strings.Cut(rest, "\n")
				return errUnless(position != "", "no lines")
			})
			running := c.awaitJobState(node, held.ID, job.Running)
			j := succeeds(node.Client.Submit(ctx, api.Submission{Type: "nobody"}))(t)
			w := succeeds(node.Client.Workflows.Put(ctx, "w", definition(stage), client.Precondition{}))(t)
			if j.ID <= last.id || running.Fence <= last.fence || running.Rev <= last.rev || w.Version <= last.version || j.ID >= 1<<48 {
				t.Errorf("%s: ID %d, fence %d, revision %d and version %d follow %+v", stage, j.ID, running.Fence, running.Rev, w.Version, last)
			}
			if last.id != 0 {
				if _, err := node.Client.Jobs.Get(ctx, last.id); !errors.Is(err, job.ErrJobNotFound) {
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
			succeeds(node.Client.Runs.Start(ctx, "w", nil, client.RunOptions{Version: w.Version}))(t)
			c.backUp(node) // validates the rows
			last.id, last.fence, last.rev, last.version, last.position = j.ID, running.Fence, running.Rev, w.Version, position
		}
		// replace kills the current node and starts next on the same address, so that the agent
		// reconnects to it.
		replace := func(next *simtest.Node, flags ...func(*server.Config)) {
			t.Helper()
			node.Crash()
			next.MoveTo(node.IP())
			node = next
			c.launch(node, flags...)
			node.AwaitReady()
		}
		check("original")

		nodes[2].Crash()
		mustSucceed(t, recoverDir(t, lagging.Config.Data))
		replace(lagging)
		check("recovered")

		rebuilt := c.AddNode()
		mustSucceed(t, rebuildDir(t, rebuilt.Config.Data, backup))
		replace(rebuilt, withBootstrapExpect(1))
		check("rebuilt")

		for _, stage := range []string{"new_cluster", "second_new_cluster"} {
			replace(c.AddNode(), withBootstrapExpect(1))
			succeeds(node.Client.Cluster.Restore(ctx, backup, client.RestoreOptions{Unpaused: true}))(t)
			check(stage)
		}
		succeeds(node.Client.Cluster.Restore(ctx, backup, client.RestoreOptions{Unpaused: true, AllowIDReuse: true}))(t)
		check("same_cluster")
	})
}
