package schedules

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/scheduler/leader"
)

const largePayloadBytes = 500 << 10

var largeJSON = job.JSON(`"` + strings.Repeat("x", largePayloadBytes) + `"`)

func setLargePayload(s *model.ScheduleSpec) { s.Template.Payload = largeJSON }

func setCatchUpAll(s *model.ScheduleSpec) { s.CatchUp.Policy = job.CatchUpAll }

// restartAfterOutage stops the service for d, and then starts a new service with the given
// ProposeFunc. Every run that the new service starts has a large input. This simulates a workflow
// whose input schema has a large default value.
func (h *harness) restartAfterOutage(d time.Duration, propose leader.ProposeFunc) {
	h.stopTerm()
	time.Sleep(d)
	h.service = New(Config{Machine: h.Machine, Propose: propose, NewRunSpec: func(_ context.Context, _, name string, _ job.JSON) (*model.RunSpec, error) {
		return &model.RunSpec{Workflow: name, Version: 1, Input: largeJSON}, nil
	}})
	h.startTerm()
}

// newDiskFullProposer returns a ProposeFunc that rejects the ticks for which noSpace returns true,
// and applies all other commands.
func (h *harness) newDiskFullProposer(noSpace func(*command.RecordTick) bool) leader.ProposeFunc {
	return func(ctx context.Context, items ...command.Item) ([]command.Result, error) {
		var all []command.Result
		for _, item := range items {
			if c, ok := item.Command.(*command.RecordTick); ok && noSpace(c) {
				all = append(all, command.Result{Err: command.ErrDiskFull})
				continue
			}
			results, err := h.Propose(ctx, item)
			if err != nil {
				return nil, err
			}
			all = append(all, results...)
		}
		return all, nil
	}
}

func TestSimultaneousLargeTicksAreSplit(t *testing.T) {
	testenv.SkipIfShort(t)
	const schedules = 20
	for name, change := range map[string]func(*model.ScheduleSpec){
		"template":      setLargePayload,
		"input default": func(s *model.ScheduleSpec) { s.Template, s.Workflow = model.Template{}, "w" },
	} {
		t.Run(name, func(t *testing.T) {
			runTest(t, func(h *harness) {
				for i := range schedules {
					h.putSchedule(fmt.Sprint("s", i), "@every 10s", change)
				}
				var ticks atomic.Int64
				h.restartAfterOutage(11*time.Second, func(ctx context.Context, items ...command.Item) ([]command.Result, error) {
					if len(items)*largePayloadBytes > maxBatchBytes+largePayloadBytes {
						t.Errorf("%d large ticks were proposed together, which exceeds maxBatchBytes", len(items))
					}
					ticks.Add(int64(len(items)))
					return h.Propose(ctx, items...)
				})
				if n := ticks.Load(); n != schedules {
					t.Errorf("%d ticks were proposed, want %d", n, schedules)
				}
			})
		})
	}
}

func TestLargeCatchUpsAlternateWithOtherSchedules(t *testing.T) {
	runTest(t, func(h *harness) {
		for _, name := range []string{"large1", "large2"} { // two large schedules, to keep both tickLoop goroutines busy
			h.putSchedule(name, "@every 1s", func(s *model.ScheduleSpec) { setLargePayload(s); setCatchUpAll(s) })
		}
		h.putSchedule("small", "@every 10s", nil)
		h.restartAfterOutage(19*time.Second, func(ctx context.Context, items ...command.Item) ([]command.Result, error) {
			ctxutil.Sleep(ctx, 10*time.Millisecond)
			return h.Propose(ctx, items...)
		})
		h.advanceClock(25 * time.Millisecond) // enough for two batches per loop
		if small, large := h.getSchedule("small").Ticks, h.getSchedule("large1").Ticks; small.Fired != 1 || large.Fired == 19 {
			t.Errorf("small schedule = %+v, large schedule = %+v; want the small schedule to fire during the catch-up", small, large)
		}
	})
}

func TestTicksWaitForDiskSpace(t *testing.T) {
	runTest(t, func(h *harness) {
		large := []string{"large1", "large2", "large3"}
		for i, name := range large {
			h.putSchedule(name, fmt.Sprintf("@every %ds", 10+i), setCatchUpAll)
		}
		h.putSchedule("small", "@every 10s", nil)
		var space atomic.Bool
		var rejected atomic.Int64
		h.restartAfterOutage(0, h.newDiskFullProposer(func(c *command.RecordTick) bool {
			if space.Load() || !slices.Contains(large, c.Schedule) {
				return false
			}
			rejected.Add(1)
			return true
		}))
		h.advanceClock(31 * time.Second)
		if got := h.getSchedule("small").Ticks; got.Fired != 3 {
			t.Errorf("the small schedule has %+v, want 3 fired ticks", got)
		}
		if n := rejected.Load(); n == 0 || n > 300 {
			t.Errorf("%d ticks were rejected, want a few per second", n)
		}
		space.Store(true)
		h.advanceClock(6 * time.Second)
		for _, name := range large {
			if got := h.getSchedule(name).Ticks; got.Fired != 3 || got.Missed+got.Skipped != 0 {
				t.Errorf("%s has %+v, want 3 fired ticks", name, got)
			}
		}
	})
}

func TestSmallTickDoesNotWaitWithItsBatch(t *testing.T) {
	runTest(t, func(h *harness) {
		h.putSchedule("large", "@every 10s", func(s *model.ScheduleSpec) { s.Template, s.Workflow = model.Template{}, "w" })
		h.putSchedule("small", "@every 10s", nil)
		h.SetRejectHook(func(items []command.Item) error {
			if slices.ContainsFunc(items, func(it command.Item) bool { return it.MaxEncodedSize() > largePayloadBytes }) {
				return command.ErrDiskFull
			}
			return nil
		})
		h.restartAfterOutage(11*time.Second, h.Propose)
		if small, large := h.getSchedule("small").Ticks, h.getSchedule("large").Ticks; small.Fired != 1 || large != (model.Schedule{}).Ticks {
			t.Errorf("small: %+v, large: %+v; want one fired and one undecided tick", small, large)
		}
	})
}

func TestTickDoesNotOvertakeRejectedTick(t *testing.T) {
	runTest(t, func(h *harness) {
		h.putSchedule("s", "@every 10s", setCatchUpAll)
		var seen atomic.Int64
		h.restartAfterOutage(31*time.Second, h.newDiskFullProposer(func(*command.RecordTick) bool { return seen.Add(1) == 2 }))
		h.advanceClock(5 * time.Second)
		if got := h.getSchedule("s").Ticks; got.Fired != 3 {
			t.Errorf("the schedule has %+v, want 3 fired ticks", got)
		}
	})
}
