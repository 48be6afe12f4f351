package schedules

import (
	"math/rand/v2"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// checkTicksFireExactlyOnce runs a schedule for each catch-up policy while leaders change and
// proposals fail at random. It then checks that every tick either created exactly one job or was
// counted as missed.
func checkTicksFireExactlyOnce(h *harness, seed uint64) {
	h.t.Helper()
	r := rand.New(rand.NewPCG(seed, 7))
	which := rand.New(rand.NewPCG(seed, 8)) // used only by the reject hook, which never runs concurrently
	policies := map[string]job.CatchUpPolicy{"last": job.CatchUpLast, "none": job.CatchUpNone, "all": job.CatchUpAll}
	for name, p := range policies {
		h.putSchedule(name, "* * * * * *", func(s *model.ScheduleSpec) { s.CatchUp.Policy = p })
	}
	work := func() {
		for h.firstPendingJob() != 0 {
			h.completeJob(h.dispatchPendingJob())
		}
	}
	for range 60 {
		switch r.IntN(4) {
		case 0:
			h.stopTerm()
			time.Sleep(time.Duration(r.IntN(5000)) * time.Millisecond)
			h.startTerm()
		case 1:
			h.SetRejectHook(func(items []command.Item) error {
				switch {
				case items[0].Command.Kind() != command.KindRecordTick:
					return nil
				case which.IntN(2) == 0:
					return &job.Error{Kind: job.Overloaded, Code: "overloaded"}
				default:
					return job.ErrOutcomeUnknown
				}
			})
			h.advanceClock(time.Duration(r.IntN(2000)) * time.Millisecond)
			h.SetRejectHook(nil)
		default:
			h.advanceClock(time.Duration(r.IntN(4000)) * time.Millisecond)
		}
		work()
	}
	h.advanceClock(2 * time.Second)
	for name, p := range policies {
		row := h.getSchedule(name)
		var fired int64
		for at, jobs := range h.jobsByTickTime(name) {
			fired++
			if len(jobs) != 1 || at%1000 != 0 {
				h.t.Errorf("%s: tick %s has %d jobs, want 1 at a whole second", name, formatTimeOfDay(at), len(jobs))
			}
		}
		planned := int64(row.TickCursor-row.CreatedAt) / 1000
		if row.Ticks.Fired != fired || fired+row.Ticks.Missed != planned {
			h.t.Errorf("%s: %d jobs and tick counts %+v do not account for %d planned ticks", name, fired, row.Ticks, planned)
		}
		if p == job.CatchUpAll && row.Ticks.Missed > 0 {
			h.t.Errorf("%s: %d ticks were missed, want 0", name, row.Ticks.Missed)
		}
	}
}
