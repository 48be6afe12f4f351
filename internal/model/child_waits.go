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
	for i := 0; s != nil && i < len(s.ChildSteps); i++ {
		if c := &s.ChildSteps[i]; c.State == job.ChildStepWaiting && (c.Awaited || !s.Suspended) {
			awaited = append(awaited, c)
		}
	}
	return awaited
}

// DescribeChildWait describes a waiting step, as in "waiting for 37 of 100 children of encode".
func DescribeChildWait(s *job.ChildStep) string {
	c := &s.Children
	left := c.Count - c.Completed - c.Failed
	text := fmt.Sprintf("waiting for %d of %d children of %s", left, c.Count, s.Name)
	switch {
	case len(s.Waits) > 0:
		text = fmt.Sprintf("waiting for %s in %s", describeBranches(s), s.Name)
	case c.Count == 1:
		text = "waiting for the child of " + s.Name
	case s.Kind == job.StepRace:
		text = fmt.Sprintf("waiting for one of %d children of %s", c.Count, s.Name)
	}
	if c.Failed > 0 {
		text += fmt.Sprintf(" (%d failed)", c.Failed)
	}
	if s.Blocked != "" {
		text += fmt.Sprintf("; %d cannot be created yet: %s", c.Count-c.Created, s.Blocked)
	}
	return text
}

// describeBranches lists what can win a race, as in "a child or signal approved or a timer".
func describeBranches(s *job.ChildStep) string {
	var branches []string
	if s.Children.Count > 0 {
		branches = append(branches, "a child")
	}
	for _, w := range s.Waits {
		if w.Signal != "" {
			branches = append(branches, "signal "+w.Signal)
		}
	}
	if ChildStepDeadline(s) != 0 {
		branches = append(branches, "a timer")
	}
	return strings.Join(branches, " or ")
}

// DescribeWait describes a sleep, a wait for a signal or a step's backoff. The deadline is w.Until in the
// caller's format, or "" to leave it out.
func DescribeWait(w job.StepWait, deadline string) string {
	text := "sleeping"
	switch {
	case w.Retry != nil:
		text = fmt.Sprintf("waiting for attempt %d", w.Retry.Attempts+1)
	case w.Signal != "":
		text = "waiting for signal " + w.Signal
	}
	if w.Until != 0 && deadline != "" {
		text += " until " + deadline
	}
	if w.Retry != nil && w.Retry.Error != nil {
		text += "; last error: " + cmp.Or(w.Retry.Error.Summary(), w.Retry.Error.Kind)
	}
	return text
}
