package featuretest_test

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// release starts a rollout with the lock "app" and the given options. It records "NAME", and "undo-NAME" in a
// rollback. The rollout has time to get as far as it can.
func (f *fleet) release(name, options string) job.ID {
	defer time.Sleep(1300 * time.Millisecond)
	return f.start(name, fmt.Sprintf(`steps: [{agents: {lock: app, %s}, steps: [{job: do, with: %s, compensate: {job: do, with: undo-%[2]s}}]}]`, options, name))
}

func (f *fleet) retry(id job.ID) job.ID {
	return f.must(f.Runs.Retry(f.t.Context(), id, api.RetryRunRequest{}))
}

func (f *fleet) rollBack(id job.ID) job.ID { return f.must(f.Runs.RollBack(f.t.Context(), id, "")) }

const signalGate = "between: [{wait: {signal: go}}]"

func TestReturningAgentRunsRolloutsInOrder(t *testing.T) {
	withFleet(t, "a1", func(t *testing.T, f *fleet) {
		f.disconnect("a1")
		var last job.ID
		for _, name := range []string{"v1", "v2", "v3", "v4", "v5"} {
			last = f.release(name, "offline: wait")
		}
		f.connect("a1")
		f.want(last, job.RunCompleted, "a1:1:succeeded", "v1@a1", "v2@a1", "v3@a1", "v4@a1", "v5@a1")
	})
}

func TestReturningAgentRunsRolloutsOfOneRunInOrder(t *testing.T) {
	withFleet(t, "a1", func(_ *testing.T, f *fleet) {
		f.disconnect("a1")
		f.define("child", `steps: [{agents: {lock: app, offline: wait}, steps: [{job: do, with: v2}]}]`)
		id := f.start("w", `steps: [{parallel: {
			older: [{agents: {lock: app, offline: wait}, steps: [{job: do, with: v1, compensate: {job: do, with: undo}}]}],
			newer: [{delay: 700ms}, {workflow: child}]}}]`)
		time.Sleep(10100 * time.Millisecond) // the newer rollout is the next to check the agent
		f.connect("a1")
		f.want(id, job.RunCompleted, "a1:1:succeeded", "v1@a1", "v2@a1")
		f.want(f.rollBack(id), job.RunCancelled, "a1:1:succeeded:restored", "undo@a1")
	})
}

func TestOlderRolloutCannotUndoNewer(t *testing.T) {
	for name, test := range map[string]func(*testing.T, *fleet){
		"later batch, after the newer run and the agent were deleted": func(t *testing.T, f *fleet) {
			older, newer := f.release("v1", "batch: 1, "+signalGate), f.release("v2", "match: id=a2")
			f.want(newer, job.RunCompleted, "a2:1:succeeded", "v1@a1", "v2@a2")
			f.disconnect("a2")
			mustSucceed(t, f.Agents.Delete(t.Context(), "a2"))
			mustSucceed(t, f.Runs.Delete(t.Context(), newer))
			f.start("brief", "retention: 1s\nsteps: [{log: x}]") // its deletion prunes the locks
			time.Sleep(10 * time.Minute)
			f.connect("a2")
			f.want(f.must(f.Runs.Signal(t.Context(), older, "go", nil)), job.RunCompleted, "a1:1:succeeded a2:0:skipped a3:2:succeeded", "v1@a3")
		},
		"later batch, after the newer one was cancelled": func(t *testing.T, f *fleet) {
			older := f.release("v1", "batch: 1, "+signalGate)
			newer := f.start("v2", `steps: [{agents: {lock: app, match: id=a2}, steps: [{delay: 1h}]}]`)
			time.Sleep(time.Second)
			f.must(f.Runs.Wait(t.Context(), f.must(f.Runs.Cancel(t.Context(), newer, ""))))
			f.want(f.must(f.Runs.Signal(t.Context(), older, "go", nil)), job.RunCompleted, "a1:1:succeeded a2:0:skipped a3:2:succeeded", "v1@a1", "v1@a3")
		},
		"paused while the agent returns": func(t *testing.T, f *fleet) {
			f.disconnect("a1")
			older, newer := f.release("v1", "match: id=a1, offline: wait"), f.release("v2", "match: id=a1, offline: wait")
			f.must(f.Runs.Pause(t.Context(), older, ""))
			f.connect("a1")
			f.want(newer, job.RunCompleted, "a1:1:succeeded", "v2@a1")
			f.want(f.must(f.Runs.Resume(t.Context(), older)), job.RunFailed, "a1:0:skipped")
			f.want(f.retry(older), job.RunFailed, "a1:0:skipped")
		},
		"child workflow that starts late": func(t *testing.T, f *fleet) {
			f.define("child", `steps: [{agents: {lock: app, match: id=a1}, steps: [{job: do, with: v1}]}]`)
			older := f.start("parent", `steps: [{wait: {signal: go}}, {workflow: child}]`)
			newer := f.release("v2", "match: id=a1")
			f.must(f.Runs.Wait(t.Context(), f.must(f.Runs.Signal(t.Context(), older, "go", nil))))
			f.want(newer, job.RunCompleted, "a1:1:succeeded", "v2@a1")
		},
		"parallel branch of the same run": func(_ *testing.T, f *fleet) {
			f.define("child", `steps: [{agents: {lock: app, match: id=a2}, steps: [{job: do, with: v2}]}]`)
			f.setFailing("v1@a1")
			id := f.start("w", `steps: [{parallel: {
				older: [{agents: {lock: app, batch: 1, tolerate: 1, between: [{delay: 2s}]}, steps: [{job: do, with: v1}]}],
				newer: [{delay: 1s}, {workflow: child}]}}]`)
			f.want(id, job.RunCompleted, "a1:1:failed a2:0:skipped a3:2:succeeded", "v1@a1", "v2@a2", "v1@a3")
			f.setFailing()
			f.retry(id)
			time.Sleep(time.Minute)
			f.want(id, job.RunCompleted, "a1:3:succeeded a2:0:skipped a3:2:succeeded", "v1@a1")
		},
		"restore of a backup from before a child workflow": func(t *testing.T, f *fleet) {
			f.define("child", `steps: [{agents: {match: id=a2}, job: do, with: v1}]`)
			older := f.start("v1", `steps: [{delay: 5s}, {workflow: child}]`)
			path := filepath.Join(t.TempDir(), "backup")
			succeeds(f.Cluster.Backup(t.Context(), path, nil))(t)
			f.must(f.Runs.Wait(t.Context(), older))
			f.release("v2", "match: id=a2")
			succeeds(f.Cluster.Restore(t.Context(), path, client.RestoreOptions{Unpaused: true}))(t)
			time.Sleep(time.Minute)
			f.want(f.release("v3", "match: id=a1"), job.RunCompleted, "a1:1:succeeded", "v1@a2", "v2@a2", "v3@a1")
		},
		"retry after the restore of a backup that lacks the newer one": func(t *testing.T, f *fleet) {
			f.define("child", `steps: [{agents: {lock: app, batch: 1}, steps: [{job: do, with: v1}]}]`)
			older := f.start("v1", `steps: [{wait: {signal: go, timeout: 2s}}, {workflow: child}]`)
			time.Sleep(3 * time.Second)
			path := filepath.Join(t.TempDir(), "backup")
			succeeds(f.Cluster.Backup(t.Context(), path, nil))(t)
			f.release("v2", "match: id=a2")
			succeeds(f.Cluster.Restore(t.Context(), path, client.RestoreOptions{Unpaused: true}))(t)
			time.Sleep(time.Minute)
			f.retry(older)
			f.must(f.Runs.Wait(t.Context(), f.must(f.Runs.Signal(t.Context(), older, "go", nil))))
			f.want(f.release("v3", "match: id=a1"), job.RunCompleted, "a1:1:succeeded", "v2@a2", "v1@a1", "v1@a3", "v3@a1")
		},
		"restore of a backup from between two stages without a lock": func(t *testing.T, f *fleet) {
			older := f.start("v1", `steps: [{agents: {match: id=a1}, job: do, with: v1}, {delay: 5s}, {agents: {match: id=a2}, job: do, with: v1}]`)
			time.Sleep(2 * time.Second)
			path := filepath.Join(t.TempDir(), "backup")
			succeeds(f.Cluster.Backup(t.Context(), path, nil))(t)
			f.must(f.Runs.Wait(t.Context(), older))
			f.release("v2", "match: id=a2")
			succeeds(f.Cluster.Restore(t.Context(), path, client.RestoreOptions{Unpaused: true}))(t)
			time.Sleep(time.Minute)
			f.want(f.release("v3", "match: id=a1"), job.RunCompleted, "a1:1:succeeded", "v1@a1", "v1@a2", "v2@a2", "v3@a1")
		},
		"restore of a backup in which the target had started": func(t *testing.T, f *fleet) {
			older := f.start("v1", `steps: [{agents: {lock: app, match: id!=a3}, steps: [{delay: 5s}, {job: do, with: v1}]}]`)
			time.Sleep(time.Second)
			path := filepath.Join(t.TempDir(), "backup")
			succeeds(f.Cluster.Backup(t.Context(), path, nil))(t)
			f.want(older, job.RunCompleted, "a1:1:succeeded a2:1:succeeded", "v1@a1 v1@a2")
			f.release("v2", "match: id=a2")
			succeeds(f.Cluster.Restore(t.Context(), path, client.RestoreOptions{Unpaused: true}))(t)
			time.Sleep(time.Minute)
			f.want(older, job.RunCancelled, "a1:1:failed a2:1:failed", "v2@a2")
		},
		"rollback of a child in the same run": func(_ *testing.T, f *fleet) {
			f.define("child", `on_failure: compensate
steps: [{agents: {lock: app}, steps: [{job: do, with: v1, compensate: {job: do, with: undo}}]}, {delay: 2s}, {fail: unhealthy}]`)
			id := f.start("w", `steps: [{parallel: {
				older: [{workflow: child, on_error: continue}],
				newer: [{delay: 1s}, {agents: {lock: app, match: id=a2}, steps: [{job: do, with: v2}]}]}}]`)
			f.want(id, job.RunFailed, "a2:1:succeeded", "v1@a1 v1@a2 v1@a3", "v2@a2", "undo@a1 undo@a3")
		},
		"rollback of a child that contains both": func(_ *testing.T, f *fleet) {
			f.define("child", `on_failure: compensate
steps: [{agents: {lock: app, match: id=a1}, steps: [{job: do, with: v1, compensate: {job: do, with: undo}}]},
  {delay: 1s}, {agents: {lock: app, match: id=a1}, steps: [{job: do, with: check}]}, {fail: unhealthy}]`)
			id := f.start("w", `steps: [{agents: {match: id=a2}, job: do, with: x}, {workflow: child}]`)
			f.want(id, job.RunFailed, "a2:1:succeeded", "x@a2", "v1@a1", "check@a1", "undo@a1")
		},
		"retry, which still needs the gate": func(t *testing.T, f *fleet) {
			f.setFailing("v1@a2")
			older := f.release("v1", "batch: 2, between: [{job: do, requires: id=a1, with: gate}]")
			f.release("v2", "match: id=a2")
			f.want(f.retry(older), job.RunCompleted, "a1:1:succeeded a2:1:skipped a3:3:succeeded", "v1@a1 v1@a2", "v2@a2", "gate@a1", "v1@a3")
		},
		"forced rollback, if the newer one starts later": func(t *testing.T, f *fleet) {
			older, _ := f.release("v1", "match: id!=a3"), f.release("v2", "match: id=a1")
			f.setFailing("undo-v1@a2")
			const targets = "a1:1:succeeded:restored a2:1:succeeded:failed"
			f.want(f.must(f.Runs.ForceRollBack(t.Context(), older, "")), job.RunFailed, targets, "v1@a1 v1@a2", "v2@a1", "undo-v1@a1 undo-v1@a2")
			f.release("v3", "match: id=a2")
			f.want(f.retry(older), job.RunFailed, targets, "v3@a2")
		},
		"detached child": func(_ *testing.T, f *fleet) {
			f.define("child", `steps: [{job: do, with: v1}]`)
			f.want(f.start("w", `steps: [{agents: {lock: app, match: id=a1}, steps: [{workflow: child, wait: false}]}]`), job.RunFailed, "a1:1:failed")
		},
		"rollback, until the newer one is rolled back": func(t *testing.T, f *fleet) {
			older, newer := f.release("v1", "match: id!=a3"), f.release("v2", "match: id=a2")
			r := f.want(f.rollBack(older), job.RunFailed, "a1:1:succeeded:restored a2:1:succeeded:failed", "v1@a1 v1@a2", "v2@a2", "undo-v1@a1")
			if !strings.Contains(r.Error.Message, fmt.Sprint("rollout ", newer)) {
				t.Errorf("the error %q does not name the newer rollout", r.Error.Message)
			}
			f.want(f.retry(older), job.RunFailed, "a1:1:succeeded:restored a2:1:succeeded:failed")
			f.want(f.rollBack(newer), job.RunCancelled, "a2:1:succeeded:restored", "undo-v2@a2")
			f.want(f.retry(older), job.RunCancelled, "a1:1:succeeded:restored a2:1:succeeded:restored", "undo-v1@a2")
		},
	} {
		t.Run(name, func(t *testing.T) { withFleet(t, "a1 a2 a3", test) })
	}
}

func TestLockOutlastsTheJobsOfATerminatedRollout(t *testing.T) {
	for name, work := range map[string]string{"job": "job: flash", "child": "workflow: child", "deleted": "job: flash"} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, "", func(t *testing.T, f *fleet) {
				var flashed atomic.Bool
				f.sim.StartAgent(agent.Config{ID: "a1", Slots: 2}, func(a *agent.Agent) {
					agent.Handle(a, "flash", func(context.Context, *agent.Job[any]) (bool, error) {
						time.Sleep(8 * time.Second)
						return flashed.Swap(true), nil
					})
					agent.Handle(a, "do", func(context.Context, *agent.Job[string]) (bool, error) {
						if !flashed.Load() {
							t.Error("the newer rollout started before the older one's job had stopped")
						}
						return true, nil
					})
				})
				f.define("child", `steps: [{job: flash}]`)
				older := f.start("v1", `steps: [{agents: {lock: app}, steps: [{`+work+`}]}]`)
				time.Sleep(time.Second)
				newer := f.release("v2", "match: id=a1")
				f.must(f.Runs.Wait(t.Context(), f.must(f.Runs.Terminate(t.Context(), older, ""))))
				if name == "deleted" {
					time.Sleep(time.Second)
					mustSucceed(t, f.Runs.Delete(t.Context(), older))
				}
				time.Sleep(10 * time.Second)
				f.want(newer, job.RunCompleted, "a1:1:succeeded")
			})
		})
	}
}

func TestCordonedTargetIsRolledBack(t *testing.T) {
	for name, work := range map[string]string{
		"job":      `job: do, with: x, compensate: {job: do, with: undo}`,
		"group":    `steps: [{job: do, with: x, compensate: {job: do, with: undo}}]`,
		"workflow": `job: do, with: x, compensate: {workflow: undo}`,
		"selector": `job: do, with: x, compensate: {job: do, with: undo, requires: "id=${{ item }}"}`,
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, "a1 a2", func(t *testing.T, f *fleet) {
				f.define("undo", `steps: [{foreach: [1], steps: [{job: do, with: undo}]}]`)
				id := f.start("w", `steps: [{agents: {unreachable_after: 1ms}, `+work+`}]`)
				f.want(id, job.RunCompleted, "a1:1:succeeded a2:1:succeeded", "x@a1 x@a2")
				succeeds(f.Agents.Cordon(t.Context(), "a1", api.CordonRequest{}))(t)
				succeeds(f.Agents.Cordon(t.Context(), "a2", api.CordonRequest{}))(t)
				f.disconnect("a2") // as after a drain
				f.connect("a2")
				f.start("other", `steps: [{job: do, with: other}, {job: do, with: other, requires: id=a1, needs: []}]`)
				f.want(f.rollBack(id), job.RunCancelled, "a1:1:succeeded:restored a2:1:succeeded:restored", "undo@a1 undo@a2")
			})
		})
	}
}

func TestRolloutThatRunsNowhereFails(t *testing.T) {
	withFleet(t, "a1", func(_ *testing.T, f *fleet) {
		f.disconnect("a1")
		f.want(f.release("skip", "offline: skip"), job.RunFailed, "a1:0:skipped")
		f.want(f.release("tolerate", "tolerate_unreachable: 1"), job.RunFailed, "a1:0:unreachable")
		f.want(f.release("survey", "tolerate: 100%, tolerate_unreachable: 100%"), job.RunCompleted, "a1:0:unreachable")
	})
}

func TestRolloutOptionsWithoutEffectAreRejected(t *testing.T) {
	withFleet(t, "a1 a2", func(t *testing.T, f *fleet) {
		for _, options := range []string{signalGate, "batch: 100%, " + signalGate, "spread: zone", "offline: skip, tolerate_unreachable: 1"} {
			_, err := f.Workflows.Put(t.Context(), "w", []byte("workflow: w\nsteps: [{job: do, agents: {"+options+"}}]"), client.Precondition{})
			if !strings.Contains(fmt.Sprint(err), "has no effect") {
				t.Errorf("%s: got the error %v, want the definition to be rejected", options, err)
			}
		}
		f.want(f.release("v1", "batch: 2, between: [{steps: [{approval: {message: ok}}]}]"), job.RunFailed, "")
	})
}
