package schedules

import (
	"context"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/due"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/cron"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/scheduler/admission"
	"github.com/orrery-io/orrery/scheduler/leader"
)

const (
	// A batch is full when it reaches maxSchedulesPerBatch schedules, maxCommandsPerBatch commands
	// or maxBatchBytes. The byte count includes the job rows that the state machine will create
	// from templates. The cluster checks its memory and disk limits only once per batch, so a batch
	// must stay small.
	maxSchedulesPerBatch = 1000
	maxCommandsPerBatch  = 2000
	maxBatchBytes        = 4 << 20
	// maxQueuedRunInputBytes is the largest workflow input that a queued tick may store when memory
	// is short. The input is stored in the schedule's row, which always stays in memory. The limit
	// applies only when such rows have used up their memory budget.
	maxQueuedRunInputBytes = 4 << 10
	// maxExprsInCachedRule limits the size of the compiled cron rules that are cached between
	// ticks. A rule with more expressions and exclusions than this is compiled each time it is
	// needed.
	//
	// Large rules are not cached because the memory budget does not account for them. It counts
	// only the schedule's row, which is much smaller than the compiled rule.
	maxExprsInCachedRule = 4
	// maxTickLoopSleep is the longest that tickLoop sleeps. Ticks are due by the wall clock, which
	// may be adjusted during a sleep, so the loop must check the time regularly.
	maxTickLoopSleep = time.Second
	// proposeRetryDelay is the delay after a failed proposal.
	proposeRetryDelay = 50 * time.Millisecond
	// readRetryDelay is the delay before a schedule's ticks are decided again after a failed read.
	readRetryDelay = 500 * job.Millisecond
	// diskFullRetryDelay is how long schedules wait after a rejection for lack of disk space.
	diskFullRetryDelay = job.Second
)

// loadSchedules adds all schedules to the queue. Their cron rules are compiled on demand.
func (t *leaderTerm) loadSchedules() {
	for _, row := range t.machine.Schedules() {
		t.queue.add(row)
	}
}

// tickLoop decides ticks as they come due, one batch at a time.
func (t *leaderTerm) tickLoop(ctx context.Context, _ uint64) error {
	timer := time.NewTimer(maxTickLoopSleep)
	defer timer.Stop()

	for ctx.Err() == nil {
		batch, wait := t.nextTickBatch(ctx, t.machine.Now())
		if len(batch.entries) > 0 {
			t.commitBatch(ctx, batch)
			continue
		}

		timer.Reset(min(wait, maxTickLoopSleep))
		select {
		case <-ctx.Done():
		case <-timer.C:
		case <-t.queue.wakeup:
		}
	}
	return nil
}

// tickBatch holds the commands of one proposal.
type tickBatch struct {
	entries   []*scheduleEntry
	items     []command.Item
	sources   []commandSource // parallel to items
	sizeBytes int
}

// commandSource records which schedule produced a command in a tickBatch.
type commandSource struct {
	entry *scheduleEntry
	// plannedFireAt is when the tick should have fired. It is zero for a missed tick that is fired
	// late by the catch-up policy, and for commands that do not fire a tick.
	plannedFireAt job.Time
}

func (b *tickBatch) full() bool {
	return len(b.items) >= maxCommandsPerBatch || b.sizeBytes >= maxBatchBytes
}

// nextTickBatch decides the ticks of due schedules until the batch is full. If no schedule is due,
// it returns an empty batch and how long to wait.
func (t *leaderTerm) nextTickBatch(ctx context.Context, now job.Time) (*tickBatch, time.Duration) {
	batch := new(tickBatch)
	for len(batch.entries) < maxSchedulesPerBatch && !batch.full() {
		entry, wait := t.queue.popDue(now)
		if entry == nil {
			return batch, wait
		}

		batch.entries = append(batch.entries, entry)
		before := *batch
		if err := t.addScheduleCommands(ctx, entry, now, batch); err != nil {
			*batch = before // a tick must not be proposed without its cancellations
			entry.readFailed = true
			if ctx.Err() == nil {
				t.log.WarnContext(ctx, "failed to decide schedule ticks; retrying", obs.Schedule(string(entry.key)), obs.Err(err))
			}
		}
	}
	return batch, 0
}

// commitBatch proposes a batch, waits until it is applied, and requeues its schedules.
func (t *leaderTerm) commitBatch(ctx context.Context, batch *tickBatch) {
	// Wake the second tickLoop goroutine, so that it handles due schedules while this one waits.
	chanutil.Notify(t.queue.wakeup)

	if len(batch.items) > 0 {
		results, err := t.propose(ctx, batch.items...)
		switch {
		case ctx.Err() != nil:
			return
		case err != nil:
			// The outcome of the proposal is unknown. The schedules are requeued below, and their
			// ticks are then decided again from the stored rows.
			t.log.WarnContext(ctx, "failed to propose schedule ticks; retrying", obs.Count(len(batch.items)), obs.Err(err))
			ctxutil.Sleep(ctx, proposeRetryDelay)
		default:
			if overloaded := t.recordTickOutcomes(ctx, batch, results); overloaded {
				ctxutil.Sleep(ctx, proposeRetryDelay)
			}
		}
	}

	for _, e := range batch.entries {
		t.updateDueTime(e)
	}
	t.queue.requeue(batch.entries, t.machine.Now())
}

// addScheduleCommands adds as many of a schedule's due commands to batch as fit. It returns an error if a read fails.
func (t *leaderTerm) addScheduleCommands(ctx context.Context, entry *scheduleEntry, now job.Time, batch *tickBatch) error {
	row, err := t.machine.Schedule(entry.key)
	if err != nil {
		return nil //nolint:nilerr // the schedule was deleted; updateDueTime will mark its entry as deleted
	}
	rule, err := entry.getOrCompileRule(row)
	if err != nil {
		// The rule was validated when it was stored, but possibly by a different version of Orrery.
		t.log.ErrorContext(ctx, "schedule cannot fire because its cron rule is invalid", obs.Schedule(string(entry.key)), obs.Err(err))
		return nil
	}

	decider := tickDecider{schedule: row, cronRule: rule, now: now}
	var admitted *jobOrRunAdmission // computed once, then reused for this schedule's other ticks in this pass
	for _, cmd := range decider.decide() {
		fireAt := job.Time(0)
		switch v := cmd.(type) {
		case *command.Cancel: // a cancellation must share a batch with its tick, so add it even if the batch is full
			if admitted != nil && admitted.rejectReason != "" {
				continue // the tick was skipped, so do not cancel the unfinished jobs
			}
			var ok bool
			cmd, ok, err = t.cancelJobOrRunCommand(ctx, v)
			if err != nil {
				return err
			}
			if !ok {
				continue
			}
		case *command.RecordTick:
			if batch.full() {
				return nil // the schedule stays due, so a later batch continues with this tick
			}
			if v.Action.Fires() || v.Action == job.TickQueued {
				if admitted == nil {
					admitted, err = t.admitJobOrRun(ctx, row, now, v.Action == job.TickQueued)
					if err != nil {
						return err
					}
				}
				t.applyAdmission(v, admitted)
				v.Traceparent = t.tracer.NewTrace(row.Name)
			}
			if v.Action == job.TickFired {
				fireAt = due.JitteredFireTime(row.Public(), v.Planned)
			}
		}

		item := command.Item{Namespace: row.Namespace, Command: cmd}
		batch.items = append(batch.items, item)
		batch.sources = append(batch.sources, commandSource{entry: entry, plannedFireAt: fireAt})
		batch.sizeBytes += item.MaxEncodedSize() + row.Msgsize()
	}
	return nil
}

// cancelJobOrRunCommand returns a command that cancels the job or workflow run whose ID is c.Job. The
// ID can be of either kind, because a schedule can be edited to start a workflow instead of a job, or
// the reverse.
//
// It reports false if the job or run is deleted or already stopping. Cancelling a run again would
// end an operator's pause.
func (t *leaderTerm) cancelJobOrRunCommand(ctx context.Context, c *command.Cancel) (cancel command.Command, ok bool, err error) {
	j, err := t.machine.Job(ctx, c.Job)
	if err == nil {
		if j.Stopping() {
			return nil, false, nil
		}
		return c, true, nil
	}
	if job.KindOf(err) != job.NotFound {
		return nil, false, err
	}

	run, err := t.machine.WorkflowRun(ctx, c.Job)
	if err != nil && job.KindOf(err) != job.NotFound {
		return nil, false, err
	}
	if run == nil || run.State == job.RunStopping {
		return nil, false, nil
	}
	return &command.SendRunMessage{Run: c.Job, Message: model.RunMessage{Kind: model.RunCancel, Text: c.Reason}}, true, nil
}

// jobOrRunAdmission is the result of admitting the job or run that a schedule starts.
type jobOrRunAdmission struct {
	runSpec      *model.RunSpec
	templateKeys *command.TemplateKeys
	// rejectReason explains why the job or run was rejected. It is empty if admission succeeded.
	rejectReason string
}

// applyAdmission copies the result of admission into the tick command c. The result is a workflow
// run's spec or the keys for a job template. If admission failed, applyAdmission marks the tick as
// skipped instead.
func (t *leaderTerm) applyAdmission(c *command.RecordTick, a *jobOrRunAdmission) {
	if a.rejectReason != "" {
		markRejected(c, a.rejectReason)
		return
	}
	c.RunSpec = a.runSpec
	c.TemplateKeys = a.templateKeys
}

// markRejected changes c into a tick that is skipped because its job or run was rejected.
func markRejected(c *command.RecordTick, reason string) {
	c.Action = job.TickSkipped
	c.Rejected = true
	c.Reason = reason
	c.RunSpec = nil
}

// admitJobOrRun validates the job or workflow run that a schedule starts, and prepares it for
// submission. The same checks ran when the schedule was saved, but the job type or the workflow may
// have changed since then.
//
// A queued tick stores the run's input in the schedule's row, which stays in memory. While memory
// is full, the input of a queued tick is therefore limited to maxQueuedRunInputBytes.
func (t *leaderTerm) admitJobOrRun(ctx context.Context, row *model.Schedule, now job.Time, queued bool) (*jobOrRunAdmission, error) {
	admitted := new(jobOrRunAdmission)
	identity := access.Resolve(t.machine, row.ResponsibleIdentity())
	denied := t.admitter.CheckSchedule(identity, row.Namespace, &row.ScheduleSpec)
	switch {
	case denied != nil:
		admitted.rejectReason = denied.Message
	case row.Workflow == "":
		template := row.Template
		admitter := t.admitter.For(admission.Tick).WithoutBuiltinPayloads()
		if rejection := admitter.AdmitTemplate(identity, row.Namespace, &template, now); rejection != nil {
			admitted.rejectReason = "the job was rejected: " + rejection.Error() + "; update the schedule's template or its job type"
		}
		admitted.templateKeys = command.TemplateKeysIfChanged(&row.Template, &template)
	default:
		var err error
		admitted.runSpec, err = t.newRunSpec(ctx, row.Namespace, row.Workflow, row.Input)
		if leader.IsReadError(err) {
			return nil, err
		}
		growsRow := queued && row.QueuedRun == nil
		if err != nil {
			admitted.rejectReason = "workflow " + row.Workflow + " cannot be started: " + err.Error()
		} else if growsRow && len(admitted.runSpec.Input) > maxQueuedRunInputBytes && t.machine.ResidentMemoryFull() {
			admitted.rejectReason = "there is no memory left to queue the run's input; use a smaller input or raise --memory"
		}
	}

	if admitted.rejectReason != "" {
		t.log.WarnContext(ctx, "tick skipped because its job or run was rejected",
			obs.Schedule(string(row.Key())), obs.Reason(admitted.rejectReason))
	}
	return admitted, nil
}

// recordTickOutcomes processes the results of a batch. It reports whether a tick was rejected because the
// cluster is overloaded.
func (t *leaderTerm) recordTickOutcomes(ctx context.Context, batch *tickBatch, results []command.Result) (overloaded bool) {
	now := t.machine.Now()
	for i, item := range batch.items {
		source := batch.sources[i]
		if leader.IsDiskFull(results[i].Error()) {
			source.entry.rejectedForDiskFull = true
			continue
		}

		tick, ok := item.Command.(*command.RecordTick)
		if !ok {
			continue
		}
		if err := results[i].Err; err != nil {
			t.metrics.rejectedTicks.Inc()
			if leader.IsPermanent(err) {
				t.skipRejectedTick(ctx, item.Namespace, tick, err)
				continue
			}
			// The rejection is temporary. Either the schedule or its jobs changed after the tick
			// was decided, or the cluster is overloaded. A later pass will decide the tick again.
			overloaded = overloaded || err.Kind == job.Overloaded
			t.log.DebugContext(ctx, "tick was rejected and will be reevaluated", obs.Schedule(tick.Schedule), obs.Err(err))
			continue
		}

		t.metrics.ticks.WithLabelValues(tick.Action.String()).Add(float64(tick.Count))
		if tick.Action == job.TickMissed || tick.Action == job.TickUnknown {
			t.log.WarnContext(ctx, "schedule missed ticks",
				obs.Schedule(string(source.entry.key)), obs.Count(tick.Count), obs.Reason(tick.Reason))
		}
		if source.plannedFireAt != 0 {
			t.metrics.tickLag.Observe(max(0, now.Sub(source.plannedFireAt).Duration().Seconds()))
		}
	}
	return overloaded
}

// skipRejectedTick records a permanently rejected tick as skipped. Otherwise the tick would stay
// due and be proposed again in a tight loop.
func (t *leaderTerm) skipRejectedTick(ctx context.Context, namespace string, c *command.RecordTick, cause *job.Error) {
	skip := *c
	markRejected(&skip, cause.Message)
	t.log.WarnContext(ctx, "tick rejected and skipped", obs.Schedule(c.Schedule), obs.Err(cause))

	results, err := t.propose(ctx, command.Item{Namespace: namespace, Command: &skip})
	if err != nil || results[0].Err != nil {
		ctxutil.Sleep(ctx, proposeRetryDelay)
		return
	}
	t.metrics.ticks.WithLabelValues(job.TickSkipped.String()).Add(float64(c.Count))
}

// updateDueTime sets entry.dueAt from the schedule's current row, or marks entry as deleted.
func (t *leaderTerm) updateDueTime(entry *scheduleEntry) {
	row, err := t.machine.Schedule(entry.key)
	if err != nil {
		entry.deleted = true
		return
	}
	if row.Paused {
		entry.dueAt = nextDueTime(row)
		return
	}

	rule, err := entry.getOrCompileRule(row)
	if err != nil {
		entry.dueAt = maxTime // an invalid rule never fires; addScheduleCommands has logged the error
		return
	}

	next := due.NextTick(rule, max(row.TickCursor, row.LastResumedAt))
	hasTicksFromPause := row.LastResumedAt > row.TickCursor && due.NextTick(rule, row.TickCursor) != next
	switch {
	case hasTicksFromPause:
		entry.dueAt = 0 // make the schedule due now, so that the ticks it skipped while paused are recorded
	case next == 0:
		entry.dueAt = maxTime
	default:
		entry.dueAt = due.JitteredFireTime(row.Public(), next)
	}
}

// getOrCompileRule returns the compiled cron rule of row, and caches it if it is small.
func (e *scheduleEntry) getOrCompileRule(row *model.Schedule) (*cron.Rule, error) {
	if e.compiledRule != nil && e.ruleRev == row.Rev {
		return e.compiledRule, nil
	}

	rule, err := due.CompileRule(row.Public())
	if err != nil {
		return nil, err
	}

	e.compiledRule = nil
	e.ruleRev = row.Rev
	if len(row.Expressions)+len(row.Exclude) <= maxExprsInCachedRule {
		e.compiledRule = rule
	}
	return rule, nil
}
