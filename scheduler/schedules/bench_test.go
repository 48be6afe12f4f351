package schedules

import (
	"fmt"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/fsmtest"
	"github.com/orrery-io/orrery/internal/due"
	"github.com/orrery-io/orrery/internal/model"
)

// newTermWithSchedules creates n schedules that fire once a minute, and returns a leaderTerm for
// them and their start time. The term's loops are not running, so the benchmark must call its
// methods directly.
func newTermWithSchedules(b *testing.B, n int) (t *leaderTerm, start job.Time) {
	b.Helper()
	l, stop := fsmtest.Open(b, b.TempDir())
	b.Cleanup(stop)
	start = job.TimeOf(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC))
	payload := job.JSON(fmt.Sprintf(`{"text":"%0190d"}`, 1))
	commands := make([]command.Command, 0, 1000)
	for i := range n {
		s := model.ScheduleSpec{
			Expressions: []string{"* * * * *"}, Timezone: "Europe/Berlin",
			Template: model.Template{Spec: normalizedWorkJobSpec(model.Spec{Payload: payload})},
		}
		model.NormalizeScheduleSpec(&s)
		commands = append(commands, &command.SetSchedule{
			Name: fmt.Sprint("schedule-", i), Spec: s, IntervalAnchor: start, TickCursor: start, NextTickAt: start.Add(job.Minute),
		})
		if len(commands) == cap(commands) || i == n-1 {
			l.MustApply(commands...)
			commands = commands[:0]
		}
	}
	return New(Config{Machine: l.Machine, Propose: l.Propose}).newTerm(1), start
}

// BenchmarkTicks measures deciding, proposing and applying the ticks of 10,000 schedules that fire
// in the same minute. It excludes Raft and its disk writes.
func BenchmarkTicks(b *testing.B) {
	const n = 10_000
	t, at := newTermWithSchedules(b, n)
	t.loadSchedules()
	for b.Loop() {
		at = at.Add(job.Minute)
		for {
			batch, _ := t.nextTickBatch(b.Context(), at)
			if len(batch.entries) == 0 {
				break
			}
			t.commitBatch(b.Context(), batch)
		}
	}
	b.ReportMetric(float64(b.N*n)/b.Elapsed().Seconds(), "ticks/s")
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*n), "ns/tick")
	if got := t.machine.Stats().Jobs[job.Pending]; got != int64(b.N*n) {
		b.Fatalf("%d jobs, want %d", got, b.N*n)
	}
}

// BenchmarkLoadSchedules measures loading 100,000 schedules at the start of a term.
func BenchmarkLoadSchedules(b *testing.B) {
	const n = 100_000
	loaded, _ := newTermWithSchedules(b, n)
	for b.Loop() {
		t := loaded.newTerm(1)
		t.loadSchedules()
		if t.queue.count() != n {
			b.Fatal("not all schedules were loaded")
		}
	}
}

// BenchmarkDecide measures deciding one tick of one schedule.
func BenchmarkDecide(b *testing.B) {
	row := &model.Schedule{Name: "s", Rev: 1, ScheduleSpec: model.ScheduleSpec{Expressions: []string{"* * * * *"}, Timezone: "Europe/Berlin"}}
	model.NormalizeScheduleSpec(&row.ScheduleSpec)
	rule, err := due.CompileRule(row.Public())
	if err != nil {
		b.Fatal(err)
	}
	row.TickCursor = job.TimeOf(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC))
	b.ReportAllocs()
	for b.Loop() {
		d := tickDecider{schedule: row, cronRule: rule, now: row.TickCursor.Add(job.Minute)}
		if len(d.decide()) != 1 {
			b.Fatal("decide did not return exactly one command")
		}
	}
}
