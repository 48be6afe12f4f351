package featuretest_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/recovery"
	"github.com/orrery-io/orrery/server/simtest"
)

func TestPausedRestore(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		node := sim.StartStandalone()
		c, ctx, path := sim.Client(), t.Context(), filepath.Join(t.TempDir(), "backup")
		must := func(_ any, err error) { t.Helper(); mustSucceed(t, err) }
		submit := func(s api.Submission) job.ID {
			s.Type = "echo"
			j, err := c.Submit(ctx, s)
			mustSucceed(t, err)
			return j.ID
		}
		must(c.Resources.Apply(ctx, api.ApplyRequest{Files: []api.ResourceFile{{Path: "f", Content: `
{kind: schedule, name: s, expressions: '*/3 * * * *', template: {type: echo}}
---
{workflow: w, steps: [{delay: 1m}]}`}}}))
		mustSucceed(t, c.Queues.Pause(ctx, "held", ""))
		ids := []job.ID{
			submit(api.Submission{}), submit(api.Submission{Queue: "held"}),
			submit(api.Submission{ExpiresIn: time.Minute}), submit(api.Submission{Retention: time.Second}),
		}
		run, err := c.Runs.Start(ctx, "w", nil, client.RunOptions{})
		mustSucceed(t, err)
		for range 20 {
			submit(api.Submission{Queue: "bulk"})
		}
		slow, err := c.Operations.Start(ctx, client.Bulk{Action: job.BulkCancel, Filter: client.Filter{Queues: []string{"bulk"}}, PerSecond: 1})
		mustSucceed(t, err)
		time.Sleep(time.Second)
		must(c.Cluster.Backup(ctx, path, nil))
		must(c.Cluster.Restore(ctx, path, client.RestoreOptions{}))
		must(c.Jobs.Cancel(ctx, ids[3], ""))

		var executions atomic.Int64
		sim.StartAgent(agent.Config{ID: "a", Queues: []string{"default", "held"}}, func(a *agent.Agent) {
			agent.Handle(a, "echo", func(context.Context, *agent.Job[any]) (any, error) { return executions.Add(1), nil })
		})
		expect := func(after time.Duration, want string, paused bool) {
			t.Helper()
			time.Sleep(after)
			got := fmt.Sprint(executions.Load(), " executions:")
			for _, id := range ids {
				if j, err := c.Jobs.Get(ctx, id); err == nil {
					got += " " + j.State.String()
				}
			}
			for r, err := range c.Runs.List(ctx, client.RunListOptions{}) {
				mustSucceed(t, err)
				got += "; run " + r.State.String()
			}
			o, err := c.Operations.Get(ctx, slow.ID, 0)
			if mustSucceed(t, err); (o.State == job.OperationRunning) != paused {
				t.Errorf("paused is %t, but the restored bulk operation is %s", paused, o.State)
			}
			if got != want {
				t.Errorf("got %q, want %q", got, want)
			}
			for _, text := range []string{fmt.Sprint(c.Jobs.Explain(ctx, ids[1])), fmt.Sprint(c.Runs.Explain(ctx, run.ID)), fmt.Sprint(c.Monitoring.Health(ctx, ""))} {
				if strings.Contains(text, "cluster is paused") != paused {
					t.Errorf("paused is %t, but got %s", paused, text)
				}
			}
		}
		const frozen = "0 executions: pending pending pending cancelled; run running"
		expect(2*time.Minute, frozen, true)
		node.Crash()
		node.Start()
		expect(2*time.Minute, frozen, true)
		must(c.Cluster.Resume(ctx, client.ResumeOptions{}))
		expect(70*time.Second, "2 executions: completed pending expired; run completed", false) // the schedule catches up
		expect(time.Minute, "3 executions: completed pending expired; run completed", false)    // one new tick
	})
}

func TestResumeRunsOrNamesOverdueWork(t *testing.T) {
	t.Parallel()
	// The outage covers three ticks, and the pause covers a fourth.
	for isLatest, want := range map[bool]map[string]string{
		true:  {"all": "cccc", "last": "mmmc", "none": "mmmm", "window": "mmcc", "once": "c", "flow": "cccc"},
		false: {"all": "uuuc", "last": "uuuc", "none": "uuum", "window": "uuuc", "once": "u", "flow": "uuuc"},
	} {
		simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
			node, ctx, path := sim.StartStandalone(), t.Context(), filepath.Join(t.TempDir(), "backup")
			c := node.Client
			succeeds(c.Resources.Apply(ctx, api.ApplyRequest{Files: []api.ResourceFile{{Path: "f", Content: strings.Join([]string{
				`{workflow: w, timeout: 5m, steps: [{id: nap, delay: 1h}]}`,
				`{kind: schedule, name: all, expressions: '@every 3m', catch_up: all, template: {type: t}}`,
				`{kind: schedule, name: last, expressions: '@every 3m', template: {type: t}}`,
				`{kind: schedule, name: none, expressions: '@every 3m', catch_up: none, template: {type: t}}`,
				`{kind: schedule, name: window, expressions: '@every 3m', catch_up: {policy: all, window: 6m}, template: {type: t}}`,
				`{kind: schedule, name: flow, expressions: '@every 3m', catch_up: all, workflow: w}`,
				`{kind: schedule, name: once, expressions: '@at ` + time.Now().Add(5*time.Minute).UTC().Format(time.RFC3339) + `', template: {type: t}}`,
				`{kind: schedule, name: queued, expressions: '@at ` + time.Now().Add(5*time.Second).UTC().Format(time.RFC3339) + `', overlap: queue_one, template: {type: t}}`,
			}, "\n---\n")}}}))(t)
			succeeds(c.Schedules.Run(ctx, "queued", ""))(t)
			expiring := succeeds(c.Submit(ctx, api.Submission{Type: "t", ExpiresIn: time.Minute}))(t)
			run := succeeds(c.Runs.Start(ctx, "w", nil, client.RunOptions{}))(t)
			time.Sleep(10 * time.Second)
			succeeds(c.Cluster.Backup(ctx, path, nil))(t)
			node.Stop()
			time.Sleep(11 * time.Minute)
			mustSucceed(t, os.RemoveAll(node.Config.Data))
			r := succeeds(recovery.Open(ctx, recovery.Config{Data: node.Config.Data, Backup: path, Paused: true, BackupIsLatest: isLatest}))(t)
			succeeds(r.Run(ctx))(t)
			mustSucceed(t, r.Close())
			node.Start()
			c = node.Client
			succeeds(c.Jobs.Cancel(ctx, succeeds(c.Schedules.Get(ctx, "queued"))(t).LastJob, ""))(t)
			time.Sleep(2 * time.Minute)

			if preview := succeeds(c.Cluster.Resume(ctx, client.ResumeOptions{DryRun: true}))(t); !preview.Paused || preview.Overdue == nil {
				t.Fatalf("the preview is %+v, want a paused cluster with overdue work", preview)
			}
			if isLatest {
				_, err := c.Cluster.Resume(ctx, client.ResumeOptions{Force: true})
				wantErrorText(t, err, "second time", "default/all", "default/once")
			}
			overdue := succeeds(c.Cluster.Resume(ctx, client.ResumeOptions{CatchUp: isLatest}))(t).Overdue
			if d := overdue.Deadlines; len(d) != 2 || d[0].Job != expiring.ID || d[1].Run != run.ID {
				t.Errorf("got the deadlines %+v, want those of job %d and run %d", d, expiring.ID, run.ID)
			}
			time.Sleep(5 * time.Second)
			initials := func(tick job.Tick) string { return strings.Repeat(tick.Action.String()[:1], tick.Count) }
			named := map[string]string{}
			for _, s := range overdue.Schedules {
				for _, tick := range s.Ticks {
					named[s.Name] += initials(tick)
				}
			}
			for name, actions := range want {
				recorded := ""
				for tick, err := range c.Schedules.Ticks(ctx, name, client.TickOptions{}) {
					mustSucceed(t, err)
					recorded = initials(tick.Tick) + recorded
				}
				if named[name] != actions || recorded != actions {
					t.Errorf("latest %t, schedule %s: named %q and recorded %q, want %q", isLatest, name, named[name], recorded, actions)
				}
			}
			if n := succeeds(c.Schedules.Get(ctx, "queued"))(t).Ticks; n.Fired+n.Unknown != 1 || (n.Fired == 1) != isLatest {
				t.Errorf("latest %t: the queued tick was counted as %+v", isLatest, n)
			}
			conditions := succeeds(c.Monitoring.Health(ctx, ""))(t).Conditions
			if slices.ContainsFunc(conditions, func(c api.Condition) bool { return strings.Contains(c.Cause, "once has no record") }) == isLatest {
				t.Errorf("latest %t: got the conditions %+v", isLatest, conditions)
			}
		})
	}
}

func TestUnpausedRestoreDoesNotRepeatTicks(t *testing.T) {
	t.Parallel()
	for _, rebuild := range []bool{false, true} {
		simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
			node, ctx, path := sim.StartStandalone(), t.Context(), filepath.Join(t.TempDir(), "backup")
			d := api.ScheduleDefinition{Expressions: []string{"@every 1m"}, Template: api.ScheduleTemplate{Type: "t"}}
			succeeds(node.Client.Schedules.Put(ctx, "s", d, client.Precondition{}))(t)
			succeeds(node.Client.Cluster.Backup(ctx, path, nil))(t)
			time.Sleep(130 * time.Second)
			if rebuild {
				node.Stop()
				mustSucceed(t, os.RemoveAll(node.Config.Data))
				r := succeeds(recovery.Open(ctx, recovery.Config{Data: node.Config.Data, Backup: path, BackupIsLatest: true}))(t)
				succeeds(r.Run(ctx))(t)
				mustSucceed(t, r.Close())
				node.Start()
			} else {
				succeeds(node.Client.Cluster.Restore(ctx, path, client.RestoreOptions{Unpaused: true}))(t)
			}
			time.Sleep(time.Minute)
			if n := succeeds(node.Client.Schedules.Get(ctx, "s"))(t).Ticks; n.Unknown != 2 || n.Fired != 1 {
				t.Errorf("rebuild %t: got the ticks %+v, want 2 unknown and 1 fired", rebuild, n)
			}
		})
	}
}

// TestPausedClusterRunsNoTimers matters after a recovery, where a timer may have proposed the entry
// that stopped the cluster.
func TestPausedClusterRunsNoTimers(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		c, ctx, path := sim.StartStandalone().Client, t.Context(), filepath.Join(t.TempDir(), "backup")
		delayed := succeeds(c.Submit(ctx, api.Submission{Type: "t", Delay: time.Minute}))(t)
		mustSucceed(t, c.Queues.PauseUntil(ctx, "held", "", time.Now().Add(time.Minute)))
		succeeds(c.Cluster.Backup(ctx, path, nil))(t)
		succeeds(c.Cluster.Restore(ctx, path, client.RestoreOptions{}))(t)

		time.Sleep(2 * time.Minute)
		equal(t, succeeds(c.Jobs.Get(ctx, delayed.ID))(t).State, job.Scheduled)
		equal(t, succeeds(c.Queues.Get(ctx, "held", false))(t).Paused, true)
		if text := fmt.Sprint(c.Jobs.Explain(ctx, delayed.ID)); !strings.Contains(text, "cluster is paused") {
			t.Errorf("the overdue job is explained as %s", text)
		}

		succeeds(c.Cluster.Resume(ctx, client.ResumeOptions{}))(t)
		time.Sleep(time.Second)
		equal(t, succeeds(c.Jobs.Get(ctx, delayed.ID))(t).State, job.Pending)
		equal(t, succeeds(c.Queues.Get(ctx, "held", false))(t).Paused, false)
	})
}
