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
	"github.com/orrery-io/orrery/internal/ctxutil"
	"github.com/orrery-io/orrery/scheduler/leader"
)

const largeSize = 500 << 10

var largeJSON = job.JSON(`"` + strings.Repeat("x", largeSize) + `"`)

func largeTemplate(s *job.ScheduleSpec) { s.Template.Payload = largeJSON }

func catchUpAll(s *job.ScheduleSpec) { s.CatchUp.Policy = job.CatchUpAll }

// restartAfter stops the service for d, and then leads with another way to propose. Every run has
// a large input, as if from a default.
func (b *harness) restartAfter(d time.Duration, propose leader.Propose) {
	b.stop()
	time.Sleep(d)
	b.s = New(Config{Machine: b.Machine, Propose: propose, NewRunSpec: func(_ context.Context, _, name string, _ job.JSON) (*job.RunSpec, error) {
		return &job.RunSpec{Workflow: name, Version: 1, Input: largeJSON}, nil
	}})
	b.lead()
}

// rejecting returns a Propose that rejects the ticks for which noSpace is true, and records the rest.
func (b *harness) rejecting(noSpace func(*command.Tick) bool) leader.Propose {
	return func(ctx context.Context, items ...command.Item) ([]command.Result, error) {
		var all []command.Result
		for _, item := range items {
			if c, ok := item.Command.(*command.Tick); ok && noSpace(c) {
				all = append(all, command.Result{Err: command.ErrDiskFull})
				continue
			}
			results, err := b.Propose(ctx, item)
			if err != nil {
				return nil, err
			}
			all = append(all, results...)
		}
		return all, nil
	}
}

func TestSimultaneousLargeTicksAreSplit(t *testing.T) {
	const schedules = 20
	for name, change := range map[string]func(*job.ScheduleSpec){
		"template":      largeTemplate,
		"input default": func(s *job.ScheduleSpec) { s.Template, s.Workflow = job.Template{}, "w" },
	} {
		t.Run(name, func(t *testing.T) {
			runTest(t, func(b *harness) {
				for i := range schedules {
					b.schedule(fmt.Sprint("s", i), "@every 10s", change)
				}
				var ticks atomic.Int64
				b.restartAfter(11*time.Second, func(ctx context.Context, items ...command.Item) ([]command.Result, error) {
					if len(items)*largeSize > maxRoundBytes+largeSize {
						t.Errorf("%d large ticks were proposed together", len(items))
					}
					ticks.Add(int64(len(items)))
					return b.Propose(ctx, items...)
				})
				if n := ticks.Load(); n != schedules {
					t.Errorf("%d ticks were proposed, want %d", n, schedules)
				}
			})
		})
	}
}

func TestLargeCatchUpsTakeTurnsWithOtherSchedules(t *testing.T) {
	runTest(t, func(b *harness) {
		for _, name := range []string{"large1", "large2"} { // one for each loop
			b.schedule(name, "@every 1s", func(s *job.ScheduleSpec) { largeTemplate(s); catchUpAll(s) })
		}
		b.schedule("small", "@every 10s", nil)
		b.restartAfter(12*time.Second, func(ctx context.Context, items ...command.Item) ([]command.Result, error) {
			ctxutil.Sleep(ctx, 10*time.Millisecond)
			return b.Propose(ctx, items...)
		})
		b.advance(25 * time.Millisecond) // two rounds of each loop
		if small, large := b.row("small").Ticks, b.row("large1").Ticks; small.Fired != 1 || large.Fired == 12 {
			t.Errorf("small: %+v, large: %+v; want the small one to fire during the catch-up", small, large)
		}
	})
}

func TestTicksWaitForDiskSpace(t *testing.T) {
	runTest(t, func(b *harness) {
		large := []string{"large1", "large2", "large3"}
		for i, name := range large {
			b.schedule(name, fmt.Sprintf("@every %ds", 10+i), catchUpAll)
		}
		b.schedule("small", "@every 10s", nil)
		var space atomic.Bool
		var rejected atomic.Int64
		b.restartAfter(0, b.rejecting(func(c *command.Tick) bool {
			if space.Load() || !slices.Contains(large, c.Schedule) {
				return false
			}
			rejected.Add(1)
			return true
		}))
		b.advance(31 * time.Second)
		if got := b.row("small").Ticks; got.Fired != 3 {
			t.Errorf("the small schedule has %+v, want 3 fired ticks", got)
		}
		if n := rejected.Load(); n == 0 || n > 300 {
			t.Errorf("%d ticks were rejected, want a few per second", n)
		}
		space.Store(true)
		b.advance(6 * time.Second)
		for _, name := range large {
			if got := b.row(name).Ticks; got.Fired != 3 || got.Missed+got.Skipped != 0 {
				t.Errorf("%s has %+v, want 3 fired ticks", name, got)
			}
		}
	})
}

func TestSmallTickDoesNotWaitWithItsRound(t *testing.T) {
	runTest(t, func(b *harness) {
		b.schedule("large", "@every 10s", func(s *job.ScheduleSpec) { s.Template, s.Workflow = job.Template{}, "w" })
		b.schedule("small", "@every 10s", nil)
		b.SetRejectHook(func(items []command.Item) error {
			if slices.ContainsFunc(items, func(it command.Item) bool { return it.Size() > largeSize }) {
				return command.ErrDiskFull
			}
			return nil
		})
		b.restartAfter(11*time.Second, b.Propose)
		if small, large := b.row("small").Ticks, b.row("large").Ticks; small.Fired != 1 || large != (job.Schedule{}).Ticks {
			t.Errorf("small: %+v, large: %+v; want one fired and one undecided tick", small, large)
		}
	})
}

func TestTickDoesNotOvertakeRejectedTick(t *testing.T) {
	runTest(t, func(b *harness) {
		b.schedule("s", "@every 10s", catchUpAll)
		var seen atomic.Int64
		b.restartAfter(31*time.Second, b.rejecting(func(*command.Tick) bool { return seen.Add(1) == 2 }))
		b.advance(5 * time.Second)
		if got := b.row("s").Ticks; got.Fired != 3 {
			t.Errorf("the schedule has %+v, want 3 fired ticks", got)
		}
	})
}
