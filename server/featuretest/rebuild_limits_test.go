package featuretest_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

func TestRemoteWorkHoldsConcurrencyLimitsAfterRebuild(t *testing.T) {
	const timeout = 7 * time.Minute
	limit := []job.Concurrency{{Key: "db", Limit: 1}}
	for source, manifest := range map[string]string{
		"cancelled job": "",
		"pending job":   "",
		"type":          "{kind: type, name: web.export, defaults: {timeout: 7m}}",
		"schedule":      "{kind: schedule, name: s, expressions: '@every 1h', template: {type: web.export, timeout: 7m}}",
		"workflow":      "{workflow: w, steps: [{id: a, job: web.export, timeout: 7m}]}",
		"computed type": "{workflow: w, steps: [{job: 'web.${{ input.name }}', timeout: 7m}]}",
		"old version":   "{workflow: w, steps: [{delay: 1h}, {job: web.export, timeout: 7m}]}",
	} {
		t.Run(source, func(t *testing.T) {
			runRecoveryTest(t, func(t *testing.T, c clusterTest) {
				n, ctx := c.StartStandalone(), t.Context()
				c.StartAgent(agent.Config{ID: "push"}, func(a *agent.Agent) {
					for _, name := range []string{"web.*", "local"} {
						agent.Handle(a, name, func(context.Context, *agent.Job[any]) (any, error) { return "ok", nil })
					}
					a.MarkRemote("web.*", time.Minute)
				})
				submit := func(s api.Submission) job.ID { return succeeds(n.Client.Submit(ctx, s))(t).ID }
				expect := func(id job.ID, want job.State) {
					t.Helper()
					time.Sleep(time.Second)
					if got := succeeds(n.Client.Jobs.Get(ctx, id))(t).State; got != want {
						t.Fatalf("job %d is %s, want %s", id, got, want)
					}
				}
				var long job.ID
				if manifest == "" {
					long = submit(api.Submission{Type: "web.export", Queue: "unserved", Timeout: timeout, Concurrency: limit})
				} else {
					succeeds(n.Client.Resources.Apply(ctx, api.ApplyRequest{Files: []api.ResourceFile{{Path: "f", Content: manifest}}}))(t)
				}
				if source == "old version" {
					succeeds(n.Client.Runs.Start(ctx, "w", nil, client.RunOptions{}))(t)
					edited := api.ResourceFile{Path: "f", Content: "{workflow: w, steps: [{job: local}]}"}
					succeeds(n.Client.Resources.Apply(ctx, api.ApplyRequest{Files: []api.ResourceFile{edited}}))(t)
				}
				expect(submit(api.Submission{Type: "local", Queue: "unserved", Timeout: time.Hour, Concurrency: limit}), job.Pending)
				backup := c.backUp(n)
				c.wipe(n)
				mustSucceed(t, rebuildDir(t, n.Config.Data, backup))
				n.Start()
				if source == "cancelled job" {
					succeeds(n.Client.Jobs.Cancel(ctx, long, ""))(t)
					n.Stop()
					n.Start()
				}
				time.Sleep(timeout - time.Minute)
				limited := submit(api.Submission{Type: "local", Concurrency: limit})
				expect(submit(api.Submission{Type: "local"}), job.Completed)
				expect(limited, job.Pending)
				if got := fmt.Sprint(succeeds(n.Client.Jobs.Explain(ctx, limited))(t)); !strings.Contains(got, "concurrency limit are on hold") {
					t.Errorf("the explanation lacks the hold: %s", got)
				}
				if source == "type" {
					succeeds(n.Client.Cluster.Resume(ctx, client.ResumeOptions{Force: true}))(t)
				} else {
					time.Sleep(time.Minute)
				}
				expect(limited, job.Completed)
			})
		})
	}
}
