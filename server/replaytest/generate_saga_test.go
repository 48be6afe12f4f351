package replaytest

import (
	"cmp"
	"maps"
	"slices"
)

// sagaProgram returns a program with saga blocks. It may cancel the job, or kill its agent, at any step that
// the program reaches. It returns nil if timing would then decide the outcome.
func (g *generator) sagaProgram(id string, isKilled bool) *program {
	p := &program{ID: id, Body: g.sagas()}
	isCancelled := g.oneIn(2)
	if isCancelled && g.oneIn(3) {
		p.AllowCleanup = true
		p.Body = []statement{g.fallback(p.Body)}
	}

	reached := slices.SortedFunc(maps.Values(predict(p).steps), func(a, b *statement) int { return cmp.Compare(a.Name, b.Name) })
	switch s := pick(g, reached...); {
	case isKilled:
		s.kill(call{Works: !s.NoEffect, Cancels: isCancelled})
	case isCancelled:
		g.cancelAt(s)
	}

	want := predict(p)
	if want.dependsOnTiming || isKilled != (want.killedCalls > 0) || isCancelled != (len(want.events) > 0) {
		return nil
	}
	return p
}

// cancelAt cancels the job during one of the phases of a step.
func (g *generator) cancelAt(s *statement) {
	cancel := event{Cancel: true}
	backsOff := len(s.Calls) > 0 && s.Calls[0].Fault == faultError && s.MaxAttempts > 1
	switch {
	case s.Op == opSleep, backsOff && !g.oneIn(3):
		s.Millis = neverMillis
		s.WhenSuspended = cancel
	case s.Op != opStep: // its children have their own steps
	case len(s.Calls) > 0 && g.oneIn(2):
		s.Calls[g.IntN(len(s.Calls))].Cancels = true
	case s.TimeoutMillis == 0 && g.oneIn(4):
		s.Calls = []call{{Fault: faultHang, Works: !s.NoEffect, Cancels: true}}
	case g.oneIn(3):
		s.AfterOutcome = cancel
	default:
		s.WhileRunning = cancel
	}
}

func (g *generator) sagas() (body []statement) {
	for range pick(g, 1, 1, 2) {
		saga := g.saga(2)
		if g.oneIn(3) {
			saga = g.fallback([]statement{saga})
		}
		body = append(body, saga)
	}
	if !g.oneIn(3) {
		body = append(body, g.faultyStep(4))
	}
	return body
}

// fallback catches the errors of body, and may run further steps.
func (g *generator) fallback(body []statement) statement {
	s := g.catchAll(pick(g, "swallow", "swallow", "rethrow", "reword"), body...)
	s.Catch = pick(g, nil, []statement{g.named(opStep)}, []statement{g.saga(0)})
	s.Finally = pick(g, nil, nil, nil, []statement{g.named(opStep)}, []statement{g.saga(0)})
	return s
}

// saga returns a block whose children are nested up to depth levels. Its last step is the most likely to fail.
func (g *generator) saga(depth int) statement {
	s := g.named(opSaga)
	for range g.IntN(2 + depth) {
		s.Body = append(s.Body, g.sagaPart(depth, 6)...)
	}
	s.Body = append(s.Body, g.sagaPart(depth, 2)...)
	s.Body = append(s.Body, g.occasionalThrow()...)
	return s
}

// sagaPart returns statements for a block. One in faultOdds of their functions has a fault.
func (g *generator) sagaPart(depth, faultOdds int) []statement {
	step := g.withEffect(g.faultyStep(faultOdds))
	switch n := g.IntN(16); {
	case n < 2:
		return []statement{g.sleep(1), step}
	case n < 4:
		try := g.catchAll("swallow", g.withEffect(g.faultyStep(1)))
		try.Catch = []statement{step}
		return []statement{try}
	case n < 5:
		all := g.named(opAll)
		all.Body = g.shuffled(step, g.withEffect(g.faultyStep(4)))
		return []statement{all}
	case n < 6 && depth > 0:
		children := g.named(opMap)
		children.Body = g.shuffled(g.invoke(g.faultyStep(4)), g.invoke(g.faultyStep(faultOdds)))
		return []statement{g.withEffect(children)}
	case n < 10 && depth > 0:
		return []statement{g.withEffect(g.sagaChild(depth-1, faultOdds))}
	}
	return []statement{step}
}

func (g *generator) sagaChild(depth, faultOdds int) statement {
	var body []statement
	for range 1 + g.IntN(2) {
		switch n := g.IntN(9); {
		case n < 2:
			body = append(body, g.saga(depth))
		case n < 3:
			body = append(body, g.catchAll(pick(g, "swallow", "reword"), pick(g, g.faultyStep(1), g.saga(0))))
		case n < 5:
			body = append(body, g.sleep(1), g.faultyStep(faultOdds))
		case n < 6 && depth > 0:
			body = append(body, g.sagaChild(depth-1, faultOdds))
		default:
			body = append(body, g.faultyStep(faultOdds))
		}
	}

	s := g.invoke(append(body, g.occasionalThrow()...)...)
	s.MaxAttempts = 1 + g.IntN(2)
	return s
}

// faultyStep returns a step whose first calls fail, one time in odds. Each of them may still do its work.
func (g *generator) faultyStep(odds int) statement {
	s := g.named(opStep)
	s.MaxAttempts = 1 + g.IntN(2)
	s.Millis = 1
	if !g.oneIn(odds) {
		return s
	}

	faults := []fault{faultError, faultError, faultError, faultPermanent, faultPermanent, faultPermanent, faultSnooze}
	if g.oneIn(4) {
		s.TimeoutMillis = 1
		faults = []fault{faultError, faultLate, faultPermanent}
	}
	for range 1 + g.IntN(2) {
		f := pick(g, faults...)
		s.Calls = append(s.Calls, call{Fault: f, Works: f != faultSnooze && g.oneIn(2)})
	}
	return s
}

// withEffect gives a step the options that concern its block.
func (g *generator) withEffect(s statement) statement {
	switch n := g.IntN(10); {
	case n < 2: // the step is irreversible
	case n < 3 && s.Op == opStep:
		s.NoEffect = true
		for i := range s.Calls {
			s.Calls[i].Works = false
		}
	default:
		undo := g.named(opStep)
		if g.oneIn(20) {
			undo.fail(1, true)
		}
		s.Undo = &program{Body: []statement{undo}}
		s.Always = g.oneIn(4)
	}
	return s
}
