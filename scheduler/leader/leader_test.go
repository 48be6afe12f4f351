package leader_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/scheduler/leader"
)

func TestRun(t *testing.T) {
	var running atomic.Int32
	until := func(ctx context.Context, _ uint64) error {
		running.Add(1)
		defer running.Add(-1)
		<-ctx.Done()
		return context.Cause(ctx)
	}

	t.Run("ends with its term, and nothing runs any more", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			ctx, stop := context.WithTimeout(t.Context(), time.Hour)
			defer stop()
			if err := leader.Run(ctx, 3, []leader.Service{{Name: "a", Lead: until}, {Name: "b", Lead: until}}); err != nil {
				t.Errorf("got %v", err)
			}
			if n := running.Load(); n != 0 {
				t.Errorf("%d services still run", n)
			}
		})
	})

	t.Run("a service that fails ends the others and says why", func(t *testing.T) {
		bad := errors.New("the disk is on fire")
		err := leader.Run(t.Context(), 3, []leader.Service{
			{Name: "a", Lead: until},
			{Name: "b", Lead: func(_ context.Context, term uint64) error {
				if term != 3 {
					t.Errorf("it leads in term %d", term)
				}
				return bad
			}},
		})
		if !errors.Is(err, bad) || err.Error() != "b: the disk is on fire" {
			t.Errorf("got %v", err)
		}
		if n := running.Load(); n != 0 {
			t.Errorf("%d services still run", n)
		}
	})

	t.Run("a service that ends too early has failed", func(t *testing.T) {
		err := leader.Run(t.Context(), 3, []leader.Service{
			{Name: "a", Lead: func(context.Context, uint64) error { return nil }}, {Name: "b", Lead: until},
		})
		if err == nil {
			t.Error("nobody was told")
		}
	})
}

func TestRetrying(t *testing.T) {
	proposeReturning := func(errs ...error) leader.ProposeFunc {
		return func(context.Context, ...command.Item) ([]command.Result, error) {
			err := errs[0]
			errs = slices.Delete(errs, 0, 1)
			if err != nil {
				return nil, err
			}
			return []command.Result{{Index: 7}}, nil
		}
	}
	busy := &job.Error{Kind: job.Overloaded, Code: "overloaded"}
	tests := []struct {
		name    string
		errs    []error
		want    error
		waiting time.Duration
	}{
		{"what is refused for a while is proposed again", []error{busy, job.ErrNotLeader, nil}, nil, 100 * time.Millisecond},
		{"an unknown outcome is the caller's", []error{busy, job.ErrOutcomeUnknown}, job.ErrOutcomeUnknown, 50 * time.Millisecond},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				results, err := leader.WithRetry(proposeReturning(tt.errs...), slog.New(slog.DiscardHandler))(t.Context(), command.Item{})
				if !errors.Is(err, tt.want) || err == nil && results[0].Index != 7 {
					t.Errorf("got %v, %v", results, err)
				}
				if took := time.Since(start); took != tt.waiting {
					t.Errorf("it took %s, want %s", took, tt.waiting)
				}
			})
		})
	}
}

func TestRetryingIsolatesARejectedItem(t *testing.T) {
	tooLarge := job.Errorf(job.TooLarge, "command_too_large", "too large")
	var recorded []string
	propose := leader.WithRetry(func(_ context.Context, items ...command.Item) ([]command.Result, error) {
		if slices.ContainsFunc(items, func(it command.Item) bool { return it.Actor == "bad" }) {
			return nil, tooLarge
		}
		for _, it := range items {
			recorded = append(recorded, it.Actor)
		}
		return make([]command.Result, len(items)), nil
	}, slog.New(slog.DiscardHandler))

	items := []command.Item{{Actor: "a"}, {Actor: "b"}, {Actor: "bad"}, {Actor: "c"}, {Actor: "d"}}
	results, err := propose(t.Context(), items...)
	if err != nil || len(results) != len(items) {
		t.Fatalf("got %d results, %v", len(results), err)
	}
	for i, r := range results {
		if (r.Err != nil) != (items[i].Actor == "bad") {
			t.Errorf("item %s: error %v", items[i].Actor, r.Err)
		}
	}
	if want := []string{"a", "b", "c", "d"}; !slices.Equal(recorded, want) {
		t.Errorf("recorded %v, want %v", recorded, want)
	}
}
