package agent

import (
	"context"
	"errors"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// Sleep waits for the duration d, which can be years. The cluster records the wake-up time under the
// given name when the handler first reaches the sleep. Later attempts ignore d and wait only for the
// remaining time. The rules of [Step] for names and nesting apply.
//
// If more than a second remains and no step is running, the job is suspended, so that it does not
// occupy a slot. Sleep then returns [ErrSuspended]. This ends the
// attempt without counting as a failure. When the time has come, a new attempt runs the handler from
// the beginning, and Sleep returns nil:
//
//	if err := agent.Sleep(ctx, "trial period", 14*24*time.Hour); err != nil {
//		return nil, err
//	}
//
// Several goroutines may sleep, wait and run steps concurrently. Such a handler is suspended once it
// has been sleeping or waiting for two seconds without running a step, or for 200 ms if it waits only
// for children. A suspension interrupts all its goroutines, so they must do slow work inside steps.
//
// In the handler of a call, Sleep just blocks.
func Sleep(ctx context.Context, name string, d time.Duration) error {
	at := attemptFromContext(ctx)
	if at == nil {
		if ctxutil.Sleep(ctx, d) {
			return nil
		}
		return context.Cause(ctx)
	}
	_, err := at.wait(ctx, name, wire.StepWait{TimeoutMillis: ceilMillis(d)})
	return err
}

// WaitFor waits for a signal, and returns its JSON payload. Clients send signals with
// POST /v1/jobs/{id}/signals/{signal}. WaitFor consumes the oldest stored signal with that name, even
// one that arrived before the call. No other wait receives the same signal. The cluster records the
// payload under the given step name, and later attempts get the recorded payload.
//
// Do not abandon a wait in a select, because it still consumes a signal. To catch that mistake, the job fails
// if another wait or race for the same signal runs concurrently. A wait whose context is cancelled does not count.
//
// The rules of [Step] for names and nesting apply. Like [Sleep], WaitFor can suspend the job and
// return [ErrSuspended]. Use [WaitForTimeout] to limit the wait, and [Race] to wait for one of several
// events. In the handler of a call, WaitFor returns an error.
func WaitFor(ctx context.Context, name, signal string) (job.JSON, error) {
	return waitForSignal(ctx, name, wire.StepWait{Signal: signal})
}

// WaitForTimeout is like [WaitFor], but returns [ErrNoSignal] if no signal arrives within d. The
// deadline is recorded when the handler first reaches the wait. If d is zero or negative,
// WaitForTimeout receives only a signal that has already arrived.
func WaitForTimeout(ctx context.Context, name, signal string, d time.Duration) (job.JSON, error) {
	return waitForSignal(ctx, name, wire.StepWait{Signal: signal, TimeoutMillis: max(1, ceilMillis(d))})
}

func waitForSignal(ctx context.Context, name string, w wire.StepWait) (job.JSON, error) {
	at := attemptFromContext(ctx)
	if at == nil {
		return nil, errors.New("agent: WaitFor requires the context of a job's handler; calls cannot wait for signals")
	}
	if problem := job.ValidateName(w.Signal); problem != "" {
		return nil, at.steps.failJob(ctx, name, "the signal name %.100q %s", w.Signal, problem)
	}
	return at.wait(ctx, name, w)
}

// ceilMillis rounds d up to whole milliseconds. A negative duration becomes zero.
func ceilMillis(d time.Duration) int64 {
	if d <= 0 {
		return 0
	}
	return int64((d-1)/time.Millisecond) + 1
}

// wait implements Sleep and WaitFor. It only registers the wait. The attempt's stepMonitor polls for its end.
func (at *attempt) wait(ctx context.Context, name string, spec wire.StepWait) (job.JSON, error) {
	call, err := at.steps.begin(ctx, name, job.StepWait{Signal: spec.Signal}.Kind())
	if err != nil {
		return nil, err
	}
	defer call.finish()

	call.signal = spec.Signal
	if err := call.listenFor(spec); err != nil {
		return nil, err
	}
	call.hasTimeout = spec.Signal == "" || spec.TimeoutMillis > 0

	registerAndWait := func() {
		call.setPhase(stepRegistering, time.Time{})
		if ack := call.send(wire.Step{Wait: &spec}); ack != nil {
			call.setPhase(stepWaiting, wakeTime(ack))
			call.wait(nil)
		}
	}
	outcome, err := call.resolve(registerAndWait)
	if err != nil {
		return nil, err
	}
	return orJSONNull(outcome.Result), nil
}

// wakeTime returns the deadline of a pending step, or zero if it has none.
func wakeTime(ack *wire.StepAck) time.Time {
	if ack.RemainingMillis <= 0 {
		return time.Time{}
	}
	return time.Now().Add(durationFromMillis(ack.RemainingMillis))
}
