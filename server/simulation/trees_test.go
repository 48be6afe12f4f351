package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/retryplan"
	"github.com/orrery-io/orrery/internal/testing/treetest"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/task"
	"github.com/orrery-io/orrery/server/simtest"
	"github.com/orrery-io/orrery/server/stepstest"
)

// treeRun runs one tree of child jobs repeatedly. Every change to a tree is a log entry, so the entries
// are its boundaries. An interruption strikes when an entry has been applied, before the agent knows that.
type treeRun struct {
	*episode
	rand     *rand.Rand
	tree     treetest.Program
	slots    int
	rootPath string
}

var treeInterruptions = []struct {
	name   string
	nodes  int
	inject func(*treeRun)
}{
	{"agent kill", 1, (*treeRun).killAgent},
	{"leader kill", clusterSize, (*treeRun).killLeader},
	{"restore", 1, (*treeRun).backUpAndRestore},
	{"retry", 1, (*treeRun).cancelAndRetry},
	{"quota", 1, (*treeRun).exhaustQuotas},
}

// TestRandomTrees interrupts random trees at a few boundaries, or at all of them in a long run.
// treetest.Check verifies the jobs at the end, and childChecker verifies each log entry.
func TestRandomTrees(t *testing.T) {
	t.Parallel()
	for i := range uint64(*flagTrees) {
		for _, interruption := range treeInterruptions {
			seed := *flagFirstSeed + i
			t.Run(fmt.Sprintf("seed=%d/%s", seed, interruption.name), func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) {
					r := &treeRun{episode: newEpisode(t, seed), rand: rand.New(rand.NewPCG(seed, 3)), slots: []int{1, 8}[seed%2]}
					// A plain retry does not resume runs; see TestRetryAdoptsResumedRun.
					r.tree = treeWithEveryFeature(r.rand, interruption.name != "retry")
					r.startCluster(interruption.nodes)
					defer r.stop()
					r.interruptAtBoundaries(interruption.inject)
				})
			})
		}
	}
}

func handleTrees(a *agent.Agent) { agent.Handle(a, treetest.JobType, stepstest.Run) }

func randomTree(r *rand.Rand) treetest.Program {
	tree := treetest.Generate(r, "t", 3)
	treetest.UseWorkflows(r, tree)
	return tree
}

// treeWithEveryFeature returns a small tree that is worth hundreds of runs.
func treeWithEveryFeature(r *rand.Rand, withWorkflows bool) treetest.Program {
	for {
		tree := treetest.Generate(r, "t", 3)
		features := []string{"invoke", "map", "race", "detach", "timeout_ms", "abort", "signal", "ms"}
		if withWorkflows {
			treetest.UseWorkflows(r, tree)
			features = append(features, "workflow")
		}
		text := encodeJSON(tree)
		if len(text) < 2500 && !slices.ContainsFunc(features, func(f string) bool { return !strings.Contains(text, strconv.Quote(f)) }) {
			return tree
		}
	}
}

func (r *treeRun) interruptAtBoundaries(inject func(*treeRun)) {
	r.must(http.MethodPut, "/v1/workflows/"+treetest.Workflow, treetest.WorkflowSource)
	r.startTreeAgent()
	boundaries := r.runOnce(0, nil)
	stride := testSize(boundaries, 1+boundaries/3, 1)
	for at := 1 + r.rand.IntN(stride); at <= boundaries && !r.t.Failed(); at += stride {
		r.runOnce(at, inject)
	}
	r.t.Logf("%d boundaries in %s", boundaries, encodeJSON(r.tree))
	r.checkState()
}

// runOnce runs, checks and deletes the tree, and returns the number of its boundaries.
func (r *treeRun) runOnce(interruptAt int, inject func(*treeRun)) (boundaries int) {
	r.awaitAgent()
	r.cluster.Net.SetDelay(simtest.MinDelay, simtest.MaxDelay)
	r.operationIndex.Store(int64(interruptAt))
	first, reached := r.log.lastIndex(), r.log.after(interruptAt)
	var root job.Job
	submission := jsonObject{"type": treetest.JobType, "payload": r.tree, "max_attempts": treetest.MaxAttempts}
	r.call(operation{MethodOrAction: http.MethodPost, Path: "/v1/jobs", Body: encodeJSON(submission)}, &root)
	r.rootPath = fmt.Sprint("/v1/jobs/", root.ID)
	for tick, busy := 0, true; busy && tick < 200; tick++ {
		select {
		case <-reached:
			inject(r)
		case <-time.After(1300 * time.Millisecond):
			busy = r.sendSignals()
		}
	}
	boundaries = int(r.log.lastIndex() - first)
	r.checkAndDelete()
	return boundaries
}

// sendSignals sends the signals that jobs wait for, and reports whether any job is unfinished.
func (r *treeRun) sendSignals() bool {
	jobs := listAll[*job.Job](r.episode, "", "/v1/jobs?limit=500", "jobs")
	for _, j := range jobs {
		for _, name := range treetest.Signals(j) {
			r.sendAsync(operation{MethodOrAction: http.MethodPost, Path: fmt.Sprintf("/v1/jobs/%d/signals/%s", j.ID, name), Body: strconv.Quote(name)}, func(response) {})
		}
	}
	return slices.ContainsFunc(jobs, func(j *job.Job) bool { return !j.State.Terminal() })
}

func (r *treeRun) checkAndDelete() {
	r.heal()
	r.checkConvergence()
	jobs := listAll[*job.Job](r.episode, "", "/v1/jobs?limit=500", "jobs")
	if err := treetest.Check(jobs, r.tree); err != nil {
		r.failf("%v", err)
		return
	}
	for _, j := range jobs {
		r.must(http.MethodDelete, fmt.Sprint("/v1/jobs/", j.ID), "")
	}
	for _, run := range listAll[runSummary](r.episode, "", "/v1/runs?limit=500", "runs") {
		r.must(http.MethodDelete, fmt.Sprint("/v1/runs/", run.ID), "") // fails if the run is unfinished
	}
}

func (r *treeRun) must(method, path, body string) string {
	return r.send(operation{MethodOrAction: method, Path: path, Body: body, MustSucceed: true}).Body.String()
}

func (r *treeRun) startTreeAgent() {
	r.startGoAgent(agent.Config{ID: mainAgent, Slots: r.slots}, handleTrees)
}

// awaitAgent runs a job, so that the effects of the previous interruption do not shift the boundaries.
func (r *treeRun) awaitAgent() {
	var j job.Job
	r.call(operation{MethodOrAction: http.MethodPost, Path: "/v1/jobs", Body: encodeJSON(jsonObject{"type": treetest.JobType})}, &j)
	r.get("", fmt.Sprint("/v1/jobs/", j.ID, "?wait=1m"), &j)
	r.must(http.MethodDelete, fmt.Sprint("/v1/jobs/", j.ID), "")
}

// pause lets the tree advance by nothing, a few entries or many.
func (r *treeRun) pause() {
	time.Sleep([]time.Duration{0, 5 * commitLatency, 30 * commitLatency, 3 * time.Second}[r.rand.IntN(4)])
}

func (r *treeRun) killAgent() {
	r.agents[mainAgent].injectFault(doKillAgent)
	r.pause()
	r.startTreeAgent()
}

func (r *treeRun) killLeader() {
	r.injectFault(operation{MethodOrAction: doCrash})
	r.pause()
	r.heal()
}

func (r *treeRun) backUpAndRestore() {
	backup := r.must(http.MethodPost, "/v1/cluster/backup", "")
	r.pause()
	r.must(http.MethodPost, "/v1/cluster/restore?confirm=true&paused=false", backup)
	r.heal()
}

// cancelAndRetry also retries a root that fails before the cancellation arrives.
func (r *treeRun) cancelAndRetry() {
	r.send(operation{MethodOrAction: http.MethodPost, Path: r.rootPath + "/cancel"})
	var root job.Job
	if r.get("", r.rootPath+"?wait=1m", &root); root.State != job.Completed {
		r.pause()
		res := r.send(operation{MethodOrAction: http.MethodPost, Path: r.rootPath + "/retry"})
		isHopeless := root.State == job.Failed && strings.Contains(res.Body.String(), retryplan.CodeNeedsStep)
		if res.Code != http.StatusOK && !isHopeless {
			r.failf("the retry failed: %s", res.Body)
		}
	}
}

// exhaustQuotas lifts the quotas later, because children that hang would keep their siblings from starting.
func (r *treeRun) exhaustQuotas() {
	r.must(http.MethodPut, "/v1/namespaces/default/quotas", `{"pending_jobs": 1, "unfinished_runs": 1}`)
	time.Sleep(5 * time.Second)
	r.must(http.MethodPut, "/v1/namespaces/default/quotas", "{}")
}

// The random trees reach this state only at a few of their boundaries.
func TestRetryKeepsCompletedChildrenOfUnfinishedStep(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := &treeRun{episode: newEpisode(t, 0), slots: 8}
		r.startCluster(1)
		defer r.stop()
		r.startTreeAgent()
		r.must(http.MethodPost, "/v1/jobs", `{"type": "conformance.steps", "payload": {"steps": [
			{"name": "s", "map": [{"type": "conformance.steps", "payload": {}},
				{"type": "conformance.steps", "payload": {"steps": [{"name": "w", "signal": "go"}]}}]}]}}`)
		for _, action := range []string{"1/cancel", "1/retry", "3/signals/go"} {
			time.Sleep(time.Second)
			r.must(http.MethodPost, "/v1/jobs/"+action, "")
		}
		var parent, first job.Job
		r.get("", "/v1/jobs/1?wait=1m", &parent)
		r.get("", "/v1/jobs/2", &first)
		if parent.State != job.Completed || len(first.Attempts) != 1 {
			t.Errorf("the parent is %s and its first child has %d attempts, want completed and 1", parent.State, len(first.Attempts))
		}
		r.checkState()
	})
}

// A retried parent waits for a run that an operator has resumed, and cancels it like any other child.
func TestRetryAdoptsResumedRun(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := &treeRun{episode: newEpisode(t, 0)}
		r.startCluster(1)
		defer r.stop()
		r.startTreeAgent()
		r.must(http.MethodPut, "/v1/workflows/review", `{"workflow": "review", "steps": [{"wait": {"signal": "go"}}]}`)
		r.must(http.MethodPost, "/v1/jobs", `{"type": "conformance.steps", "payload": {"steps": [{"name": "s", "invoke": {"workflow": "review"}}]}}`)
		for _, action := range []string{"jobs/1/cancel", "runs/2/retry", "jobs/1/retry", "jobs/1/cancel"} {
			time.Sleep(time.Second)
			r.must(http.MethodPost, "/v1/"+action, "")
		}
		time.Sleep(time.Second)
		if runs := listAll[runSummary](r.episode, "", "/v1/runs?", "runs"); len(runs) != 1 || runs[0].State != "cancelled" {
			t.Errorf("got %+v, want one cancelled run", runs)
		}
		r.checkState()
	})
}

// An attempt that continues through a restore must not complete without the job that it had detached.
func TestRestoreKeepsDetachedJob(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := &treeRun{episode: newEpisode(t, 0)}
		r.addHandlers = func(a *agent.Agent) {
			agent.Handle(a, "order", func(ctx context.Context, _ *agent.Job[any]) (job.ID, error) {
				time.Sleep(2 * time.Second)
				defer time.Sleep(2 * time.Second)
				return agent.Detach(ctx, "receipt", task.Definition[any, any]{Type: "orphan"}.With(nil))
			})
		}
		r.startCluster(1)
		defer r.stop()
		r.startAgent(mainAgent)
		r.must(http.MethodPost, "/v1/jobs", `{"type": "order"}`)
		time.Sleep(time.Second)
		backup := r.must(http.MethodPost, "/v1/cluster/backup", "")
		time.Sleep(2 * time.Second)
		r.must(http.MethodPost, "/v1/cluster/restore?confirm=true&paused=false", backup)
		var order struct{ Result job.ID }
		r.get("", "/v1/jobs/1?wait=1m", &order)
		r.must(http.MethodGet, fmt.Sprint("/v1/jobs/", order.Result), "")
	})
}
