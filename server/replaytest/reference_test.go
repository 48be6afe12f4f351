package replaytest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
)

// A prediction describes an uninterrupted run of a program and its children.
type prediction struct {
	effects []effect
	// killedCalls counts the effects whose functions are running when the agent is killed.
	killedCalls int
	// events holds the signals and cancellations, in order.
	events []causedEvent
	// signalsChild is set if one of the events is a signal for a child.
	signalsChild bool
	// steps holds the steps that the run starts.
	steps   map[stepID]*statement
	state   job.State
	result  string
	failure *failure
}

type causedEvent struct {
	event
	cause string
}

// A failure is an error in the reference interpreter. step is empty if the handler created the error.
type failure struct{ description, step string }

// anyStep matches the failure of any step, because parallel cleanup steps fail in any order.
const anyStep = "*"

// A trace lists what one concurrent branch of a handler has received.
type trace []string

func (t *trace) add(entries ...string) { *t = append(*t, entries...) }

func (t *trace) String() string { return strings.Join(*t, " ") }

// A referenceJob interprets a program sequentially. It has no history, clock or replays.
type referenceJob struct {
	prediction  *prediction
	programID   string
	maxAttempts int
	signals     map[string][]string
	// cancelPending is true from a cancellation until a step throws it.
	cancelled, cancelPending bool
	failedCleanup            bool
	isChild                  bool
}

func predict(p *program) *prediction {
	want := &prediction{steps: map[stepID]*statement{}}
	root := &referenceJob{prediction: want, maxAttempts: rootAttempts, signals: map[string][]string{}}
	want.result, want.failure = root.run(p.ID, p)
	switch {
	case root.failedCleanup && (want.failure == nil || want.failure.description == "cancelled"):
		want.state = job.Failed
		want.failure = &failure{step: anyStep}
	case root.cancelled && (want.failure == nil || want.failure.description == "cancelled"):
		want.state = job.Cancelled
	case want.failure != nil:
		want.state = job.Failed
	default:
		want.state = job.Completed
	}
	return want
}

func (j *referenceJob) run(id string, p *program) (string, *failure) {
	j.programID = id
	var t trace
	if f := j.block(p.Body, "", &t); f != nil {
		return "", f
	}
	if p.Next != nil {
		return j.run(p.Next.ID, p.Next)
	}
	return t.String(), nil
}

func (j *referenceJob) block(block []statement, suffix string, t *trace) *failure {
	for i := range block {
		if f := j.execute(&block[i], suffix, t); f != nil {
			return f
		}
	}
	return nil
}

func (j *referenceJob) execute(s *statement, suffix string, t *trace) *failure {
	switch s.Op {
	case opThrow:
		return &failure{description: s.Name}
	case opPause:
		return nil
	case opTry:
		f := j.tryAndCatch(s, suffix, t)
		return cmp.Or(j.block(s.Finally, suffix, t), f)
	case opLoop:
		for i := range s.Count {
			if f := j.block(s.Body, fmt.Sprint(suffix, ".", i), t); f != nil {
				return f
			}
		}
		return nil
	case opAll, opGather:
		return j.all(s, suffix, t)
	case opFirst:
		return j.first(s, suffix, t)
	default:
	}
	value, f := j.step(s, s.Name+suffix, t.String())
	if f == nil {
		t.add(value)
	}
	return f
}

func (j *referenceJob) tryAndCatch(s *statement, suffix string, t *trace) *failure {
	caught := j.block(s.Body, suffix, t)
	if caught == nil {
		return nil
	}
	t.add("caught:" + caught.description)
	if f := j.block(s.Catch, suffix, t); f != nil {
		return f
	}
	switch s.OnError {
	case "rethrow":
		return caught
	case "reword":
		return &failure{description: s.Name}
	}
	return nil
}

// all runs every branch to its end, because a failure does not interrupt its siblings.
func (j *referenceJob) all(s *statement, suffix string, t *trace) (leftmost *failure) {
	cancelPending := j.cancelPending
	var joined trace
	done := 0
	for i := range s.Body {
		j.cancelPending = cancelPending // every branch receives the cancellation
		var branch trace
		f := j.execute(&s.Body[i], suffix, &branch)
		if f == nil {
			done++
		}
		leftmost = cmp.Or(leftmost, f)
		if s.Op == opGather && f != nil && f.description == "cancelled" {
			leftmost = f // the cancellation replaces a withheld failure
		}
		joined.add(branch...)
	}
	if s.Op == opGather {
		t.add(fmt.Sprint("done:", done))
	}
	if leftmost == nil {
		t.add(joined...)
	}
	return leftmost
}

func (j *referenceJob) first(s *statement, suffix string, t *trace) *failure {
	winner := slices.IndexFunc(s.Body, j.canWin)
	value, _ := j.step(&s.Body[winner], s.Body[winner].Name+suffix, t.String())
	t.add(value)
	if f := j.block(s.Then, suffix, t); f != nil || s.Losers != "await" {
		return f
	}
	return j.block(slices.Concat(s.Body[:winner], s.Body[winner+1:]), suffix, t)
}

// canWin reports whether a branch succeeds without another event. Each race has exactly one such branch.
func (j *referenceJob) canWin(s statement) bool {
	switch s.Op {
	case opSleep:
		return s.Millis != neverMillis
	case opWait:
		return len(j.signals[s.Signal]) > 0
	case opInvoke:
		return j.canWin(s.Child.Body[0])
	default:
	}
	return s.Op == opStep
}

// step returns the outcome of a durable step, and applies the events that the step causes.
func (j *referenceJob) step(s *statement, name, seen string) (string, *failure) {
	if !j.cancelPending {
		j.prediction.steps[stepID{j.programID, name}] = s
		j.apply(s.WhenSuspended, name)
	}
	if j.cancelPending {
		j.cancelPending = false
		return "", &failure{"cancelled", name}
	}
	value, f := j.outcome(s, name, seen)
	if f != nil && j.cancelled && s.Op != opWait {
		j.failedCleanup = true
	}
	j.apply(s.WhileRunning, name)
	j.apply(s.AfterDeadline, name)
	return value, f
}

func (j *referenceJob) apply(e event, cause string) {
	if e != (event{}) {
		j.prediction.events = append(j.prediction.events, causedEvent{e, cause})
	}
	if e.Signal != "" {
		j.signals[e.Signal] = append(j.signals[e.Signal], cause)
		j.prediction.signalsChild = j.prediction.signalsChild || j.isChild
	}
	if e.Cancel {
		j.cancelled = true
		j.cancelPending = true
	}
}

func (j *referenceJob) outcome(s *statement, name, seen string) (string, *failure) {
	switch s.Op {
	case opSleep:
		return "slept", nil
	case opWait:
		queue := j.signals[s.Signal]
		if len(queue) == 0 {
			return "", &failure{"timeout", name}
		}
		j.signals[s.Signal] = queue[1:]
		return queue[0], nil
	case opInvoke:
		child := &referenceJob{prediction: j.prediction, maxAttempts: cmp.Or(s.MaxAttempts, 1), signals: map[string][]string{}, isChild: true}
		result, f := child.run(j.programID+"/"+name, s.Child)
		if f != nil {
			return "", &failure{name, name}
		}
		return result, nil
	case opRace:
		winner := &s.Body[slices.IndexFunc(s.Body, j.canWin)]
		value, f := j.outcome(winner, name, seen)
		return winner.Name + "=" + value, f
	default:
	}
	return j.callFunction(s, name, seen)
}

func (j *referenceJob) callFunction(s *statement, name, seen string) (string, *failure) {
	description := name
	if s.TimeoutMillis > 0 && !s.Permanent {
		description += ":timeout"
	}
	if s.Killed { // the call is repeated, and does not count as an attempt
		j.prediction.effects = append(j.prediction.effects, effect{stepID{j.programID, name}, 1, seen})
		j.prediction.killedCalls++
	}

	for attempt := 1; ; attempt++ {
		j.prediction.effects = append(j.prediction.effects, effect{stepID{j.programID, name}, attempt, seen})
		if attempt > s.Failures {
			return fmt.Sprint(name, "#", attempt), nil
		}
		if s.Permanent || attempt == cmp.Or(s.MaxAttempts, j.maxAttempts) {
			return "", &failure{description, name}
		}
	}
}
