package referencetest

import (
	"cmp"
	"slices"
)

// execContext is the context in which a step executes. It holds the variables that the step's
// expressions can read, and the scope that can stop the step.
type execContext struct {
	*run
	frame *frame
	scope *cancelScope
	// onFailure holds the workflow's on_failure setting. While the "finally" steps are running, it
	// holds "finally" instead.
	onFailure string

	item, previous, output any
	index                  int
	caught                 *Error
	// batch is the value of batchExpr.
	batch []any
	// cursor is the number of events in the feed that a wait at this position does not search.
	cursor int
}

// cancelScope is a set of steps that stop together. Stopping a scope also stops the scopes inside it.
type cancelScope struct {
	parent *cancelScope
	stop   int
	// err is the first error among the scope's own steps.
	err *Error
	// exit is set if a succeed step has ended the run from within this scope. It is the result of
	// the first step in the scope that ended this way.
	exit *result
}

// The ways in which a scope stops.
const (
	drain  = iota + 1 // no new steps start
	cancel            // running jobs and child runs are also cancelled
)

func (s *cancelScope) stopped() bool { return s != nil && (s.stop >= drain || s.parent.stopped()) }

func (s *cancelScope) cancelled() bool { return s != nil && (s.stop == cancel || s.parent.cancelled()) }

// withChildScope returns a copy of the context with a new scope, which is nested in the current scope.
func (ec execContext) withChildScope() execContext {
	ec.scope = &cancelScope{parent: ec.scope}
	return ec
}

// fail records a failure in the current scope. If on_failure is "stop" or "compensate", it also
// drains the scope, so that no new steps start there. A failed rollback also drains it under
// "continue".
func (ec execContext) fail(err *Error) {
	ec.scope.err = firstError(ec.scope.err, err)
	stopsAtFailure := ec.onFailure == "stop" || ec.onFailure == "compensate"
	if stopsAtFailure || (ec.onFailure == "continue" && isFailedRollback(err)) {
		ec.scope.stop = max(ec.scope.stop, drain)
	}
}

// noteExit cancels the current scope if a "succeed" step produced the result r.
func (ec execContext) noteExit(r result) {
	if r.exit {
		r.err = nil // the step caught this error, so don't pass the error up to the enclosing step
		ec.scope.exit = cmp.Or(ec.scope.exit, &r)
		ec.scope.stop = cancel
	}
}

// mayStart waits while the run is paused, and reports whether new work may start.
func (ec execContext) mayStart() bool {
	ec.await(func() bool { return !ec.paused || ec.scope.stopped() })
	return !ec.scope.stopped()
}

// sleep waits for the given time. It returns false if the scope is stopped first.
func (ec execContext) sleep(ms int64) bool {
	due := ec.afterUnpaused(ms)
	isInRace := ec.current.raceDepth > 0
	// Even a zero delay ends after an "until" time that passed during a pause.
	isOverdueRival := func(t *timer) bool { return isInRace && t.isInRace && t.overdue }
	hasEnded := func() bool { return due() && !slices.ContainsFunc(ec.timers, isOverdueRival) }
	ec.await(func() bool { return hasEnded() || ec.scope.stopped() })
	return !ec.scope.stopped()
}

// sleepUntil waits for the time of an "until" step, which a pause does not postpone. It returns false if
// the scope is stopped first.
func (ec execContext) sleepUntil(ms int64) bool {
	t := &timer{left: ms, isUntil: true, isInRace: ec.current.raceDepth > 0, frame: ec.frame}
	due := ec.startTimer(t)
	// Outside a race, an overdue timer competes with nothing. It fires in any order when the pause ends.
	mayFire := func() bool { return due() || (t.overdue && !t.isInRace) }
	ec.await(func() bool { return (!ec.paused && mayFire()) || ec.scope.stopped() })
	return !ec.paused && (due() || !ec.scope.stopped())
}

// frame holds the steps of a run, or of one iteration, repetition or attempt of a group.
type frame struct {
	parent  *frame
	records []*stepRecord
}

// stepRecord holds the stored state of one step.
type stepRecord struct {
	step      *Step
	inFinally bool
	result
	// final is set if this result is kept when the run is retried.
	final bool
	// beforeFinally is the result that the step had when its finally steps started.
	beforeFinally result
	// These fields record the choices that the step made, such as the branch that it took. If a
	// retry of the run resumes the step, the step reuses these choices.
	branch  int
	items   []any
	handler *CatchHandler
	caught  *Error
	// repetitions counts the completed repetitions, and limit is the count at which the step fails.
	repetitions, limit int
	executions         []*execution
	rollout            rolloutRecord
	// incompleteOrder is the order field of the latest execution that ended with a failed rollback.
	incompleteOrder int
	// cursor is the feed position from which the steps that need this step continue.
	cursor int
}

// execution is one item, repetition or attempt of a step.
type execution struct {
	result
	ec execContext
	// started is set if the execution started a job, call or child run.
	started bool
	// invalidOutput is the output of a job or call that completed, but did not match "returns".
	invalidOutput any
	// superseded is set if the step has moved on to its next attempt or repetition.
	superseded bool
	body       *frame
	child      *run
	// The order field numbers executions in the order in which they completed.
	order       int
	compensated bool
	// incomplete is set while a rollback in the execution's child run or body is incomplete.
	incomplete bool
	// endedUncompensated is set if the execution ended with an incomplete rollback of its main steps.
	endedUncompensated bool
	// cursor is the feed position that the execution reached.
	cursor int
}

func (f *frame) find(id string) *stepRecord {
	if i := slices.IndexFunc(f.records, func(r *stepRecord) bool { return r.step.ID == id }); i >= 0 {
		return f.records[i]
	}
	return nil
}

func (f *frame) discard(steps []*Step) {
	f.records = slices.DeleteFunc(f.records, func(r *stepRecord) bool { return slices.Contains(steps, r.step) })
}

// read returns the result of a step as expressions see it.
func (f *frame) read(id string) result {
	for ; f != nil; f = f.parent {
		if r := f.findLatest(id); r != nil && r.state != "" {
			return r.result
		}
	}
	return result{state: skipped}
}

// findLatest is like find, but also searches the steps that are nested in groups. If a group ran
// several times, only its latest repetition or attempt is searched.
func (f *frame) findLatest(id string) *stepRecord {
	for _, r := range f.records {
		if r.step.ID == id {
			return r
		}
		if n := len(r.executions); n > 0 && r.step.Foreach == nil && r.executions[n-1].body != nil {
			if nested := r.executions[n-1].body.findLatest(id); nested != nil {
				return nested
			}
		}
	}
	return nil
}

// runSteps runs a list of steps in the current scope.
func (ec execContext) runSteps(steps []*Step) result {
	finished := make(map[string]bool)
	// broken marks the steps that failed or were skipped because of a failure. Steps that need them
	// are skipped.
	broken := make(map[string]bool)
	var tasks []func() bool

	for i, s := range steps {
		if ec.frame.find(s.ID) == nil {
			ec.frame.records = append(ec.frame.records, &stepRecord{step: s, inFinally: ec.onFailure == "finally"})
		}
		rec, needs := ec.frame.find(s.ID), needs(steps, i)
		ec.noteExit(rec.result) // if the run was retried, a "succeed" step may already have run before the retry

		// Among finally steps, a failure skips only the steps that name their needs explicitly.
		blocked := func() bool {
			hasBrokenNeed := slices.ContainsFunc(needs, func(id string) bool { return broken[id] })
			return hasBrokenNeed && (ec.onFailure != "finally" || s.Needs != nil)
		}
		ready := func() bool {
			waiting := slices.ContainsFunc(needs, func(id string) bool { return !finished[id] })
			startsNothing := ec.scope.stopped() || blocked() || rec.final
			return !waiting && (!ec.paused || startsNothing)
		}

		tasks = append(tasks, ec.spawnWhen(ready, func() {
			broken[s.ID] = ec.runListedStep(rec, needs, blocked)
			finished[s.ID] = true
		}))
	}
	ec.join(tasks)
	return ec.listResult(steps)
}

// runListedStep runs or skips a step whose needs have finished, and stores its result in rec. It reports
// whether the step failed without continuing, or was skipped because of a failure.
func (ec execContext) runListedStep(rec *stepRecord, needs []string, blocked func() bool) (broken bool) {
	ec.mayAwaitOverdueTimers(ec.frame) // a pause ends in one run or iteration at a time
	if rec.final {
		return false
	}

	s := rec.step
	for _, id := range needs {
		ec.cursor = max(ec.cursor, ec.frame.find(id).cursor)
	}
	ec.frame.discard(allSteps(s.Finally))

	startsOver := !rec.resumes() && rec.handler == nil && rec.beforeFinally.state != completed
	if ec.scope.stopped() && startsOver {
		rec.result = result{}
		rec.cursor = ec.cursor
		return false
	}
	if blocked() {
		rec.result = failure(skipped, "needs", s)
		rec.cursor = ec.cursor
		return true
	}

	rec.result = ec.stepAndFinally(s, rec)
	broken = rec.failed() && (!s.Continue || isFailedRollback(rec.err))
	rec.final = !rec.stopped() && !broken
	if broken {
		ec.fail(rec.err)
	}
	ec.noteExit(rec.result)
	return broken
}

// listResult returns the result of a list whose steps have all ended. A failure or a succeed step in the scope
// decides it. Otherwise, the list has the output of its last step that has an output or a tolerated failure.
func (ec execContext) listResult(steps []*Step) result {
	if ec.scope.err != nil {
		return result{state: failed, err: ec.scope.err}
	}
	if ec.scope.exit != nil {
		return *ec.scope.exit
	}

	outcome := result{state: completed}
	for _, s := range steps {
		rec := ec.frame.find(s.ID)
		switch {
		case !rec.final:
			return stoppedResult
		case rec.hasOutput || rec.failed():
			outcome = success(rec.output)
		}
	}
	return outcome
}

// stepAndFinally runs a step and then its finally steps. When a run is retried, a step that has
// already completed is not repeated; only its finally steps run.
func (ec execContext) stepAndFinally(s *Step, rec *stepRecord) result {
	r := rec.beforeFinally
	startsRuns := s.copiesNestedSteps() || s.Child != nil
	switch {
	case r.state == completed: // only the finally steps remain
	case ec.scope.stopped() && rec.handler == nil && startsRuns:
		r = stoppedResult // The scope is already stopping, so the iterations or child runs are not resumed.
	default:
		r = ec.runStep(s, rec)
	}
	if s.Finally == nil || r.state == skipped {
		return r
	}

	rec.result = r
	rec.beforeFinally = r
	ec.scope = &cancelScope{}
	ec.onFailure = "finally"
	ec.cursor = rec.cursor

	cleanup := ec.runSteps(s.Finally)
	overridesResult := r.state == completed || isFailedRollback(cleanup.err)
	if cleanup.failed() && overridesResult {
		return cleanup
	}
	return r
}

// runStep runs s. If s fails, it runs the first matching catch handler.
func (ec execContext) runStep(s *Step, rec *stepRecord) result {
	if rec.handler == nil {
		if !rec.resumes() && !ec.selectBranch(s, rec) {
			rec.cursor = ec.cursor
			return result{state: skipped}
		}

		r := ec.loop(s, rec)
		ec.noteHandlingOfFailedRollback(r, s, rec)
		rec.cursor = ec.maxExecutionFeedPosition(rec.executions)
		if !r.failed() || isFailedRollback(r.err) {
			return r
		}

		ec.caught = r.err
		i := slices.IndexFunc(s.Catch, func(h *CatchHandler) bool {
			return (h.On == nil || r.err.matches(h.On)) && h.If.holds(ec)
		})
		if i < 0 {
			return r
		}
		rec.handler = s.Catch[i]
		rec.caught = r.err
	}

	ec.caught = rec.caught
	ec.cursor = ec.maxExecutionFeedPosition(rec.executions)
	r := ec.withChildScope().runSteps(rec.handler.Steps)
	rec.cursor = ec.maxStepFeedPosition(rec.handler.Steps)
	if r.state == completed {
		r.hasOutput = true
		r.err = rec.caught
	}
	return r
}

// noteHandlingOfFailedRollback records the features of s that could have handled its failed rollback, if r reports one.
func (ec execContext) noteHandlingOfFailedRollback(r result, s *Step, rec *stepRecord) {
	ec.noteFailedRollback(r, "retry", s.Retry != nil)
	ec.noteFailedRollback(r, "repeat", s.Repeat != nil)
	ec.noteFailedRollback(r, "tolerate", s.Foreach != nil && s.Foreach.Tolerate > 0)
	ec.noteFailedRollback(r, "catch", s.Catch != nil)
	ec.noteFailedRollback(r, "on_error", s.Continue)
	ec.noteFailedRollback(r, "finally", rec.inFinally)
}

// selectBranch evaluates the step's "if" condition and switch cases, and stores the selected branch in
// rec. It reports whether the step runs.
func (ec execContext) selectBranch(s *Step, rec *stepRecord) bool {
	if !s.If.holds(ec) {
		rec.branch = 1 // the "else" list of a group, if it has one
		return s.Kind == "steps" && len(s.Lists) == 2
	}

	rec.branch = 0
	for rec.branch < len(s.Cases) && !s.Cases[rec.branch].holds(ec) {
		rec.branch++
	}
	return s.Kind != "switch" || rec.branch < len(s.Lists)
}

// runWithTimeout runs body in a scope that is cancelled when the step's timeout expires.
func (ec execContext) runWithTimeout(s *Step, body func(execContext) result) result {
	if s.Timeout == 0 || s.isWait() {
		return body(ec)
	}

	ec = ec.withChildScope()
	due := ec.timeout(s.Timeout)
	isExpired := func() bool { return due() && !ec.scope.cancelled() }
	stopTimer := ec.callWhen(isExpired, func() { ec.scope.stop = cancel })
	defer stopTimer()

	r := body(ec)
	ec.noteFailedRollback(r, "timeout", ec.scope.stop == cancel)
	if ec.scope.stop == cancel && r.state != completed && !isFailedRollback(r.err) {
		return failure(timedOut, "timeout", s)
	}
	return r
}

// execute runs or resumes x, which is one item, repetition or attempt of the step s.
func (ec execContext) execute(s *Step, rec *stepRecord, x *execution) result {
	cursorBeforeRetry := x.cursor
	x.ec = ec
	x.cursor = ec.cursor
	x.invalidOutput = nil
	x.result = ec.runByKind(s, rec, x)
	if s.Foreach != nil {
		x.cursor = max(x.cursor, cursorBeforeRetry)
	}

	if s.Returns && x.state == completed && !validOutputPattern.MatchString(x.output.(string)) {
		x.invalidOutput = x.output
		x.result = failure(failed, "output", s)
	}

	ec.endedExecutions++
	x.order = ec.endedExecutions
	x.incomplete = isFailedRollback(x.err) && (x.child != nil || x.body != nil)
	if x.incomplete {
		rec.incompleteOrder = x.order
	}
	if s.Foreach == nil || !x.endedUncompensated { // a loop keeps the mark when it retries the item
		x.endedUncompensated = x.incomplete && !rec.inFinally && x.nestedFrame().compensable()
	}
	return x.result
}

func (ec execContext) runByKind(s *Step, rec *stepRecord, x *execution) result {
	switch s.Kind {
	case "job", "call", "notify":
		x.started = true
		abandon := func() bool { return ec.scope.cancelled() && (s.Kind == "job" || s.Compensate == nil) }
		return ec.runJobOrCall(s, s.Value, abandon)
	case "workflow":
		return ec.runChildWorkflow(s, x)
	case "steps", "switch":
		if s.copiesNestedSteps() {
			x.body = cmp.Or(x.body, &frame{parent: ec.frame})
			ec.frame = x.body
			ec.yield()
			defer ec.yieldToTimers()
		}
		r := ec.withChildScope().runSteps(s.Lists[rec.branch])
		x.cursor = ec.maxStepFeedPosition(s.Lists[rec.branch])
		return r
	case "parallel":
		r := ec.parallel(s)
		x.cursor = ec.maxStepFeedPosition(s.Lists...)
		return r
	case "race":
		return ec.race(s, x)
	case "event":
		return ec.waitForEvent(s, x)
	case "emit":
		ec.emit(s)
	case "wait":
		return ec.wait(s, s.Value.eval(ec).(string))
	case "approval":
		return ec.wait(s, s.ID)
	case "delay":
		if !ec.sleep(s.Delay) {
			return stoppedResult
		}
	case "until":
		if !ec.sleepUntil(s.Delay) {
			return stoppedResult
		}
	case "set":
		if v := s.Value.eval(ec); v != (missingValue{}) {
			return success(v)
		}
		return failure(failed, "expression", s)
	case "fail":
		return failure(failed, s.ErrorKind, s)
	case "succeed":
		return result{state: completed, output: s.Value.eval(ec), hasOutput: true, exit: true}
	}
	return result{state: completed}
}

// parallel runs the step's branches concurrently. The branches share one scope, so draining that
// scope stops new steps from starting in every branch.
func (ec execContext) parallel(s *Step) result {
	ec = ec.withChildScope()
	var tasks []func() bool
	for _, branch := range s.Lists {
		tasks = append(tasks, ec.spawn(func() { ec.runSteps(branch) }))
	}
	ec.join(tasks)

	outputs := make(map[string]any)
	for i, branch := range s.Lists {
		r := ec.listResult(branch)
		if r.state != completed || r.exit {
			return r
		}
		outputs[branchName(i)] = r.output
	}
	return success(outputs)
}

// race runs each branch in its own scope, and cancels the others when one has finished.
func (ec execContext) race(s *Step, x *execution) result {
	if r, decided := ec.raceOfStoredSignals(s); decided {
		return r
	}

	ec = ec.withChildScope()
	owner := ec.current
	if owner.race == nil {
		owner.race = &raceEvents{slowStepEndedAt: -1}
		defer func() { owner.race = nil }()
	}
	owner.raceDepth++
	defer func() { owner.raceDepth-- }()

	winner := stoppedResult
	decidingBranches := s.Lists // all of them, unless one wins
	var tasks []func() bool
	for i, branch := range s.Lists {
		tasks = append(tasks, ec.spawn(func() {
			r := ec.withChildScope().runSteps(branch)
			isDecided := !winner.stopped()
			if r.stopped() || isDecided {
				// This branch has lost. If its rollback failed, that still fails the race, because nothing
				// can handle such a failure.
				ec.noteFailedRollback(r, "lost race", true)
				if isFailedRollback(r.err) {
					winner = r
				}
				return
			}

			decidingBranches = s.Lists[i : i+1]
			winner = r
			ec.scope.stop = cancel
			if r.state == completed && !r.exit {
				winner = success(map[string]any{branchName(i): r.output})
			}
		}))
	}

	ec.join(tasks)
	x.cursor = ec.maxStepFeedPosition(decidingBranches...)
	return winner
}
