package replaytest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
)

// A prediction describes a run of a program and its children without replays.
type prediction struct {
	effects []effect
	// isConcurrent is set if the effects can occur in another order.
	isConcurrent bool
	// killedCalls counts the effects whose functions are running when the agent is killed.
	killedCalls int
	// events holds the signals and cancellations, in order.
	events []causedEvent
	// signalsChild is set if one of the events is a signal for a child.
	signalsChild bool
	// signalsParallelChild is set if that child may have a sibling, whose failure is withheld until the child has ended.
	signalsParallelChild bool
	// branchDepth counts the enclosing all and gather statements.
	branchDepth int
	// cancelsRunningChild is set if the cancellation arrives while a child's function is running.
	cancelsRunningChild bool
	// steps holds the steps that the run starts.
	steps map[stepID]*statement

	state   job.State
	result  string
	failure *failure
	// blocks and ending describe the sagas of the submitted job.
	blocks []*referenceBlock
	ending ending
	// hasJointRollback is set if one rollback covers several blocks, whose undone steps a node lists block by block.
	hasJointRollback bool

	// dependsOnTiming is set if a program with saga blocks can also run in another way.
	dependsOnTiming bool
	// concurrentSagaSteps counts the enclosing statements that run steps of a block concurrently.
	concurrentSagaSteps    int
	hasConcurrentSagaSteps bool
}

func (p *prediction) noteTiming(matters bool) { p.dependsOnTiming = p.dependsOnTiming || matters }

type causedEvent struct {
	event
	cause string
	// isInCall is set if the event occurs while the job's handler or its compensation is running.
	isInCall bool
}

// A failure is an error in the reference interpreter.
type failure struct {
	// step is empty if the handler created the error.
	description, step string
	// kind is set if a rollback has stopped.
	kind string
	// isFatal is set if the failure ends the job without reaching its handler.
	isFatal bool
	// isAmbiguous is set if the handler was lost, or has thrown an error of its own that is not permanent.
	isAmbiguous bool
}

// anyStep matches the failure of any step, because parallel cleanup steps fail in any order.
const anyStep = "*"

// A trace lists what one concurrent branch of a handler has received.
type trace []string

func (t *trace) add(entries ...string) { *t = append(*t, entries...) }

func (t *trace) String() string { return strings.Join(*t, " ") }

// A referenceJob interprets a program sequentially. It has no history, clock or replays.
type referenceJob struct {
	prediction     *prediction
	parent         *referenceJob
	isCompensation bool
	programID      string
	maxAttempts    int
	signals        map[string][]string

	cancellation                             cancellation
	allowsCleanup, isShielded, failedCleanup bool

	begun     []*begunStep
	blocks    []*referenceBlock
	openBlock *referenceBlock
	undone    []string
	// rollbackFailure is set once a rollback has stopped.
	rollbackFailure *failure
	// isEndedByRollback is set if the handler has ended while a block with steps was unfinished.
	isEndedByRollback bool
}

func predict(p *program) *prediction {
	want := &prediction{steps: map[stepID]*statement{}}
	root := &referenceJob{prediction: want, maxAttempts: rootAttempts, signals: map[string][]string{}}
	result, f := root.run(p.ID, p)

	want.result = result
	want.state, want.failure = root.end(f)
	want.blocks = root.blocks
	want.ending = root.ending()
	return want
}

func (j *referenceJob) newChild(maxAttempts int) *referenceJob {
	return &referenceJob{prediction: j.prediction, parent: j, maxAttempts: maxAttempts, signals: map[string][]string{}}
}

func (j *referenceJob) run(id string, p *program) (string, *failure) {
	j.programID = id
	j.allowsCleanup = p.AllowCleanup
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
		return &failure{description: s.Name, isAmbiguous: !s.Permanent}
	case opPause:
		return nil
	case opTry:
		return j.try(s, suffix, t)
	case opSaga:
		return j.saga(s, suffix, t)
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

func (j *referenceJob) try(s *statement, suffix string, t *trace) *failure {
	f := j.tryAndCatch(s, suffix, t)
	if f != nil && f.isFatal {
		return f
	}

	wasShielded := j.isShielded
	defer func() { j.isShielded = wasShielded }()
	j.isShielded = true
	return cmp.Or(j.block(s.Finally, suffix, t), f)
}

func (j *referenceJob) tryAndCatch(s *statement, suffix string, t *trace) *failure {
	caught := j.block(s.Body, suffix, t)
	if caught == nil || caught.isFatal {
		return caught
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

// concurrently marks the steps that follow as concurrent, until the caller calls the result.
func (j *referenceJob) concurrently() (end func()) {
	want := j.prediction
	want.isConcurrent = true
	if j.openBlock == nil {
		return func() {}
	}

	want.hasConcurrentSagaSteps = true
	want.concurrentSagaSteps++
	return func() { want.concurrentSagaSteps-- }
}

// all runs every branch to its end, because a failure does not interrupt its siblings.
func (j *referenceJob) all(s *statement, suffix string, t *trace) (leftmost *failure) {
	defer j.concurrently()()
	j.prediction.branchDepth++
	defer func() { j.prediction.branchDepth-- }()

	initial := j.cancellation
	var joined trace
	done := 0
	for i := range s.Body {
		j.cancellation = initial // every branch receives the cancellation
		var branch trace
		f := j.execute(&s.Body[i], suffix, &branch)
		if f == nil {
			done++
		}
		leftmost = cmp.Or(leftmost, f)
		if s.Op == opGather && f != nil && f.description == cancelled {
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
	defer j.concurrently()()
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
	mayEndFirst := s.Op == opSleep && s.Millis != neverMillis
	f := j.prepareStep(name)
	j.prediction.noteTiming(mayEndFirst && f != nil && f.description == cancelled)
	if f != nil {
		return "", f
	}

	j.prediction.steps[stepID{j.programID, name}] = s
	if s.Op != opStep {
		j.apply(s.WhenSuspended, name, false)
		if f := j.receiveCancellation(name); f != nil {
			return "", f
		}
	}

	value, f := j.outcome(s, name, seen)
	if f != nil && f.description != cancelled && j.cancellation == cancelReceived && s.Op != opWait {
		j.failedCleanup = true
	}
	j.apply(s.AfterDeadline, name, false)
	return value, f
}

// prepareStep rolls back the blocks whose errors the handler has caught. It returns a failure if the step cannot start.
func (j *referenceJob) prepareStep(name string) *failure {
	if f := cmp.Or(j.rollbackFailure, j.receiveCancellation(name)); f != nil {
		return f
	}
	return cmp.Or(j.rollBack(blockLeft), j.receiveCancellation(name)) // a cancellation may arrive during the rollback
}

func (j *referenceJob) apply(e event, cause string, isInCall bool) {
	if e != (event{}) {
		j.prediction.events = append(j.prediction.events, causedEvent{e, cause, isInCall})
	}
	if e.Signal != "" {
		j.signals[e.Signal] = append(j.signals[e.Signal], cause)
	}
	if e.Signal != "" && j.parent != nil {
		j.prediction.signalsChild = true
		j.prediction.signalsParallelChild = j.prediction.signalsParallelChild || j.prediction.branchDepth > 0
	}
	if e.Cancel {
		j.cancel(isInCall)
	}
}

func (j *referenceJob) outcome(s *statement, name, seen string) (string, *failure) {
	switch s.Op {
	case opSleep:
		return "slept", nil
	case opWait:
		queue := j.signals[s.Signal]
		if len(queue) == 0 {
			return "", &failure{description: "timeout", step: name}
		}
		j.signals[s.Signal] = queue[1:]
		return queue[0], nil
	case opRace:
		defer j.concurrently()()
		winner := &s.Body[slices.IndexFunc(s.Body, j.canWin)]
		value, f := j.outcome(winner, name, seen)
		return winner.Name + "=" + value, f
	default:
	}

	step := j.begin(s, name)
	var value string
	var f *failure
	switch s.Op {
	case opInvoke:
		value, f = j.invoke(step, s, name)
	case opMap:
		value, f = j.invokeAll(step)
	default:
		value, f = j.callFunction(step, seen)
	}
	if f == nil {
		step.hasCompleted = true
		step.result = value
	}
	return value, f
}

// invoke runs one of a step's children.
func (j *referenceJob) invoke(step *begunStep, s *statement, path string) (string, *failure) {
	child := j.newChild(cmp.Or(s.MaxAttempts, 1))
	result, f := child.run(j.programID+"/"+path, s.Child)
	_, f = child.end(f)
	step.hasCompletedChild = step.hasCompletedChild || f == nil
	step.wasAmbiguous = step.wasAmbiguous || f != nil && child.mayHaveWorked(f)

	if child.cancellation != notCancelled {
		j.prediction.noteTiming(f == nil && j.allowsCleanup)
		// Only the handler can tell whether a child that has completed meanwhile was the end of its block.
		step.isUnseen = f == nil
		return "", j.receiveCancellation(step.name)
	}
	if f != nil {
		return "", &failure{description: step.name, step: step.name}
	}
	return result, nil
}

// invokeAll runs all the children of a map, even if one fails.
func (j *referenceJob) invokeAll(step *begunStep) (string, *failure) {
	defer j.concurrently()()
	var results []string
	var first *failure
	for i := range step.Body {
		result, f := j.invoke(step, &step.Body[i], step.name+"/"+step.Body[i].Name)
		results = append(results, result)
		first = cmp.Or(first, f)
	}
	return strings.Join(results, "+"), first
}

// callFunction calls a step's function until it has an outcome, or the job is stopped.
func (j *referenceJob) callFunction(step *begunStep, seen string) (string, *failure) {
	attempt, failures := 1, 0
	for i := 0; ; i++ {
		c := step.call(i)
		j.prediction.effects = append(j.prediction.effects, effect{stepID{j.programID, step.name}, attempt, seen})
		j.applyCall(step, c)

		switch c.Fault {
		case "":
			return fmt.Sprint(step.name, "#", attempt), nil
		case faultPermanent:
			return "", &failure{description: step.name, step: step.name}
		case faultSnooze:
			attempt++
		case faultHang:
			step.wasAmbiguous = true
		case faultLost:
			step.wasAmbiguous = true
			if j.maxAttempts == 1 {
				return "", &failure{description: "lost", isFatal: true, isAmbiguous: true}
			}
		case faultError, faultLate:
			step.wasAmbiguous = true
			attempt++
			failures++
			if failures == cmp.Or(step.MaxAttempts, j.maxAttempts) {
				return "", step.exhaustion()
			}
			j.apply(step.WhenSuspended, step.name, false)
		}

		if f := j.receiveCancellation(step.name); f != nil {
			return "", f
		}
		if step.WhenSuspended.Cancel || c.Fault == faultHang {
			j.prediction.noteTiming(true) // nothing ends the step
			return "", step.exhaustion()
		}
	}
}

// applyCall applies the events that occur during a call.
func (j *referenceJob) applyCall(step *begunStep, c call) {
	want := j.prediction
	e := event{Cancel: c.Cancels}
	if c.Fault == "" {
		e = cmp.Or(step.WhileRunning, step.AfterOutcome)
	}
	j.apply(e, step.name, true)

	if e.Cancel {
		// A cancellation either waits for the function, or races with its return.
		mayFinish := j.isInSaga() || j.allowsCleanup || j.isCompensation
		want.noteTiming(mayFinish == (c.Fault == faultHang))
		want.noteTiming(j.parent != nil && (c.Fault == faultLost || step.AfterOutcome.Cancel))
		// A handler that cleans up may begin another step before its agent is notified.
		want.noteTiming(j.allowsCleanup && step.AfterOutcome.Cancel)
	}
	if c.Fault == faultLost {
		want.killedCalls++
		// The kill would also hit a sibling, or a parent with one attempt.
		isGrandchild := j.parent != nil && j.parent.parent != nil
		want.noteTiming(want.concurrentSagaSteps > 0 || isGrandchild || j.isCompensation)
	}
}

// exhaustion returns the failure of a step that has run out of attempts.
func (s *begunStep) exhaustion() *failure {
	if s.TimeoutMillis > 0 {
		return &failure{description: s.name + ":timeout", step: s.name}
	}
	return &failure{description: s.name, step: s.name}
}
