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

// parseTickEvent reads the detail of a schedule's event. The zero from is a job by hand.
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
	// changedAt is when the schedule got other times while a tick was due: up to the
	// first tick behind that nothing more need be said. Zero when nothing is open.
	changedAt   job.Time
	queuedTick  job.Time // waits; zero for none
	paused      bool
	pausedUntil job.Time // the end of the newest pause
	// pauseLogIndex is the log entry that took away the tick that waited, because it pauses
	// the schedule; zero when nothing is open.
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
func (s *tickReplay) applyDecision(t tickEvent) {
	counted := s.changedAt
	s.changedAt = 0
	switch {
	case t.from < s.nextUndecided:
		s.reportViolation("%s: what is planned up to %s was decided before", t.description, s.nextUndecided-tickInterval)
		return
	case counted != 0 && t.from <= floorToTick(counted+s.clockSlack(counted))+tickInterval:
	case t.from > s.nextUndecided:
		s.reportViolation("%s: nothing was said of what was planned from %s on", t.description, s.nextUndecided)
	}
	if n := int64((t.to-t.from)/tickInterval) + 1; n != t.count && (!t.atLeast || n < t.count) {
		s.reportViolation("%s: it counts %d planned times, and there are %d", t.description, t.count, n)
	}
	s.nextUndecided = t.to + tickInterval
}

// applyFired takes a job that a tick made.
func (s *tickReplay) applyFired(t tickEvent) {
	if before, ok := s.fired[t.from]; ok {
		s.reportViolation("%s made job %d, and job %d was made for the same tick", t.description, t.job, before)
	}
	s.fired[t.from] = t.job
	s.counts.Fired++
	if t.from == s.queuedTick && s.queuedTick != 0 {
		s.queuedTick = 0
	} else {
		s.applyDecision(t)
	}
	if s.paused {
		s.reportViolation("%s made job %d while the schedule is paused", t.description, t.job)
	}
	if t.from <= s.earliestClock(s.pausedUntil) {
		s.reportViolation("%s made job %d for a time of the pause that ended at %s", t.description, t.job, s.pausedUntil)
	}
	if t.from > t.at+s.clockSlack(t.at) {
		s.reportViolation("%s made job %d at %s, before its time", t.description, t.job, t.at)
	}
	if s.schedule.overlap != job.OverlapAllow && len(s.openJobs) > 0 {
		s.reportViolation("%s made job %d while %v were open, and overlap is %s", t.description, t.job, keysOf(s.openJobs), s.schedule.overlap)
	}
	s.openJobs[t.job] = true
}

func keysOf(m map[job.ID]bool) (out []job.ID) {
	for id := range m {
		out = append(out, id)
	}
	return out
}

// applyNotFired takes planned times of which nothing comes.
func (s *tickReplay) applyNotFired(t tickEvent) {
	if t.from == s.queuedTick && s.queuedTick != 0 {
		s.queuedTick = 0
		if t.action == job.TickPaused {
			s.counts.Paused++
			s.pauseLogIndex = t.logIndex
			return
		}
	} else {
		s.applyDecision(t)
	}
	late := t.at + s.clockSlack(t.at)
	switch c := s.schedule.catchUp; t.action {
	case job.TickMissed:
		s.counts.Missed += t.count
		newer := 1 // ticks after it that were due, too, and were chosen
		if c.Policy == job.CatchUpAll {
			newer = c.Max
		}
		if t.to+job.Time(newer)*tickInterval > late {
			s.reportViolation("%s: recorded at %s, and catch_up is %s", t.description, t.at, c.Policy)
		}
	case job.TickSkipped:
		s.counts.Skipped += t.count
		switch {
		case s.schedule.overlap == job.OverlapAllow:
			s.reportViolation("%s, and overlap is allow", t.description)
		case len(s.openJobs) == 0 && s.lastJobEndedAt+maxDecisionDelay+s.clockSlack(t.at) < t.from:
			s.reportViolation("%s, and no job was open, the last one ended at %s", t.description, s.lastJobEndedAt)
		}
	case job.TickPaused:
		s.counts.Paused += t.count
		if !s.paused && t.to > s.pausedUntil {
			s.reportViolation("%s, and the newest pause ended at %s", t.description, s.pausedUntil)
		}
	case job.TickChanged:
		if s.schedule.action != actionReplace {
			s.reportViolation("%s, and nobody changed the schedule", t.description)
		}
		s.changedAt = t.at
	default:
		s.reportViolation("%s is no decision to make no job", t.description)
	}
}

// floorToTick is the newest planned time up to a moment.
func floorToTick(t job.Time) job.Time { return t - t%tickInterval }

// applyEvent takes an event of this life.
func (s *tickReplay) applyEvent(ev job.Event) {
	if s.pauseLogIndex != 0 && (ev.Type != job.SchedulePaused || ev.ID.Index != s.pauseLogIndex) {
		s.reportViolation("entry %d took the tick that waited away for a pause, and none began", s.pauseLogIndex)
	}
	s.pauseLogIndex = 0
	switch ev.Type {
	case job.SchedulePaused:
		s.paused = true
		return
	case job.ScheduleResumed:
		s.paused, s.pausedUntil = false, ev.Time
		return
	default:
	}
	t, err := parseTickEvent(ev)
	if err != nil {
		s.reportViolation("%v", err)
		return
	}
	s.expectedHistory = append(s.expectedHistory, t)
	switch {
	case ev.Type == job.ScheduleFired && t.from == 0: // by hand
		s.openJobs[t.job] = true
	case ev.Type == job.ScheduleFired:
		s.applyFired(t)
	case ev.Type == job.ScheduleQueued:
		s.applyDecision(t)
		if s.queuedTick != 0 {
			s.reportViolation("%s, and the tick of %s waited already", t.description, s.queuedTick)
		}
		s.queuedTick = t.from
	default:
		s.applyNotFired(t)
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
				_ = m.planned.UnmarshalText([]byte(ev.Detail)) // take has complained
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
func (s *tickReplay) checkFinalState() {
	x := s.schedule
	if x.finalState == nil {
		return
	}
	if x.finalState.ID != x.id {
		s.reportViolation("its id is %d at the end", x.finalState.ID)
	}
	if x.finalState.Ticks != s.counts {
		s.reportViolation("it counts %+v, and the feed has %+v", x.finalState.Ticks, s.counts)
	}
	if x.finalState.Queued != s.queuedTick {
		s.reportViolation("%q waits, and by the feed %q", x.finalState.Queued, s.queuedTick)
	}
	if last := s.nextUndecided - tickInterval; x.finalStateReadAt.Sub(last) > maxUndecidedAge {
		s.reportViolation("at %s nothing was said of what was planned after %s", x.finalStateReadAt, last)
	}
	n := min(len(x.ticks), len(s.expectedHistory))
	if len(x.ticks) != min(len(s.expectedHistory), job.MaxTicksKept) {
		s.reportViolation("its history has %d entries, and the feed %d", len(x.ticks), len(s.expectedHistory))
	}
	for i := range n {
		if h, t := x.ticks[i], s.expectedHistory[len(s.expectedHistory)-1-i]; !sameTick(&h.Tick, t) {
			s.reportViolation("its history says %+v, and the feed: %s", h.Tick, t.description)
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
	return action == t.action && h.Planned == t.from && to == t.to && int64(h.Count) == t.count && h.AtLeast == t.atLeast && h.At == t.at
}
