package referencetest

import "slices"

// Agents are the targets of every rollout. They are always connected.
var Agents = []string{"a1", "a2", "a3", "a4"}

func (s *Step) isRollout() bool { return s.Foreach != nil && s.Foreach.Batch != nil }

// mayRollBack reports whether a run of w must keep the results that a rollback needs.
func (w *Workflow) mayRollBack() bool {
	return w.OnFailure == "compensate" || slices.ContainsFunc(allSteps(w.Steps, w.Finally), (*Step).isRollout)
}

// rolloutRecord is the history of an "agents" step, which outlasts a retry of the run.
type rolloutRecord struct {
	// batches holds indexes into Agents.
	batches [][]int
	// checked is the number of batches that had run when a gate last passed, and gateStarted is the number that
	// had run when a gate last started. The gate is the "between" step.
	checked, gateStarted int
	// canaryPassed is set once a gate has passed after at least one target succeeded.
	canaryPassed bool
}

// rolloutRound is one pass over the targets that have not succeeded.
type rolloutRound struct {
	execContext
	rec *stepRecord
	// due holds the targets that have yet to run in this round, as indexes into Agents.
	due []int
	// sizes holds the remaining batch sizes. The last one applies to all further batches.
	sizes       []int
	failures    int
	firstErr    *Error
	interrupted bool
}

// rollout runs an "agents" step on the targets that have not succeeded, in batches with a gate between them.
func (ec execContext) rollout(s *Step, rec *stepRecord) result {
	round := &rolloutRound{execContext: ec, rec: rec, sizes: s.Foreach.Batch}
	for i, id := range Agents {
		if i == len(rec.items) {
			rec.items = append(rec.items, id)
			rec.executions = append(rec.executions, &execution{})
		}
		ec.noteExit(rec.executions[i].result)
		if rec.executions[i].state != completed {
			round.due = append(round.due, i)
		}
	}

	// If the run was retried before the gate for the latest batch had started, one batch of the targets that
	// have already run and failed goes before that gate.
	hasUngatedBatch := rec.rollout.gateStarted < len(rec.rollout.batches)
	if hasUngatedBatch && round.mayContinue() {
		hasNotRun := func(i int) bool { return rec.executions[i].state == "" }
		round.runBatch(slices.DeleteFunc(slices.Clone(round.due), hasNotRun))
	}

	for round.mayContinue() {
		if r := round.runGate(); r.state != completed {
			if isFailedRollback(round.firstErr) { // outranks the gate's error
				break
			}
			return r
		}
		if round.mayContinue() {
			round.runBatch(round.due)
		}
	}
	return round.outcome()
}

func (r *rolloutRound) isOverBudget() bool {
	return r.failures > r.rec.step.Foreach.Tolerate || isFailedRollback(r.firstErr)
}

func (r *rolloutRound) mayContinue() bool {
	exhausted := r.isOverBudget() && r.onFailure != "finally"
	return len(r.due) > 0 && !exhausted && r.mayStart()
}

// runBatch runs as many of the candidates as fit into a batch. They must be the first of the due targets.
func (r *rolloutRound) runBatch(candidates []int) {
	batch := candidates[:min(len(candidates), r.sizes[0])]
	if len(batch) == 0 {
		return
	}

	r.due = r.due[len(batch):]
	r.rec.rollout.batches = append(r.rec.rollout.batches, batch)

	var tasks []func() bool
	for _, i := range batch {
		tasks = append(tasks, r.spawn(func() { r.runTarget(i) }))
	}
	r.join(tasks)

	// Move on to the next batch size only after a target has succeeded.
	if len(r.sizes) > 1 && slices.ContainsFunc(batch, r.hasSucceeded) {
		r.sizes = r.sizes[1:]
	}
}

func (r *rolloutRound) hasSucceeded(i int) bool { return r.rec.executions[i].state == completed }

func (r *rolloutRound) runTarget(i int) {
	ec := r.execContext
	ec.item = Agents[i]
	ec.index = i
	result := ec.execute(r.rec.step, r.rec, r.rec.executions[i])
	ec.noteExit(result)
	if result.failed() {
		r.failures++
		r.firstErr = firstError(r.firstErr, result.err)
	}
	r.interrupted = r.interrupted || result.stopped()
}

// runGate runs the step between batches, unless it has already checked every batch.
func (r *rolloutRound) runGate() result {
	history, gate := &r.rec.rollout, r.rec.step.Foreach.Between
	if gate == nil || history.checked == len(history.batches) {
		return success(nil)
	}

	ec := r.withChildScope()
	ec.frame = &frame{parent: ec.frame}
	ec.batch = []any{len(history.batches), r.uncheckedAgents(), !history.canaryPassed}
	history.gateStarted = len(history.batches)

	result := ec.runSteps([]*Step{gate})
	if result.state == completed {
		history.checked = len(history.batches)
		history.canaryPassed = slices.ContainsFunc(slices.Concat(history.batches...), r.hasSucceeded)
	}
	return result
}

// uncheckedAgents returns the latest batch, followed by the successful targets that no gate has checked.
func (r *rolloutRound) uncheckedAgents() (ids []string) {
	batches := r.rec.rollout.batches[r.rec.rollout.checked:]
	for n, batch := range slices.Backward(batches) {
		isLatest := n == len(batches)-1
		for _, i := range batch {
			if (isLatest || r.hasSucceeded(i)) && !slices.Contains(ids, Agents[i]) {
				ids = append(ids, Agents[i])
			}
		}
	}
	return ids
}

func (r *rolloutRound) outcome() result {
	switch {
	case r.isOverBudget():
		return result{state: failed, err: r.firstErr}
	case r.scope.exit == nil && (r.interrupted || len(r.due) > 0):
		return stoppedResult
	}

	outputs, byAgent := []any{}, map[string]any{}
	for i, x := range r.rec.executions {
		outputs = append(outputs, x.output)
		byAgent[Agents[i]] = map[string]any{"succeeded": x.state == completed, "output": x.output}
	}
	outcome := success(byAgent)
	if r.scope.exit != nil {
		outcome = *r.scope.exit
	}
	outcome.outputs = outputs
	return outcome
}

// rollBackBatches compensates one batch at a time, newest first. A retried target belongs to its latest batch.
func (r *stepRecord) rollBackBatches() bool {
	ok, seen := true, map[int]bool{}
	for _, batch := range slices.Backward(r.rollout.batches) {
		var executions []*execution
		for _, i := range batch {
			if !seen[i] {
				seen[i] = true
				executions = append(executions, r.executions[i])
			}
		}
		ok = r.rollBackExecutions(executions, len(batch)) && ok
	}
	return ok
}
