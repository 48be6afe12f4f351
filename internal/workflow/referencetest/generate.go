package referencetest

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/orrery-io/orrery/internal/sliceutil"
)

// NestingDepth is the nesting depth of every generated program. The deepest step has this many enclosing
// steps.
const NestingDepth = 4

// Generate returns the random program for a seed.
func Generate(seed uint64) *Program {
	g := newGenerator(seed)
	g.failingRollbacks = seed%4 == 3
	p := g.program(seed)
	if g.failingRollbacks {
		p.CompensationFailPercent = pick(g, 30, 50, 70)
	}

	p.Commands = g.commands(p.Workflow)
	if g.chance(15) {
		g.addTermination(p)
	}
	return p
}

// GenerateUntimed returns a random program whose jobs and result do not depend on timing, so that
// it can run on a real cluster. The program has no races, calls or HTTP requests. Its timeouts do
// not compete with other work, and a failure never stops concurrent steps. It emits events only
// while no other step is running. An event is therefore either in the feed when a wait starts, or
// is emitted after the wait has ended, and the length of the wait's timeout does not matter.
//
// The program's list of commands starts with signals, which can be sent at any time. The list ends
// with a retry and a cancellation, which are sent after the run has finished.
//
// Every payload contains a step ID of the form "sSEED_N". If a compensation must run at a fixed
// position in the rollback, its payload starts with [OrderedCompensationMark].
func GenerateUntimed(seed uint64) *Program {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), untimed: true, stepPrefix: fmt.Sprintf("s%d_", seed)}
	p := g.program(seed)

	for range UntimedSignalCount {
		p.Commands = append(p.Commands, Command{At: 1, Kind: "signal", Name: "go", Value: "sent"})
	}
	p.Commands = append(p.Commands,
		Command{At: runRetryInterval, Kind: "retry"},
		Command{At: 2 * runRetryInterval, Kind: "cancel"},
	)
	return p
}

// UntimedSignalCount is the number of signals named "go" that an untimed program receives.
const UntimedSignalCount = 20

// OrderedCompensationMark marks a compensation whose place in the rollback is fixed, because its step never runs
// concurrently with other steps. It is the first element of the compensation's payload.
const OrderedCompensationMark = "undo in order"

// runRetryInterval is the time between retries of a run. It is long enough for almost every run to finish.
const runRetryInterval = 10_000_000

type generator struct {
	*rand.Rand
	untimed    bool
	stepPrefix string
	// names counts the generated steps and workflows.
	names int
	// eventPrefix starts the program's event types. It is empty if the program uses no events.
	// Events are concentrated in some of the programs, where waits and emit steps often interact.
	eventPrefix string
	// failingRollbacks is set for the programs that concentrate on child workflows whose rollback
	// fails. Such a failure is rare otherwise.
	failingRollbacks bool
}

func newGenerator(seed uint64) *generator {
	return &generator{Rand: rand.New(rand.NewPCG(seed, 0)), stepPrefix: "s"}
}

// stepContext describes the place in a program where a step is being generated.
type stepContext struct {
	depth int
	// deepen is set if the generator must keep nesting steps inside this step until it reaches
	// [NestingDepth] levels.
	deepen bool
	// readable lists the steps that an expression can read here. variables lists the other values
	// that it can read, such as the loop index.
	readable  []*Step
	variables []*Expr
	// path is a string expression that has a different value in each concurrent execution of the
	// step.
	path *Expr
	// These fields describe where the step is:
	//   - inFinally: inside a "finally" list of the step's own workflow.
	//   - inChild: in a child workflow.
	//   - concurrent: in a place where other steps, of any workflow, can run at the same time.
	//   - inTarget: in the work of a rollout's target.
	inFinally, inChild, concurrent, inTarget bool
}

func (site stepContext) with(variables ...*Expr) stepContext {
	site.variables = slices.Concat(site.variables, variables)
	return site
}

func (g *generator) chance(percent int) bool { return g.IntN(100) < percent }

func pick[T any](g *generator, choices ...T) T { return choices[g.IntN(len(choices))] }

// duration returns a random duration in milliseconds, up to the given number of seconds. For an
// untimed program, which runs in real time, it returns at most 20 ms.
func (g *generator) duration(seconds int64) int64 {
	if g.untimed {
		return 1 + g.Int64N(20)
	}
	return 1 + g.Int64N(seconds*1000)
}

func (g *generator) name(prefix string) string {
	g.names++
	return fmt.Sprint(prefix, g.names)
}

func (g *generator) program(seed uint64) *Program {
	if g.chance(40) {
		g.eventPrefix = fmt.Sprintf("p%d.", seed)
	}
	return &Program{
		Seed:        seed,
		FailPercent: pick(g, 0, 3, 8, 15, 30),
		Workflow:    g.workflow(fmt.Sprintf("w%d-", seed), stepContext{deepen: true}),
	}
}

// workflow generates the top-level workflow or a child. A child is a separate run, so it keeps only the
// parts of site that describe where it runs, and cannot read its parent's steps or variables.
func (g *generator) workflow(prefix string, site stepContext) *Workflow {
	w := &Workflow{Name: g.name(prefix), OnFailure: pick(g, "stop", "continue", "compensate", "compensate")}
	site = stepContext{
		depth:      site.depth,
		deepen:     site.deepen,
		path:       inputExpr,
		inChild:    site.depth > 0,
		concurrent: site.concurrent,
		inTarget:   site.inTarget,
	}
	if !g.untimed && g.chance(12) {
		w.Timeout = g.duration(60)
	}

	// The deepest nesting goes either into the finally steps or into the main steps.
	cleanup := site.with(runStateExpr)
	cleanup.deepen = site.deepen && g.chance(12)
	cleanup.inFinally = true
	site.deepen = site.deepen && !cleanup.deepen

	w.Steps = g.stepList(w, site)

	rollsBack := g.failingRollbacks && site.inChild && w.OnFailure == "compensate"
	if rollsBack {
		// Start with a job that has a compensation, so that the child's rollback has something that can fail.
		first := &Step{ID: g.name(g.stepPrefix), Kind: "job"}
		first.Value = g.value(first.ID, site)
		g.compensation(first, site)
		w.Steps = append([]*Step{first}, w.Steps...)
	}

	mayFail := !site.inChild || rollsBack
	if mayFail && w.OnFailure == "compensate" && g.chance(40) {
		// Add a step that fails after all other steps, so that the rollback has as much as possible
		// to compensate.
		last := &Step{ID: g.name(g.stepPrefix), Kind: "fail", ErrorKind: "late"}
		for _, s := range w.Steps {
			last.Needs = append(last.Needs, s.ID)
		}
		w.Steps = append(w.Steps, last)
	}

	cleanup.readable = readableSteps(w.Steps...)
	if cleanup.deepen || g.chance(35) {
		w.Finally = g.stepList(w, cleanup)
	}
	if g.chance(25) {
		site.readable = cleanup.readable
		w.Output = g.value(w.Name, site)
	}
	return w
}

// stepList generates a list of steps. They usually run in sequence, but sometimes have explicit "needs"
// fields.
func (g *generator) stepList(w *Workflow, site stepContext) (steps []*Step) {
	count := pick(g, 1, 1, 2, 2, 3)
	if site.depth == 0 && !site.inFinally {
		count++
	}
	isGraph := count > 1 && g.chance(20)
	site.concurrent = site.concurrent || isGraph
	deepest := g.IntN(count)

	predecessors := make(map[string][]*Step)
	for i := range count {
		s := &Step{ID: g.name(g.stepPrefix)}
		steps = append(steps, s)

		if isGraph && i > 0 {
			s.Needs = []string{}
			for _, earlier := range steps[:i] {
				if g.chance(40) {
					s.Needs = append(s.Needs, earlier.ID)
				}
			}
		}

		// A step can read the steps that it needs, directly or indirectly.
		for _, earlier := range steps[:i] {
			if slices.Contains(needs(steps, i), earlier.ID) {
				predecessors[s.ID] = slices.Concat(predecessors[s.ID], predecessors[earlier.ID], []*Step{earlier})
			}
		}

		here := site
		here.deepen = site.deepen && i == deepest
		here.readable = slices.Concat(site.readable, readableSteps(predecessors[s.ID]...))
		g.step(w, s, here)
		// In an untimed program, a failure must not stop concurrent steps.
		s.Continue = s.Continue || (g.untimed && isGraph)
	}
	return steps
}

// readableSteps returns the steps whose results a later expression can read. These are the given steps
// and the steps nested in them, except for those in the body of a foreach step.
func readableSteps(steps ...*Step) (readable []*Step) {
	for _, s := range steps {
		lists := s.nestedLists()
		if s.Foreach != nil {
			lists = lists[len(s.Lists):]
		}
		readable = append(readable, s)
		readable = append(readable, readableSteps(slices.Concat(lists...)...)...)
	}
	return readable
}

// value returns a list expression for use as a payload or output. The first elements of the list
// identify this execution of the step. The list also includes randomly chosen variables and step
// results, so that the test compares their values too.
func (g *generator) value(label string, site stepContext, more ...*Expr) *Expr {
	elements := append([]*Expr{literal(label), site.path}, more...)
	if len(site.variables) > 0 {
		elements = append(elements, pick(g, site.variables...))
	}

	for _, s := range slices.Backward(site.readable) {
		if s.Kind == "event" { // reveal which event the latest wait received
			elements = append(elements, outputOrNull(s))
			break
		}
	}

	for range min(len(site.readable), g.IntN(3)) {
		// Prefer recent steps.
		back := g.IntN(1 + g.IntN(len(site.readable)))
		s := site.readable[len(site.readable)-1-back]
		isKindWithoutOutput := slices.Contains([]string{"delay", "until", "emit", "log", "fail", "succeed"}, s.Kind)
		isLoopWithHandler := s.Foreach != nil && s.Catch != nil
		switch n := g.IntN(5); {
		case n == 0:
			elements = append(elements, errorKindOf(s))
		case n == 1, isKindWithoutOutput, isLoopWithHandler:
			elements = append(elements, stateOf(s))
		default:
			elements = append(elements, outputOrNull(s))
		}
	}
	return listOf(elements...)
}

func (g *generator) condition(site stepContext) *Expr {
	choices := []*Expr{equal(inputExpr, InitialInput)}
	if len(site.readable) > 0 {
		choices = append(choices, equal(stateOf(pick(g, site.readable...)), completed))
	}
	if slices.Contains(site.variables, indexExpr) {
		choices = append(choices, equal(indexExpr, 0), not(equal(indexExpr, 1)))
	}
	if g.chance(30) {
		return not(pick(g, choices...))
	}
	return pick(g, choices...)
}

// commands generates the commands to send to a run. They come in several phases. A phase ends
// by cancelling the run, in case the run is still waiting. The next phase starts by retrying the
// run.
func (g *generator) commands(w *Workflow) (commands []Command) {
	steps := allSteps(w.Steps, w.Finally)
	phases := pick[int64](g, 1, 2, 2, 3)
	if g.failingRollbacks {
		phases += 2 // a run resumes only after a retry has completed the rollbacks
	}

	for phase := range phases {
		add := func(offset int64, kind, name, value string) {
			commands = append(commands, Command{
				At:    phase*runRetryInterval + offset,
				Kind:  kind,
				Name:  name,
				Value: value,
			})
		}
		soon := func() int64 { return g.duration(pick[int64](g, 5, 20, 60)) }

		if phase > 0 {
			retry := g.retry(w)
			add(0, "retry", retry.Name, retry.Value)
		}

		for _, s := range steps {
			isRaceForSignals := s.Kind == "race" && isSignalRace(s)
			takesCommands := s.Kind == "wait" || s.Kind == "approval" || isRaceForSignals
			for i := 0; i < 4 && takesCommands && g.chance(80); i++ {
				switch s.Kind {
				case "race":
					// Most of these signals are stored before the race starts.
					add(g.duration(1), "signal", pick(g, raceSignals...), g.name("v"))
					add(pick(g, g.duration(1), soon()), "signal", pick(g, raceSignals...), g.name("v"))
				case "wait":
					add(soon(), "signal", pick(g, "go", "go", "go0", "go1"), g.name("v"))
				default:
					add(soon(), pick(g, "approve", "approve", "approve", "reject"), s.ID, g.name("u"))
				}
			}
		}

		if g.eventPrefix != "" {
			commands = append(commands, g.eventCommands(phase*runRetryInterval)...)
		}

		for g.chance(25) {
			pausedAt := soon()
			add(pausedAt, "pause", "", "")
			add(pausedAt+soon(), "resume", "", "")
		}
		for _, kind := range []string{"cancel", "retry"} {
			if g.chance(15) {
				add(soon(), kind, "", "")
			}
		}
		add(runRetryInterval/2, "cancel", "", "")
	}
	return sortCommands(commands)
}

// addTermination adds commands that terminate the run and then try to retry it. A random time would
// almost never fall into a rollback, so the termination usually comes with or shortly after an event
// in the program's trace. If the program has compensations, the event is usually one of them.
func (g *generator) addTermination(p *Program) {
	events := Interpret(p)
	rollback := sliceutil.Filter(events, func(e Event) bool { return isCompensation(e.Text) })
	if len(rollback) > 0 && g.chance(70) {
		events = rollback
	}

	event := pick(g, events...)
	delay := pick(g, 0, g.duration(1), g.duration(1), g.duration(10))
	terminateAt := max(1, event.At+delay)
	p.Commands = sortCommands(append(p.Commands,
		Command{At: terminateAt, Kind: "terminate"},
		Command{At: terminateAt + g.duration(5), Kind: "retry"},
		Command{At: terminateAt + runRetryInterval/4, Kind: "cancel"},
	))
}

// sortCommands sorts commands by time, and keeps only the first of several simultaneous commands.
func sortCommands(commands []Command) []Command {
	slices.SortStableFunc(commands, func(a, b Command) int { return cmp.Compare(a.At, b.At) })
	return slices.CompactFunc(commands, func(a, b Command) bool { return a.At == b.At })
}

func (g *generator) retry(w *Workflow) (c Command) {
	if g.chance(30) {
		c.Name = pick(g, allSteps(w.Steps, w.Finally)...).ID
	}
	return c
}
