package replaytest

import "slices"

// siblingProgram returns a program in which one branch of a gather fails while the other is certain to be in
// progress. At that point, the job may also be cancelled, and its agent may be killed.
func (g *generator) siblingProgram(id string, isKilled bool) *program {
	failing := g.failingStep()
	slow := g.recoveringStep()
	failing.AfterCallOf = slow.Name
	slow.AfterOutcomeOf = failing.Name
	if isKilled {
		slow.kill(call{})
	}

	isCancelled := g.oneIn(2)
	slow.WhileRunning.Cancel = isCancelled
	if isKilled && !isCancelled && g.oneIn(2) { // neither branch has an outcome at the kill
		failing.kill(call{})
		slow.AfterOutcomeOf = ""
	}

	sibling := g.named(opLoop)
	sibling.Count = 1
	switch {
	case isCancelled && !isKilled && g.oneIn(3): // the job is suspended with a withheld failure
		failing.AfterCallOf = ""
		slow = g.invoke(g.sleep(neverMillis))
		slow.WhenSuspended.Cancel = true
	case !isCancelled && g.oneIn(2):
		slow = g.invoke(slow)
		slow.MaxAttempts = 2 // a job with one attempt does not survive a kill
	}
	// A replay waits only for steps that the cluster has stored, and a kill leaves no record of a function.
	mayBeUnrecorded := isKilled && slow.Op == opStep
	if !mayBeUnrecorded && failing.AfterCallOf != "" && g.oneIn(2) {
		sibling.Body = append(sibling.Body, statement{Op: opPause, Millis: 5})
	}
	sibling.Body = append(sibling.Body, slow)
	if !g.oneIn(3) {
		sibling.Body = append(sibling.Body, g.named(opStep))
	}

	// The reference runs branches from left to right, and the failure must precede the cancellation.
	gather := g.gatherOf(failing, sibling)
	if !isCancelled {
		gather.Body = g.shuffled(gather.Body...)
	}

	// If the sibling has no further step, the first step of the compensation receives the cancellation.
	try := g.try([]statement{gather}, 0)
	try.Catch = slices.Insert(try.Catch, 0, g.named(opStep))
	return &program{ID: id, AllowCleanup: isCancelled, Body: append(g.guardedBlock(0), try)}
}

// failingStep returns a step whose first call is its last.
func (g *generator) failingStep() statement {
	s := g.named(opStep)
	s.fail(1, false)
	s.MaxAttempts = 1
	s.Millis = 5
	s.TimeoutMillis = g.timeout()
	return s
}
