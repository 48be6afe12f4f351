//go:build linux

package chaos

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// drainRuns waits until all runs have ended: invariant 20.
func (e *env) drainRuns(ctx context.Context) {
	c, err := client.New(client.Config{Insecure: true, Token: token, Addr: e.nodes[0].http})
	if err != nil {
		e.found.violated(20, "%v", err)
		return
	}
	var open []*client.Run
	var last error
	for start := time.Now(); time.Since(start) < drainLimit && ctx.Err() == nil; pauseFor(ctx, 200*time.Millisecond) {
		open, last = nil, nil
		for r, err := range c.Runs(ctx, client.RunListOptions{States: openRuns, Linearizable: true, PageSize: 500}) {
			if err != nil {
				last = err
				break
			}
			if !e.heldBack(ctx, r) {
				open = append(open, r)
			}
		}
		if len(open) == 0 && last == nil {
			return
		}
	}
	if last != nil {
		e.found.violated(20, "the runs could not be listed for %s: %v", drainLimit, last)
	}
	for _, r := range open {
		why, err := c.ExplainRun(ctx, r.ID)
		e.found.violated(20, "run %d of %s is still %s after %s: %s %v", r.ID, r.Workflow, r.State, drainLimit, strings.Join(why, "; "), err)
	}
}

// heldBack reports whether a run waits, or one with its key does, for a moment that was reckoned from a clock that had
// been set forward.
func (e *env) heldBack(ctx context.Context, r *client.Run) bool {
	if len(e.jumps) == 0 {
		return false
	}
	late := func(at job.Time) bool { return at > job.TimeOf(time.Now().Add(stillness)) && ahead(e.jumps, at) }
	e.flows.mu.Lock()
	defer e.flows.mu.Unlock()
	if e.flows.late == nil {
		e.flows.late = map[string]bool{}
		jobs, err := e.list(ctx, e.nodes[0], client.Filter{Types: []string{flowType}, States: []job.State{job.Scheduled}})
		if err != nil {
			e.flows.late = nil
			return false
		}
		for _, j := range jobs {
			var w flowWork
			if late(j.ReadyAt) && json.Unmarshal(j.Payload, &w) == nil {
				e.flows.late[w.Token] = true
			}
		}
	}
	if slices.ContainsFunc(r.Steps, func(s job.RunStep) bool { return late(s.Until) }) {
		e.flows.late[r.IdempotencyKey] = true
	}
	if e.flows.late[r.IdempotencyKey] && r.Key != "" {
		e.flows.late[r.Workflow] = true
	}
	if r.Key != "" && e.flows.late[r.Workflow] {
		e.flows.late[r.IdempotencyKey] = true
	}
	return e.flows.late[r.IdempotencyKey]
}

var openRuns = slices.DeleteFunc(slices.Clone(job.RunStates[:]), job.RunState.Ended)

// checkRuns compares what became of runs with what a model says.
func (e *env) checkRuns(ctx context.Context) {
	c, err := client.New(client.Config{Insecure: true, Token: token, Addr: e.nodes[0].http})
	if err != nil {
		e.found.violated(20, "%v", err)
		return
	}
	has := map[string][]*client.Run{}
	counts := map[string]job.RunCounts{}
	for r, err := range c.Runs(ctx, client.RunListOptions{Linearizable: true, PageSize: 500}) {
		if err != nil {
			e.found.violated(22, "list the runs: %v", err)
			return
		}
		has[r.IdempotencyKey] = append(has[r.IdempotencyKey], r)
		n := counts[r.Workflow]
		n[r.State]++
		counts[r.Workflow] = n
	}
	for w, err := range c.Workflows(ctx) {
		if err != nil {
			e.found.violated(22, "list the workflows: %v", err)
			return
		}
		if w.Runs != counts[w.Name] {
			e.found.violated(22, "workflow %s counts the runs %v, and there are %v", w.Name, w.Runs, counts[w.Name])
		}
	}
	jobs, err := e.list(ctx, e.nodes[0], client.Filter{Types: []string{flowType}})
	if err != nil {
		e.found.violated(21, "%v", err)
		return
	}
	e.flows.mu.Lock()
	defer e.flows.mu.Unlock()
	did := jobsOfRuns(jobs, e.flows.late, e.found)
	ended := map[job.RunState]int{}
	for _, x := range e.flows.runs {
		list := has[x.in.Token]
		if delete(has, x.in.Token); len(list) != 1 || list[0].ID != x.id {
			e.found.violated(22, "there are %d runs with the key %s, which was answered with run %d", len(list), x.in.Token, x.id)
			continue
		}
		if e.flows.late[x.in.Token] {
			continue // it still waits
		}
		ended[list[0].State]++
		seen := did[x.in.Token]
		seen.state, seen.output = list[0].State, string(list[0].Output)
		checkRun(x, list[0].ID, seen, e.found)
	}
	for key := range has {
		e.found.violated(22, "there is a run with the key %q, for which nobody has asked", key)
	}
	e.say("%d runs of %d workflows with %d jobs: %d completed, %d failed, %d cancelled", len(e.flows.runs), len(e.flows.flows), len(jobs),
		ended[job.RunCompleted], ended[job.RunFailed], ended[job.RunCancelled])
}

// jobsOfRuns are the jobs that have done steps, by the token of the run and in the order in which they were
// begun. Some runs go on late.
func jobsOfRuns(jobs []*job.Job, late map[string]bool, f *findings) map[string]flowSeen {
	did := map[string]flowSeen{}
	for _, j := range slices.SortedFunc(slices.Values(jobs), func(a, b *job.Job) int { return int(a.ID - b.ID) }) {
		var w flowWork
		if err := json.Unmarshal(j.Payload, &w); err != nil || j.RunStep == nil {
			f.violated(21, "job %d has the payload %s, and is of no run", j.ID, j.Payload)
			continue
		}
		x := did[w.Token]
		switch {
		case j.State == job.Completed && strings.HasPrefix(w.At, "~"):
			x.undone = append(x.undone, w.At)
		case j.State == job.Completed:
			x.done = append(x.done, w.At)
		case j.State == job.Failed:
			x.failed = append(x.failed, w.At)
		case !j.State.Terminal() && !late[w.Token]:
			f.violated(21, "job %d, which does %s of run %s, is %s after the end of the run", j.ID, w.At, w.Token, j.State)
		}
		did[w.Token] = x
	}
	return did
}

// checkRun compares a run with its model: how it ended, with which output, and that each step was done once for
// each try that the model has, and undone in the reverse order.
func checkRun(x *flowRun, id job.ID, seen flowSeen, f *findings) {
	want := x.model(&x.in, &seen)
	if seen.state != want.state || want.output != "" && seen.output != want.output {
		f.violated(20, "run %d of %s with %+v is %s with the output %s; it should be %s with %s", id, x.name, x.in, seen.state, seen.output, want.state, want.output)
	}
	for _, list := range [][]string{seen.done, seen.failed, want.done, want.failed} {
		slices.Sort(list)
	}
	if !slices.Equal(seen.done, want.done) || !slices.Equal(seen.failed, want.failed) {
		f.violated(21, "run %d of %s with %+v has done %v, and %v failed; it should be %v and %v", id, x.name, x.in, seen.done, seen.failed, want.done, want.failed)
	}
	if !slices.Equal(seen.undone, want.undone) {
		f.violated(21, "run %d of %s with %+v has undone %v; it should be %v", id, x.name, x.in, seen.undone, want.undone)
	}
}
