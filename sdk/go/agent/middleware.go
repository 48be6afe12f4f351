package agent

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/orrery-io/orrery/internal/shared/wire"
)

// Middleware wraps the handler of every job and call. It may inspect the job, replace the context,
// change the result or error, or skip calling next. Add middleware with [Agent.Use].
type Middleware func(next HandlerFunc) HandlerFunc

// HandlerOutcome describes how a handler finished. See [Observe].
type HandlerOutcome struct {
	// Outcome is "completed", "failed", "timed_out", "cancelled", "snoozed", "suspended" or "not_ready".
	//
	// Outcome is empty if the handler returned an error that the agent does not report to the
	// cluster. This happens when the agent has lost the attempt or is stopping.
	Outcome string
	// Err is the error that the handler returned, or an error that describes its panic.
	Err error
	// ErrorKind is the kind of error, such as "timeout". It is empty unless the handler failed or timed out.
	ErrorKind string
	// Duration is how long the handler ran.
	Duration time.Duration
}

// Observe returns middleware that calls fn after each handler finishes, for example to record
// metrics or traces. The time spent in fn counts toward the duration of the attempt.
//
// If the handler panics, Observe converts the panic to an error. It passes this error to fn and
// returns it to any outer middleware. The stack trace is still recorded with the job.
func Observe(fn func(ctx context.Context, j *RawJob, o HandlerOutcome)) Middleware {
	return func(next HandlerFunc) HandlerFunc {
		return func(ctx context.Context, j *RawJob) (out any, err error) {
			start, returned := time.Now(), false
			defer func() {
				if !returned {
					out, err = nil, errorFromPanic(recover())
				}

				outcome := HandlerOutcome{Outcome: "completed", Err: usableError(err), Duration: time.Since(start)}
				var result wire.Result
				if err != nil {
					setErrorOutcome(&result, context.Cause(ctx), err)
					outcome.Outcome = result.Outcome
				}
				if errors.Is(context.Cause(ctx), ErrSuspended) {
					outcome.Outcome = "suspended"
				} else if outcome.Outcome == "failed" || outcome.Outcome == "timed_out" {
					outcome.ErrorKind = result.Error.Kind
				}
				fn(ctx, j, outcome)
			}()

			out, err = next(ctx, j)
			returned = true
			return out, err
		}
	}
}

// LogTo returns middleware that writes one record to log after each handler finishes. The level is
// warn if the attempt failed or timed out, and info otherwise. If the job has secrets, the record omits
// the error's message.
func LogTo(log *slog.Logger) Middleware {
	return Observe(func(ctx context.Context, j *RawJob, outcome HandlerOutcome) {
		level := slog.LevelInfo
		attrs := []slog.Attr{
			slog.String("type", j.Type),
			slog.String("outcome", outcome.Outcome),
			slog.Duration("duration", outcome.Duration),
			j.traceAttr(),
		}
		if !j.IsCall() {
			attrs = append(attrs, slog.Int64("job_id", int64(j.ID)), slog.Int("attempt", j.Attempt))
		}
		if outcome.Err != nil && j.secrets != nil {
			attrs = append(attrs, slog.String("error", hiddenMessage))
		} else if outcome.Err != nil {
			attrs = append(attrs, slog.Any("error", outcome.Err))
		}

		if outcome.ErrorKind != "" {
			level = slog.LevelWarn
		}
		log.LogAttrs(ctx, level, "handler finished", attrs...)
	})
}
