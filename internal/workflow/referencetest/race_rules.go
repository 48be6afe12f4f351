package referencetest

import "slices"

// isInvalidRace reports whether s is a race that validation must reject. The rules are in the
// section "Waits in a race" of docs/reference/workflow-execution.md.
func isInvalidRace(s *Step) bool {
	if s.Kind != "race" || len(s.Lists) < 2 {
		return false
	}
	return hasCompetingWaits(s, "wait") || hasCompetingWaits(s, "event") ||
		slices.ContainsFunc(s.Lists, func(list []*Step) bool { return endsWithRetriedWait(list, false) })
}

// hasCompetingWaits reports whether a wait of the given kind in a loop or retried group competes
// with a wait of the same kind in another branch.
func hasCompetingWaits(race *Step, kind string) bool {
	isLoopedWait := func(s *Step) bool { return s.copiesNestedSteps() && hasKind(kind, s.Lists...) }
	waitingBranches := 0
	for _, branch := range race.Lists {
		if hasKind(kind, branch) {
			waitingBranches++
		}
	}
	return waitingBranches > 1 && slices.ContainsFunc(allSteps(race.Lists...), isLoopedWait)
}

func hasKind(kind string, lists ...[]*Step) bool {
	return slices.ContainsFunc(allSteps(lists...), func(s *Step) bool { return s.Kind == kind })
}

// endsWithRetriedWait reports whether a signal wait in a retried group can be the last work of a
// list. retried is set if the list itself is in a retried group.
func endsWithRetriedWait(list []*Step, retried bool) bool {
	var needed []string
	for i := range list {
		needed = append(needed, needs(list, i)...)
	}
	last := slices.DeleteFunc(slices.Clone(list), func(s *Step) bool { return slices.Contains(needed, s.ID) })
	if len(last) != 1 || last[0].Finally != nil {
		return false
	}

	s := last[0]
	handlerEndsWithWait := func(h *CatchHandler) bool { return endsWithRetriedWait(h.Steps, retried) }
	switch {
	case s.Kind == "wait" && retried, slices.ContainsFunc(s.Catch, handlerEndsWithWait):
		return true
	case s.Foreach != nil, s.Repeat != nil, s.Kind == "parallel" && len(s.Lists) > 1:
		return false
	default:
		return slices.ContainsFunc(s.Lists, func(list []*Step) bool { return endsWithRetriedWait(list, retried || s.Retry != nil) })
	}
}
