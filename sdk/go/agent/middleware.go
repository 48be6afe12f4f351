package agent

import (
	"context"
	"log/slog"
	"time"

	"github.com/orrery-io/orrery/internal/wire"
)

// Middleware wraps the execution of every job, and of every call that the handlers answer. It
// may look at the job, change the context, the result and the error, or not call next at all.
// Agent.Use adds it.
type Middleware func(next HandlerFunc) HandlerFunc

// HandlerOutcome is how a handler has ended.
type HandlerOutcome struct {
	// Outcome is what is told to the cluster: "completed", "failed", "timed_out", "cancelled" or
	// "snoozed". It is "" when nothing is, because the attempt is not this agent's any more, or the
	// agent stops: the cluster decides then.
	Outcome string
	// Err is what the handler has returned, or its panic.
	Err error
	// Duration is how long the handler was at it.
	Duration time.Duration
}

// Observe returns a middleware that calls fn when a handler has ended, for metrics and traces. What
// fn does counts as time of the attempt. A panic of the handler is an error for it, and for the
// middleware around it; the job's record has its stack all the same.
func Observe(fn func(ctx context.Context, j *RawJob, o HandlerOutcome)) Middleware {
	return func(next HandlerFunc) HandlerFunc {
		return func(ctx context.Context, j *RawJob) (out any, err error) {
			start, returned := time.Now(), false
			defer func() {
				if !returned {
					out, err = nil, errorFromPanic(recover())
				}
				o := HandlerOutcome{Outcome: "completed", Err: err, Duration: time.Since(start)}
				if r := new(wire.Result); err != nil {
					setErrorOutcome(r, context.Cause(ctx), err)
					o.Outcome = r.Outcome
				}
				fn(ctx, j, o)
			}()
			out, err = next(ctx, j)
			returned = true
			return out, err
		}
	}
}

// LogTo returns a middleware that writes a line into the program's own log for each handler that has
// ended: at level info, and at warn when it has failed or timed out.
func LogTo(log *slog.Logger) Middleware {
	return Observe(func(ctx context.Context, j *RawJob, o HandlerOutcome) {
		level := slog.LevelInfo
		attrs := []slog.Attr{slog.String("type", j.Type), slog.String("outcome", o.Outcome), slog.Duration("took", o.Duration)}
		if !j.IsCall() {
			attrs = append(attrs, slog.Int64("job_id", int64(j.ID)), slog.Int("attempt", j.Attempt))
		}
		if o.Err != nil {
			attrs = append(attrs, slog.Any("error", o.Err))
		}
		if o.Outcome == "failed" || o.Outcome == "timed_out" {
			level = slog.LevelWarn
		}
		log.LogAttrs(ctx, level, "handler ended", attrs...)
	})
}
