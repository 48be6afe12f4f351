package replaytest

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/orrery-io/orrery/api/job"
)

// A ledger is the world's own record of the work that is in place. Neither the reference nor the cluster reads
// it. Its keys are paths, which consist of a program's ID, a slash and a step's name. It is safe for concurrent use.
type ledger struct {
	mu sync.Mutex
	// isAcknowledged has an entry for each step whose work is in place. It is true if a call has returned its result.
	isAcknowledged map[string]bool
	// undone lists the steps whose compensations have done their work, in order.
	undone []string
}

// enter records the work of a call.
func (l *ledger) enter(id stepID, c call) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isAcknowledged == nil {
		l.isAcknowledged = map[string]bool{}
	}

	undone, _, isCompensation := strings.Cut(id.Program, undoMarker)
	switch {
	case c.Fault == faultPermanent: // the handler has vouched that this call did nothing
	case isCompensation && c.Fault == "":
		l.undone = append(l.undone, undone)
		maps.DeleteFunc(l.isAcknowledged, func(path string, _ bool) bool { return strings.HasPrefix(path+"/", undone+"/") })
	case !isCompensation && (c.Fault == "" || c.Works):
		l.isAcknowledged[id.Program+"/"+id.Step] = c.Fault == ""
	}
}

// audit returns the ways in which the ending of the submitted job contradicts the ledger.
func (l *ledger) audit(id string, blocks []*referenceBlock, state job.State, e ending) (problems []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	isUndone := func(s *begunStep) bool { return slices.Contains(l.undone, id+"/"+s.name) }
	for _, b := range blocks {
		for _, s := range b.steps {
			hasWork, isHidden := l.workOf(id, s)
			isNamed := slices.Contains(e.Standing, s.name) || slices.Contains(e.Unknown, s.name)
			isPartOfSuccess := b.state == blockFinished && state == job.Completed

			switch {
			case isUndone(s) != slices.Contains(e.Undone, s.name):
				problems = append(problems, fmt.Sprintf("ledger: the ending is wrong about the compensation of %s", s.name))
			case isHidden && !s.Always && slices.ContainsFunc(b.steps, isUndone):
				problems = append(problems, fmt.Sprintf("ledger: %s failed after doing its work, and its block was rolled back", s.name))
			case hasWork && !isNamed && !isPartOfSuccess:
				problems = append(problems, fmt.Sprintf("ledger: the work of %s is in place, and the ending does not name it", s.name))
			case !hasWork && s.Op == opStep && slices.Contains(e.Standing, s.name):
				problems = append(problems, fmt.Sprintf("ledger: %s stands, but its work is not in place", s.name))
			}
		}
	}
	return problems
}

// workOf reports whether a step has work in place, and whether its handler has only received errors for it.
// A child that fails permanently vouches for the steps that it has completed, so only its failed ones count.
func (l *ledger) workOf(id string, s *begunStep) (hasWork, isHidden bool) {
	path := id + "/" + s.name
	if isAcknowledged, ok := l.isAcknowledged[path]; ok {
		return !s.NoEffect, !isAcknowledged
	}

	for other, isAcknowledged := range l.isAcknowledged {
		rest, isDescendant := strings.CutPrefix(other, path+"/")
		isOfChild := isDescendant && (s.Op == opMap || !strings.Contains(rest, "/"))
		isHidden = isHidden || isOfChild && !isAcknowledged && !s.hasCompleted
		hasWork = hasWork || isOfChild && (s.hasCompleted || s.hasCompletedChild)
	}
	return hasWork || isHidden, isHidden
}
