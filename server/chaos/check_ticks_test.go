//go:build linux

package chaos

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// maxUndecidedAge is the maximum age of a schedule's last recorded tick when the test reads the
// final state. An older tick means that the schedule has stopped firing.
const maxUndecidedAge = 5 * job.Second

// tickEvent is a parsed schedule event. It covers tickCount ticks, from firstPlannedAt to
// lastPlannedAt.
type tickEvent struct {
	action                        job.TickAction
	firstPlannedAt, lastPlannedAt job.Time
	tickCount                     int64
	countIsLowerBound             bool // the server stopped counting early, so the real count may exceed tickCount
	job                           job.ID
	recordedAt                    job.Time
	logIndex                      uint64 // Raft log index
	description                   string
}

var tickDetailPattern = regexp.MustCompile(`^(\w+) (\S+?)(?: to (\S+?))?(?:, (at least )?(\d+) ticks?)?(?:: .*)?$`)

// parseTickEvent parses the detail of a schedule event. firstPlannedAt is zero for a manual run.
func parseTickEvent(ev job.Event) (t tickEvent, err error) {
	t = tickEvent{tickCount: 1, job: ev.Job, recordedAt: ev.Time, logIndex: ev.ID.Index, description: fmt.Sprintf("event %s %s (%s)", ev.ID, ev.Type, ev.Detail)}
	if ev.Type == job.ScheduleFired {
		t.action = job.TickFired
		err = t.firstPlannedAt.UnmarshalText([]byte(ev.Detail))
		t.lastPlannedAt = t.firstPlannedAt
		return t, err
	}
	m := tickDetailPattern.FindStringSubmatch(ev.Detail)
	if m == nil {
		return t, fmt.Errorf("cannot parse %s", t.description)
	}
	if err := t.action.UnmarshalText([]byte(m[1])); err != nil {
		return t, err
	}
	if err := t.firstPlannedAt.UnmarshalText([]byte(m[2])); err != nil {
		return t, err
	}
	if t.lastPlannedAt = t.firstPlannedAt; m[3] != "" {
		if err := t.lastPlannedAt.UnmarshalText([]byte(m[3])); err != nil {
			return t, err
		}
	}
	if t.countIsLowerBound = m[4] != ""; m[5] != "" {
		t.tickCount, err = strconv.ParseInt(m[5], 10, 64)
	}
	return t, err
}

// maxDecisionDelay is an upper bound on how long it takes to record a tick, and on how long the
// scheduler takes to notice that a job has finished.
const maxDecisionDelay = job.Time(5 * job.Second)

// tickReplay replays the events of one schedule, from its creation to its deletion.
type tickReplay struct {
	schedule        *scheduleInstance
	reportViolation func(format string, args ...any)

	nextUndecidedTick job.Time // planned time of the first tick that has no event yet
	// unresolvedTimesChangeAt is the time at which the schedule's timing was changed, if a tick was
	// due at that moment. The checker then accepts missing events for ticks before the change. It
	// still requires an event for the first tick after the change. The next event that records a
	// tick resets this field to zero.
	unresolvedTimesChangeAt job.Time
	queuedTick              job.Time // zero if no tick is queued
	paused                  bool
	pausedUntil             job.Time // zero if the most recent pause has no expiry
	lastResumedAt           job.Time // end of the most recent pause
	// expectedPauseEventIndex is the Raft log index that the next event must have, or zero if there
	// is no such requirement. It is set when an event reports that a pause dropped the queued tick.
	// The next event must then be the pause event, from the same log entry.
	expectedPauseEventIndex uint64
	expectedTickCounts      job.TickCounts
	expectedHistory         []tickEvent // oldest first

	jobByFiredTick map[job.Time]job.ID
	// openJobs holds the schedule's unfinished jobs, including manually triggered jobs.
	// lastJobEndedAt is the time at which a job last finished.
	openJobs       map[job.ID]bool
	lastJobEndedAt job.Time
}

// applyDecision checks that event t continues where the previous tick event ended, with no tick
// skipped or recorded twice. It then advances nextUndecidedTick past the ticks that t covers.
func (r *tickReplay) applyDecision(t tickEvent) {
	counted := r.unresolvedTimesChangeAt
	r.unresolvedTimesChangeAt = 0
	switch {
	case t.firstPlannedAt < r.nextUndecidedTick:
		r.reportViolation("%s: the ticks up to %s were already recorded", t.description, r.nextUndecidedTick-tickInterval)
		return
	case counted != 0 && t.firstPlannedAt <= floorToTick(counted)+tickInterval:
	case t.firstPlannedAt > r.nextUndecidedTick:
		r.reportViolation("%s: the ticks starting at %s have no event", t.description, r.nextUndecidedTick)
	}
	if n := int64((t.lastPlannedAt-t.firstPlannedAt)/tickInterval) + 1; n != t.tickCount && (!t.countIsLowerBound || n < t.tickCount) {
		r.reportViolation("%s: got a count of %d ticks, want %d", t.description, t.tickCount, n)
	}
	r.nextUndecidedTick = t.lastPlannedAt + tickInterval
}

// applyFired applies an event for a tick that created a job.
func (r *tickReplay) applyFired(t tickEvent) {
	if before, ok := r.jobByFiredTick[t.firstPlannedAt]; ok {
		r.reportViolation("%s created job %d, but the same tick already created job %d", t.description, t.job, before)
	}
	r.jobByFiredTick[t.firstPlannedAt] = t.job
	r.expectedTickCounts.Fired++
	if t.firstPlannedAt == r.queuedTick && r.queuedTick != 0 {
		r.queuedTick = 0
	} else {
		r.applyDecision(t)
	}
	if r.paused {
		r.reportViolation("%s created job %d while the schedule was paused", t.description, t.job)
	}
	if t.firstPlannedAt <= r.lastResumedAt {
		r.reportViolation("%s created job %d for a tick within the pause that ended at %s", t.description, t.job, r.lastResumedAt)
	}
	if t.firstPlannedAt > t.recordedAt {
		r.reportViolation("%s created job %d at %s, before the planned time", t.description, t.job, t.recordedAt)
	}
	if r.schedule.overlap != job.OverlapAllow && len(r.openJobs) > 0 {
		r.reportViolation("%s created job %d while jobs %v were unfinished, but the overlap policy is %s", t.description, t.job, keysOf(r.openJobs), r.schedule.overlap)
	}
	r.openJobs[t.job] = true
}

func keysOf(m map[job.ID]bool) (out []job.ID) {
	for id := range m {
		out = append(out, id)
	}
	return out
}

// applyNotFired applies an event for ticks that created no job.
func (r *tickReplay) applyNotFired(t tickEvent) {
	if t.firstPlannedAt == r.queuedTick && r.queuedTick != 0 {
		r.queuedTick = 0
		if t.action == job.TickPaused {
			r.expectedTickCounts.Paused++
			r.expectedPauseEventIndex = t.logIndex
			return
		}
	} else {
		r.applyDecision(t)
	}
	late := t.recordedAt
	switch c := r.schedule.catchUp; t.action {
	case job.TickMissed:
		r.expectedTickCounts.Missed += t.tickCount
		newer := 1 // the number of later ticks that must also be due before a tick may be recorded as missed
		if c.Policy == job.CatchUpAll {
			newer = c.Max
		}
		if t.lastPlannedAt+job.Time(newer)*tickInterval > late {
			r.reportViolation("%s: ticks were recorded as missed at %s, too early for catch_up policy %s", t.description, t.recordedAt, c.Policy)
		}
	case job.TickSkipped:
		r.expectedTickCounts.Skipped += t.tickCount
		switch {
		case r.schedule.overlap == job.OverlapAllow:
			r.reportViolation("%s: a tick was skipped although the overlap policy is allow", t.description)
		case len(r.openJobs) == 0 && r.lastJobEndedAt+maxDecisionDelay < t.firstPlannedAt:
			r.reportViolation("%s: a tick was skipped although the last job finished at %s", t.description, r.lastJobEndedAt)
		}
	case job.TickPaused:
		r.expectedTickCounts.Paused += t.tickCount
		if !r.paused && t.lastPlannedAt > r.lastResumedAt {
			r.reportViolation("%s: a tick was recorded as paused although the last pause ended at %s", t.description, r.lastResumedAt)
		}
	case job.TickChanged:
		if r.schedule.periodicAction != actionReplace {
			r.reportViolation("%s: the schedule was never changed", t.description)
		}
		r.unresolvedTimesChangeAt = t.recordedAt
	default:
		r.reportViolation("%s: unexpected action for a tick without a job", t.description)
	}
}

// floorToTick returns the latest planned time at or before t.
func floorToTick(t job.Time) job.Time { return t - t%tickInterval }

// applyEvent applies one of the schedule's events.
func (r *tickReplay) applyEvent(ev job.Event) {
	if r.expectedPauseEventIndex != 0 && (ev.Type != job.SchedulePaused || ev.ID.Index != r.expectedPauseEventIndex) {
		r.reportViolation("log entry %d dropped the queued tick because of a pause, but did not pause the schedule", r.expectedPauseEventIndex)
	}
	r.expectedPauseEventIndex = 0
	switch ev.Type {
	case job.SchedulePaused:
		r.paused, r.pausedUntil = true, 0
		if until, err := time.Parse(time.RFC3339, ev.Detail); err == nil {
			r.pausedUntil = max(job.TimeOf(until), r.lastResumedAt)
		}
		return
	case job.ScheduleResumed:
		r.paused, r.lastResumedAt = false, min(ev.Time, cmp.Or(r.pausedUntil, ev.Time))
		return
	default:
	}
	t, err := parseTickEvent(ev)
	if err != nil {
		r.reportViolation("%v", err)
		return
	}
	r.expectedHistory = append(r.expectedHistory, t)
	switch {
	case ev.Type == job.ScheduleFired && t.firstPlannedAt == 0: // manually triggered
		r.openJobs[t.job] = true
	case ev.Type == job.ScheduleFired:
		r.applyFired(t)
	case ev.Type == job.ScheduleQueued:
		r.applyDecision(t)
		if r.queuedTick != 0 {
			r.reportViolation("%s: the tick at %s was already queued", t.description, r.queuedTick)
		}
		r.queuedTick = t.firstPlannedAt
	default:
		r.applyNotFired(t)
	}
}

// tickSummary summarizes the events that checkTicks replayed.
type tickSummary struct {
	counts        job.TickCounts
	originByJobID map[job.ID]*tickJobOrigin
	pauseCount    int
}

// checkTicks replays and checks the schedule events in the feed (invariant 8).
func checkTicks(events []job.Event, instances []*scheduleInstance, l *violationLog) tickSummary {
	instancesByName := map[string][]*scheduleInstance{}
	for _, i := range instances {
		instancesByName[i.name] = append(instancesByName[i.name], i)
	}
	seen := tickSummary{originByJobID: map[job.ID]*tickJobOrigin{}}
	var all []*tickReplay
	now, owner := map[string]*tickReplay{}, map[job.ID]*tickReplay{}
	for _, ev := range events {
		switch {
		case ev.Type == job.ScheduleSet && ev.Detail == "created":
			if now[ev.Subject.Name] != nil || len(instancesByName[ev.Subject.Name]) == 0 {
				l.add(8, "event %s: unexpected creation of schedule %s", ev.ID, ev.Subject.Name)
				continue
			}
			i := instancesByName[ev.Subject.Name][0]
			instancesByName[ev.Subject.Name] = instancesByName[ev.Subject.Name][1:]
			now[i.name] = newTickReplay(i, l)
			all = append(all, now[i.name])
		case ev.Subject.Kind == job.KindSchedule:
			r := now[ev.Subject.Name]
			switch {
			case r == nil:
				l.add(8, "event %s %s (%s): schedule %s does not exist", ev.ID, ev.Type, ev.Detail, ev.Subject.Name)
				continue
			case ev.Type == job.ScheduleDeleted:
				delete(now, ev.Subject.Name)
				continue
			case ev.Type == job.ScheduleSet:
				continue
			case ev.Type == job.SchedulePaused:
				seen.pauseCount++
			}
			r.applyEvent(ev)
			if ev.Type == job.ScheduleFired {
				owner[ev.Job] = r
				o := &tickJobOrigin{schedule: ev.Subject.Name}
				_ = o.plannedAt.UnmarshalText([]byte(ev.Detail)) // ignore the error, because applyEvent has already reported it
				seen.originByJobID[ev.Job] = o
			}
		case ev.EndsJob() && owner[ev.Job] != nil:
			r := owner[ev.Job]
			delete(r.openJobs, ev.Job)
			r.lastJobEndedAt = ev.Time
		case ev.Type == job.JobDeleted && seen.originByJobID[ev.Job] != nil:
			seen.originByJobID[ev.Job].deleted = true
		}
	}
	for name, left := range instancesByName {
		if len(left) > 0 {
			l.add(8, "%d schedules named %s were created but are not in the event feed", len(left), name)
		}
	}
	for _, r := range all {
		r.checkFinalState()
		seen.counts.Fired += r.expectedTickCounts.Fired
		seen.counts.Missed += r.expectedTickCounts.Missed
		seen.counts.Skipped += r.expectedTickCounts.Skipped
		seen.counts.Paused += r.expectedTickCounts.Paused
	}
	return seen
}

func newTickReplay(i *scheduleInstance, l *violationLog) *tickReplay {
	return &tickReplay{
		schedule: i, nextUndecidedTick: i.intervalAnchor + tickInterval,
		jobByFiredTick: map[job.Time]job.ID{}, openJobs: map[job.ID]bool{},
		reportViolation: func(format string, args ...any) {
			l.add(8, "schedule %s (%d): %s", i.name, i.id, fmt.Sprintf(format, args...))
		},
	}
}

// checkFinalState compares the replayed state with the schedule's actual state and tick history,
// which were read at the end of the test.
func (r *tickReplay) checkFinalState() {
	instance := r.schedule
	if instance.finalState == nil {
		return
	}
	if instance.finalState.ID != instance.id {
		r.reportViolation("the schedule's ID changed to %d", instance.finalState.ID)
	}
	if instance.finalState.Ticks != r.expectedTickCounts {
		r.reportViolation("the tick counts are %+v, but the event feed has %+v", instance.finalState.Ticks, r.expectedTickCounts)
	}
	if instance.finalState.Queued != r.queuedTick {
		r.reportViolation("the queued tick is %q, but the event feed has %q", instance.finalState.Queued, r.queuedTick)
	}
	if last := r.nextUndecidedTick - tickInterval; instance.finalStateReadAt.Sub(last) > maxUndecidedAge {
		r.reportViolation("at %s, no tick after %s had been recorded", instance.finalStateReadAt, last)
	}
	n := min(len(instance.finalTickHistory), len(r.expectedHistory))
	if len(instance.finalTickHistory) != min(len(r.expectedHistory), job.MaxTicksKept) {
		r.reportViolation("the tick history has %d entries, but the event feed has %d", len(instance.finalTickHistory), len(r.expectedHistory))
	}
	for i := range n {
		if tick, t := instance.finalTickHistory[i], r.expectedHistory[len(r.expectedHistory)-1-i]; !historyTickMatchesEvent(&tick.Tick, t) {
			r.reportViolation("the tick history has %+v, but the event feed has %s", tick.Tick, t.description)
			return
		}
	}
}

func historyTickMatchesEvent(tick *job.Tick, t tickEvent) bool {
	if tick.Job != t.job || t.job != 0 && t.firstPlannedAt == 0 {
		return tick.Job == t.job && tick.Action == job.TickManual
	}
	to, action := cmp.Or(tick.Through, tick.Planned), tick.Action
	if action == job.TickCaughtUp {
		action = job.TickFired
	}
	return action == t.action && tick.Planned == t.firstPlannedAt && to == t.lastPlannedAt && int64(tick.Count) == t.tickCount && tick.CountIsLowerBound == t.countIsLowerBound && tick.At == t.recordedAt
}
