package referencetest

import (
	"slices"

	"github.com/orrery-io/orrery/internal/sliceutil"
)

// eventType returns one of the program's event types. No two programs share a type, so they can
// run in the same namespace.
func (g *generator) eventType() string {
	return g.eventPrefix + pick(g, "a", "a", "b", "b", "c")
}

// subject returns the subject of an emitted event, or the subject that a wait requires.
func (g *generator) subject(site stepContext) *Expr {
	if slices.Contains(site.variables, indexExpr) && g.chance(60) {
		return concat(literal("k"), indexExpr)
	}
	return literal(pick(g, eventSubjects...))
}

var eventSubjects = []string{"k0", "k1"}

func (g *generator) emit(s *Step, site stepContext) {
	site.readable = nil // events that contain earlier outputs could exceed the size limit
	site.variables = sliceutil.Filter(site.variables, func(e *Expr) bool { return e != previousExpr })

	s.EventTypes = []string{g.eventType()}
	s.Value = g.value(s.ID, site)
	if g.chance(80) {
		s.Subject = g.subject(site)
	}
}

func (g *generator) eventWait(s *Step, site stepContext) {
	s.EventTypes = []string{g.eventType()}
	if g.chance(40) {
		s.EventTypes = slices.Compact(append(s.EventTypes, g.eventType()))
	}
	if g.chance(20) {
		s.Subject = g.subject(site)
	}

	// A finally step cannot be cancelled, and an untimed program receives no events from outside.
	needsTimeout := site.inFinally || site.inChild || g.untimed
	if needsTimeout || g.chance(70) {
		s.Timeout = g.duration(20)
		s.OnTimeout = pick(g, "fail", "continue", "continue")
	}
}

// eventRace generates a race whose branches start with a wait for an event, and a job that reveals
// the winner.
func (g *generator) eventRace(w *Workflow, site stepContext) []*Step {
	race := &Step{ID: g.name(g.stepPrefix), Kind: "race"}
	for range pick(g, 2, 2, 3) {
		branch := []*Step{{ID: g.name(g.stepPrefix), Kind: "event"}}
		for g.chance(35) {
			branch = append(branch, &Step{ID: g.name(g.stepPrefix), Kind: pick(g, "set", "set", "log", "emit", "event", "job")})
		}
		for _, s := range branch {
			g.body(w, s, site)
		}
		race.Lists = append(race.Lists, branch)
	}
	return []*Step{race, g.outputEchoJob(race, site)}
}

// outputEchoJob generates a job whose payload contains the output of s.
func (g *generator) outputEchoJob(s *Step, site stepContext) *Step {
	report := &Step{ID: g.name(g.stepPrefix), Kind: "job"}
	report.Value = g.value(report.ID, site, outputOrNull(s))
	return report
}

// eventCommands generates the events to publish in the phase that begins at the given time. Some
// arrive before the first waits start, and some while the run is finished and awaits its retry.
func (g *generator) eventCommands(start int64) (commands []Command) {
	for range g.IntN(16) {
		publishAt := start + g.duration(pick[int64](g, 1, 5, 20, 60))
		if start > 0 && g.chance(20) {
			publishAt = start - g.duration(1)
		}
		commands = append(commands, Command{
			At:      publishAt,
			Kind:    "event",
			Name:    g.eventType(),
			Value:   g.name("v"),
			Subject: pick(g, eventSubjects...),
		})
	}
	return commands
}
