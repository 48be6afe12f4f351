package featuretest_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// skipDays lets time pass and waits for the sweeps. The node is stopped meanwhile, because its timers are
// slow to simulate.
func (f *fleet) skipDays(days int) {
	for id := range f.agents {
		f.disconnect(id)
	}
	node := f.sim.Running()[0]
	node.Stop()
	time.Sleep(time.Duration(days) * 24 * time.Hour)
	node.Start()
	time.Sleep(5 * time.Minute)

	for id := range f.agents {
		f.connect(id)
	}
}

func (f *fleet) hasRun(id job.ID) bool {
	f.t.Helper()
	_, err := f.Runs.Get(f.t.Context(), id)
	if e, ok := errors.AsType[*client.Error](err); ok && e.Code == "run_not_found" {
		return false
	}
	mustSucceed(f.t, err)
	return true
}

func TestRolloutCanBeRolledBackAfterWeeks(t *testing.T) {
	t.Parallel()
	const input = "input: {release: {type: string}}\n"
	const passInput = `with: {release: "${{ input.release }}"}`
	const install = `id: install, job: do, with: install, compensate: {job: do, with: "undo-${{ steps.install.output }}"}`

	for name, steps := range map[string]string{
		"request":        "",
		"group":          `[{agents: id=a, steps: [{` + install + `}]}]`,
		"in a loop":      `[{foreach: [1], steps: [{agents: id=a, steps: [{` + install + `}]}]}]`,
		"child workflow": `[{workflow: stage, ` + passInput + `}]` + "\non_failure: compensate",
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, "a", func(t *testing.T, f *fleet) {
				ctx := t.Context()
				release := succeeds(f.Artifacts.Upload(ctx, strings.NewReader("1"), 1, client.UploadOptions{}))(t).Digest
				unused := succeeds(f.Artifacts.Upload(ctx, strings.NewReader("2"), 1, client.UploadOptions{}))(t).Digest
				f.define("install", "on_failure: stop\n"+input+`steps: [{`+install+`}]`)
				f.define("stage", input+`steps: [{agents: id=a, workflow: install, `+passInput+`}]`)

				var id job.ID
				args := map[string]string{"release": release}
				if steps == "" {
					id = f.must(f.Rollouts.Start(ctx, api.RolloutRequest{Match: "id=a", Workflow: "install", Input: args}))
				} else {
					f.define("w", input+"steps: "+steps)
					id = f.must(f.Runs.Start(ctx, "w", args, client.RunOptions{}))
				}
				time.Sleep(10 * time.Second)

				f.skipDays(29)
				succeeds(f.Artifacts.Get(ctx, release))(t)
				if _, err := f.Artifacts.Get(ctx, unused); err == nil {
					t.Error("the unused artifact was not deleted")
				}
				succeeds(f.Runs.RollBack(ctx, id, ""))(t)
				time.Sleep(10 * time.Second)

				equal(t, succeeds(f.Runs.Get(ctx, id))(t).State, job.RunCancelled)
				f.mu.Lock()
				defer f.mu.Unlock()
				equal(t, strings.Join(f.record, " "), "install@a undo-install@a@a")
			})
		})
	}
}

func TestRolloutRetention(t *testing.T) {
	withFleet(t, "a", func(t *testing.T, f *fleet) {
		const rollout = "steps: [{agents: id=a, job: do, with: install}]"
		byDefault := f.start("default", rollout)
		ordinary := f.start("ordinary", "steps: [{job: do, with: install}]")
		explicit := f.start("explicit", "retention: 2d\n"+rollout)
		explicitParent := f.start("parent", "retention: 2d\nsteps: [{workflow: default}]")
		time.Sleep(10 * time.Second)

		f.skipDays(3)
		equal(t, f.targets(byDefault), "a:1:succeeded")
		for _, id := range []job.ID{ordinary, explicit, explicitParent} {
			if f.hasRun(id) {
				t.Errorf("run %d was kept", id)
			}
		}

		// A longer setting also applies to a rollout that has already finished.
		raw := newRawClient(t, f.sim, f.sim.Running()[0])
		if status, response := raw.do("PATCH", "/v1/settings", `{"retention_completed":"40d"}`); status >= 300 {
			t.Fatalf("status %d: %s", status, response)
		}
		f.skipDays(36)
		equal(t, f.hasRun(byDefault), true)
		f.skipDays(2)
		equal(t, f.hasRun(byDefault), false)
	})
}

func TestRolloutRetriesHealthCommand(t *testing.T) {
	t.Parallel()
	for failures, want := range map[int64]job.RunState{9: job.RunCompleted, 10: job.RunFailed} {
		t.Run(fmt.Sprint(failures), func(t *testing.T) {
			withFleet(t, "", func(t *testing.T, f *fleet) {
				var checks atomic.Int64
				f.sim.StartAgent(agent.Config{ID: "a"}, func(a *agent.Agent) {
					agent.Handle(a, "exec", func(_ context.Context, j *agent.Job[map[string]any]) (any, error) {
						if fmt.Sprint(j.Args["argv"]) == "[check]" && checks.Add(1) <= failures {
							return nil, errors.New("still starting")
						}
						return nil, nil
					})
				})

				request := api.RolloutRequest{Match: "id=a", Command: []string{"install"}, HealthCommand: []string{"check"}}
				id := f.must(f.Rollouts.Start(t.Context(), request))
				time.Sleep(time.Minute)

				equal(t, succeeds(f.Runs.Get(t.Context(), id))(t).State, want)
				equal(t, checks.Load(), 10)
			})
		})
	}
}
