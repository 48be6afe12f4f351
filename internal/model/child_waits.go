package model

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/orrery-io/orrery/api/job"
)

// AwaitedChildSteps returns the steps that wait for children. If the job is suspended, it leaves out
// those that the handler has stopped waiting for. The argument may be nil.
func AwaitedChildSteps(s *job.Steps) (awaited []*job.ChildStep) {
	if s == nil {
		return nil
	}

	for i := range s.ChildSteps {
		step := &s.ChildSteps[i]
		isAbandoned := s.Suspended && !step.Awaited
		if step.State == job.ChildStepWaiting && !isAbandoned {
			awaited = append(awaited, step)
		}
	}
	return awaited
}

// DescribeChildWait describes a waiting step, as in "waiting for 37 of 100 children of encode".
func DescribeChildWait(step *job.ChildStep) string {
	children := &step.Children
	unfinished := children.Count - children.Completed - children.Failed

	text := fmt.Sprintf("waiting for %d of %d children of %s", unfinished, children.Count, step.Name)
	switch {
	case len(step.Waits) > 0:
		text = fmt.Sprintf("waiting for %s in %s", describeBranches(step), step.Name)
	case children.Count == 1:
		text = "waiting for the child of " + step.Name
	case step.Kind == job.StepRace:
		text = fmt.Sprintf("waiting for one of %d children of %s", children.Count, step.Name)
	}

	if children.Failed > 0 {
		text += fmt.Sprintf(" (%d failed)", children.Failed)
	}
	if step.Blocked != "" {
		text += fmt.Sprintf("; %d cannot be created yet: %s", children.Count-children.Created, step.Blocked)
	}
	return text
}

// describeBranches lists what can win a race, as in "a child or signal approved or a timer".
func describeBranches(step *job.ChildStep) string {
	var branches []string
	if step.Children.Count > 0 {
		branches = append(branches, "a child")
	}
	for _, w := range step.Waits {
		if w.Signal != "" {
			branches = append(branches, "signal "+w.Signal)
		}
	}
	if ChildStepDeadline(step) != 0 {
		branches = append(branches, "a timer")
	}
	return strings.Join(branches, " or ")
}

// DescribeWait describes a sleep, a wait for a signal or a step's backoff. The deadline is wait.Until in the
// caller's format, or "" to leave it out.
func DescribeWait(wait job.StepWait, deadline string) string {
	text := "sleeping"
	switch {
	case wait.Retry != nil:
		text = fmt.Sprintf("waiting for attempt %d", wait.Retry.Attempts+1)
	case wait.Signal != "":
		text = "waiting for signal " + wait.Signal
	}

	if wait.Until != 0 && deadline != "" {
		text += " until " + deadline
	}
	if wait.Retry != nil && wait.Retry.Error != nil {
		text += "; last error: " + cmp.Or(wait.Retry.Error.Summary(), wait.Retry.Error.Kind)
	}
	return text
}
