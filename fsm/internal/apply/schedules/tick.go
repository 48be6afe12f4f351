package schedules

import (
	"cmp"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/apply/jobs"
	"github.com/orrery-io/orrery/fsm/internal/apply/runs"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/model"
)

// TickApplier fires the ticks of schedules, and tracks the jobs and runs that they create.
type TickApplier struct {
	*entry.Context
	scheduleRows rowcache.SortedTable[model.Key, model.Schedule]

	audit     *store.AuditLog
	jobs      *store.Jobs
	runs      *store.Runs
	quotas    *store.Quotas
	dedup     *jobs.Deduplicator
	workflows *runs.WorkflowApplier
	outcomes  *outcomeRecorder
	turns     *TurnQueue
	schedules *Applier

	schedulesReadyToFire []model.Key // schedules that can fire a queued tick after the current command
	justFinished         []job.ID    // the input of PassTurnsToStragglers
}

func (a *TickApplier) commands() []entry.Handler {
	return []entry.Handler{entry.WithResult(a.recordTick), entry.WithResult(a.triggerScheduleManually)}
}

// recordTick records the outcome of one tick, or of a range of consecutive ticks. The schedule's
// cursor only moves forward and leaves no gaps, so each tick is processed exactly once.
func (a *TickApplier) recordTick(cmd *command.RecordTick, result *command.Result) *job.Error {
	old, err := a.schedules.require(cmd.Schedule, cmd.ScheduleRev)
	if err != nil {
		return err
	}
	if cmd.Planned <= old.TickCursor {
		return fact.TickDecided.Reject(cmd.Schedule, old.TickCursor)
	}
	if cmd.RequiredCursor > old.TickCursor {
		return fact.TickOutOfOrder.Reject(cmd.Schedule, cmd.Planned)
	}

	if wasProcessedEarly(old, cmd.Planned) && (cmd.Action.Fires() || cmd.Action == job.TickQueued) {
		cmd = asSkipped(cmd, fact.TickProcessedEarly.Text())
	}
	meantToFire := cmd.Action.Fires()
	if meantToFire && old.Overlap != job.OverlapAllow && old.Open > 0 {
		return fact.ScheduleHasOpenJobs.Reject(cmd.Schedule, old.Open)
	}
	if meantToFire {
		reason, rejected := a.tickSkipReason(withTaskOf(old, cmd.TemplateKeys), cmd.RunSpec)
		if reason != "" {
			cmd = asSkipped(cmd, reason)
			cmd.Rejected = rejected
		}
	}

	schedule := new(*old)
	schedule.TickCursor = max(cmd.Planned, cmd.LastPlanned)
	schedule.Next = cmd.NextTickAt
	if cmd.Action == job.TickMissed {
		schedule.MissedTime = model.TimeRange{From: old.TickCursor, Through: schedule.TickCursor}
		schedule.FirstMissed = cmd.Planned
	}
	cmd.TemplateKeys.StoreIn(&schedule.Template)

	tick := model.Tick{
		Planned:           cmd.Planned,
		Through:           cmd.LastPlanned,
		Count:             max(1, cmd.Count),
		CountIsLowerBound: cmd.CountIsLowerBound,
		Action:            cmd.Action,
		Reason:            cmd.Reason,
	}
	// The order of these cases matters: a tick counts as at most one of rejected, overrun and blocked.
	switch {
	case cmd.Rejected:
		a.outcomes.recordRejectedTick(schedule, &tick)
	case cmd.Action == job.TickPaused, cmd.Action == job.TickMissed, cmd.Action == job.TickUnknown:
		// These ticks never count as overruns.
	case overruns(old, tick.Planned):
		a.outcomes.recordOverrun(schedule, &tick)
	case meantToFire && cmd.Action == job.TickSkipped: // tickSkipReason found it obsolete or a duplicate
		a.outcomes.recordBlockedTick(schedule, &tick)
	}

	switch cmd.Action {
	case job.TickFired, job.TickCaughtUp:
		a.createTickJobOrRun(schedule, &tick, cmd.RunSpec, cmd.Traceparent)
		result.Job = tick.Job
		result.Run = tick.Run
	case job.TickQueued:
		a.queueTick(schedule, cmd.Planned)
		schedule.QueuedRun = cmd.RunSpec
		schedule.QueuedTraceparent = cmd.Traceparent
		a.Events.EmitUnfiredTicks(job.ScheduleQueued, schedule, &tick)
		a.outcomes.appendTickHistory(schedule, tick)
	case job.TickSkipped, job.TickMissed, job.TickPaused, job.TickUnknown:
		a.outcomes.recordUnfiredTicks(schedule, tick)
	default:
		return fact.UnknownTickAction.Reject(cmd.Action)
	}
	a.scheduleRows.Put(schedule.Key(), schedule)
	return nil
}

// withTaskOf returns s with the options that its job takes from its task according to keys, which may be nil.
func withTaskOf(s *model.Schedule, keys *command.TemplateKeys) *model.Schedule {
	if keys == nil {
		return s
	}
	s = new(*s)
	s.Template.Task = keys.Task
	return s
}

// asSkipped returns a copy of cmd that skips its tick.
func asSkipped(cmd *command.RecordTick, reason string) *command.RecordTick {
	skipped := new(*cmd)
	skipped.Action = job.TickSkipped
	skipped.Reason = reason
	return skipped
}

// tickSkipReason checks whether a tick of s can still create its job or workflow run. It returns ""
// if so, and otherwise the reason for skipping the tick. The result rejected is true if the reason is
// a failure, and false if the tick is merely obsolete or a duplicate.
//
// The check is needed because the state can change after the leader decides to fire a tick,
// especially while the tick is queued. For example, the workflow may have been deleted.
func (a *TickApplier) tickSkipReason(s *model.Schedule, run *model.RunSpec) (reason string, rejected bool) {
	if !matchesScheduleTarget(s, run) {
		return fact.TargetChanged.Text(), false
	}

	err := cmp.Or(
		a.checkScheduleIdentity(s),
		a.workflows.CheckExists(s.Namespace, run),
		a.quotas.CheckTicks(s, run, 1),
	)
	if err != nil {
		return err.Message, true
	}

	spec := s.Template.DuplicateSpec()
	holder := a.dedup.JobHoldingKey(s.Namespace, spec)
	if holder == 0 {
		return "", false
	}
	if j := a.jobs.Find(holder); j != nil && !spec.HasSameMetadata(j.Spec) {
		return fact.MetadataDiffers.Reject().Message, true
	}
	return duplicateTickReason(holder), false
}

func duplicateTickReason(holder job.ID) string {
	return fact.DuplicateTick.Text(holder)
}

// queueTick queues a tick until all of the schedule's jobs have finished. The new tick replaces any
// tick that is already queued. If the schedule has no unfinished jobs, the tick fires at the end of
// the current command.
func (a *TickApplier) queueTick(s *model.Schedule, planned job.Time) {
	if s.Queued != 0 {
		a.outcomes.recordUnfiredTicks(s, model.Tick{
			Planned: s.Queued,
			Count:   1,
			Action:  job.TickSkipped,
			Reason:  fact.TickReplaced.Text(),
		})
	}

	s.Queued = planned
	if s.Open == 0 {
		a.schedulesReadyToFire = append(a.schedulesReadyToFire, s.Key())
	}
}

// FireQueuedTicks runs at the end of a command. It fires the queued tick of each schedule whose
// jobs have now all finished. No separate command is needed, because the leader decided that the
// tick should fire when it queued the tick.
func (a *TickApplier) FireQueuedTicks() {
	for _, key := range a.schedulesReadyToFire {
		old := a.scheduleRows.Row(key)
		if old != nil && !a.Settings.Paused && canFireQueuedTick(old) {
			a.fireQueuedTick(old)
		}
	}
	a.schedulesReadyToFire = a.schedulesReadyToFire[:0]
}

func (a *TickApplier) fireQueuedTick(old *model.Schedule) {
	skipReason, rejected := a.tickSkipReason(old, old.QueuedRun)
	schedule := new(*old)
	clearQueuedTick(schedule)

	tick := model.Tick{Planned: old.Queued, Count: 1, Action: job.TickFired, Reason: fact.PreviousJobsFinished.Text()}
	if skipReason == "" {
		a.createTickJobOrRun(schedule, &tick, old.QueuedRun, old.QueuedTraceparent)
	} else {
		tick.Action = job.TickSkipped
		tick.Reason = skipReason
		if rejected {
			a.outcomes.recordRejectedTick(schedule, &tick)
		} else {
			a.outcomes.recordBlockedTick(schedule, &tick)
		}
		a.outcomes.recordUnfiredTicks(schedule, tick)
	}
	a.scheduleRows.Put(schedule.Key(), schedule)
}

func clearQueuedTick(s *model.Schedule) {
	s.Queued = 0
	s.QueuedRun = nil
	s.QueuedTraceparent = ""
}

// EndClusterPause gives every schedule a new revision when the cluster's pause ends, and lets queued ticks fire.
// A tick that was queued before a restore is dropped instead, because it may have run already.
func (a *TickApplier) EndClusterPause() {
	for _, old := range slices.Collect(a.scheduleRows.RowsFrom("")) {
		schedule := new(*old)
		schedule.Rev = a.Index
		schedule.UpdatedAt = a.Now

		if schedule.Queued != 0 && schedule.Queued <= schedule.UnknownThrough {
			a.outcomes.recordUnfiredTicks(schedule, model.Tick{
				Planned: schedule.Queued,
				Count:   1,
				Action:  job.TickUnknown,
				Reason:  fact.TickMayHaveRun.Text(),
			})
			clearQueuedTick(schedule)
		}
		if canFireQueuedTick(schedule) {
			a.schedulesReadyToFire = append(a.schedulesReadyToFire, schedule.Key())
		}
		a.scheduleRows.Put(schedule.Key(), schedule)
	}
}

func canFireQueuedTick(s *model.Schedule) bool { return s.Queued != 0 && s.Open == 0 && !s.Paused }

// matchesScheduleTarget reports whether a tick still agrees with its schedule about what to start.
// If run is nil, the tick creates a job, so the schedule must also create jobs. Otherwise, the tick
// and the schedule must name the same workflow.
func matchesScheduleTarget(s *model.Schedule, run *model.RunSpec) bool {
	if run == nil {
		return s.Workflow == ""
	}
	return run.Workflow == s.Workflow
}

// createTickJobOrRun creates the job or starts the workflow run for a tick. It modifies s, which
// the caller must store.
func (a *TickApplier) createTickJobOrRun(s *model.Schedule, tick *model.Tick, run *model.RunSpec, traceparent string) {
	a.quotas.CountSubmissions(s.Namespace, 1)
	s.Ticks.Fired++
	s.LastTick = max(s.LastTick, tick.Planned)
	a.startScheduledWork(s, tick, tick.Planned, run, "", traceparent)
	a.outcomes.appendTickHistory(s, *tick)
}

// startScheduledWork starts a run of s, or creates a job if run is nil. A backfill calls it several times with
// the same history entry, tick, which records only the first job or run.
func (a *TickApplier) startScheduledWork(s *model.Schedule, tick *model.Tick, planned job.Time,
	run *model.RunSpec, requestedBy, traceparent string,
) (id job.ID) {
	if run != nil {
		id = a.startScheduledRun(s, planned, run, requestedBy, traceparent)
		tick.Run = cmp.Or(tick.Run, id)
	} else {
		id = a.insertScheduledJob(s, planned, requestedBy, traceparent)
		tick.Job = cmp.Or(tick.Job, id)
	}

	a.addOpenJobToSchedule(s, id)
	a.outcomes.recordScheduleStart(s, id, planned)
	return id
}

// startScheduledRun starts a run of s. The argument requestedBy is the identity that ran or backfilled
// the schedule manually, or "" for a regular tick.
func (a *TickApplier) startScheduledRun(s *model.Schedule, planned job.Time, spec *model.RunSpec,
	requestedBy, traceparent string,
) job.ID {
	own := *spec
	own.Schedule = s.Name
	own.Tick = planned
	own.Traceparent = traceparent
	own.Cause = model.RunCause{Kind: record.RunCauseSchedule, Name: s.Name}
	if planned != 0 {
		own.Cause.ID = planned.String()
	}

	run := a.runs.NewRun(&own, "")
	run.Namespace = s.Namespace
	run.CreatedBy = s.ResponsibleIdentity()
	runs.AddInitiators(run, requestedBy, s.UpdatedBy)
	run.AwaitsTurn = enqueueIfBusy(s, run.ID)
	if run.AwaitsTurn {
		run.State = job.RunPending
	}

	a.runs.Store(nil, run)
	a.Events.EmitRun(job.RunSubmitted, run, run.Workflow)
	a.Events.Emit(job.ScheduleFired, s.Key(), planned.String()).Initiator = run.CreatedBy
	return run.ID
}

func (a *TickApplier) insertScheduledJob(s *model.Schedule, planned job.Time, requestedBy, traceparent string) job.ID {
	j := a.newScheduledJob(s, planned, requestedBy)
	j.Traceparent = cmp.Or(traceparent, j.Traceparent)
	j.AwaitsTurn = enqueueIfBusy(s, j.ID)
	if j.AwaitsTurn {
		holdJob(j)
	}

	if j.Unique != nil {
		a.dedup.Acquire(j)
	}
	a.jobs.Insert(j)

	a.Events.EmitJob(job.JobSubmitted, j)
	a.Events.EmitScheduleFired(s, j)
	return j.ID
}

// newScheduledJob returns a new job for a schedule without storing it.
func (a *TickApplier) newScheduledJob(s *model.Schedule, planned job.Time, requestedBy string) *model.Job {
	j := a.jobs.NewFromTemplate(s.Namespace, &s.Template, s.ResponsibleIdentity())
	j.Schedule = s.Name
	j.Tick = planned
	if lease := s.CommandLease(); a.SchemaVersion >= gate.CommandLease && lease != j.InitialLease {
		j.MutableSpec().InitialLease = lease
	}
	a.audit.RecordScheduledJob(j, s, requestedBy)
	return j
}

// triggerScheduleManually creates one job or run immediately, or one for each backfill time.
func (a *TickApplier) triggerScheduleManually(cmd *command.TriggerSchedule, result *command.Result) *job.Error {
	old, err := a.schedules.require(cmd.Schedule, cmd.ExpectedRev)
	if err != nil {
		return err
	}
	count := max(len(cmd.BackfillTimes), 1)
	if err := a.checkTrigger(withTaskOf(old, cmd.TemplateKeys), cmd, count); err != nil {
		return err
	}

	a.quotas.CountSubmissions(old.Namespace, count)
	schedule := new(*old)
	cmd.TemplateKeys.StoreIn(&schedule.Template)

	// A backfill is one history entry, because thousands of entries would evict the rest of the history.
	tick := model.Tick{Planned: a.Now, Count: count, Action: job.TickManual, Reason: cmd.Reason}
	times := []job.Time{0} // a manual run has no planned time
	if len(cmd.BackfillTimes) > 0 {
		tick.Planned = cmd.BackfillTimes[0]
		tick.Action = job.TickBackfilled
		times = cmd.BackfillTimes
	}
	if count > 1 {
		tick.Through = times[count-1]
	}

	for _, planned := range times {
		result.Jobs = append(result.Jobs, a.startScheduledWork(schedule, &tick, planned, cmd.RunSpec, a.Actor, cmd.Traceparent))
	}
	result.AffectedCount = count
	if tick.Action == job.TickManual {
		result.Job = result.Jobs[0]
	}

	a.outcomes.appendTickHistory(schedule, tick)
	a.scheduleRows.Put(schedule.Key(), schedule)
	return nil
}

// checkTrigger returns an error unless cmd may create count jobs or runs of s.
func (a *TickApplier) checkTrigger(s *model.Schedule, cmd *command.TriggerSchedule, count int) *job.Error {
	if !matchesScheduleTarget(s, cmd.RunSpec) {
		return errScheduleRevision(s)
	}
	if denied := a.checkScheduleIdentity(s); denied != nil {
		return fact.ScheduleIdentityDenied.Wrap(denied)
	}
	if err := a.workflows.CheckExists(s.Namespace, cmd.RunSpec); err != nil {
		return err
	}

	if holder := a.dedup.JobHoldingKey(s.Namespace, s.Template.DuplicateSpec()); holder != 0 {
		return a.dedup.ErrUniqueKeyInUse(holder, fact.BlocksSubmission.Text())
	}
	if len(cmd.BackfillTimes) > 1 && s.Template.Unique != nil {
		return fact.BackfillNotUnique.Reject(cmd.Schedule)
	}

	if backlog := len(s.Waiting) + count; backlog > job.MaxBackfillJobs && s.Overlap != job.OverlapAllow {
		return fact.ScheduleBacklogFull.Reject(cmd.Schedule, backlog, job.MaxBackfillJobs)
	}
	return a.quotas.CheckTicks(s, cmd.RunSpec, count)
}

// checkScheduleIdentity returns an error unless the identity that s runs as may start its job or run.
func (a *TickApplier) checkScheduleIdentity(s *model.Schedule) *job.Error {
	return a.PrincipalNamed(s.ResponsibleIdentity()).CheckSchedule(s.Namespace, &s.ScheduleSpec, a.TypeDefaults)
}

// TrackJob is called when a job changes from old to next. If a schedule created the
// job, it updates that schedule's record of open (unfinished) jobs.
func (a *TickApplier) TrackJob(old, next *model.Job) {
	if next.State.Terminal() && jobNode(old).mayHoldTurn() {
		a.justFinished = append(a.justFinished, next.ID)
	}
	if next.OwningSchedule() == "" || old.State.Terminal() == next.State.Terminal() {
		return
	}
	a.updateScheduleOpenJobs(next.ScheduleKey(), next.ID, next.State.Terminal(), func(s *model.Schedule) {
		a.outcomes.recordJobResult(s, next)
	})
}

// TrackRun is like TrackJob, for a run.
func (a *TickApplier) TrackRun(old, next *model.Run) {
	endedOrReopened := old != nil && next != nil && old.State.Ended() != next.State.Ended()
	if endedOrReopened && runNode(old).mayHoldTurn() {
		a.justFinished = append(a.justFinished, next.ID)
	}
	if endedOrReopened && next.Cause.Kind == record.RunCauseSchedule {
		key := model.KeyOf(next.Namespace, next.Cause.Name)
		a.updateScheduleOpenJobs(key, next.ID, next.State.Ended(), func(s *model.Schedule) {
			a.outcomes.recordRunResult(s, next)
		})
	}
}

// updateScheduleOpenJobs updates a schedule's record of its unfinished jobs and workflow runs. If
// ended is true, the given job or run has finished, and recordResult is called with the new row.
// Otherwise, a retry has reopened the job or run.
//
// If the schedule has a queued tick, that tick becomes ready to fire when no unfinished job or run
// remains.
func (a *TickApplier) updateScheduleOpenJobs(key model.Key, id job.ID, ended bool, recordResult func(*model.Schedule)) {
	row := a.scheduleRows.Row(key)
	if row == nil || id < row.ID {
		return // the schedule was deleted, and possibly recreated, after it created this job
	}

	s := new(*row)
	if ended {
		s.Open--
		s.OpenJobs = entry.WithoutID(s.OpenJobs, id)
		recordResult(s)
		a.turns.recheck(s)
		if s.Open == 0 && s.Queued != 0 {
			a.schedulesReadyToFire = append(a.schedulesReadyToFire, s.Key())
		}
	} else { // retried
		a.addOpenJobToSchedule(s, id)
	}
	a.scheduleRows.Put(s.Key(), s)
}

// addOpenJobToSchedule records that a schedule has another unfinished job or workflow run. The
// count in s.Open is exact, but s.OpenJobs keeps only the latest job.MaxOpenJobs IDs.
func (a *TickApplier) addOpenJobToSchedule(s *model.Schedule, id job.ID) {
	if s.Open == 0 {
		editOutcomes(s).OpenSince = a.LeaderClock
	}
	s.Open++

	// OpenJobs has a limited length. If it is full, a job that only waits for its turn must not evict one that is in progress.
	waits := len(s.Waiting) > 0 && s.Waiting[len(s.Waiting)-1] == id
	if !waits || len(s.OpenJobs) < job.MaxOpenJobs {
		a.turns.listAsOpen(s, id)
	}
}
