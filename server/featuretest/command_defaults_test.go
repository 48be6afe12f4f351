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
	"github.com/orrery-io/orrery/server/simtest"
)

// TestLostCommandWaitsForItsLease crashes the agent of a command that has just started.
func TestLostCommandWaitsForItsLease(t *testing.T) {
	t.Parallel()
	const command = "job: exec, with: {argv: [export]}"
	const agents = "agents: {match: id=a, unreachable_after: 40s}, "
	template := api.ScheduleTemplate{Type: "exec", Payload: job.JSON(`{"argv":["export"]}`)}
	for name, c := range map[string]struct {
		step     string
		schedule *api.ScheduleDefinition
		want     time.Duration
	}{
		"default":          {step: command, want: 5 * time.Minute},
		"explicit lease":   {step: agents + command + ", lease: 90s", want: 90 * time.Second},
		"schedule":         {step: command, schedule: &api.ScheduleDefinition{Workflow: "w", Overlap: job.OverlapSkip}, want: time.Minute},
		"overlapping runs": {step: command, schedule: &api.ScheduleDefinition{Workflow: "w"}, want: 5 * time.Minute},
		"scheduled job":    {step: command, schedule: &api.ScheduleDefinition{Template: template, Overlap: job.OverlapSkip}, want: time.Minute},
		"overlapping jobs": {step: command, schedule: &api.ScheduleDefinition{Template: template}, want: 5 * time.Minute},
		"target":           {step: agents + command, want: 40 * time.Second},
		"nested step":      {step: agents + "steps: [{foreach: [1], steps: [{" + command + "}]}]", want: 40 * time.Second},
		"child run":        {step: agents + "workflow: child", want: 40 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
				ctx, cl := t.Context(), sim.StartStandalone().Client
				x := newExclusiveJob(t)
				a := sim.StartAgent(agent.Config{ID: "a"}, x.register)
				succeeds(cl.Workflows.Put(ctx, "child", []byte("workflow: child\nsteps: [{"+command+"}]"), client.Precondition{}))(t)
				succeeds(cl.Workflows.Put(ctx, "w", []byte("workflow: w\nsteps: [{"+c.step+"}]"), client.Precondition{}))(t)
				if c.schedule == nil {
					succeeds(cl.Runs.Start(ctx, "w", nil, client.RunOptions{}))(t)
				} else {
					c.schedule.Expressions = []string{"@every 1m"}
					succeeds(cl.Schedules.Put(ctx, "s", *c.schedule, client.Precondition{}))(t)
					succeeds(cl.Schedules.Run(ctx, "s", ""))(t)
					succeeds(cl.Schedules.Pause(ctx, "s", "", time.Time{}))(t)
				}
				receive(t, x.started)
				time.Sleep(2 * time.Second)
				a.Crash()
				crashedAt := time.Now()

				j := succeeds(cl.Wait(ctx, jobsOfType(t, cl, "exec")[0].ID))(t)
				if wait := time.Since(crashedAt); j.State != job.Failed || (wait-c.want).Abs() > 6*time.Second {
					t.Fatalf("the job is %s after %s, want failed after %s", j.State, wait, c.want)
				}
				wantParts(t, j.Error.Message, "the lease expired", "was not repeated", "max_attempts")
			})
		})
	}
}

func jobsOfType(t *testing.T, c *client.Client, jobType string) (jobs []*job.Job) {
	t.Helper()
	for j, err := range c.Jobs.List(t.Context(), client.ListOptions{Filter: client.Filter{Types: []string{jobType}}}) {
		mustSucceed(t, err)
		jobs = append(jobs, j)
	}
	return jobs
}

func TestRunShowsWarningsAndKeepsJobs(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		ctx, c := t.Context(), sim.StartStandalone().Client
		changeSetting(t, c, "retention_completed", "1m")
		sim.StartAgent(agent.Config{}, func(a *agent.Agent) {
			agent.Handle(a, "warn", func(_ context.Context, j *agent.Job[string]) (string, error) {
				j.SetWarning(j.Args)
				return "", nil
			})
		})
		succeeds(c.Workflows.Put(ctx, "child", []byte("workflow: child\nsteps: [{id: inner, job: warn, with: c}]"), client.Precondition{}))(t)
		id := startWorkflow(t, c, `retention: 10m
steps:
  - {id: first, job: warn, with: a}
  - {foreach: [1, 2], steps: [{id: item, job: warn, with: b}]}
  - {workflow: child}`)

		var got []string
		for _, w := range succeeds(c.Runs.Wait(ctx, id))(t).Warnings {
			equal(t, succeeds(c.Jobs.Get(ctx, w.Job))(t).Warning, w.Message)
			got = append(got, fmt.Sprint(w.Step, " ", w.Message, " ", w.Repeated))
		}
		equal(t, strings.Join(got, ", "), "first a false, item b true, inner c false")

		time.Sleep(9 * time.Minute)
		equal(t, len(jobsOfType(t, c, "warn")), 4)
		time.Sleep(5 * time.Minute)
		equal(t, len(jobsOfType(t, c, "warn")), 0)
	})
}
