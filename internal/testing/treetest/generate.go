package treetest

import (
	"cmp"
	"fmt"
	"math/rand/v2"
)

// Generate returns a random tree that finishes, with at most depth levels below its root. Its step
// names start with name. Each child gets one of the queues, if there are any.
func Generate(r *rand.Rand, name string, depth int, queues ...string) Program {
	g := generator{Rand: r, queues: queues}
	for {
		if p := g.program(name, depth); p.ending() != hangs {
			return p
		}
	}
}

// UseWorkflows changes about a quarter of p's descendants to runs of [Workflow], and reports whether p
// detaches a job. It skips the descendants that do, because a retry starts a new run, which would detach again.
func UseWorkflows(r *rand.Rand, p Program) (detaches bool) {
	visit := func(c *Child) {
		if c != nil {
			childDetaches := UseWorkflows(r, c.Payload)
			c.InWorkflow = !childDetaches && r.IntN(4) == 0
			detaches = detaches || childDetaches
		}
	}

	for _, s := range p.Steps {
		detaches = detaches || s.Detach != nil
		visit(cmp.Or(s.Invoke, s.Detach))
		for i := range s.Map {
			visit(&s.Map[i])
		}
		for i := range s.Race {
			visit(&s.Race[i])
		}
	}
	return detaches
}

type generator struct {
	*rand.Rand
	queues []string
}

func (g generator) oneIn(n int) bool { return g.IntN(n) == 0 }

// millis returns a duration that an agent waits out, or one for which it suspends the job.
func (g generator) millis() int { return []int{20, 1500}[g.IntN(2)] }

// program ends with a step that returns its own name, so that no two programs have the same result.
func (g generator) program(name string, depth int) (program Program) {
	for i := range 1 + g.IntN(2) {
		step := Step{Name: fmt.Sprintf("%s.%c", name, 'a'+i)}
		if depth > 0 && (i == 0 || g.oneIn(2)) {
			g.addChildren(&step, depth)
		} else {
			g.addAction(&step)
		}

		program.Steps = append(program.Steps, step)
		if program.ending() != succeeds {
			return program
		}
	}
	program.Steps = append(program.Steps, Step{Name: name, Value: name})
	return program
}

func (g generator) addAction(s *Step) {
	switch g.IntN(10) {
	case 0:
		s.Abort = s.Name
	case 1:
		s.Signal = Never
	case 2:
		s.Signal = Never
		s.MS = g.millis()
	case 3, 4:
		s.Signal = s.Name
	case 5, 6:
		s.MS = g.millis()
	default:
		s.Value = s.Name
	}
}

func (g generator) addChildren(s *Step, depth int) {
	switch g.IntN(7) {
	case 0:
		for s.Detach == nil || s.Detach.Payload.ending() == hangs {
			s.Detach = &g.children(s.Name, 1, depth)[0]
		}
		return
	case 1, 2:
		s.Invoke = &g.children(s.Name, 1, depth)[0]
	case 3, 4:
		s.Map = g.children(s.Name, g.IntN(5), depth)
		s.Settled = g.oneIn(2)
	default:
		s.Race = g.children(s.Name, 2+g.IntN(2), depth)
	}

	if s.ending() == hangs && g.oneIn(2) && s.Race == nil {
		s.TimeoutMS = g.millis()
	}
	s.Catch = !g.oneIn(3)
}

func (g generator) children(step string, n, depth int) []Child {
	children := make([]Child, n)
	for i := range children {
		p := g.program(fmt.Sprint(step, i), min(depth-1, g.IntN(depth+1)))
		children[i] = Child{Type: JobType, Payload: p, MaxAttempts: MaxAttempts}
		if len(g.queues) > 0 {
			children[i].Queue = g.queues[g.IntN(len(g.queues))]
		}
	}
	return children
}
