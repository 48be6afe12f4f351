//go:build linux

package chaos

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"

	"github.com/orrery-io/orrery/api/job"
)

// maxUndecidedAge is how long before the end of the run the newest decision of a
// schedule may lie.
const maxUndecidedAge = 5 * job.Second

// tickEvent is what an event says of planned times: the first and the last one, and
// how many there are.
type tickEvent struct {
	action      job.TickAction
	from, to    job.Time
	count       int64
	atLeast     bool // nobody counted further
	job         job.ID
	at          job.Time
	logIndex    uint64 // of the log
	description string
}

var tickDetailPattern = regexp.MustCompile(`^(\w+) (\S+?)(?: to (\S+?))?(?:, (at least )?(\d+) ticks?)?(?:: .*)?$`)

// parseTickEvent parses the detail of a schedule event. firstPlannedAt is zero for a manual run.
func parseTickEvent(ev job.Event) (t tickEvent, err error) {
	t = tickEvent{count: 1, job: ev.Job, at: ev.Time, logIndex: ev.ID.Index, description: fmt.Sprintf("event %s %s (%s)", ev.ID, ev.Type, ev.Detail)}
	if ev.Type == job.ScheduleFired {
		t.action = job.TickFired
		err = t.from.UnmarshalText([]byte(ev.Detail))
		t.to = t.from
		return t, err
	}
	m := tickDetailPattern.FindStringSubmatch(ev.Detail)
	if m == nil {
		return t, fmt.Errorf("%s can't be read", t.description)
	}
	if err := t.action.UnmarshalText([]byte(m[1])); err != nil {
		return t, err
	}
	if err := t.from.UnmarshalText([]byte(m[2])); err != nil {
		return t, err
	}
	if t.to = t.from; m[3] != "" {
		if err := t.to.UnmarshalText([]byte(m[3])); err != nil {
			return t, err
		}
	}
	if t.atLeast = m[4] != ""; m[5] != "" {
		t.count, err = strconv.ParseInt(m[5], 10, 64)
	}
	return t, err
}

// tickReplay follows one life of a schedule through the feed.
type tickReplay struct {
	schedule        *scheduleInstance
	reportViolation func(format string, args ...any)
	clockSlack      func(at job.Time) job.Time
	earliestClock   func(at job.Time) job.Time // the earliest that a clock showed then

	nextUndecided job.Time // the first planned time without a decision
	// unresolvedTimesChangeAt is when the schedule got other times while a tick was due: up to the
	// first tick behind that nothing more need be said. Zero when nothing is open.
	changedAt   job.Time
	queuedTick  job.Time // waits; zero for none
	paused      bool
	pausedUntil job.Time // the end of the newest pause
	// expectedPauseEventIndex is the index of a log entry that dropped the queued tick because of a
	// pause. The next event must be the pause, in the same entry. It is zero if none is expected.
	pauseLogIndex   uint64
	counts          job.TickCounts
	expectedHistory []tickEvent // what the history must say, oldest first

	fired map[job.Time]job.ID
	// openJobs are its jobs that have not ended, also those made by hand; lastJobEndedAt is when
	// one ended last.
	openJobs       map[job.ID]bool
	lastJobEndedAt job.Time
}

// applyDecision takes a decision about planned times that nobody had decided.
func (r *tickReplay) applyDecision(t tickEvent) {
	counted := r.changedAt
	r.changedAt = 0
	switch {
	case t.from < r.nextUndecided:
		r.reportViolation("%s: what is planned up to %s was decided before", t.description, r.nextUndecided-tickInterval)
		return
	case counted != 0 && t.from <= floorToTick(counted+r.clockSlack(counted))+tickInterval:
	case t.from > r.nextUndecided:
		r.reportViolation("%s: nothing was said of what was planned from %s on", t.description, r.nextUndecided)
	}
	if n := int64((t.to-t.from)/tickInterval) + 1; n != t.count && (!t.atLeast || n < t.count) {
		r.reportViolation("%s: it counts %d planned times, and there are %d", t.description, t.count, n)
	}
	r.nextUndecided = t.to + tickInterval
}

// applyFired takes a job that a tick made.
func (r *tickReplay) applyFired(t tickEvent) {
	if before, ok := r.fired[t.from]; ok {
		r.reportViolation("%s made job %d, and job %d was made for the same tick", t.description, t.job, before)
	}
	r.fired[t.from] = t.job
	r.counts.Fired++
	if t.from == r.queuedTick && r.queuedTick != 0 {
		r.queuedTick = 0
	} else {
		r.applyDecision(t)
	}
	if r.paused {
		r.reportViolation("%s made job %d while the schedule is paused", t.description, t.job)
	}
	if t.from <= r.earliestClock(r.pausedUntil) {
		r.reportViolation("%s made job %d for a time of the pause that ended at %s", t.description, t.job, r.pausedUntil)
	}
	if t.from > t.at+r.clockSlack(t.at) {
		r.reportViolation("%s made job %d at %s, before its time", t.description, t.job, t.at)
	}
	if r.schedule.overlap != job.OverlapAllow && len(r.openJobs) > 0 {
		r.reportViolation("%s made job %d while %v were open, and overlap is %s", t.description, t.job, keysOf(r.openJobs), r.schedule.overlap)
	}
	r.openJobs[t.job] = true
}

func keysOf(m map[job.ID]bool) (out []job.ID) {
	for id := range m {
		out = append(out, id)
	}
	return out
}

// applyNotFired takes planned times of which nothing comes.
func (r *tickReplay) applyNotFired(t tickEvent) {
	if t.from == r.queuedTick && r.queuedTick != 0 {
		r.queuedTick = 0
		if t.action == job.TickPaused {
			r.counts.Paused++
			r.pauseLogIndex = t.logIndex
			return
		}
	} else {
		r.applyDecision(t)
	}
	late := t.at + r.clockSlack(t.at)
	switch c := r.schedule.catchUp; t.action {
	case job.TickMissed:
		r.counts.Missed += t.count
		newer := 1 // ticks after it that were due, too, and were chosen
		if c.Policy == job.CatchUpAll {
			newer = c.Max
		}
		if t.to+job.Time(newer)*tickInterval > late {
			r.reportViolation("%s: recorded at %s, and catch_up is %s", t.description, t.at, c.Policy)
		}
	case job.TickSkipped:
		r.counts.Skipped += t.count
		switch {
		case r.schedule.overlap == job.OverlapAllow:
			r.reportViolation("%s, and overlap is allow", t.description)
		case len(r.openJobs) == 0 && r.lastJobEndedAt+maxDecisionDelay+r.clockSlack(t.at) < t.from:
			r.reportViolation("%s, and no job was open, the last one ended at %s", t.description, r.lastJobEndedAt)
		}
	case job.TickPaused:
		r.counts.Paused += t.count
		if !r.paused && t.to > r.pausedUntil {
			r.reportViolation("%s, and the newest pause ended at %s", t.description, r.pausedUntil)
		}
	case job.TickChanged:
		if r.schedule.action != actionReplace {
			r.reportViolation("%s, and nobody changed the schedule", t.description)
		}
		r.changedAt = t.at
	default:
		r.reportViolation("%s is no decision to make no job", t.description)
	}
}

// floorToTick is the newest planned time up to a moment.
func floorToTick(t job.Time) job.Time { return t - t%tickInterval }

// applyEvent takes an event of this life.
func (r *tickReplay) applyEvent(ev job.Event) {
	if r.pauseLogIndex != 0 && (ev.Type != job.SchedulePaused || ev.ID.Index != r.pauseLogIndex) {
		r.reportViolation("entry %d took the tick that waited away for a pause, and none began", r.pauseLogIndex)
	}
	r.pauseLogIndex = 0
	switch ev.Type {
	case job.SchedulePaused:
		r.paused = true
		return
	case job.ScheduleResumed:
		r.paused, r.pausedUntil = false, ev.Time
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
	case ev.Type == job.ScheduleFired && t.from == 0: // by hand
		r.openJobs[t.job] = true
	case ev.Type == job.ScheduleFired:
		r.applyFired(t)
	case ev.Type == job.ScheduleQueued:
		r.applyDecision(t)
		if r.queuedTick != 0 {
			r.reportViolation("%s, and the tick of %s waited already", t.description, r.queuedTick)
		}
		r.queuedTick = t.from
	default:
		r.applyNotFired(t)
	}
}

// tickSummary is what checkTicks has seen.
type tickSummary struct {
	counts job.TickCounts
	jobs   map[job.ID]*scheduledJob
	pauses int
}

// checkTicks replays what the feed says of schedules: invariant 8.
func checkTicks(events []job.Event, instances []*scheduleInstance, jumps []clockJump, f *violationLog) tickSummary {
	instancesByName := map[string][]*scheduleInstance{}
	for _, x := range instances {
		instancesByName[x.name] = append(instancesByName[x.name], x)
	}
	seen := tickSummary{jobs: map[job.ID]*scheduledJob{}}
	var all []*tickReplay
	now, owner := map[string]*tickReplay{}, map[job.ID]*tickReplay{}
	for _, ev := range events {
		switch {
		case ev.Type == job.ScheduleSet && ev.Detail == "created":
			if now[ev.Subject.Name] != nil || len(instancesByName[ev.Subject.Name]) == 0 {
				f.add(8, "event %s: schedule %s was made, and nobody has made one", ev.ID, ev.Subject.Name)
				continue
			}
			x := instancesByName[ev.Subject.Name][0]
			instancesByName[ev.Subject.Name] = instancesByName[ev.Subject.Name][1:]
			now[x.name] = newTickReplay(x, jumps, f)
			all = append(all, now[x.name])
		case ev.Subject.Kind == job.KindSchedule:
			s := now[ev.Subject.Name]
			switch {
			case s == nil:
				f.add(8, "event %s %s (%s): there is no schedule %s", ev.ID, ev.Type, ev.Detail, ev.Subject.Name)
				continue
			case ev.Type == job.ScheduleDeleted:
				delete(now, ev.Subject.Name)
				continue
			case ev.Type == job.ScheduleSet:
				continue
			case ev.Type == job.SchedulePaused:
				seen.pauses++
			}
			s.applyEvent(ev)
			if ev.Type == job.ScheduleFired {
				owner[ev.Job] = s
				m := &scheduledJob{schedule: ev.Subject.Name}
				_ = m.planned.UnmarshalText([]byte(ev.Detail)) // applyEvent has reported any error
				seen.jobs[ev.Job] = m
			}
		case ev.EndsJob() && owner[ev.Job] != nil:
			s := owner[ev.Job]
			delete(s.openJobs, ev.Job)
			s.lastJobEndedAt = ev.Time
		case ev.Type == job.JobDeleted && seen.jobs[ev.Job] != nil:
			seen.jobs[ev.Job].deleted = true
		}
	}
	for name, left := range instancesByName {
		if len(left) > 0 {
			f.add(8, "%d schedules named %s were made, of which the feed says nothing", len(left), name)
		}
	}
	for _, s := range all {
		s.checkFinalState()
		seen.counts.Fired += s.counts.Fired
		seen.counts.Missed += s.counts.Missed
		seen.counts.Skipped += s.counts.Skipped
		seen.counts.Paused += s.counts.Paused
	}
	return seen
}

func newTickReplay(x *scheduleInstance, jumps []clockJump, f *violationLog) *tickReplay {
	return &tickReplay{
		schedule: x, nextUndecided: x.anchor + tickInterval, clockSlack: clockSlackFunc(jumps), earliestClock: earliestClockFunc(jumps),
		fired: map[job.Time]job.ID{}, openJobs: map[job.ID]bool{},
		reportViolation: func(format string, args ...any) {
			f.add(8, "schedule %s (%d): %s", x.name, x.id, fmt.Sprintf(format, args...))
		},
	}
}

// checkFinalState compares what the feed said with the row and the history at the end of the run.
func (r *tickReplay) checkFinalState() {
	x := r.schedule
	if x.finalState == nil {
		return
	}
	if x.finalState.ID != x.id {
		r.reportViolation("its id is %d at the end", x.finalState.ID)
	}
	if x.finalState.Ticks != r.counts {
		r.reportViolation("it counts %+v, and the feed has %+v", x.finalState.Ticks, r.counts)
	}
	if x.finalState.Queued != r.queuedTick {
		r.reportViolation("%q waits, and by the feed %q", x.finalState.Queued, r.queuedTick)
	}
	if last := r.nextUndecided - tickInterval; x.finalStateReadAt.Sub(last) > maxUndecidedAge {
		r.reportViolation("at %s nothing was said of what was planned after %s", x.finalStateReadAt, last)
	}
	n := min(len(x.ticks), len(r.expectedHistory))
	if len(x.ticks) != min(len(r.expectedHistory), job.MaxTicksKept) {
		r.reportViolation("its history has %d entries, and the feed %d", len(x.ticks), len(r.expectedHistory))
	}
	for i := range n {
		if h, t := x.ticks[i], r.expectedHistory[len(r.expectedHistory)-1-i]; !sameTick(&h.Tick, t) {
			r.reportViolation("its history says %+v, and the feed: %s", h.Tick, t.description)
			return
		}
	}
}

// sameTick reports whether an entry of a history says what an event said.
func sameTick(h *job.Tick, t tickEvent) bool {
	if h.Job != t.job || t.job != 0 && t.from == 0 {
		return h.Job == t.job && h.Action == job.TickManual
	}
	to, action := cmp.Or(h.Through, h.Planned), h.Action
	if action == job.TickCaughtUp {
		action = job.TickFired
	}
	return action == t.action && h.Planned == t.from && to == t.to && int64(h.Count) == t.count && h.CountIsLowerBound == t.atLeast && h.At == t.at
}
