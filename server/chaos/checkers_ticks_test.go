//go:build linux

package chaos

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// scheduleEpoch is the creation time of a scripted schedule. Its ticks are planned 1, 2, 3, ...
// seconds later.
const scheduleEpoch = job.Time(1_800_000_000_000)

func plannedAt(n int) job.Time { return scheduleEpoch + job.Time(n)*tickInterval }

// eventsFromScript builds the event feed of one schedule from a comma-separated script. Examples of
// script commands:
//   - "fired 1": tick 1 creates a job.
//   - "missed 2-4 3": ticks 2 to 4 are missed, with a count of 3.
//   - "ended 1": the latest job of tick 1 completes.
//   - "by hand" and "ended by hand": job 99 is triggered manually, or completes.
//   - "at 7": the clock moves to tick 7. Otherwise it is just past the latest tick mentioned.
func eventsFromScript(t *testing.T, name, script string) (events []job.Event) {
	t.Helper()
	now, jobs := scheduleEpoch+500, map[string]job.ID{}
	add := func(typ job.EventType, id job.ID, text string) {
		events = append(events, job.Event{ID: job.EventID{Index: uint64(len(events)) + 1}, Time: now, Type: typ, Subject: job.Subject{Kind: typ.Kind(), Name: name}, Job: id, Detail: text})
	}
	number := func(s string) int {
		n, err := strconv.Atoi(s)
		if err != nil {
			t.Fatalf("%s: %v", script, err)
		}
		return n
	}
	for line := range strings.SplitSeq("create, "+script, ", ") {
		word, rest, _ := strings.Cut(line, " ")
		switch {
		case word == "create":
			add(job.ScheduleSet, 0, "created")
		case word == "change":
			add(job.ScheduleSet, 0, "changed")
		case word == "delete":
			add(job.ScheduleDeleted, 0, "")
		case word == "pause":
			add(job.SchedulePaused, 0, "")
		case word == "resume":
			add(job.ScheduleResumed, 0, "")
		case word == "by":
			add(job.ScheduleFired, 99, "")
			jobs["by hand"] = 99
		case word == "ended":
			add(job.JobCompleted, jobs[rest], "")
		case word == "removed":
			add(job.JobDeleted, jobs[rest], "")
		case word == "at":
			now = plannedAt(number(rest)) + 10
		case word == "fired":
			now = max(now+10, plannedAt(number(rest))+10)
			jobs[rest] = job.ID(100 + len(events))
			add(job.ScheduleFired, jobs[rest], plannedAt(number(rest)).String())
		case word == "early":
			add(job.ScheduleFired, 1, plannedAt(number(rest)).String())
		default:
			span, count, _ := strings.Cut(rest, " ")
			from, to, isRange := strings.Cut(span, "-")
			text := word + " " + plannedAt(number(from)).String()
			now = max(now, plannedAt(number(from))+10)
			if isRange {
				text += " to " + plannedAt(number(to)).String()
				now = max(now, plannedAt(number(to))+10)
			}
			if n, more := strings.CutSuffix(count, "+"); more {
				text += ", at least " + n + " ticks"
			} else if count != "" {
				text += ", " + count + " ticks"
			}
			typ := job.ScheduleSkipped
			if word == "queued" {
				typ = job.ScheduleQueued
			}
			add(typ, 0, text+": because")
		}
	}
	return events
}

func TestCheckTicks(t *testing.T) {
	last := scheduleCase{name: "s"}
	none := scheduleCase{name: "s", catchUp: job.CatchUp{Policy: job.CatchUpNone}}
	all := scheduleCase{name: "s", catchUp: job.CatchUp{Policy: job.CatchUpAll, Max: 3}}
	skip := scheduleCase{name: "s", overlap: job.OverlapSkip}
	queue := scheduleCase{name: "s", overlap: job.OverlapQueueOne}
	cancel := scheduleCase{name: "s", overlap: job.OverlapCancelRunning}
	replaced := scheduleCase{name: "s", periodicAction: actionReplace}
	tests := []struct {
		name   string
		of     scheduleCase
		script string
		want   string
	}{
		{"each tick creates one job", last, "fired 1, fired 2, fired 3, ended 1", ""},
		{"tick fired twice", last, "fired 1, fired 2, fired 2", "8 8"},
		{"tick fired and then missed", last, "fired 1, fired 2, at 3, missed 2, fired 3", "8"},
		{"tick missed and then fired", last, "fired 1, at 4, missed 2-3 2, fired 3", "8"},
		{"unreported gap", last, "fired 1, fired 3", "8"},
		{"unreported gap at the start", last, "fired 2", "8"},
		{"reported gap", last, "fired 1, at 4, missed 2-3 2, fired 4", ""},
		{"partly reported gap", last, "fired 1, at 4, missed 2, fired 4", "8"},
		{"wrong count of missed ticks", last, "fired 1, at 5, missed 2-4 2, fired 5", "8"},
		{"count is a lower bound", last, "fired 1, at 9, missed 2-8 4+, fired 9", ""},
		{"lower bound is too high", last, "fired 1, at 9, missed 2-8 9+, fired 9", "8"},
		{"tick fired early", last, "fired 1, early 2", "8"},

		{"catch_up last misses the newest tick", last, "fired 1, missed 2-3 2", "8"},
		{"catch_up none misses late ticks", none, "fired 1, at 90, missed 2-88 87", ""},
		{"catch_up none misses a tick that is on time", none, "fired 1, missed 2", "8"},
		{"catch_up all fires every tick", all, "fired 1, at 4, fired 2, fired 3, fired 4", ""},
		{"catch_up all misses a tick", all, "fired 1, at 3, missed 2, fired 3", "8"},
		{"catch_up all misses ticks beyond its maximum", all, "fired 1, at 7, missed 2-4 3, fired 5, fired 6, fired 7", ""},
		{"catch_up all misses too many ticks", all, "fired 1, at 7, missed 2-5 4, fired 6, fired 7", "8"},

		{"overlap skip skips ticks until the job finishes", skip, "fired 1, skipped 2, at 3, ended 1, fired 3", ""},
		{"overlap skip with two unfinished jobs", skip, "fired 1, fired 2", "8"},
		{"overlap skip fires during a manual job", skip, "fired 1, ended 1, by hand, fired 2", "8"},
		{"overlap skip allows a manual job during a tick's job", skip, "fired 1, by hand, ended 1, ended by hand, fired 2", ""},
		{"tick skipped long after the last job finished", skip, "fired 1, ended 1, skipped 2, skipped 3, skipped 4, skipped 5, skipped 6, skipped 7", "8"},
		{"tick skipped although overlap is allowed", last, "fired 1, skipped 2", "8"},
		{"queue_one fires when the job finishes", queue, "fired 1, queued 2, skipped 3, ended 1, fired 2, ended 2, fired 4", ""},
		{"queue_one with two unfinished jobs", queue, "fired 1, queued 2, fired 2", "8"},
		{"queued tick needs no second event", queue, "fired 1, queued 2, ended 1, fired 3", ""},
		{"two queued ticks", queue, "fired 1, queued 2, queued 3", "8"},
		{"cancel_running replaces the queued tick", cancel, "fired 1, queued 2, skipped 2, queued 3, ended 1, fired 3", ""},
		{"cancel_running with two unfinished jobs", cancel, "fired 1, queued 2, fired 2", "8"},

		{"pause", last, "fired 1, pause, at 4, resume, paused 2-4 3, fired 5", ""},
		{"tick fired during a pause", last, "fired 1, pause, fired 2, at 4, resume, paused 3-4 2", "8"},
		{"paused tick fired after resuming", last, "fired 1, pause, at 4, resume, fired 2, paused 3-4 2, fired 5", "8"},
		{"paused ticks not reported", last, "fired 1, pause, at 4, resume, fired 5", "8"},
		{"ticks after resuming reported as paused", last, "fired 1, pause, at 4, resume, paused 2-6 5", "8"},
		{"queued tick dropped before the pause's log entry", queue, "fired 1, queued 2, paused 2, pause", "8"},
		{"queued tick dropped without a pause", queue, "fired 1, queued 2, paused 2, fired 3", "8 8"},

		{"timing changed", replaced, "fired 1, at 3, changed 2 1+, change, fired 4", ""},
		{"timing changed and too many ticks omitted", replaced, "fired 1, at 3, changed 2 1+, change, fired 5", "8"},
		{"unexpected timing change", last, "fired 1, changed 2 1+", "8"},
		{"schedule created twice", last, "fired 1, create", "8"},
		{"deleted schedule fires", last, "fired 1, delete, fired 2", "8"},
		{"unparsable event", last, "fired 1, vanished 2", "8"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			events := eventsFromScript(t, "s", tt.script)
			instances := []*scheduleInstance{{scheduleCase: tt.of, id: 7, intervalAnchor: scheduleEpoch}}
			if got := violatedInvariants(func(l *violationLog) { checkTicks(events, instances, l) }); got != tt.want {
				t.Errorf("got violations %q, want %q", got, tt.want)
			}
		})
	}
}

func TestCheckTicksOfRecreatedSchedule(t *testing.T) {
	of := scheduleCase{name: "s", periodicAction: actionRecreate}
	instances := []*scheduleInstance{{scheduleCase: of, id: 7, intervalAnchor: scheduleEpoch}, {scheduleCase: of, id: 9, intervalAnchor: plannedAt(3)}}
	tests := []struct {
		name, script string
		want         string
	}{
		{"new schedule starts at its own first tick", "fired 1, delete, at 3, create, fired 4", ""},
		{"new schedule fires a tick of the old schedule", "fired 1, delete, at 3, create, fired 2, fired 4", "8"},
		{"new schedule is never created", "fired 1, fired 2, delete", "8"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if got := violatedInvariants(func(l *violationLog) { checkTicks(eventsFromScript(t, "s", tt.script), instances, l) }); got != tt.want {
				t.Errorf("got violations %q, want %q", got, tt.want)
			}
		})
	}
}

func TestCheckTicksFinalState(t *testing.T) {
	// Each test case starts from a final state that matches this script, and may then modify that
	// state.
	const script = "fired 1, queued 2, skipped 3, ended 1, fired 2, queued 4, at 6, skipped 5"
	tests := []struct {
		name   string
		change func(i *scheduleInstance)
		want   string
	}{
		{"matches the event feed", func(*scheduleInstance) {}, ""},
		{"wrong counter", func(i *scheduleInstance) { i.finalState.Ticks.Skipped = 1 }, "8"},
		{"wrong queued tick", func(i *scheduleInstance) { i.finalState.Queued = plannedAt(5) }, "8"},
		{"wrong schedule ID", func(i *scheduleInstance) { i.finalState.ID = 8 }, "8"},
		{"no recent tick", func(i *scheduleInstance) { i.finalStateReadAt = plannedAt(11) }, "8"},
		{"missing history entry", func(i *scheduleInstance) { i.finalTickHistory = i.finalTickHistory[1:] }, "8 8"},
		{"history entry with the wrong action", func(i *scheduleInstance) { i.finalTickHistory[0].Action = job.TickMissed }, "8"},
		{"history entry with the wrong job", func(i *scheduleInstance) { i.finalTickHistory[len(i.finalTickHistory)-1].Job++ }, "8"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			events := eventsFromScript(t, "s", script)
			row := &api.Schedule{Schedule: job.Schedule{ID: 7, Queued: plannedAt(4), Ticks: job.TickCounts{Fired: 2, Skipped: 2}}}
			i := &scheduleInstance{scheduleCase: scheduleCase{name: "s", overlap: job.OverlapQueueOne}, id: 7, intervalAnchor: scheduleEpoch, finalState: row, finalStateReadAt: plannedAt(7)}
			for _, ev := range events {
				if ev.Subject.Kind != job.KindSchedule || ev.Type == job.ScheduleSet {
					continue
				}
				te, err := parseTickEvent(ev)
				if err != nil {
					t.Fatal(err)
				}
				i.finalTickHistory = append([]*api.Tick{{Tick: job.Tick{Planned: te.firstPlannedAt, Count: 1, At: ev.Time, Action: te.action, Job: ev.Job}}}, i.finalTickHistory...)
			}
			tt.change(i)
			if got := violatedInvariants(func(l *violationLog) { checkTicks(events, []*scheduleInstance{i}, l) }); got != tt.want {
				t.Errorf("got violations %q, want %q", got, tt.want)
			}
		})
	}
}

func TestCheckTickJobs(t *testing.T) {
	scheduledJobs := map[job.ID]*tickJobOrigin{1: {schedule: "s", plannedAt: plannedAt(1)}, 2: {schedule: "s"}, 3: {schedule: "s", plannedAt: plannedAt(2), deleted: true}}
	of := func(id job.ID, planned job.Time) *job.Job {
		return &job.Job{ID: id, Schedule: "s", Tick: planned}
	}
	done := func(j *job.Job, token string) *job.Job {
		j.State, j.Result = job.Completed, job.JSON(fmt.Sprintf(`{"token":%q}`, token))
		return j
	}
	tests := []struct {
		name string
		jobs []*job.Job
		want string
	}{
		{"only the deleted job is absent", []*job.Job{of(1, plannedAt(1)), of(2, 0)}, ""},
		{"completed jobs", []*job.Job{done(of(1, plannedAt(1)), "s "+plannedAt(1).String()), done(of(2, 0), "s ")}, ""},
		{"agent received the wrong tick", []*job.Job{done(of(1, plannedAt(1)), "s "+plannedAt(2).String()), of(2, 0)}, "8"},
		{"missing job", []*job.Job{of(2, 0)}, "8"},
		{"job with the wrong tick", []*job.Job{of(1, plannedAt(5)), of(2, 0)}, "8"},
		{"job that is not in the event feed", []*job.Job{of(1, plannedAt(1)), of(2, 0), of(9, plannedAt(1))}, "8"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if got := violatedInvariants(func(l *violationLog) { checkTickJobs("n1", tt.jobs, scheduledJobs, l) }); got != tt.want {
				t.Errorf("got violations %q, want %q", got, tt.want)
			}
		})
	}
}

// The event details in this test must use the same format as those that the state machine writes.
func TestParseTickEvent(t *testing.T) {
	span := plannedAt(2).String() + " to " + plannedAt(9).String()
	tests := []struct {
		typ    job.EventType
		detail string
		want   string
	}{
		{job.ScheduleFired, plannedAt(2).String(), "fired 2-2 1"},
		{job.ScheduleFired, "", "fired by hand"},
		{job.ScheduleSkipped, "missed " + span + ", 8 ticks: too late for the catch-up policy", "missed 2-9 8"},
		{job.ScheduleSkipped, "paused " + span + ", at least 4 ticks", "paused 2-9 4+"},
		{job.ScheduleSkipped, "changed " + plannedAt(2).String() + ", at least 1 tick: the schedule's timing changed before the tick fired", "changed 2-2 1+"},
		{job.ScheduleQueued, "queued " + plannedAt(2).String() + ": waiting for job 7: still running", "queued 2-2 1"},
		{job.ScheduleSkipped, "missed", "error"},
		{job.ScheduleSkipped, "missed soon", "error"},
	}
	for _, tt := range tests {
		te, err := parseTickEvent(job.Event{Type: tt.typ, Detail: tt.detail})
		got := "error"
		switch {
		case err != nil:
		case te.firstPlannedAt == 0:
			got = te.action.String() + " by hand"
		default:
			got = fmt.Sprintf("%s %d-%d %d", te.action, (te.firstPlannedAt-scheduleEpoch)/tickInterval, (te.lastPlannedAt-scheduleEpoch)/tickInterval, te.tickCount)
			if te.countIsLowerBound {
				got += "+"
			}
		}
		if got != tt.want {
			t.Errorf("%s %q: got %s, want %s", tt.typ, tt.detail, got, tt.want)
		}
	}
}
