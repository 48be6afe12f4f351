package referencetest

import (
	"fmt"
	"slices"
)

// The generator picks from these lists at random. Repeating a kind makes it more likely.
var (
	leafKinds = []string{
		"job", "job", "job", "job", "job", "job", "job", "job", "job", "job", "job", "job", "call", "call", "notify",
		"set", "set", "delay", "delay", "until", "wait", "wait", "approval", "log", "fail", "succeed",
	}
	containerKinds = []string{"steps", "steps", "steps", "steps", "switch", "parallel", "race", "workflow", "workflow"}
	errorPatterns  = []string{"red", "blue", "timeout", "repeat", "rejected", "exit:75", "http:503", "http:5xx", "http:4xx"}
)

// step generates the fields of s. The ID must already be set.
func (g *generator) step(w *Workflow, s *Step, site stepContext) {
	// If the program must nest more deeply here, exactly one part of the step does so: its catch handlers, its
	// finally steps or, usually, its body.
	mayNest := site.depth < NestingDepth
	mayDeepen := site.deepen && mayNest
	deepHandler := mayDeepen && g.chance(12)
	deepFinally := mayDeepen && !deepHandler && g.chance(10)
	site.deepen = site.deepen && !deepHandler && !deepFinally

	s.Kind = g.kind(site)
	s.Continue = g.chance(12)
	if g.chance(12) || s.Kind == "fail" || s.Kind == "succeed" {
		s.If = g.condition(site)
	}

	inner := g.loop(s, site)
	inner.depth++
	g.body(w, s, inner)
	isLimitedLoop := s.Repeat != nil && s.Repeat.Max > 0 && s.Lists != nil
	if isLimitedLoop && g.chance(30) {
		s.Repeat.Until = equal(stateOf(pick(g, readableSteps(s.Lists[0]...)...)), completed)
	}

	compensatePercent := 50
	if s.Child != nil {
		compensatePercent = 25
	}
	mayCompensate := slices.Contains([]string{"job", "call", "notify", "workflow"}, s.Kind) && !site.inFinally
	if mayCompensate && g.chance(compensatePercent) {
		g.compensation(s, inner)
	}

	site.deepen = deepHandler
	if deepHandler || (mayNest && g.chance(12)) {
		g.catchHandlers(w, s, site)
	}

	site.deepen = deepFinally
	if deepFinally || (mayNest && g.chance(10)) {
		site.depth++
		site.inFinally = true
		site.readable = slices.Concat(site.readable, readableSteps(s)[1:], []*Step{s})
		s.Finally = g.stepList(w, site)
	}
}

// kind picks the kind of a step. It picks again if the kind is not allowed here.
func (g *generator) kind(site stepContext) string {
	for {
		kind := pick(g, leafKinds...)
		if g.eventPrefix != "" && g.chance(45) {
			kind = pick(g, "emit", "emit", "event", "event", "event")
		}
		if site.depth < NestingDepth && (site.deepen || g.chance(10)) {
			kind = pick(g, containerKinds...)
			if g.failingRollbacks && g.chance(30) {
				kind = pick(g, "workflow", "workflow", "race")
			}
		}

		dependsOnTiming := slices.Contains([]string{"race", "call", "notify"}, kind) ||
			(site.concurrent && slices.Contains([]string{"succeed", "emit"}, kind))
		if g.untimed && dependsOnTiming {
			continue
		}
		if kind == "succeed" && (site.inFinally || g.chance(40)) {
			continue
		}
		return kind
	}
}

// loop randomly adds "foreach", "repeat" and "retry" fields to step s. It returns the context for
// generating the step's other fields, which includes the new loop's variables.
func (g *generator) loop(s *Step, site stepContext) stepContext {
	// loopPercent is the chance of a foreach loop, and a repeat loop is three quarters as likely. It is zero for
	// the kinds that get neither loops nor retries. A call only gets repeat loops, and a notify step only retries.
	loopPercent := map[string]int{"job": 12, "call": 15, "notify": 15, "workflow": 20, "steps": 35}[s.Kind]
	roll := g.IntN(100)
	switch {
	case s.Kind == "notify":
	case roll < loopPercent && s.Kind != "call":
		if g.mayAddRollout(site) && g.chance(50) {
			return g.rollout(s, site)
		}
		return g.foreach(s, site)
	case roll < loopPercent*7/4:
		site = g.repeat(s, site)
	}

	// Do not give a job step a retry policy, because the workflow engine does not handle the
	// retries of jobs.
	if loopPercent > 0 && s.Kind != "job" && g.chance(30) {
		s.Retry = &Retry{
			Attempts: pick(g, 2, 3),
			Delay:    g.duration(3),
			On:       g.pickErrorPatterns(25),
			Except:   g.pickErrorPatterns(25),
		}
	}
	return site
}

// foreach adds a "foreach" field to s, and returns the context of an item's work.
func (g *generator) foreach(s *Step, site stepContext) stepContext {
	items := make([]*Expr, pick(g, 0, 1, 2, 2, 2, 2, 3, 3, 3))
	for i := range items {
		items[i] = concat(site.path, literal(fmt.Sprint(".", i)))
	}
	s.Foreach = &Foreach{Items: listOf(items...), Limit: pick(g, 1, 2, 3), Tolerate: pick(g, 0, 0, 1, 2)}
	// In an untimed program, a failure must not stop concurrent items.
	if g.untimed && s.Foreach.Limit > 1 {
		s.Foreach.Tolerate = len(items)
	}

	site.concurrent = site.concurrent || s.Foreach.Limit > 1
	site.path = itemExpr
	return site.with(indexExpr)
}

// repeat adds a "repeat" field to s, and returns the context of a repetition's work.
func (g *generator) repeat(s *Step, site stepContext) stepContext {
	s.Repeat = &Repeat{
		Until:   equal(indexExpr, pick(g, 0, 1, 1, 1, 2)),
		Delay:   pick(g, 0, g.duration(3)),
		Max:     pick(g, 2, 3, 3),
		Initial: pick[any](g, nil, "first"),
	}
	if s.Kind != "steps" && s.Kind != "workflow" && g.chance(50) {
		s.Repeat.Until = lessThan(ownOutputExpr, "8") // outputs are random hex strings, so half of them match
	} else if !site.inFinally && !g.untimed && g.chance(25) {
		s.Repeat.Max = 0
		s.Repeat.Delay = 1000 + s.Repeat.Delay
	}
	return site.with(indexExpr, previousExpr)
}

// mayAddRollout reports whether a step can have an "agents" field. Rollouts cannot be nested, and a target's item
// must not hide that of an enclosing loop, because the path depends on it.
func (g *generator) mayAddRollout(site stepContext) bool {
	return !g.untimed && !site.inTarget && site.path == inputExpr
}

// rollout adds an "agents" field to s, and returns the context of a target's work.
func (g *generator) rollout(s *Step, site stepContext) stepContext {
	s.Foreach = &Foreach{Batch: pick(g, []int{1}, []int{2}, []int{1, 2}, []int{1, 3}), Tolerate: pick(g, 0, 0, 1, 2)}
	if g.chance(60) {
		id := g.name(g.stepPrefix)
		s.Foreach.Between = &Step{ID: id, Kind: "job", Value: listOf(literal(id), site.path, batchExpr)}
	}
	site.path = concat(site.path, itemExpr)
	site.concurrent = true
	site.inTarget = true
	return site.with(indexExpr)
}

func (g *generator) pickErrorPatterns(percent int) []string {
	if !g.chance(percent) {
		return nil
	}
	return slices.Compact([]string{pick(g, errorPatterns[:3]...), pick(g, errorPatterns...)})
}

// body adds the fields that depend on the step's kind.
func (g *generator) body(w *Workflow, s *Step, site stepContext) {
	switch s.Kind {
	case "job", "call":
		s.Value = g.value(s.ID, site)
		s.Returns = g.chance(8)
	case "notify", "succeed":
		s.Value = g.value(s.ID, site)
	case "set":
		s.Value = g.value(s.ID, site)
		isSingleJob := func(other *Step) bool { return other.Kind == "job" && other.Foreach == nil }
		if i := slices.IndexFunc(site.readable, isSingleJob); i >= 0 && g.chance(30) {
			s.Value = outputOf(site.readable[i])
		}
	case "fail":
		s.ErrorKind = pick(g, "red", "blue")
	case "emit":
		g.emit(s, site)
	case "event":
		g.eventWait(s, site)
	case "delay", "until":
		s.Delay = g.duration(10)
	case "wait", "approval":
		g.wait(s, site)
	case "workflow":
		s.Value = site.path
		s.Child = g.workflow(w.Name+"-", site)
	case "steps", "switch", "parallel", "race":
		g.nestedLists(w, s, site)
	}

	hasNestedSteps := s.Lists != nil || s.Child != nil
	if hasNestedSteps && !g.untimed && g.chance(15) {
		s.Timeout = g.duration(20)
	}
}

func (g *generator) wait(s *Step, site stepContext) {
	// Add a timeout wherever the step could otherwise wait forever:
	//   - in a child run, because child runs receive no commands
	//   - in a finally step, because such a step cannot be cancelled
	//   - in an approval step of an untimed program, because such a program sends no votes
	getsNoVotes := g.untimed && s.Kind == "approval"
	needsTimeout := site.inChild || site.inFinally || getsNoVotes
	if needsTimeout || (!g.untimed && g.chance(60)) {
		s.Timeout = g.duration(30)
		s.OnTimeout = pick(g, "fail", "continue", "continue")
		if s.Kind == "approval" {
			s.OnTimeout = pick(g, "fail", "approve", "approve", "reject")
		}
	}

	if s.Kind == "approval" {
		return
	}
	s.Value = literal("go")
	if g.untimed && needsTimeout {
		s.Value = literal("never")
	} else if !g.untimed && slices.Contains(site.variables, indexExpr) && g.chance(40) {
		s.Value = concat(s.Value, indexExpr)
	}
}

// nestedLists adds the nested lists of a group, switch, parallel step or race.
func (g *generator) nestedLists(w *Workflow, s *Step, site stepContext) {
	count := pick(g, 2, 2, 2, 3)
	switch s.Kind {
	case "steps":
		count = 1
		if !s.copiesNestedSteps() && g.chance(40) {
			count = 2 // the second list is the "else" list
			s.If = g.condition(site)
		}
	case "switch":
		for range count - pick(g, 0, 1, 1) { // with one case fewer, the last list is the "else" branch
			s.Cases = append(s.Cases, g.condition(site))
		}
	default:
		site.concurrent = true
	}

	deepest, deepen := g.IntN(count), site.deepen
	for i := range count {
		site.deepen = deepen && i == deepest
		s.Lists = append(s.Lists, g.stepList(w, site))
	}

	if isInvalidRace(s) {
		s.Kind = "parallel"
	}

	mayAddRace := s.Kind == "steps" && !g.untimed && site.depth < NestingDepth
	if mayAddRace && !site.inChild && g.chance(15) {
		s.Lists[0] = append(s.Lists[0], g.signalRace(site)...)
	}
	if mayAddRace && g.eventPrefix != "" && g.chance(20) {
		s.Lists[0] = append(s.Lists[0], g.eventRace(w, site)...)
	}
	if g.untimed && s.Kind == "parallel" {
		for _, nested := range slices.Concat(s.Lists...) {
			nested.Continue = true
		}
	}
}

func (g *generator) compensation(s *Step, site stepContext) {
	label := OrderedCompensationMark
	if site.concurrent {
		label = "undo"
	}
	elements := []*Expr{literal(label), literal(s.ID), site.path, ownOutputExpr}
	if slices.Contains(site.variables, indexExpr) {
		elements = append(elements, indexExpr)
	}
	s.Compensate = &Compensation{With: listOf(elements...), Always: g.chance(30)}
}

func (g *generator) catchHandlers(w *Workflow, s *Step, site stepContext) {
	site = site.with(errorKindExpr, exitCodeExpr)
	site.depth++
	if s.Foreach == nil {
		site.readable = slices.Concat(site.readable, readableSteps(slices.Concat(s.Lists...)...))
	}

	for remaining := pick(g, 1, 1, 1, 2); remaining > 0; remaining-- {
		handler := &CatchHandler{On: g.pickErrorPatterns(30 * remaining), Steps: g.stepList(w, site)}
		hidesLaterHandlers := remaining > 1 && handler.On == nil
		if g.chance(15) || hidesLaterHandlers {
			handler.If = not(equal(errorKindExpr, "red"))
		}
		s.Catch = append(s.Catch, handler)
		site.deepen = false
	}
}
