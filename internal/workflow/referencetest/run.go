package referencetest

import (
	"cmp"
	"slices"

	"github.com/orrery-io/orrery/internal/sliceutil"
)

// The states in which a step or run ends.
const (
	completed = "completed"
	skipped   = "skipped"
	failed    = "failed"
	cancelled = "cancelled"
	timedOut  = "timed_out"
)

// terminatedKind is the error kind of a run that was terminated.
const terminatedKind = "terminated"

// result is how a step, list or run ended.
type result struct {
	state     string
	output    any
	hasOutput bool
	err       *Error
	// outputs holds the outputs of a loop's items.
	outputs []any
	// exit is set if a succeed step produced the result.
	exit bool
}

func success(output any) result { return result{state: completed, output: output, hasOutput: true} }

func failure(state, kind string, s *Step) result {
	return result{state: state, err: &Error{Kind: kind, Step: s.ID}}
}

var stoppedResult = result{state: cancelled, err: &Error{Kind: "stopped"}}

var rollbackFailed = result{state: failed, err: &Error{Kind: "compensation_failed"}}

// isFailedRollback reports whether err reports an incomplete rollback, which nothing can handle.
func isFailedRollback(err *Error) bool { return err == rollbackFailed.err }

// firstError returns the error to report if next occurs after earlier, which may be nil.
func firstError(earlier, next *Error) *Error {
	if earlier == nil || isFailedRollback(next) {
		return next
	}
	return earlier
}

func (r result) stopped() bool { return r.err == stoppedResult.err }

func (r result) failed() bool {
	return !slices.Contains([]string{completed, skipped}, r.state) && r.err != nil && !r.stopped()
}

// interpreter executes one program.
type interpreter struct {
	scheduler
	program *Program
	trace   Trace
	feed    []feedEvent
	// performed counts the jobs and calls by payload.
	performed map[string]int
	// endedExecutions counts the executions that have ended. The count is used to set
	// execution.order.
	endedExecutions int
	// failedRollbackIn holds the situations in which a child's rollback has failed, such as "timeout".
	// A test uses it to check the generator.
	failedRollbackIn map[string]bool
	// terminated is set once the top-level run has been terminated.
	terminated bool
}

// recordEvent adds an effect of a run to the trace. After a termination, no run has any effects.
func (in *interpreter) recordEvent(text string) {
	if !in.terminated {
		in.trace.Add(in.now, text)
	}
}

// run is the top-level run or a child run.
type run struct {
	*interpreter
	workflow *Workflow
	input    string
	frame    *frame
	// finallyFrame holds the workflow's finally steps. cleanupFailure is their result if they failed
	// a run that had completed.
	finallyFrame   *frame
	cleanupFailure result
	// scope contains the run's main steps.
	scope *cancelScope
	// The "decided" field holds the result of the main steps. Its state is "" until those steps
	// have an outcome.
	//
	// The "result" field holds the run's final result. The two can differ if a rollback or a
	// finally step fails.
	decided, result result
	// rollbackStarted is set if the run itself has started a rollback. It is not set when the
	// parent rolls the run back. rolledBack is set if all compensations of the run's own rollback
	// have succeeded.
	rollbackStarted, rolledBack bool
	signals                     []Command
	// feedAtStart is the length of the feed when the run first started.
	feedAtStart int
	// waiting holds the wait and approval steps, longest waiting first.
	waiting []*waiter
}

// waiter is a wait or approval step that waits for a command with the given name.
type waiter struct {
	name     string
	received *Command
}

// interpret executes p and returns its trace. The order decides which task runs first when
// several are ready at once. The second result lists the times at which that happened. At those
// times, a different order could change the trace.
func interpret(p *Program, order taskOrder) (Trace, []int64) {
	in := runProgram(p, order)
	return in.trace.Sorted(), in.ties
}

func runProgram(p *Program, order taskOrder) *interpreter {
	in := &interpreter{program: p, performed: make(map[string]int), failedRollbackIn: make(map[string]bool)}
	in.order = order
	r := in.newRun(p.Workflow, InitialInput)

	in.spawn(func() {
		finished := r.start()
		for _, cmd := range p.Commands {
			in.await(in.after(cmd.At - in.now))
			switch {
			case cmd.Kind == "event":
				in.feed = append(in.feed, feedEvent{eventType: cmd.Name, subject: cmd.Subject, data: cmd.Value})
			case !finished() && !in.terminated:
				r.receive(cmd)
			case cmd.Kind == "retry" && r.reopen(cmd):
				finished = r.start()
			case cmd.Kind == "retry":
				in.trace.Add(in.now, RetryRejected)
			}
		}
	})

	in.runTasks()
	return in
}

// noteFailedRollback records the situation if it applies and r reports a failed rollback.
func (in *interpreter) noteFailedRollback(r result, situation string, applies bool) {
	if applies && isFailedRollback(r.err) {
		in.failedRollbackIn[situation] = true
	}
}

func (in *interpreter) newRun(w *Workflow, input string) *run {
	return &run{interpreter: in, workflow: w, input: input, frame: &frame{}, scope: &cancelScope{}}
}

// start executes the top-level run in a new task.
func (r *run) start() (finished func() bool) {
	return r.spawn(func() {
		r.execute()
		err := cmp.Or(r.result.err, &Error{})
		r.recordEvent(RunEnded(r.result.state, err.Kind, encode(r.result.output)))
	})
}

// receive handles a command for the unfinished top-level run. All runs share one paused flag,
// because only the top-level run receives pause commands and its pause extends to its children.
func (r *run) receive(cmd Command) {
	var waiting []*waiter
	for _, w := range r.waiting {
		if w.name == cmd.Name && w.received == nil {
			waiting = append(waiting, w)
		}
	}

	switch cmd.Kind {
	case "pause", "resume":
		r.paused = cmd.Kind == "pause"
	case "cancel":
		r.paused = false
		r.cancelMainSteps(stoppedResult)
	case "terminate":
		r.recordEvent(RunEnded(cancelled, terminatedKind, ""))
		r.terminated = true
		r.receive(Command{Kind: "cancel"}) // lets the remaining tasks return, without any effects
	case "signal":
		if len(waiting) == 0 {
			r.signals = append(r.signals, cmd)
		} else {
			waiting[0].received = &cmd
		}
	case "approve", "reject":
		if len(waiting) == 1 {
			waiting[0].received = &cmd
		}
	}
}

// cancelMainSteps cancels the main steps. The given result becomes the run's result, unless an earlier
// failure, cancellation or timeout has already decided it.
func (r *run) cancelMainSteps(outcome result) {
	draining := r.scope.err != nil && r.workflow.OnFailure != "continue"
	if r.decided.state == "" && !draining {
		r.decided = outcome
	}
	r.scope.stop = cancel
}

// execute runs the main steps, the rollback and the finally steps. When a run is retried while a
// rollback is incomplete, execute only repeats the failed compensations.
func (r *run) execute() {
	defer r.awaitResume()
	if isFailedRollback(r.result.err) {
		r.repeatFailedCompensations()
		return
	}

	ec := execContext{run: r, frame: r.frame, scope: r.scope, onFailure: r.workflow.OnFailure, cursor: r.feedAtStart}
	r.mainSteps(ec)
	r.result = r.decided

	// Use a new scope, so that a stop request does not interrupt the rollback or the finally steps.
	ec.scope = &cancelScope{}
	needsRollback := r.result.state != completed && r.workflow.OnFailure == "compensate" && r.frame.compensable()
	if needsRollback {
		r.rollbackStarted = true
		r.rolledBack = r.frame.rollBack()
	}

	r.finallyFrame = &frame{parent: r.frame}
	r.updateResult()
	ec.cursor = ec.maxStepFeedPosition(r.workflow.Steps)
	ec.frame = r.finallyFrame
	ec.onFailure = "finally"
	if cleanup := ec.runSteps(r.workflow.Finally); cleanup.failed() && r.result.state == completed {
		r.cleanupFailure = cleanup
	}
	r.updateResult()
}

// repeatFailedCompensations repeats the failed compensations of the finished run and its descendants.
func (r *run) repeatFailedCompensations() {
	recoverChildren(r.rollbackStarted, r.frame, r.finallyFrame)
	if r.rollbackStarted && !r.rolledBack {
		r.rolledBack = r.frame.rollBack()
	}
	r.updateResult()
}

// updateResult derives the run's result from its steps and from the state of the rollbacks.
func (r *run) updateResult() {
	r.result = r.decided
	if r.cleanupFailure.failed() {
		r.result = r.cleanupFailure
	}
	isRollbackIncomplete := r.rollbackStarted && !r.rolledBack
	if isRollbackIncomplete || hasIncompleteChild(r.frame, r.finallyFrame) {
		r.result = rollbackFailed
	} else if isFailedRollback(r.result.err) {
		// The steps failed because of a child's rollback, which a retry has since completed.
		r.result = result{state: failed, err: &Error{Kind: "rolled_back"}}
	}
}

func (r *run) awaitResume() { r.await(func() bool { return !r.paused }) }

// mainSteps runs the main steps under the workflow's timeout, and stores their result in r.decided.
func (r *run) mainSteps(ec execContext) {
	stopTimer := r.callWhen(r.timeout(r.workflow.Timeout), func() {
		r.cancelMainSteps(result{state: timedOut, err: &Error{Kind: "timeout"}})
	})
	steps := ec.runSteps(r.workflow.Steps)
	stopTimer()
	if !steps.failed() {
		r.awaitResume()
	}

	switch {
	case r.decided.state != "": // a cancellation or the timeout came first
	case steps.failed():
		r.decided = steps
	case r.workflow.Output != nil && !steps.exit:
		r.decided = success(r.workflow.Output.eval(ec))
	default:
		r.decided = success(steps.output)
	}
}

// runChildWorkflow executes a step that runs another workflow. It starts or resumes the child run and returns
// the step's result.
func (ec execContext) runChildWorkflow(s *Step, x *execution) result {
	isNew := x.child == nil || x.child.rolledBack
	if isNew {
		x.child = ec.newRun(s.Child, s.Value.eval(ec).(string))
	} else {
		x.child.reset()
	}

	x.started = true
	ec.yield()
	if isNew {
		x.child.feedAtStart = len(ec.feed)
	}

	stopWatching := ec.callWhen(ec.scope.cancelled, func() {
		ec.yield()
		x.child.cancelMainSteps(stoppedResult)
	})
	defer stopWatching()
	x.child.execute()
	ec.yield()
	return x.child.result
}

// runJobOrCall performs a job, call or compensation. It gives up as soon as abandon returns true.
func (ec execContext) runJobOrCall(s *Step, payload *Expr, abandon func() bool) result {
	if s.isRequest() {
		// A call or request is sent some time after its step has started.
		sent := ec.spawn(ec.yieldToTimers)
		ec.await(func() bool { return sent() || abandon() })
		if abandon() {
			return stoppedResult
		}
	}

	text := encode(payload.eval(ec))
	ec.recordEvent(text)
	ec.performed[text]++
	outcome := ec.program.SimulateOutcome(text, ec.performed[text])
	due := ec.after(outcome.Duration)
	ec.await(func() bool { return due() || abandon() })
	if abandon() {
		return stoppedResult
	}

	if outcome.Error != nil {
		outcome.Error.Step = s.ID
		return result{state: failed, err: outcome.Error}
	}
	return success(outcome.Output)
}

// wait executes a wait or approval step, which waits for a command with the given name.
func (ec execContext) wait(s *Step, name string) result {
	w := &waiter{name: name}
	matches := func(c Command) bool { return c.Name == name }
	if slices.ContainsFunc(ec.signals, matches) {
		// A signal is already stored, but another step may consume an older one first and then stop this
		// step. Let the other tasks run before taking the signal.
		ec.await(always)
		if ec.scope.stopped() {
			return stoppedResult
		}
	}

	if i := slices.IndexFunc(ec.signals, matches); i >= 0 {
		w.received = new(ec.signals[i])
		ec.signals = slices.Delete(ec.signals, i, i+1)
	} else {
		ec.waiting = append(ec.waiting, w)
		due := ec.timeout(s.Timeout)
		ec.await(func() bool { return w.received != nil || due() || ec.scope.stopped() })
		ec.waiting = sliceutil.Remove(ec.waiting, w)
	}

	// If no command has arrived, the step acts as if it had received its on_timeout setting as a command.
	cmd := cmp.Or(w.received, &Command{Kind: s.OnTimeout})
	switch {
	case w.received == nil && ec.scope.stopped():
		return stoppedResult
	case cmd.Kind == "signal":
		return success(cmd.Value)
	case cmd.Kind == "continue":
		return success(nil)
	case cmd.Kind == "approve" && w.received == nil:
		return success(approvedBy())
	case cmd.Kind == "approve":
		return success(approvedBy(cmd.Value))
	case cmd.Kind == "reject":
		return failure(failed, "rejected", s)
	}
	return failure(timedOut, "timeout", s)
}

func approvedBy(names ...string) any {
	return map[string]any{"by": append([]string{}, names...), "reason": "", "form": nil}
}
