package job

// CatchUpPolicy selects how a schedule handles ticks that could not fire on time, for example
// because the cluster had no leader or the clock jumped forward.
type CatchUpPolicy uint8

// Catch-up policies. The numeric values are stored and must not change.
const (
	// CatchUpLast fires the latest overdue tick and records the others as missed.
	CatchUpLast CatchUpPolicy = 0
	// CatchUpNone records overdue ticks as missed. There is one exception: if the latest tick is at
	// most TickGracePeriod late, that tick still fires.
	CatchUpNone CatchUpPolicy = 1
	// CatchUpAll fires every overdue tick, in order.
	CatchUpAll CatchUpPolicy = 2
)

// CatchUp selects which overdue ticks still fire. The zero value fires the latest tick if it is at
// most a day old.
type CatchUp struct {
	// Policy is which overdue ticks to fire: `last` fires only the most recent tick, `all` fires every tick in
	// order, and `none` fires a tick only if it is at most one minute late.
	Policy CatchUpPolicy `json:"policy" msg:"p,omitempty"`
	// Window is the maximum delay after which a tick can still fire.
	//
	// Zero means DefaultCatchUpWindow.
	Window Duration `json:"window,omitempty" msg:"w,omitempty"`
	// Max is the maximum number of overdue ticks to fire when the policy is `all`. The most recent ticks are
	// chosen.
	//
	// Zero means DefaultCatchUpMax.
	Max int `json:"max,omitempty" msg:"m,omitempty"`
}

// OverlapPolicy selects how a tick is handled while earlier jobs of the same schedule are
// unfinished. Except with OverlapAllow, retries, manual runs and backfills wait and run one at a time.
type OverlapPolicy uint8

// Overlap policies. The numeric values are stored and must not change.
const (
	// OverlapAllow submits the new job anyway.
	OverlapAllow OverlapPolicy = 0
	// OverlapSkip skips the tick.
	OverlapSkip OverlapPolicy = 1
	// OverlapQueueOne submits the new job after the earlier jobs finish. Only one tick can wait,
	// and further ticks are skipped.
	OverlapQueueOne OverlapPolicy = 2
	// OverlapCancelRunning cancels the earlier jobs and submits the new job after they finish. A
	// newer tick replaces a tick that is already waiting.
	OverlapCancelRunning OverlapPolicy = 3
)

// TickCounts counts a schedule's ticks by outcome since the schedule was created.
type TickCounts struct {
	// Ticks that created a job, either on time or by catching up.
	Fired int64 `json:"fired" msg:"f,omitempty"`
	// Ticks that were too late to fire under the catch-up policy.
	Missed int64 `json:"missed" msg:"m,omitempty"`
	// Ticks that were skipped because of unfinished jobs or a newer tick.
	Skipped int64 `json:"skipped" msg:"s,omitempty"`
	// Ticks that were due while the schedule was paused.
	Paused int64 `json:"paused" msg:"p,omitempty"`
	// Ticks that may have run between a backup and its restore.
	Unknown int64 `json:"unknown,omitempty" msg:"u,omitempty"`
}

// TickAction is the outcome of a tick.
type TickAction uint8

// Tick actions. The numeric values are stored and must not change.
const (
	// TickFired means that the tick fired on time.
	TickFired TickAction = 1
	// TickCaughtUp means that the tick fired late under the catch-up policy.
	TickCaughtUp TickAction = 2
	// TickMissed means that the tick was too late for the catch-up policy.
	TickMissed TickAction = 3
	// TickSkipped means that the tick was skipped, for example because earlier jobs were
	// unfinished, a newer tick replaced it, or its job was rejected.
	TickSkipped TickAction = 4
	// TickQueued means that the overlap policy makes the tick wait for unfinished jobs. A second
	// history entry is added when the tick fires.
	TickQueued TickAction = 5
	// TickPaused means that the tick was due while the schedule was paused.
	TickPaused TickAction = 6
	// TickChanged means that the tick was due but had not fired yet when the schedule's times were
	// changed.
	TickChanged TickAction = 7
	// TickManual means that the schedule was triggered manually, outside its planned times.
	TickManual TickAction = 8
	// TickBackfilled means that a backfill submitted the job for a planned time in the past.
	TickBackfilled TickAction = 9
	// TickUnknown means that the tick may or may not have been executed. A restore may have
	// discarded its record.
	TickUnknown TickAction = 10
)

// Fires reports whether a planned tick with this action submits its job.
func (a TickAction) Fires() bool { return a == TickFired || a == TickCaughtUp }

// Schedule limits and defaults.
const (
	// MaxExpressions and MaxExclusions are the maximum numbers of expressions and exclusions in a
	// schedule. MaxExpressionBytes is the maximum length of each.
	MaxExpressions     = 20
	MaxExclusions      = 200
	MaxExpressionBytes = 200
	// MaxDescriptionBytes is the maximum length of a resource's description.
	MaxDescriptionBytes = 1000
	// MaxOpenJobs is the maximum length of Schedule.OpenJobs.
	MaxOpenJobs = 100
	// MaxTicksKept is the maximum number of entries kept in a schedule's history.
	MaxTicksKept = 200
	// MaxScheduleWindows is the maximum number of maintenance windows that pause one schedule at a time.
	// MaxWindowSchedules is the maximum number of schedules that one request pauses or resumes.
	MaxScheduleWindows = 8
	MaxWindowSchedules = 10_000
	// MaxBackfillJobs is the maximum number of jobs that one backfill submits.
	MaxBackfillJobs = MaxBatchJobs

	// TickGracePeriod keeps a short delay, such as a leader change, from causing a missed tick. If
	// a schedule's latest tick is late by no more than this period, the tick fires regardless of
	// the catch-up policy.
	TickGracePeriod = Minute

	DefaultCatchUpWindow = Day
	DefaultCatchUpMax    = 100
	// MaxCatchUpTicks is the maximum value of CatchUp.Max.
	MaxCatchUpTicks = 1000
)
