package agent

import (
	"cmp"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// stepHistory holds the final outcomes of a job's steps, and tracks which of them the handler has received.
type stepHistory struct {
	byName map[string]*wire.CompletedStep
	// known and delivered hold the numbers of outcomes.
	known, delivered numberSet
	// failures holds the failed outcomes that the handler has received, oldest first.
	failures []*wire.CompletedStep
	// hasCancellation is set once the job's cancellation has ended a step. Later steps are the cleanup.
	hasCancellation bool
}

// add stores an outcome, and reports whether it is new.
func (h *stepHistory) add(outcome *wire.CompletedStep) bool {
	h.known.add(outcome.Number)
	if h.byName[outcome.Name] != nil {
		return false
	}

	if h.byName == nil {
		h.byName = make(map[string]*wire.CompletedStep)
	}
	h.byName[outcome.Name] = outcome
	h.hasCancellation = h.hasCancellation || endedWith(outcome, job.JobCancelledKind)
	return true
}

// errorOf returns the error that the handler receives for an outcome, or nil.
func (h *stepHistory) errorOf(outcome *wire.CompletedStep) error {
	if outcome.Error == nil {
		return nil
	}
	// An errgroup keeps the first error. In a replay, that may come from a step that the group had cancelled.
	cause := h.byName[outcome.Error.Step]
	if endedWith(outcome, job.StepCancelledKind) && cause != nil && cause.Error != nil {
		return recordedError(cause)
	}
	return recordedError(outcome)
}

// causeOf returns the step that caused a failure, or "". It also recognizes an error that was formatted
// into another instead of wrapped.
func (h *stepHistory) causeOf(failure *wire.Failure) string {
	if failure.Step != "" {
		return failure.Step
	}

	quoted := ""
	for _, failed := range slices.Backward(h.failures) {
		if strings.Contains(failure.Message, recordedError(failed).Error()) {
			return failed.Name
		}
		if failed.Error.Message != "" && strings.Contains(failure.Message, failed.Error.Message) {
			quoted = cmp.Or(quoted, failed.Name)
		}
	}
	return quoted
}

// numberSet is a set of positive numbers that are added roughly in order.
type numberSet struct {
	// The set has all numbers up to prefix, and those in beyond.
	prefix, highest int
	beyond          map[int]bool
}

func (s *numberSet) add(n int) {
	s.highest = max(s.highest, n)
	s.skip(n)
}

// skip is like add, but n does not count as the highest number.
func (s *numberSet) skip(n int) {
	if n > s.prefix+1 {
		if s.beyond == nil {
			s.beyond = make(map[int]bool)
		}
		s.beyond[n] = true
		return
	}
	s.prefix = max(s.prefix, n)
	for s.beyond[s.prefix+1] {
		s.prefix++
		delete(s.beyond, s.prefix)
	}
}
