package treetest

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/orrery-io/orrery/api/job"
)

// Check returns an error unless an uninterrupted run of the trees could have produced exactly these
// jobs, which must have their payloads and results. It reports jobs that are missing, duplicated,
// unfinished or attached to the wrong parent, and wrong states and results.
func Check(jobs []*job.Job, trees ...Program) error {
	c := checker{jobs: map[string]*job.Job{}, visited: map[job.ID]bool{}}
	for _, j := range jobs {
		var program Program
		if json.Unmarshal(j.Payload, &program) != nil || len(program.Steps) == 0 {
			return fmt.Errorf("the payload of job %d is not a program: %s", j.ID, j.Payload)
		}
		if other := c.jobs[program.Name()]; other != nil {
			return fmt.Errorf("%s is duplicated as jobs %d and %d", program.Name(), other.ID, j.ID)
		}
		c.jobs[program.Name()] = j
	}

	for _, p := range trees {
		c.checkJob(p, position{})
	}
	for _, j := range jobs {
		if !c.visited[j.ID] {
			c.errorf("job %d belongs to no tree", j.ID)
		}
	}
	return errors.Join(c.errs...)
}

type checker struct {
	jobs    map[string]*job.Job // by Program.Name
	visited map[job.ID]bool
	errs    []error
}

// position is a job's place in its tree. The parent is nil for a root or a detached job.
type position struct {
	parent *job.Parent
	// optional is set if the step may have ended before the job finished, or even before it was created.
	optional bool
	// inWorkflow is set if the parent started a run, which started the job.
	inWorkflow bool
}

func (c *checker) errorf(format string, args ...any) {
	c.errs = append(c.errs, fmt.Errorf(format, args...))
}

// checkJob checks the position, state and result of the job that ran program, and then its descendants.
func (c *checker) checkJob(program Program, place position) {
	j := c.jobs[program.Name()]
	if j == nil {
		if !place.optional {
			c.errorf("%s is missing", program.Name())
		}
		return
	}
	c.visited[j.ID] = true

	want := [...]job.State{succeeds: job.Completed, fails: job.Failed, hangs: job.Cancelled}[program.ending()]
	mayBeCancelledByStep := place.optional && place.parent != nil
	switch {
	case place.inWorkflow != (j.RunStep != nil):
		c.errorf("%s: job %d has the run step %+v", program.Name(), j.ID, j.RunStep)
	case !place.inWorkflow && !reflect.DeepEqual(j.Parent, place.parent):
		c.errorf("%s: job %d has the parent %+v, want %+v", program.Name(), j.ID, j.Parent, place.parent)
	case j.State == job.Cancelled && mayBeCancelledByStep:
		// The step ended before the job did, so the job's own ending does not apply.
	case j.State != want:
		c.errorf("%s: job %d is %s, want %s", program.Name(), j.ID, j.State, want)
	case j.State == job.Completed:
		if got, _ := c.result(program).([]any); !slices.EqualFunc(program.Steps, got, c.isPossible) {
			c.errorf("%s: job %d has the impossible result %s", program.Name(), j.ID, j.Result)
		}
	}

	for _, s := range program.Steps {
		c.checkChildren(j, cmp.Or(place.parent, &job.Parent{Root: j.ID}), &s)
	}
}

// checkChildren checks the jobs that a step of j started. The argument "above" supplies the root and the depth of j.
func (c *checker) checkChildren(j *job.Job, above *job.Parent, step *Step) {
	isWonRace := step.Race != nil && step.ending() == succeeds
	endsEarly := step.TimeoutMS > 0 || isWonRace
	for i, child := range step.Children() {
		place := position{optional: endsEarly || j.State == job.Cancelled, inWorkflow: child.InWorkflow}
		if step.Detach == nil {
			place.parent = &job.Parent{Job: j.ID, Step: step.Name, Index: i, Root: above.Root, Depth: above.Depth + 1}
		}
		c.checkJob(child.Payload, place)
	}
}

// result returns the decoded result of p's job, or "failed" if there is none.
func (c *checker) result(p Program) (v any) {
	if j := c.jobs[p.Name()]; j == nil || j.State != job.Completed || json.Unmarshal(j.Result, &v) != nil {
		return "failed"
	}
	return v
}

// isPossible reports whether step can have the outcome, given the results of its children.
func (c *checker) isPossible(step Step, outcome any) bool {
	equals := func(v any) bool { return reflect.DeepEqual(v, outcome) }
	results := []any{}
	for _, child := range step.Children() {
		results = append(results, c.result(child.Payload))
	}

	switch {
	case step.ending() == fails:
		return equals("failed")
	case step.Detach != nil:
		return equals("detached")
	case step.Map != nil:
		return equals(results)
	case len(results) > 0: // one successful child decides the step
		return !equals("failed") && slices.ContainsFunc(results, equals)
	case step.Signal == Never:
		return equals("no signal")
	case step.MS > 0:
		return equals(nil)
	}
	return equals(cmp.Or(step.Signal, step.Value))
}
