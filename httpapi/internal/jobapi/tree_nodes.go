package jobapi

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/text/textutil"
)

// maxDetailBytes limits the error or result in a node's detail.
const maxDetailBytes = 200

// The states of a step's node.
const (
	stepWaiting   = "waiting"
	stepCompleted = "completed"
	stepFailed    = "failed"
	stepCancelled = "cancelled"
)

// jobNode returns the node of a job, with all its steps omitted.
func jobNode(j *model.Job, now job.Time) *api.TreeNode {
	n := &api.TreeNode{Kind: api.TreeJob, Name: j.Type, ID: j.ID, State: j.State.String(), StartedAt: j.CreatedAt, FinishedAt: j.FinishedAt}
	n.Periods, n.RunTimeMS = backend.SummarizePeriods(backend.AttemptPeriods(j), now)
	if s := j.Steps; s != nil {
		n.Omitted = finishedStepCount(s) + len(s.ChildSteps) + len(s.Waits)
	}
	switch {
	case j.Paused != nil:
		n.Detail = "paused"
	case j.State == job.Scheduled && j.Steps.IsSuspended():
		n.State = stepWaiting
	case j.State == job.Completed:
		n.Detail = outcomeDetail(j.Result, nil)
	case j.State == job.Cancelled:
		n.Detail = textutil.Truncate(j.CancelReason, maxDetailBytes)
	case j.State.Active():
		n.Detail = "on " + j.Agent
	default:
		n.Detail = outcomeDetail(nil, j.Error)
	}
	return n
}

func outcomeDetail(result job.JSON, f *job.Failure) string {
	switch {
	case f != nil:
		return textutil.Truncate(cmp.Or(f.Message, f.Kind), maxDetailBytes)
	case string(result) == "null":
		return ""
	}
	return textutil.Truncate(string(result[:min(len(result), maxDetailBytes+1)]), maxDetailBytes)
}

// treeStep is the node of a step whose children are still to be read.
type treeStep struct {
	*api.TreeNode
	children *job.Children // nil for a kind of step that has none
}

// rank is 0 if the step is a failed branch of j, and 1 otherwise. A completed job has handled its failures.
func (s treeStep) rank(j *model.Job) int {
	if s.children == nil || s.State == stepCompleted || j.State == job.Completed {
		return 1
	}
	if s.State == stepFailed || s.children.Failed > 0 {
		return 0
	}
	return 1
}

func finishedStep(s *job.Step) treeStep {
	n := &api.TreeNode{
		Kind: string(s.Kind), Name: s.Name, Number: s.Number, State: stepCompleted,
		Detail: outcomeDetail(s.Result, s.Error), StartedAt: s.StartedAt, FinishedAt: s.At,
	}
	if s.Error != nil {
		n.State = stepFailed
		if s.Error.Kind == "step_cancelled" {
			n.State = stepCancelled
		}
	}
	if s.Kind == job.StepFunction {
		n.Periods, n.RunTimeMS = backend.SummarizePeriods([]api.TimelinePeriod{{StartedAt: s.StartedAt, FinishedAt: s.At, Failed: s.Error != nil}}, s.At)
	}
	if s.Children != nil {
		n.Omitted, n.Detail = s.Children.Count, childrenDetail(s)
	}
	return treeStep{n, s.Children}
}

// childrenDetail counts the children of a step, or shows the result of a race. A child's error is in its own node.
func childrenDetail(s *job.Step) string {
	if s.Kind == job.StepRace && s.Children.Completed > 0 {
		return outcomeDetail(s.Result, nil)
	}
	var parts []string
	c := s.Children
	if s.Error != nil && c.Child == 0 {
		parts = append(parts, outcomeDetail(nil, s.Error))
	}
	if s.Kind != job.StepInvoke && c.Count > 0 {
		parts = append(parts, fmt.Sprintf("%d of %d completed", c.Completed, c.Count))
		if c.Failed > 0 {
			parts = append(parts, fmt.Sprintf("%d failed", c.Failed))
		}
	}
	return strings.Join(parts, ", ")
}

// openSteps returns the steps that have no final outcome.
func openSteps(j *model.Job) (steps []treeStep) {
	for i := range j.Steps.ChildSteps {
		open := &j.Steps.ChildSteps[i]
		s := finishedStep(new(open.AsStep()))
		s.State, s.Omitted = string(open.State), cmp.Or(s.Omitted, open.Children.Stored) // a retry resets the counts
		if open.Blocked != "" && open.State == job.ChildStepWaiting {
			s.Detail = model.DescribeChildWait(open)
		}
		steps = append(steps, s)
	}
	for _, w := range j.Steps.Waits {
		n := &api.TreeNode{Kind: string(w.Kind()), Name: w.Step, State: stepWaiting, Detail: "sleeping", StartedAt: w.StartedAt}
		if w.Signal != "" {
			n.Detail = "waiting for signal " + w.Signal
		}
		if w.Until != 0 {
			n.Detail += " until " + w.Until.String()
		}
		if j.State.Terminal() {
			n.State, n.Detail, n.FinishedAt = stepCancelled, "", j.FinishedAt
		}
		steps = append(steps, treeStep{TreeNode: n})
	}
	return steps
}
