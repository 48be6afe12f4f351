package replaytest

import (
	"fmt"
	"math/rand/v2"
	"slices"
)

// maxSteps limits the steps that a program runs, because replaying after each takes quadratic time.
const maxSteps = 30

type generator struct {
	*rand.Rand
	names   int
	signals int
	// mayGather and mayRaceNatively allow the statements that leave steps unfinished.
	mayGather, mayRaceNatively bool
}

// generate returns a random program. Go cannot record a native race, so they are optional.
func generate(id string, seed uint64, nativeRaces bool) *program {
	random := rand.New(rand.NewPCG(seed, 0))
	for {
		g := &generator{Rand: random}
		var p *program
		if hasSagas(seed) {
			p = g.sagaProgram(id, needsKill(seed))
		} else {
			p = g.program(id, nativeRaces, needsKill(seed))
		}
		if p != nil && len(predict(p).steps) <= maxSteps {
			return p
		}
	}
}

// hasSagas reports whether the seed's program has saga blocks. Each kind of program gets every rate of replays.
func hasSagas(seed uint64) bool { return seed%8 >= 4 }

// needsKill reports whether the seed's program finishes only after its agent is killed.
func needsKill(seed uint64) bool { return seed%7 == 0 }

func (g *generator) program(id string, nativeRaces, isKilled bool) *program {
	if isKilled || g.oneIn(4) {
		return g.siblingProgram(id, isKilled)
	}
	switch g.IntN(5) {
	case 0:
		return g.cancelledProgram(id)
	case 1:
		g.mayRaceNatively = nativeRaces
		return g.continuedProgram(id)
	}
	// Cancellation and continue-as-new would interrupt a gather's remaining steps at an unknown point.
	g.mayGather = true
	g.mayRaceNatively = nativeRaces
	body := slices.Concat(g.guardedBlock(2), g.block(3))
	if g.oneIn(2) {
		// With no later step to throw it again, this hides a suspension from the SDK.
		body = []statement{g.catchAll(pick(g, "swallow", "reword"), body...)}
	}
	return &program{ID: id, Body: body}
}

func (g *generator) cancelledProgram(id string) *program {
	cause := g.named(opStep)
	cause.WhileRunning.Cancel = true
	if g.oneIn(2) {
		cause = g.endless()
		cause.WhenSuspended.Cancel = true
	}
	// A short sleep could end before it receives the cancellation, so the next statement has none.
	next := g.named(opAll)
	for range 1 + g.IntN(2) {
		next.Body = append(next.Body, pick(g, g.named(opStep), g.endless()))
	}
	try := g.try(slices.Concat(g.guardedBlock(1), []statement{cause, next}, g.block(1)), 1)
	return &program{ID: id, AllowCleanup: true, Body: []statement{try}}
}

func (g *generator) continuedProgram(id string) *program {
	first := append(g.guardedBlock(2), g.send("carried"))
	g.names = 0 // the same names must run again, with new keys
	second := append(g.block(2), g.wait("carried"))
	return &program{ID: id, Body: first, Next: &program{ID: id + "/next", Body: second}}
}

func (g *generator) oneIn(n int) bool { return g.IntN(n) == 0 }

func pick[T any](g *generator, choices ...T) T { return choices[g.IntN(len(choices))] }

func (g *generator) shuffled(s ...statement) []statement {
	g.Shuffle(len(s), func(i, j int) { s[i], s[j] = s[j], s[i] })
	return s
}

func (g *generator) name(prefix string) string {
	g.names++
	return fmt.Sprint(prefix, g.names)
}

// signalName never repeats, even after continue-as-new, because a test helper gives every signal to every job.
func (g *generator) signalName() string {
	g.signals++
	return fmt.Sprint("signal", g.signals)
}

func (g *generator) named(o op) statement { return statement{Op: o, Name: g.name(string(o))} }

// block returns statements that start with a durable step, and consume every signal that they cause.
func (g *generator) block(depth int) (block []statement) {
	for range 1 + g.IntN(2) {
		if depth > 0 && !g.oneIn(3) {
			block = append(block, g.compound(depth-1))
		} else {
			block = append(block, g.simple()...)
		}
	}
	return append(block, g.occasionalThrow()...)
}

func (g *generator) occasionalThrow() []statement {
	if !g.oneIn(10) {
		return nil
	}
	throw := g.named(opThrow)
	throw.Permanent = g.oneIn(2)
	return []statement{throw}
}

// guardedBlock returns a block that does not throw.
func (g *generator) guardedBlock(depth int) []statement {
	return []statement{g.catchAll("swallow", g.block(depth)...)}
}

func (g *generator) catchAll(onError string, body ...statement) statement {
	s := g.named(opTry)
	s.Body = body
	s.OnError = onError
	return s
}

func (g *generator) compound(depth int) statement {
	switch g.IntN(6) {
	case 0:
		return g.loop(2+g.IntN(2), depth)
	case 1:
		return g.invoke(g.block(depth)...)
	case 2, 3:
		s := g.named(opAll)
		for range 2 + g.IntN(2) {
			s.Body = append(s.Body, g.loop(1, min(depth, 1)))
		}
		return s
	}
	return g.try(g.block(depth), depth)
}

func (g *generator) loop(count, depth int) statement {
	s := g.named(opLoop)
	s.Count = count
	s.Body = g.block(depth)
	return s
}

func (g *generator) try(body []statement, depth int) statement {
	s := g.catchAll(pick(g, "swallow", "rethrow", "reword"), body...)
	if !g.oneIn(3) {
		s.Catch = g.block(depth)
	}
	if g.oneIn(2) {
		s.Finally = g.block(0)
	}
	return s
}

func (g *generator) simple() []statement {
	switch n := g.IntN(12); {
	case n == 0:
		return []statement{g.sleep(g.delay())}
	case n == 1:
		return g.signalledWait()
	case n == 2:
		return g.lateSignal()
	case n <= 4:
		return g.race()
	case (n == 5 || n == 8) && g.mayGather:
		return []statement{g.gather()}
	case n <= 7 && g.mayRaceNatively:
		return g.nativeRace()
	}
	return []statement{g.unreliableStep()}
}

// gather returns a statement in which one branch often fails while another has more steps to run.
func (g *generator) gather() statement {
	first := g.unreliableStep()
	if g.oneIn(2) {
		first.fail(1, true)
	}
	sequence := g.named(opLoop)
	sequence.Count = 2
	sequence.Body = []statement{pick(g, g.recoveringStep(), g.invoke(g.recoveringStep()))}
	return g.gatherOf(g.shuffled(first, g.recoveringStep(), sequence)...)
}

func (g *generator) gatherOf(branches ...statement) statement {
	s := g.named(opGather)
	s.Body = branches
	s.Join = pick(g, "plain", "in_turn", "as_completed", "limited")
	return s
}

// timeout returns a step's timeout in milliseconds, or zero for none.
func (g *generator) timeout() int { return pick(g, 0, 0, 0, 0, 1, 10) }

// delay returns milliseconds that are sometimes enough to suspend the job.
func (g *generator) delay() int { return pick(g, 1, 1, 2, 5, 10, 20, 50, 1200) }

// fail makes the first calls of a step's function fail without doing their work.
func (s *statement) fail(calls int, isPermanent bool) {
	c := call{Fault: faultError}
	if isPermanent {
		c.Fault = faultPermanent
	}
	s.Calls = slices.Repeat([]call{c}, calls)
}

// kill makes a step's first call lose its agent.
func (s *statement) kill(c call) {
	c.Fault = faultLost
	s.Calls = slices.Insert(s.Calls, 0, c)
}

func (g *generator) unreliableStep() statement {
	s := g.named(opStep)
	s.fail(pick(g, 0, 0, 1, 1, 2, 4), g.oneIn(6))
	s.TimeoutMillis = g.timeout()
	if g.oneIn(2) {
		s.MaxAttempts = 1 + g.IntN(5)
		s.Millis = 5
	}
	return s
}

func (g *generator) recoveringStep() statement {
	s := g.named(opStep)
	s.fail(g.IntN(2), false)
	s.MaxAttempts = 2
	s.TimeoutMillis = g.timeout()
	s.Millis = g.delay()
	return s
}

func (g *generator) send(signal string) statement {
	s := g.named(opStep)
	s.WhileRunning.Signal = signal
	return s
}

func (g *generator) sleep(millis int) statement {
	s := g.named(opSleep)
	s.Millis = millis
	return s
}

func (g *generator) wait(signal string) statement {
	s := g.named(opWait)
	s.Signal = signal
	s.Millis = pick(g, 0, neverMillis)
	return s
}

func (g *generator) invoke(body ...statement) statement {
	s := g.named(opInvoke)
	s.Child = &program{Body: body}
	return s
}

// endless returns a step that has no effects, and ends only if it is cancelled.
func (g *generator) endless() statement {
	return pick(g, g.sleep(neverMillis), g.wait(g.name("unsent")), g.invoke(g.sleep(neverMillis)))
}

// raceOf adds a loser to the branches.
func (g *generator) raceOf(branches ...statement) statement {
	s := g.named(opRace)
	s.Body = g.shuffled(append(branches, g.endless())...)
	return s
}

func (g *generator) signalledWait() []statement {
	signal := g.signalName()
	s := pick(g, g.wait(signal), g.raceOf(g.wait(signal)))
	if g.oneIn(2) {
		return []statement{g.send(signal), s}
	}
	s.WhenSuspended.Signal = signal
	return []statement{s}
}

// lateSignal returns a step whose timer beats a signal, and a wait that must still receive the signal.
func (g *generator) lateSignal() []statement {
	signal := g.signalName()
	s := g.wait(signal)
	if g.oneIn(2) {
		s = g.raceOf(s, g.sleep(1))
	} else {
		s.Millis = 1
	}
	s.AfterDeadline.Signal = signal
	// The first step receives any cancellation, after which the signal would never be sent.
	return []statement{g.named(opStep), g.catchAll("swallow", s), g.wait(signal)}
}

// race returns a race that a signal loses, and a wait that must receive that signal later.
func (g *generator) race() []statement {
	signal := g.signalName()
	branches := []statement{g.wait(signal)}
	if g.oneIn(2) {
		branches = append(branches, g.sleep(g.delay()))
	} else {
		branches = append(branches, g.invoke(g.recoveringStep()), g.invoke(g.named(opThrow)))
	}
	return []statement{g.raceOf(branches...), g.send(signal), g.wait(signal)}
}

// nativeRace returns a race whose loser's signal arrives afterward. If the handler awaits the loser,
// later replays find both outcomes in the history.
func (g *generator) nativeRace() []statement {
	signal := g.signalName()
	s := g.named(opFirst)
	winner := pick(g, g.recoveringStep(), g.sleep(g.delay()), g.invoke(g.recoveringStep()))
	s.Then = []statement{g.send(signal)}
	if g.oneIn(4) {
		winner = g.sleep(1)
		winner.AfterDeadline.Signal = signal
		s.Then = []statement{g.named(opStep)}
	}
	s.Body = g.shuffled(g.wait(signal), winner)
	s.Losers = pick(g, "await", "await", "cancel")
	if s.Losers == "await" {
		return []statement{s, g.named(opStep)}
	}
	return []statement{s, g.wait(signal)}
}
