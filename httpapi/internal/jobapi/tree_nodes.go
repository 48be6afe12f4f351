package jobapi

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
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
	n := &api.TreeNode{
		Kind:       api.TreeJob,
		Name:       j.Type,
		ID:         j.ID,
		State:      j.StateLabel(),
		StartedAt:  j.CreatedAt,
		FinishedAt: j.FinishedAt,
	}
	n.Periods, n.RunTimeMS = backend.SummarizePeriods(backend.AttemptPeriods(j), now)
	if s := j.Steps; s != nil {
		n.Omitted = s.FinishedCount() + len(s.ChildSteps) + len(s.Waits)
	}
	switch {
	case j.Paused != nil:
		n.Detail = "paused"
	case j.CleaningUp():
		n.Detail = "cleaning up after cancellation"
	case j.IsSuspended(): // its steps have the details
	case j.State == job.Completed:
		n.Detail = outcomeDetail(j.Result, nil)
	case j.State == job.Cancelled && !cleanupTimedOut(j):
		n.Detail = textutil.Truncate(j.CancelReason, maxDetailBytes)
	case j.HeldOutcome != nil:
		n.Detail = "held until " + j.HeldUntil.String()
	case j.State.Active():
		n.Detail = "on " + j.Agent
	default:
		n.Detail = outcomeDetail(nil, j.Error)
		if j.Error != nil {
			n.FailedStep = j.Error.Step
		}
	}
	return n
}

func outcomeDetail(result job.JSON, f *job.Failure) string {
	switch {
	case f != nil:
		return textutil.Truncate(cmp.Or(f.Summary(), f.Kind), maxDetailBytes)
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

func stepState(s *job.Step) string {
	switch {
	case s.Error == nil:
		return stepCompleted
	case s.Error.Kind == job.StepCancelledKind, model.DeliveredCancellation(s):
		return stepCancelled
	}
	return stepFailed
}

func finishedStep(s *job.Step) treeStep {
	n := &api.TreeNode{
		Kind:       string(s.Kind),
		Name:       s.Name,
		Number:     s.Number,
		State:      stepState(s),
		Detail:     outcomeDetail(s.Result, s.Error),
		StartedAt:  s.StartedAt,
		FinishedAt: s.At,
	}
	if s.Attempts > 1 {
		n.Detail = labeled(fmt.Sprint("attempt ", s.Attempts), n.Detail)
	}
	if s.Kind == job.StepFunction {
		n.Periods, n.RunTimeMS = backend.SummarizePeriods([]api.TimelinePeriod{{
			StartedAt:  s.StartedAt,
			FinishedAt: s.At,
			Failed:     s.Error != nil,
		}}, s.At)
	}
	if s.Children != nil {
		n.Omitted = s.Children.Count
		n.Detail = childrenDetail(s)
	}
	return treeStep{n, s.Children}
}

func labeled(label, detail string) string {
	if detail == "" {
		return label
	}
	return label + ": " + detail
}

// raceDetail describes the winner of a race.
func raceDetail(s *job.Step) string {
	switch {
	case s.Children.Index < s.Children.Count:
		return outcomeDetail(s.Result, nil)
	case s.Signal != "":
		return labeled("signal "+s.Signal+" won", outcomeDetail(s.Result, nil))
	}
	return "the timer won"
}

// childrenDetail counts the children of a step, or shows the result of a race. A child's error is in its own node.
func childrenDetail(s *job.Step) string {
	if s.Kind == job.StepRace && s.Number != 0 && s.Error == nil {
		return raceDetail(s)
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
		s.State = string(open.State)
		if open.State == job.ChildStepWaiting && (open.Blocked != "" || len(open.Waits) > 0) {
			s.Detail = model.DescribeChildWait(open)
			if at := model.ChildStepDeadline(open); at != 0 {
				s.Detail += " until " + at.String()
			}
		}
		steps = append(steps, s)
	}
	for _, w := range j.Steps.Waits {
		n := &api.TreeNode{
			Kind:      string(w.Kind()),
			Name:      w.Step,
			State:     stepWaiting,
			Detail:    model.DescribeWait(w, w.Until.String()),
			StartedAt: w.StartedAt,
		}
		if j.State.Terminal() {
			n.State = stepCancelled
			n.Detail = ""
			n.FinishedAt = j.FinishedAt
		}
		steps = append(steps, treeStep{TreeNode: n})
	}
	return steps
}
