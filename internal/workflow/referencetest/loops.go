package referencetest

// loop runs all items, repetitions and attempts of a step.
func (ec execContext) loop(s *Step, rec *stepRecord) result {
	if s.isSlow() {
		endSlowStep := ec.beginSlowStep()
		defer endSlowStep()
	}

	switch {
	case s.isRollout():
		return ec.runWithTimeout(s, func(ec execContext) result { return ec.withChildScope().rollout(s, rec) })
	case s.Foreach != nil:
		return ec.runWithTimeout(s, func(ec execContext) result { return ec.withChildScope().foreach(s, rec) })
	case s.Repeat != nil:
		return ec.repeat(s, rec)
	}
	return ec.runWithRetries(s, rec)
}

// foreach runs the items that have not completed, at most s.Foreach.Limit at a time. It starts no more
// items once the scope has stopped or, outside finally steps, once more items have failed than s tolerates.
func (ec execContext) foreach(s *Step, rec *stepRecord) result {
	if rec.items == nil {
		rec.items = s.Foreach.Items.eval(ec).([]any)
		for range rec.items {
			rec.executions = append(rec.executions, &execution{})
		}
	}
	for _, x := range rec.executions {
		ec.noteExit(x.result) // an item may have run a succeed step before the run was retried
	}

	var firstErr *Error
	running := 0
	failures := 0
	ended := 0
	skipsRemainingItems := func() bool {
		stopsAtFailure := ec.scope.err != nil && ec.onFailure != "finally"
		return ec.scope.stopped() || stopsAtFailure
	}
	mayStartItem := func() bool { return running < s.Foreach.Limit && !ec.paused }
	for i, x := range rec.executions {
		if x.state == completed {
			ended++
			continue
		}
		ec.await(func() bool { return mayStartItem() || skipsRemainingItems() })
		if skipsRemainingItems() {
			continue
		}

		running++
		iteration := ec
		iteration.item = rec.items[i]
		iteration.index = i
		ec.spawn(func() {
			r := iteration.execute(s, rec, x)
			running--
			if !r.stopped() {
				ended++
			}

			ec.noteExit(r)
			if r.failed() {
				firstErr = firstError(firstErr, r.err)
				failures++
				if failures > s.Foreach.Tolerate || isFailedRollback(r.err) {
					ec.fail(firstErr)
				}
			}
		})
	}

	ec.await(func() bool { return running == 0 })
	return ec.foreachResult(rec, ended)
}

// foreachResult returns the result of a loop in which the given number of items have ended.
func (ec execContext) foreachResult(rec *stepRecord, ended int) result {
	switch {
	case ec.scope.err != nil:
		return result{state: failed, err: ec.scope.err}
	case ended < len(rec.items) && ec.scope.exit == nil:
		return stoppedResult
	}

	outputs := []any{}
	for _, x := range rec.executions {
		outputs = append(outputs, x.output)
	}
	r := success(outputs)
	if ec.scope.exit != nil {
		r = *ec.scope.exit
	}
	r.outputs = outputs
	return r
}

// repeat runs a step until its "until" condition holds, a repetition fails or the limit is reached.
func (ec execContext) repeat(s *Step, rec *stepRecord) result {
	// Grant Max repetitions at the start, and again when the run is retried after the loop has used them up.
	// For an unlimited loop, the limit stays zero, which the count never equals after a repetition.
	if rec.repetitions == rec.limit {
		rec.limit += s.Repeat.Max
	}
	for {
		ec.index = rec.repetitions
		ec.previous = s.Repeat.Initial
		for _, x := range rec.executions {
			if x.state == completed {
				ec.previous = x.output
			}
		}

		r := ec.runWithRetries(s, rec)
		if r.state != completed || r.exit {
			return r
		}

		rec.current().superseded = true
		rec.repetitions++
		ec.output = r.output
		switch {
		case s.Repeat.Until.holds(ec):
			return r
		case rec.repetitions == rec.limit:
			return failure(failed, "repeat", s)
		case !ec.sleep(s.Repeat.Delay) || !ec.mayStart():
			return stoppedResult
		}
	}
}

// runWithRetries runs a step until it completes or its retry policy gives up.
func (ec execContext) runWithRetries(s *Step, rec *stepRecord) result {
	for attempt := 1; ; attempt++ {
		x := rec.current()
		ec.cursor = ec.maxExecutionFeedPosition(rec.executions[:len(rec.executions)-1])
		r := ec.runWithTimeout(s, func(ec execContext) result { return ec.execute(s, rec, x) })
		isFinal := !r.failed() || x.invalidOutput != nil || isFailedRollback(r.err)
		if isFinal || !s.Retry.allows(attempt, r.err) {
			return r
		}

		if !ec.sleep(s.Retry.Delay) || !ec.mayStart() {
			return stoppedResult
		}
		x.superseded = !s.isRequest() // The attempts of a call or request count as one execution.
	}
}

func (r *Retry) allows(attempts int, err *Error) bool {
	if r == nil || attempts >= r.Attempts {
		return false
	}
	return (r.On == nil || err.matches(r.On)) && !err.matches(r.Except)
}

// current returns the execution to run or resume, which is normally the latest execution. If the
// record has no executions or the latest is superseded, it adds a new execution.
func (r *stepRecord) current() *execution {
	if n := len(r.executions); n == 0 || r.executions[n-1].superseded {
		r.executions = append(r.executions, &execution{})
	}
	return r.executions[len(r.executions)-1]
}
