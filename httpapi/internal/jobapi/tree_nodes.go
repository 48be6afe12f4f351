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
	node := &api.TreeNode{
		Kind:       api.TreeJob,
		Name:       j.Type,
		ID:         j.ID,
		State:      j.StateLabel(),
		StartedAt:  j.CreatedAt,
		FinishedAt: j.FinishedAt,
	}
	node.Periods, node.RunTimeMS = backend.SummarizePeriods(backend.AttemptPeriods(j), now)
	if s := j.Steps; s != nil {
		node.Omitted = s.FinishedCount() + len(s.ChildSteps) + len(s.Waits)
	}

	switch {
	case j.Paused != nil:
		node.Detail = "paused"
	case j.IsRollingBack(): // its steps have the details
	case j.CleaningUp():
		node.Detail = "cleaning up after cancellation"
	case j.IsSuspended(): // its steps have the details
	case j.State == job.Completed:
		node.Detail = outcomeDetail(j.Result, nil)
	case j.State == job.Cancelled && !cleanupTimedOut(j):
		node.Detail = textutil.Truncate(j.CancelReason, maxDetailBytes)
	case j.HeldOutcome != nil:
		node.Detail = "held until " + j.HeldUntil.String()
	case j.State.Active():
		node.Detail = "on " + j.Agent
	default:
		node.Detail = outcomeDetail(nil, j.Error)
		if j.Error != nil {
			node.FailedStep = j.Error.Step
		}
	}
	return node
}

// outcomeDetail returns a shortened error if there is one, and otherwise the shortened result.
func outcomeDetail(result job.JSON, f *job.Failure) string {
	switch {
	case f != nil:
		return textutil.Truncate(cmp.Or(f.Summary(), f.Kind), maxDetailBytes)
	case string(result) == "null":
		return ""
	}
	// Avoid copying a large result. The one extra byte tells Truncate to add an ellipsis.
	return textutil.Truncate(string(result[:min(len(result), maxDetailBytes+1)]), maxDetailBytes)
}

// treeStep is the node of a step whose children are still to be read.
type treeStep struct {
	*api.TreeNode
	children *job.Children // nil for a kind of step that has none
}

// rank is 0 if the step is a failed branch of j, and 1 otherwise. A completed job has handled its failures.
func (s treeStep) rank(j *model.Job) int {
	isUnresolved := s.children != nil && s.State != stepCompleted && j.State != job.Completed
	if isUnresolved && (s.State == stepFailed || s.children.Failed > 0) {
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

func finishedStep(step *job.Step) treeStep {
	node := &api.TreeNode{
		Kind:       string(step.Kind),
		Name:       step.Name,
		Number:     step.Number,
		State:      stepState(step),
		Detail:     outcomeDetail(step.Result, step.Error),
		StartedAt:  step.StartedAt,
		FinishedAt: step.At,
	}

	if step.Attempts > 1 {
		node.Detail = labeled(fmt.Sprint("attempt ", step.Attempts), node.Detail)
	}
	if step.Kind == job.StepFunction {
		node.Periods, node.RunTimeMS = backend.SummarizePeriods([]api.TimelinePeriod{{
			StartedAt:  step.StartedAt,
			FinishedAt: step.At,
			Failed:     step.Error != nil,
		}}, step.At)
	}
	if step.Children != nil {
		node.Omitted = step.Children.Count
		node.Detail = childrenDetail(step)
	}
	return treeStep{TreeNode: node, children: step.Children}
}

func labeled(label, detail string) string {
	if detail == "" {
		return label
	}
	return label + ": " + detail
}

// raceDetail describes the winner of a race. Children.Index is the winner's position, and a race's signals
// and timers are numbered after its children.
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
func childrenDetail(step *job.Step) string {
	isWonRace := step.Kind == job.StepRace && step.Number != 0 && step.Error == nil
	if isWonRace {
		return raceDetail(step)
	}

	var parts []string
	counts := step.Children
	if step.Error != nil && counts.Child == 0 { // no child caused the error, so no other node shows it
		parts = append(parts, outcomeDetail(nil, step.Error))
	}
	if step.Kind != job.StepInvoke && step.Kind != job.StepCompensation && counts.Count > 0 {
		parts = append(parts, fmt.Sprintf("%d of %d completed", counts.Completed, counts.Count))
		if counts.Failed > 0 {
			parts = append(parts, fmt.Sprintf("%d failed", counts.Failed))
		}
	}
	return strings.Join(parts, ", ")
}

// openSteps returns the steps that have no final outcome.
func openSteps(j *model.Job) (steps []treeStep) {
	for i := range j.Steps.ChildSteps {
		open := &j.Steps.ChildSteps[i]
		step := finishedStep(new(open.AsStep())) // build the node as for a finished step, then correct its state
		step.State = string(open.State)
		if open.State == job.ChildStepWaiting && (open.Blocked != "" || len(open.Waits) > 0) {
			step.Detail = model.DescribeChildWait(open)
			if at := model.ChildStepDeadline(open); at != 0 {
				step.Detail += " until " + at.String()
			}
		}
		steps = append(steps, step)
	}

	for _, wait := range j.Steps.Waits {
		node := &api.TreeNode{
			Kind:      string(wait.Kind()),
			Name:      wait.Step,
			State:     stepWaiting,
			Detail:    model.DescribeWait(wait, wait.Until.String()),
			StartedAt: wait.StartedAt,
		}
		if j.State.Terminal() {
			node.State = stepCancelled
			node.Detail = ""
			node.FinishedAt = j.FinishedAt
		}
		steps = append(steps, treeStep{TreeNode: node})
	}
	return steps
}
