package workflow

import (
	"math"

	"github.com/orrery-io/orrery/api/job"
)

// step is one step of a definition. Those that undo others are steps, too.
type step struct {
	id, kind, name string
	// scope is the definition whose runs have the step, and index its place in them.
	scope *Definition
	index int
	// in is the list that the step stands in, at its place there; within is the step that has the list, as its
	// branch, nil for none.
	in     *branch
	place  int
	within *step
	branch int
	// needs are steps of the same list.
	needs []*step
	cond  *expression
	// goOn means that the run goes on when the step fails.
	goOn bool
	// timeout bounds the whole step; that of a job is its own.
	timeout job.Duration
	repeat  *repeat
	// tries is how often it may fail; zero is once. Jobs have their own.
	tries int
	retry job.Retry
	loop  *loop
	// lists are the branches of a step that has steps.
	lists []branch
	do    action
	// returns is what its output, or that of each item, has to be; nil is anything.
	returns *input
	// undo is the step that undoes this one, and undoes the other way; nil for none.
	undo, undoes *step
	// last is set for the finally steps of the step's own definition. See also inFinally.
	last bool
}

// branch is a list of steps.
type branch struct {
	name  string
	cond  *expression // of a switch; nil is always
	steps []*step
	// straight means that each step needs the one before.
	straight bool
}

// action is what a step does.
type action interface {
	// begin begins it, for the item of the scope if that has one, and says in st how it stands when it
	// isn't just running.
	begin(t *turn, s *step, sc *scope, st *job.RunStep) *fault
}

// repeat has a step done again until its output is as wanted.
type repeat struct {
	until *expression
	delay job.Duration
	most  int
}

// loop has a step done for many items.
type loop struct {
	// items are a list, agents a selector; one of them is set.
	items, agents *template
	target, batch share
	limit         int64
	tolerate      share
	// bound means that the items are agents, each of which does its own job. It fails when its agent has been
	// away for unreachable.
	bound       bool
	unreachable job.Duration
}

// share is a number, or a part of all in percent.
type share struct {
	n       int64
	percent float64
}

// down and up return the number for a total, rounded.
func (s share) down(total int64) int64 {
	if s.percent > 0 {
		return int64(float64(total) * s.percent / 100)
	}
	return s.n
}

func (s share) up(total int64) int64 {
	if s.percent > 0 {
		return int64(math.Ceil(float64(total) * s.percent / 100))
	}
	return s.n
}

// visit is a place in the order in which a turn looks at steps: a step comes behind all that it needs, and its
// end behind the steps within it.
type visit struct {
	*step
	end bool
}

// policy is what becomes of a run when a step of it fails.
type policy uint8

const (
	stopAll policy = iota
	carryOn
	compensate
)

// own returns a step by its id, when the runs of this definition have it.
func (d *Definition) own(id string) *step {
	if s := d.ids[id]; s != nil && s.scope == d {
		return s
	}
	return nil
}
