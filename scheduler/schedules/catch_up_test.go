package schedules

import (
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

func TestCatchUp(t *testing.T) {
	for _, tt := range []struct {
		name   string
		change func(*model.ScheduleSpec)
		away   time.Duration // length of the leader outage that follows the first tick
		want   []string
	}{
		{
			"policy last fires only the newest tick", nil, 30 * time.Second,
			[]string{"fired 00:00:10", "missed 00:00:20-00:00:30 2", "fired 00:00:40", "fired 00:00:50"},
		},
		{
			"policy last fires the newest tick after a long outage", nil, time.Hour,
			[]string{"fired 00:00:10", "missed 00:00:20-01:00:00 359", "fired 01:00:10", "fired 01:00:20"},
		},
		{
			"policy none misses late ticks but tolerates a leader change", func(s *model.ScheduleSpec) { s.CatchUp.Policy = job.CatchUpNone }, 2*time.Second + 30*time.Second,
			[]string{"fired 00:00:10", "missed 00:00:20-00:00:30 2", "fired 00:00:40", "fired 00:00:50"},
		},
		{
			"policy all fires every tick", func(s *model.ScheduleSpec) { s.CatchUp.Policy = job.CatchUpAll }, 30 * time.Second,
			[]string{"fired 00:00:10", "caught_up 00:00:20", "caught_up 00:00:30", "fired 00:00:40", "fired 00:00:50"},
		},
		{
			"policy all fires at most max ticks", func(s *model.ScheduleSpec) { s.CatchUp = job.CatchUp{Policy: job.CatchUpAll, Max: 2} }, time.Hour,
			[]string{"fired 00:00:10", "missed 00:00:20-00:59:50 358", "caught_up 01:00:00", "fired 01:00:10", "fired 01:00:20"},
		},
		{
			"policy all misses ticks older than the window", func(s *model.ScheduleSpec) {
				s.CatchUp = job.CatchUp{Policy: job.CatchUpAll, Window: 15 * job.Second}
			}, time.Minute,
			[]string{"fired 00:00:10", "missed 00:00:20-00:00:50 4", "caught_up 00:01:00", "fired 00:01:10", "fired 00:01:20"},
		},
		{
			"the count of missed ticks is capped", nil, 20 * time.Hour,
			[]string{"fired 00:00:10", "missed 00:00:20-20:00:00 1000+", "fired 20:00:10", "fired 20:00:20"},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			runTest(t, func(h *harness) {
				h.putSchedule("s", "@every 10s", tt.change)
				h.advanceClock(11 * time.Second)
				h.stopTerm()
				time.Sleep(tt.away)
				h.startTerm()
				h.advanceClock(10 * time.Second)
				h.wantTickHistory("s", tt.want...)
			})
		})
	}

	t.Run("policy none misses a single tick that is more than a minute late", func(t *testing.T) {
		runTest(t, func(h *harness) {
			h.putSchedule("s", "0 0 * * * *", func(s *model.ScheduleSpec) { s.CatchUp.Policy = job.CatchUpNone })
			h.stopTerm()
			time.Sleep(time.Hour + time.Minute)
			h.startTerm()
			h.wantTickHistory("s", "fired 01:00:00")
			h.stopTerm()
			time.Sleep(time.Hour + time.Second)
			h.startTerm()
			h.wantTickHistory("s", "fired 01:00:00", "missed 02:00:00")
		})
	})
	t.Run("policy last catches up a single tick within the window", func(t *testing.T) {
		runTest(t, func(h *harness) {
			h.putSchedule("s", "0 0 1 * * *", nil)
			h.stopTerm()
			time.Sleep(20 * time.Hour)
			h.startTerm()
			h.wantTickHistory("s", "caught_up 01:00:00")
			h.stopTerm()
			time.Sleep(24 * time.Hour)
			h.startTerm()
			h.wantTickHistory("s", "caught_up 01:00:00", "caught_up 01:00:00")
			h.putSchedule("s", "0 0 1 * * *", func(s *model.ScheduleSpec) { s.CatchUp.Window = job.Hour })
			h.stopTerm()
			time.Sleep(24 * time.Hour)
			h.startTerm()
			h.wantTickHistory("s", "caught_up 01:00:00", "caught_up 01:00:00", "missed 01:00:00")
		})
	})
}

func TestLargeCatchUpIsSplit(t *testing.T) {
	testenv.SkipIfShort(t)
	runTest(t, func(h *harness) {
		h.putSchedule("s", "@every 10s", func(s *model.ScheduleSpec) {
			s.CatchUp.Policy = job.CatchUpAll
			s.Template.Payload = job.JSON(`"` + strings.Repeat("x", job.MaxPayloadBytes-2) + `"`)
		})
		h.stopTerm()
		time.Sleep(125 * time.Second)
		h.SetRejectHook(func(items []command.Item) error {
			if len(items)*job.MaxPayloadBytes > maxBatchBytes+job.MaxPayloadBytes {
				t.Errorf("%d ticks were proposed together, which exceeds maxBatchBytes", len(items))
			}
			return nil
		})
		h.startTerm()
		if n := h.Machine.Stats().Jobs[job.Pending]; n != 12 {
			t.Errorf("%d jobs were created, want 12", n)
		}
	})
}
