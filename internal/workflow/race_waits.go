package workflow

import (
	"slices"

	"go.yaml.in/yaml/v3"
)

// A loop iteration is a separate run, so a race learns that a wait in an iteration has completed
// only in a later transition. Another branch can win in between. This file rejects the races in
// which that delay could skip an event or lose a signal that the same steps without the loop would
// receive.
//
// The other races are safe, for these reasons. An event is skipped only if the winner moves the event cursor
// past it, so the winning branch must have an event wait too. If a branch has work left after a signal wait,
// it can consume the signal and still lose even without a loop, so the loop changes nothing. A child workflow
// has its own signals and its own event cursor, so its waits do not concern the race.

// checkRaceWaits validates the wait steps in the branches of a race. It reports problems at n.
func (p *parser) checkRaceWaits(race *step, n *yaml.Node, path string) {
	if len(race.branches) < 2 {
		return
	}

	for _, kind := range []string{"signal", "event"} {
		if looped, rival := competingWaits(race, kind); looped != nil && rival != nil {
			p.errorf(n, path, "step %q waits inside the loop or retried group %q and races against step %q, so a newer %s could win against an older one; "+
				`put the "foreach", "repeat" or "retry" on a "steps" group around the race instead of inside a branch`,
				looped.id, looped.definition.enclosingLoopStep.id, rival.id, kind)
			return
		}
	}

	if wait := finalRetriedSignalWait(race, race.branches); wait != nil {
		p.errorf(n, path, "step %q ends a branch of this race from inside the retried group %q, so it could consume its signal and still lose the race; "+
			`put the "retry" on a "steps" group around the race, or replace the race with a "steps" group that has a "timeout"`,
			wait.id, wait.definition.enclosingLoopStep.id)
	}
}

// competingWaits returns two waits of the given kind from different branches of a race. The first
// is in a loop body within its branch. A result is nil if there is no such step.
func competingWaits(race *step, kind string) (looped, rival *step) {
	for i := range race.branches {
		waits := findWaits(race.branches[i:i+1], kind)
		inLoop := slices.IndexFunc(waits, func(s *step) bool { return s.definition != race.definition })
		switch {
		case looped == nil && inLoop >= 0:
			looped = waits[inLoop]
		case rival == nil && len(waits) > 0:
			rival = waits[0]
		}
	}
	return looped, rival
}

// findWaits returns the waits of the given kind in the lists, at any depth.
func findWaits(lists []branch, kind string) (waits []*step) {
	for i := range lists {
		for _, s := range lists[i].steps {
			if s.waitKind() == kind {
				waits = append(waits, s)
			}
			waits = append(waits, findWaits(s.nestedLists(), kind)...)
		}
	}
	return waits
}

// finalRetriedSignalWait returns a signal wait that is in a retried group within the race, and
// whose completion leaves one of the lists with nothing to do. It returns nil if there is none.
func finalRetriedSignalWait(race *step, lists []branch) *step {
	for i := range lists {
		s := lists[i].finalStep()
		if s == nil || s.finallySteps != nil {
			continue
		}
		if s.waitKind() == "signal" && s.definition != race.definition {
			return s
		}

		// Search the nested lists whose end also ends s. That is true of a catch handler. It is true of the step's own
		// work unless another item, repetition or parallel branch may still be left.
		finalLists := s.catches
		joinsBranches := s.kind == "parallel" && !s.isRace && len(s.branches) > 1
		if s.loop == nil && s.repeat == nil && !joinsBranches {
			finalLists = slices.Concat(s.workLists(), finalLists)
		}
		if wait := finalRetriedSignalWait(race, finalLists); wait != nil {
			return wait
		}
	}
	return nil
}

// finalStep returns the step that depends, directly or indirectly, on all other steps of b. It
// returns nil if there is none.
func (b *branch) finalStep() *step {
	needed := make([]bool, len(b.steps))
	for _, s := range b.steps {
		for _, need := range s.needs {
			needed[need.listIndex] = true
		}
	}
	i := slices.Index(needed, false)
	isOnlyUnneeded := i >= 0 && !slices.Contains(needed[i+1:], false)
	if isOnlyUnneeded {
		return b.steps[i]
	}
	return nil
}

// waitKind returns "signal" or "event" for a wait step, and "" for any other step.
func (s *step) waitKind() string {
	switch {
	case s.waitsForEvent():
		return "event"
	case s.kind == "wait":
		return "signal"
	}
	return ""
}

// workLists returns the branches of s, or the steps of its loop body.
func (s *step) workLists() []branch {
	if body := s.loopBody(); body != nil {
		return body.mainSteps
	}
	return s.branches
}
