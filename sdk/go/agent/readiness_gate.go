package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// gateHandlers makes each handler wait for its Readiness.
func (e *executor) gateHandlers() error {
	e.readinessByType = make(map[string]*Readiness, len(e.handlers))
	for typ := range e.handlers {
		e.readinessByType[typ] = nil // a handler does not share the Readiness of a wider pattern
	}

	for _, r := range e.readiness {
		for _, typ := range r.types {
			if e.handlers[typ] == nil {
				return fmt.Errorf("agent: NewReadiness lists job type %q, which has no handler", typ)
			}
			if e.readinessByType[typ] != nil {
				return fmt.Errorf("agent: job type %q was passed to NewReadiness twice; combine the probes", typ)
			}
			e.readinessByType[typ] = r
			e.handlers[typ] = r.gate(e.handlers[typ])
		}
	}
	return nil
}

func (r *Readiness) gate(h HandlerFunc) HandlerFunc {
	return func(ctx context.Context, j *RawJob) (out any, err error) {
		err = r.admit(ctx, j)
		if err == nil {
			out, err = h(ctx, j)
		}

		jobErr, _ := errors.AsType[*Error](err)
		isNotReady := jobErr != nil && jobErr.Kind == wire.KindNotReady
		if !isNotReady {
			r.recordRun(err == nil)
		} else if j.IsCall() { // a call cannot be snoozed
			err = &Error{Kind: jobErr.Kind, Message: jobErr.Message}
		}
		return out, err
	}
}

// admit returns nil if j may start. It waits for at most one probe.
func (r *Readiness) admit(ctx context.Context, j *RawJob) error {
	state, probed := r.requestProbe()
	if state == stateReady {
		return nil
	}

	if state != stateFailing || j.IsCall() {
		select {
		case <-probed:
		case <-ctx.Done():
		case <-time.After(r.maxWait(j)):
		}
	}

	r.executor.mu.Lock()
	defer r.executor.mu.Unlock()
	if r.state == stateReady {
		return nil
	}
	r.setState(max(r.state, stateWithheld), r.cause)
	return notReadyError(r.cause)
}

// maxWait leaves j most of its timeout, and keeps rate-limited jobs from starting in a burst.
func (r *Readiness) maxWait(j *RawJob) time.Duration {
	wait := maxJobProbeWait
	if j.IsCall() {
		wait = handlerProbeTimeout
	}
	if j.Timeout > 0 {
		wait = min(wait, j.Timeout/4)
	}
	if j.hasAttempt() && !j.attempt.startDeadline.IsZero() {
		wait = min(wait, j.attempt.startDeadline.Sub(r.executor.now()))
	}
	return wait
}

// requestProbe requests a probe unless the handlers are ready. The channel is closed when the probe finishes.
func (r *Readiness) requestProbe() (readinessState, <-chan struct{}) {
	r.executor.mu.Lock()
	defer r.executor.mu.Unlock()
	if r.state != stateReady {
		chanutil.Notify(r.probeWanted)
	}
	return r.state, r.probed
}

// recordRun ends the outage after a job has run. After a success, the next doubt is probed immediately,
// so that a few bad jobs do not slow down the others.
func (r *Readiness) recordRun(succeeded bool) {
	r.executor.mu.Lock()
	defer r.executor.mu.Unlock()
	if r.state != stateReady {
		return
	}
	r.firstFailedAt = time.Time{}
	r.lastFailedAt = time.Time{}
	if succeeded {
		r.pausedUntil = time.Time{}
	}
}
