package agent

import (
	"bytes"
	"context"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/internal/unused"
	"github.com/orrery-io/orrery/sdk/go/task"
)

// logOf sends messages to an agent with one handler, and returns the agent's log of the next minute.
func logOf(t *testing.T, handler func(context.Context), messages ...wire.Message) string {
	t.Helper()
	var logs bytes.Buffer
	synctest.Test(t, func(t *testing.T) {
		c := startAgent(t, Config{Log: slog.New(slog.NewTextHandler(&logs, nil))}, func(a *Agent) {
			Handle(a, "t", func(ctx context.Context, _ *Job[any]) (any, error) {
				handler(ctx)
				return nil, ctx.Err()
			})
		}).acceptAndWelcome()
		for _, m := range messages {
			c.send(m)
			synctest.Wait()
		}
		time.Sleep(time.Minute)
	})
	return logs.String()
}

func TestOverrunIsLoggedOnce(t *testing.T) {
	sleep := func(d time.Duration) func(context.Context) { return func(context.Context) { time.Sleep(d) } }
	step := func(options ...RetryOption) func(context.Context) {
		return func(ctx context.Context) {
			_, _ = Step(ctx, "ship", func(context.Context) (int, error) { time.Sleep(20 * time.Second); return 0, nil }, options...)
		}
	}
	detachedStep := func(ctx context.Context) { step()(context.WithoutCancel(ctx)) }
	timed := []wire.Message{dispatchMessage(1, 10, "t", func(d *wire.Dispatch) { d.TimeoutMillis = 2000 })}
	cancelled := []wire.Message{dispatchMessage(1, 10, "t"), {Cancel: &wire.Cancel{Job: 1, Fence: 10}}}
	call := []wire.Message{{Call: &wire.Call{CallID: 1, Type: "t", TimeoutMillis: 2000}}}

	const stepTimeout = `a step is still running 5s after its timeout" agent=a1 job_id=1 type=t step=ship`
	for name, tt := range map[string]struct {
		handler  func(context.Context)
		messages []wire.Message
		want     string
	}{
		"returns in time":     {sleep(6900 * time.Millisecond), timed, ""},
		"timeout":             {sleep(7100 * time.Millisecond), timed, `a handler is still running 5s after its timeout" agent=a1 job_id=1 type=t`},
		"cancellation":        {sleep(20 * time.Second), cancelled, "a handler is still running 5s after its cancellation"},
		"call":                {sleep(20 * time.Second), call, "a handler is still running 5s after its timeout"},
		"step of a late job":  {step(), timed, stepTimeout},
		"detached step":       {detachedStep, timed, stepTimeout},
		"step's own timeout":  {step(Timeout(time.Second)), cancelled[:1], stepTimeout},
		"both timeouts":       {step(Timeout(time.Second)), timed, stepTimeout},
		"cancelled in a step": {step(), cancelled, "a step is still running 5s after its cancellation"},
	} {
		logs := logOf(t, tt.handler, tt.messages...)
		if strings.Count(logs, "still running 5s") != min(len(tt.want), 1) || !strings.Contains(logs, tt.want) {
			t.Errorf("%s: want only the warning %q, got:\n%s", name, tt.want, logs)
		}
	}
}

func TestJobOptionsInACallAreLoggedOnce(t *testing.T) {
	call := wire.Message{Call: &wire.Call{CallID: 1, Type: "t"}}
	logs := logOf(t, func(ctx context.Context) {
		_ = AllowCleanup(ctx, time.Minute)
		_, _ = Step(ctx, "ship", func(context.Context) (int, error) { return 0, nil }, MaxAttempts(3), Retry(api.RetryPolicy{}))
	}, call, call)
	for _, option := range []string{"AllowCleanup", "MaxAttempts", "Retry"} {
		expectEqual(t, "warnings about "+option, strings.Count(logs, "option="+option), 1)
	}
}

func TestUnusableOptionsAreReported(t *testing.T) {
	_, dialErr := New(Config{HTTP: http.DefaultClient, Dial: http.DefaultTransport.(*http.Transport).DialContext})
	_, childErr := encodeChild(task.Child[any]{Options: &api.Submission{}, WorkflowVersion: 2}, "")
	for option, err := range map[string]error{"Dial": dialErr, "WorkflowVersion": childErr, "MaxAttempts": MaxAttempts(0).err} {
		if err == nil || !strings.Contains(err.Error(), option) {
			t.Errorf("got %v, want an error about %s", err, option)
		}
	}

	var logs bytes.Buffer
	a, err := New(Config{ID: "a", KeyFile: "key", IgnoreEnvironment: true, Log: slog.New(slog.NewTextHandler(&logs, nil))})
	expectEqual(t, "New", err, nil)
	for range 2 {
		_, _, _ = a.Credentials(t.Context())
	}
	a.logQueue.Flush()
	expectEqual(t, "warnings about KeyFile", strings.Count(logs.String(), "ignoring KeyFile"), 1)
}

func TestIgnoredValuesAreLoggedOnce(t *testing.T) {
	var logs bytes.Buffer
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&logs, nil)))
	unused.Reset()

	for range 2 {
		Retry(api.RetryPolicy{Multiplier: 3, Max: time.Hour})
		Retry(api.RetryPolicy{Backoff: job.BackoffFixed, Initial: time.Second, Multiplier: 3, Max: time.Hour})
		knownLevel("warning")
		toWireFailure(Permanent(RetryAfter(context.Canceled, time.Second)))
	}
	for _, want := range []string{"a retry policy", `backoff=fixed fields="Multiplier, Max"`, "unknown log level", "RetryAfter is ignored"} {
		expectEqual(t, "warnings with "+want, strings.Count(logs.String(), want), 1)
	}
}
