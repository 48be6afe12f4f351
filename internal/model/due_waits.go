package model

import (
	"cmp"
	"slices"

	"github.com/orrery-io/orrery/api/job"
)

// DueWait is a sleep, a wait or a branch of a race that can end.
type DueWait struct {
	// Step is the name of the step, and Branch is the index in ChildStep.Waits if the step is a race.
	Step   string
	Branch int
	// At is when the signal arrived or the deadline passed.
	At job.Time
	// Signal is the index of the signal in Steps.Signals, or -1 if the deadline ends the wait.
	Signal int
}

// FindWait returns the pending or abandoned wait with the given name. s may be nil.
func FindWait(s *job.Steps, name string) (job.StepWait, bool) {
	if s == nil {
		return job.StepWait{}, false
	}
	if i := slices.IndexFunc(s.AbandonedWaits, func(w job.StepWait) bool { return w.Step == name }); i >= 0 {
		return s.AbandonedWaits[i], true
	}
	return s.PendingWait(name)
}

// DueWaits returns the named steps that can end at the given time, in the order in which they became due.
// Waits for the same signal keep the order of their names. A race can appear once for each branch.
func DueWaits(s *job.Steps, names []string, now job.Time) (due []DueWait) {
	if s == nil {
		return nil
	}

	// branches holds the timers and signals that can end each step. Only a race has several.
	branches := make(map[string][]job.StepWait)
	for _, waits := range [][]job.StepWait{s.Waits, s.AbandonedWaits} {
		for i, wait := range waits {
			if wait.Retry == nil {
				branches[wait.Step] = waits[i : i+1]
			}
		}
	}
	for i := range s.ChildSteps {
		race := &s.ChildSteps[i]
		if len(race.Waits) > 0 && race.State == job.ChildStepWaiting && !race.Reopened {
			branches[race.Name] = race.Waits
		}
	}

	for _, name := range names {
		for i, wait := range branches[name] {
			if signal := SignalForWait(s, wait, now); signal >= 0 {
				due = append(due, DueWait{Step: name, Branch: i, At: s.Signals[signal].At, Signal: signal})
			} else if wait.Until != 0 && wait.Until <= now {
				due = append(due, DueWait{Step: name, Branch: i, At: wait.Until, Signal: -1})
			}
		}
	}

	slices.SortStableFunc(due, func(a, b DueWait) int {
		return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.Signal, b.Signal))
	})
	return due
}

// SignalForWait returns the index of the stored signal that w would consume, or -1. A signal that
// arrived after the wait's deadline remains for a later wait.
func SignalForWait(s *job.Steps, w job.StepWait, now job.Time) int {
	isOpen := w.Until == 0 || now < w.Until
	return slices.IndexFunc(s.Signals, func(x job.Signal) bool {
		return x.Name == w.Signal && (isOpen || x.At <= w.Until)
	})
}

// AwaitedSteps names the unfinished steps that the handler was waiting for when it was last suspended, and
// those that it has begun since.
func AwaitedSteps(s *job.Steps) (names []string) {
	for _, w := range s.Waits {
		names = append(names, w.Step)
	}
	for i := range s.ChildSteps {
		if s.ChildSteps[i].Awaited {
			names = append(names, s.ChildSteps[i].Name)
		}
	}
	return names
}

// HasWaits reports whether s has a pending sleep, wait or backoff, or a race with a signal or timer.
func HasWaits(s *job.Steps) bool {
	for i := range s.ChildSteps {
		if len(s.ChildSteps[i].Waits) > 0 {
			return true
		}
	}
	return len(s.Waits) > 0
}

// HasBackoff reports whether one of the waits is the backoff before the retry of a failed step.
func HasBackoff(waits []job.StepWait) bool {
	return slices.ContainsFunc(waits, func(w job.StepWait) bool { return w.Retry != nil })
}
