package referencetest

// loop runs all items, repetitions and attempts of a step.
func (at execContext) loop(s *Step, rec *stepRecord) result {
	if s.isSlow() {
		defer at.beginSlowStep()()
	}

	switch {
	case s.isRollout():
		return at.runWithTimeout(s, func(at execContext) result { return at.withChildScope().rollout(s, rec) })
	case s.Foreach != nil:
		return at.runWithTimeout(s, func(at execContext) result { return at.withChildScope().foreach(s, rec) })
	case s.Repeat != nil:
		return at.repeat(s, rec)
	}
	return at.runWithRetries(s, rec)
}

func (at execContext) foreach(s *Step, rec *stepRecord) result {
	if rec.items == nil {
		rec.items = s.Foreach.Items.eval(at).([]any)
		for range rec.items {
			rec.executions = append(rec.executions, &execution{})
		}
	}
	for _, x := range rec.executions {
		at.noteExit(x.result) // an item may have run a succeed step before the run was retried
	}

	var firstErr *Error
	running := 0
	failures := 0
	ended := 0
	exhausted := func() bool {
		stopsAtFailure := at.scope.err != nil && at.onFailure != "finally"
		return at.scope.stopped() || stopsAtFailure
	}
	mayStartItem := func() bool { return running < s.Foreach.Limit && !at.paused }
	for i, x := range rec.executions {
		if x.state == completed {
			ended++
			continue
		}
		at.await(func() bool { return mayStartItem() || exhausted() })
		if exhausted() {
			continue
		}

		running++
		iteration := at
		iteration.item = rec.items[i]
		iteration.index = i
		at.spawn(func() {
			r := iteration.execute(s, rec, x)
			running--
			if !r.stopped() {
				ended++
			}

			at.noteExit(r)
			if r.failed() {
				firstErr = firstError(firstErr, r.err)
				failures++
				if failures > s.Foreach.Tolerate || isFailedRollback(r.err) {
					at.fail(firstErr)
				}
			}
		})
	}

	at.await(func() bool { return running == 0 })
	switch {
	case at.scope.err != nil:
		return result{state: failed, err: at.scope.err}
	case ended < len(rec.items) && at.scope.exit == nil:
		return stoppedResult
	}

	outputs := []any{}
	for _, x := range rec.executions {
		outputs = append(outputs, x.output)
	}
	r := success(outputs)
	if at.scope.exit != nil {
		r = *at.scope.exit
	}
	r.outputs = outputs
	return r
}

func (at execContext) repeat(s *Step, rec *stepRecord) result {
	if rec.repetitions == rec.limit {
		rec.limit += s.Repeat.Max
	}
	for {
		at.index = rec.repetitions
		at.previous = s.Repeat.Initial
		for _, x := range rec.executions {
			if x.state == completed {
				at.previous = x.output
			}
		}

		r := at.runWithRetries(s, rec)
		if r.state != completed || r.exit {
			return r
		}

		rec.current().superseded = true
		rec.repetitions++
		at.output = r.output
		switch {
		case s.Repeat.Until.holds(at):
			return r
		case rec.repetitions == rec.limit:
			return failure(failed, "repeat", s)
		case !at.sleep(s.Repeat.Delay) || !at.mayStart():
			return stoppedResult
		}
	}
}

// runWithRetries runs a step until it completes or its retry policy gives up.
func (at execContext) runWithRetries(s *Step, rec *stepRecord) result {
	for attempt := 1; ; attempt++ {
		x := rec.current()
		at.cursor = at.maxExecutionFeedPosition(rec.executions[:len(rec.executions)-1])
		r := at.runWithTimeout(s, func(at execContext) result { return at.execute(s, rec, x) })
		isFinal := !r.failed() || x.invalidOutput != nil || isFailedRollback(r.err)
		if isFinal || !s.Retry.allows(attempt, r.err) {
			return r
		}

		if !at.sleep(s.Retry.Delay) || !at.mayStart() {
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
