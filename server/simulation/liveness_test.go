package simulation

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// settleTimeout is the virtual time allowed for the remaining work of an episode to finish.
const settleTimeout = time.Hour

// checkLiveness checks that all work either finishes or waits for a valid reason, and that the API
// reports that reason. The test derives the valid reasons from the recorded state, without asking
// the scheduler. The steps are:
//
//  1. Delete the schedules, which would keep creating work, and the quotas.
//  2. Advance time until all remaining work has a valid reason to wait. Check that the
//     API reports such a reason.
//  3. Resume everything that is paused, and repeat step 2. A pause can hide stuck work.
//  4. Cancel or terminate all work, and check that it ends.
func (e *episode) checkLiveness() {
	e.send(operation{MethodOrAction: http.MethodPut, Path: "/v1/namespaces/default/quotas", Body: "{}", MustSucceed: true})
	for _, ns := range e.fetchNamespaces() {
		for _, s := range listAll[*job.Schedule](e, ns.Name, "/v1/schedules?limit=500", "schedules") {
			e.checkScheduleOutcomes(s)
			e.send(operation{MethodOrAction: http.MethodDelete, Namespace: ns.Name, Path: "/v1/schedules/" + s.Name, MustSucceed: true})
		}
	}
	for _, problem := range []string{"has no reason to wait", "has no reason to wait after all pauses ended"} {
		views := e.waitUntilSettled(problem, (*unfinishedWorkView).stuckPaths)
		for _, v := range views {
			v.checkExplanations()
		}
		for _, v := range views {
			v.resumeAll()
		}
	}
	e.waitUntilSettled("does not end after it was cancelled", (*unfinishedWorkView).cancelAll)
	e.checkFailureHandlers()
}

// checkFailureHandlers checks that each job that died with on_failure has a handler, and that no handler has one.
// A handler must have the correlation ID of its job.
func (e *episode) checkFailureHandlers() {
	for _, ns := range e.fetchNamespaces() {
		jobs := listAll[*model.Job](e, ns.Name, "/v1/jobs?limit=500&state=failed,timed_out,expired", "jobs")
		correlationIDs := map[job.ID]string{} // by the ID of the handler
		for _, j := range jobs {
			correlationIDs[j.FailureHandler] = j.CorrelationID
		}

		for _, j := range jobs {
			if want, isHandler := correlationIDs[j.ID]; isHandler && j.CorrelationID != want {
				e.failf("failure handler %d has the correlation ID %q, want %q", j.ID, j.CorrelationID, want)
			}
			if (j.OnFailure != "") != (j.FailureHandler != 0) || j.FailureOf != nil && j.OnFailure != "" {
				e.failf("job %d has on_failure %q and the failure handler %d", j.ID, j.OnFailure, j.FailureHandler)
			}
		}
	}
}

// waitUntilSettled advances time until no namespace has outstanding work. The callback receives a
// view of one namespace, and returns the API paths of the work that is still outstanding there.
// waitUntilSettled returns the final view of each namespace, or nil if the test has failed.
func (e *episode) waitUntilSettled(problem string, outstanding func(*unfinishedWorkView) []string) []*unfinishedWorkView {
	deadline := time.Now().Add(settleTimeout)
	for pause := 15 * time.Second; e.failureCount.Load() == 0; pause += pause / 4 {
		for _, name := range allAgentNames {
			e.startAgent(name)
		}
		time.Sleep(pause)
		var views []*unfinishedWorkView
		settled := true
		for _, ns := range e.fetchNamespaces() {
			v := e.loadUnfinishedWorkView(ns.Name)
			views = append(views, v)
			for _, path := range outstanding(v) {
				if settled = false; time.Now().After(deadline) {
					e.failf("%s in namespace %s %s\n%s%s", path, v.namespace, problem, v.getBody(path+"/explain"), v.getBody(path))
				}
			}
		}
		if settled {
			return views
		}
	}
	return nil
}

// unfinishedWorkView holds the unfinished work of a namespace, and everything that can block it.
type unfinishedWorkView struct {
	*episode

	namespace         string
	now               job.Time
	unfinishedJobs    []*model.Job
	unfinishedRuns    []*model.Run
	unfinishedBatches []*model.Batch
	runningOperations []*model.Operation
	// pausedPaths holds the API paths of the paused queues, types and limits.
	pausedPaths      []string
	agentsBySelector map[string][]agentSummary
}

type agentSummary struct {
	ID, State    string
	PinnedOnly   bool `json:"pinned_only"`
	Queues       []string
	Capabilities []job.Capability
}

func (e *episode) loadUnfinishedWorkView(namespace string) *unfinishedWorkView {
	e.freeze()
	const query = "?limit=500&state="
	v := &unfinishedWorkView{episode: e, namespace: namespace, now: job.TimeOf(time.Now()), agentsBySelector: map[string][]agentSummary{}}
	v.unfinishedJobs = listAll[*model.Job](e, namespace, "/v1/jobs"+query+"scheduled,pending,dispatched,running", "jobs")
	v.unfinishedBatches = listAll[*model.Batch](e, namespace, "/v1/batches"+query+"open,running,cancelling", "batches")
	v.unfinishedRuns = e.loadRuns(func(r *model.Run) bool {
		return !r.State.Ended() && cmp.Or(r.Namespace, job.DefaultNamespace) == namespace
	})
	v.runningOperations = slices.DeleteFunc(listAll[*model.Operation](e, namespace, "/v1/operations?", "operations"),
		func(o *model.Operation) bool { return o.State != job.OperationRunning })
	type pausable struct {
		Name, Key string
		Paused    any
	}
	for _, kind := range []string{"queues", "types", "limits"} {
		for _, p := range listAll[pausable](e, namespace, "/v1/"+kind+"?", kind) {
			if p.Paused != nil && p.Paused != false {
				v.pausedPaths = append(v.pausedPaths, "/v1/"+kind+"/"+url.PathEscape(p.Name+p.Key))
			}
		}
	}
	return v
}

// loadRuns returns the matching runs of all namespaces. It reads the state machine directly,
// because the API lists a nested run only under its parent. Going through the API would therefore
// miss a run that outlived its parent.
func (e *episode) loadRuns(match func(*model.Run) bool) (matching []*model.Run) {
	if err := e.leader().machine.Flush(e.t.Context()); err != nil {
		e.failf("flush: %v", err)
	}
	for after := job.ID(0); ; {
		runs, err := e.leader().machine.Query().AllRuns(e.t.Context(), after, 500)
		if err != nil {
			e.failf("list all runs: %v", err)
		}
		if len(runs) == 0 {
			return matching
		}
		for _, r := range runs {
			if after = r.ID; match(r) {
				matching = append(matching, r)
			}
		}
	}
}

func (v *unfinishedWorkView) post(path string) {
	v.send(operation{MethodOrAction: http.MethodPost, Namespace: v.namespace, Path: path})
}

func (v *unfinishedWorkView) getBody(path string) string {
	return v.send(operation{MethodOrAction: http.MethodGet, Namespace: v.namespace, Path: path}).Body.String()
}

func (v *unfinishedWorkView) resumeAll() {
	for _, path := range v.pausedPaths {
		v.post(path + "/resume")
	}
	for _, j := range v.unfinishedJobs {
		if j.Paused != nil {
			v.post(fmt.Sprintf("/v1/jobs/%d/resume", j.ID))
		}
	}
	for _, r := range v.unfinishedRuns {
		if r.PausedAt != 0 {
			v.post(fmt.Sprintf("/v1/runs/%d/resume", r.ID))
		}
	}
	v.post("/v1/agents/uncordon?selector=id=*")
}

// cancelAll cancels all unfinished work and returns its API paths. It first terminates about half
// of the top-level runs.
func (v *unfinishedWorkView) cancelAll() (paths []string) {
	for _, r := range v.unfinishedRuns {
		if r.Parent == nil && r.ID%2 == 0 {
			v.post(fmt.Sprintf("/v1/runs/%d/terminate", r.ID))
		}
	}
	for path := range v.waitCausesByPath {
		paths = append(paths, path)
		v.post(path + "/cancel")
	}
	return paths
}

// stuckPaths returns the API paths of the work that has no cause to wait.
func (v *unfinishedWorkView) stuckPaths() (paths []string) {
	for path, causes := range v.waitCausesByPath {
		if len(causes) == 0 {
			paths = append(paths, path)
		}
	}
	return paths
}

// checkExplanations checks that, for each piece of waiting work, the API's explanation mentions one
// of the true reasons for the wait.
func (v *unfinishedWorkView) checkExplanations() {
	for path, causes := range v.waitCausesByPath {
		var x struct{ Reasons []api.Reason }
		v.get(v.namespace, path+"/explain", &x)
		text := fmt.Sprint(x.Reasons)
		if !slices.ContainsFunc(causes, func(c string) bool { return strings.Contains(text, c) }) {
			v.failf("the explanation of %s in namespace %s mentions none of %q: %s\n%s", path, v.namespace, causes, text, v.getBody(path))
		}
	}
}

// waitCausesByPath yields the API path of each piece of unfinished work, along with the valid
// reasons for it to wait. Each reason is a string to look for in the API's explanation, such as the
// ID of an unfinished dependency.
func (v *unfinishedWorkView) waitCausesByPath(yield func(path string, causes []string) bool) {
	for _, r := range v.unfinishedRuns {
		if !yield(fmt.Sprintf("/v1/runs/%d", r.ID), v.runWaitCauses(r)) {
			return
		}
	}
	for _, b := range v.unfinishedBatches {
		if !yield(fmt.Sprintf("/v1/batches/%d", b.ID), v.batchWaitCauses(b)) {
			return
		}
	}
	for _, j := range v.unfinishedJobs {
		if !yield(fmt.Sprintf("/v1/jobs/%d", j.ID), v.jobWaitCauses(j)) {
			return
		}
	}
	for _, o := range v.runningOperations {
		if !yield(fmt.Sprintf("/v1/operations/%d", o.ID), nil) {
			return
		}
	}
}

func (v *unfinishedWorkView) jobWaitCauses(j *model.Job) (causes []string) {
	switch {
	case j.State.Active(), v.isOrphan(j):
		return nil
	case j.ExpiresAt != 0 && j.ExpiresAt < v.now && !j.EverStarted():
		return nil
	case j.Paused != nil && (j.Paused.Until == 0 || j.Paused.Until > v.now):
		return []string{"paused"}
	case j.JobAhead != 0:
		if slices.ContainsFunc(v.unfinishedJobs, func(ahead *model.Job) bool { return ahead.ID == j.JobAhead }) {
			return []string{"ordering key"}
		}
		return nil
	case j.State == job.Pending:
		return v.pendingJobWaitCauses(j)
	case j.Steps.IsSuspended() && j.ReadyAt == 0:
		for _, w := range j.Steps.Waits {
			causes = append(causes, w.Signal)
		}
		for _, race := range model.AwaitedChildSteps(j.Steps) {
			if len(race.Waits) > 0 && model.ChildStepDeadline(race) == 0 {
				causes = append(causes, race.Name)
			}
		}
		return append(causes, v.childWaitCauses(j)...)
	case j.ReadyAt > v.now:
		return []string{j.ReadyAt.String()}
	}
	for _, id := range j.WaitingFor {
		dependency, err := v.leader().machine.Job(v.t.Context(), id)
		if err != nil {
			continue
		}
		// A failed dependency can still block j, because j may be waiting for the dependency to be
		// retried. This happens if j's policy is "wait", or if j itself was retried. The API does
		// not expose the second case, so read the dependency's stored row.
		awaitingRetry := slices.Contains(model.CopyRelations(dependency).DependentsAwaitingRetry, j.ID)
		if !dependency.State.Terminal() || awaitingRetry && dependency.State != job.Completed {
			causes = append(causes, id.String())
		}
	}
	return causes
}

// pendingJobWaitCauses returns why a job that is ready cannot be dispatched. A full concurrency
// limit or a busy agent does not count as a cause, because the running jobs must eventually finish
// and free that capacity.
func (v *unfinishedWorkView) pendingJobWaitCauses(j *model.Job) (causes []string) {
	pausablePaths := []string{"/v1/queues/" + url.PathEscape(j.Queue), "/v1/types/" + url.PathEscape(j.Type)}
	if j.FairnessKey != "" {
		pausablePaths = append(pausablePaths, "/v1/limits/"+url.PathEscape(j.FairnessKey))
	}
	for _, c := range j.Concurrency {
		pausablePaths = append(pausablePaths, "/v1/limits/"+url.PathEscape(c.Key))
	}
	for _, r := range j.Rate {
		pausablePaths = append(pausablePaths, "/v1/limits/"+url.PathEscape(r.Key))
		if v.leader().machine.RateLimiter(model.KeyOf(j.Namespace, r.Key)).NextStartMicros > time.Now().Add(time.Minute).UnixMicro() {
			causes = append(causes, r.Key)
		}
	}
	if slices.ContainsFunc(pausablePaths, func(path string) bool { return slices.Contains(v.pausedPaths, path) }) {
		causes = append(causes, "paused")
	}
	if t := v.leader().machine.Type(model.KeyOf(j.Namespace, j.Type)); t != nil && t.CircuitOpenedAt != 0 {
		causes = append(causes, "circuit")
	}
	if _, ok := v.agentsBySelector[j.Requires]; !ok {
		query := "?"
		if j.Requires != "" {
			query += "selector=" + url.QueryEscape(j.Requires)
		}
		v.agentsBySelector[j.Requires] = listAll[agentSummary](v.episode, v.namespace, "/v1/agents"+query, "agents")
	}
	if !slices.ContainsFunc(v.agentsBySelector[j.Requires], func(a agentSummary) bool {
		accepts := a.State == "ready" || a.PinnedOnly && j.PinnedVersion != ""
		return accepts && slices.Contains(a.Queues, j.Queue) &&
			slices.ContainsFunc(a.Capabilities, func(c job.Capability) bool {
				return c.Type == j.Type && c.Version == cmp.Or(j.PinnedVersion, c.Version)
			})
	}) {
		causes = append(causes, "agent")
	}
	return causes
}

func (v *unfinishedWorkView) runWaitCauses(r *model.Run) (causes []string) {
	if r.State == job.RunPending {
		if v.concurrencyKeyHeld(r) {
			return []string{"key", "lock"} // the key of a rollout's target is called a lock
		}
		return nil
	}
	if r.State == job.RunPaused {
		return []string{"paused"}
	}
	if r.State == job.RunRunning && r.Deadline != 0 && r.Deadline < v.now {
		return nil
	}
	for _, s := range r.Steps {
		if s.State == job.StepWaiting && (s.Until == 0 || s.Until > v.now) {
			causes = append(causes, s.ID)
		}
	}
	for _, j := range v.unfinishedJobs {
		if j.RunStep != nil && j.RunStep.Run == r.ID {
			causes = append(causes, j.RunStep.Step)
		}
	}
	for _, child := range v.unfinishedRuns {
		if child.Parent != nil && child.Parent.Run == r.ID {
			causes = append(causes, child.Parent.Step)
		}
	}
	// An explanation names a compensation after the step that it compensates.
	for i, step := range causes {
		causes[i] = strings.TrimPrefix(step, job.CompensationPrefix)
	}
	return causes
}

// concurrencyKeyHeld reports whether any run that has started but not finished has the same
// workflow and concurrency key as r.
func (v *unfinishedWorkView) concurrencyKeyHeld(r *model.Run) bool {
	return slices.ContainsFunc(v.unfinishedRuns, func(o *model.Run) bool {
		return o.Workflow == r.Workflow && o.ConcurrencyKey == r.ConcurrencyKey && o.State != job.RunPending
	})
}

func (v *unfinishedWorkView) batchWaitCauses(b *model.Batch) (causes []string) {
	if b.State == job.BatchOpen {
		causes = append(causes, "open")
	}
	if b.State != job.BatchCancelling && slices.ContainsFunc(v.unfinishedJobs, func(j *model.Job) bool { return j.Batch == b.ID }) {
		causes = append(causes, "jobs")
	}
	// A cancelled batch may still have to wait for the callback jobs of its nested batches, because
	// cancellation does not stop those jobs. Accept them as the cause of the wait only if the batch
	// has no other unfinished jobs.
	if b.State == job.BatchCancelling && !slices.ContainsFunc(v.unfinishedJobs, func(j *model.Job) bool { return j.Batch == b.ID && j.CallbackOf == 0 }) {
		for _, j := range v.unfinishedJobs {
			if j.Batch == b.ID {
				causes = append(causes, fmt.Sprintf("job %d is a callback of batch %d", j.ID, j.CallbackOf))
			}
		}
	}
	if slices.ContainsFunc(v.unfinishedBatches, func(o *model.Batch) bool { return o.Parent == b.ID }) {
		causes = append(causes, "batches")
	}
	return causes
}
