package agent

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

const (
	handlerProbeTimeout = 30 * time.Second
	// The pause after a probe is a quarter of the outage so far, within these bounds.
	minProbePause = time.Second
	maxProbePause = 5 * time.Second
	// maxRequestedProbePause limits the pause that RetryAfter requests.
	maxRequestedProbePause = time.Minute
	// backlogPollInterval is the time between heartbeats while a probe is needed only if jobs wait.
	backlogPollInterval = time.Second
	// maxJobProbeWait is how long a dispatched job occupies a slot while it waits for a probe.
	maxJobProbeWait = 2 * time.Second
)

// readinessState is the state of a [Readiness]. The states are ordered by severity. In stateWithheld and
// stateFailing, the agent tells the leader to send no jobs for the handlers.
type readinessState uint8

const (
	stateReady    readinessState = iota
	stateDoubtful                // a probe will probably finish before it is worth notifying the leader
	stateWithheld                // the probe is the first one, or is slow
	stateFailing                 // jobs go back without waiting for the next probe
)

var errNotProbed = errors.New("its first probe has not finished")

// Readiness keeps jobs away from handlers while something that they need is unavailable. The jobs stay
// pending or go to other agents, and use no attempts. Its methods are safe for concurrent use.
type Readiness struct {
	executor *executor
	probe    func(context.Context) error
	types    []string
	// probeWanted has a capacity of 1.
	probeWanted chan struct{}

	// executor.mu guards the remaining fields.
	state readinessState
	cause error // nil in stateReady
	// probed is closed and replaced when a probe finishes.
	probed chan struct{}
	// pausedUntil spaces probes out, and retryAt is the time that RetryAfter requested.
	pausedUntil, retryAt time.Time
	// firstFailedAt and lastFailedAt span the current outage. A successful probe does not end the outage,
	// because a probe may succeed although no job can start. Only a job that runs ends it.
	firstFailedAt, lastFailedAt time.Time
}

// NewReadiness makes the handlers of the given types or patterns depend on probe, which returns nil if
// they can run jobs. The text of its error appears in health reports, so it must contain no secrets.
//
// The agent calls probe when it starts and after [Readiness.Doubt], never concurrently, and with a
// timeout of 30 seconds. While jobs or calls wait, it repeats a failing probe after 1 to 5 seconds. An
// error from [RetryAfter] extends that pause to at most a minute.
//
// NewReadiness panics after Run or Close. Run returns an error if a type has no handler.
func (a *Agent) NewReadiness(probe func(ctx context.Context) error, types ...string) *Readiness {
	r := &Readiness{
		executor:    a.executor,
		probe:       probe,
		types:       slices.Clone(types),
		state:       stateWithheld,
		cause:       errNotProbed,
		probeWanted: make(chan struct{}, 1),
		probed:      make(chan struct{}),
	}
	chanutil.Notify(r.probeWanted)
	a.setUp("NewReadiness", func() { a.executor.readiness = append(a.executor.readiness, r) })
	return r
}

// Doubt stops further jobs from starting until a probe succeeds. The cause must not be nil, and can delay
// the probe with [RetryAfter]. Probes are at least a second apart unless a job succeeds between them.
func (r *Readiness) Doubt(cause error) {
	r.executor.mu.Lock()
	defer r.executor.mu.Unlock()
	r.honorRetryAfter(cause)
	if r.state == stateReady {
		r.setState(stateDoubtful, cause)
		chanutil.Notify(r.probeWanted)
	}
	if time.Until(r.retryAt) >= maxJobProbeWait {
		r.setState(stateFailing, cause)
	}
}

// NotStarted is like [Readiness.Doubt], for a handler that certainly did none of its job's work. When the
// handler returns the result, the job goes back without using an attempt, even if it must run at most once.
func (r *Readiness) NotStarted(cause error) error {
	r.executor.mu.Lock()
	defer r.executor.mu.Unlock()
	r.recordFailure(cause)
	chanutil.Notify(r.probeWanted)
	return notReadyError(cause)
}

func notReadyError(cause error) error {
	return &Error{Kind: wire.KindNotReady, Message: cause.Error(), Err: Snooze(job.MinSnooze.Duration())}
}

// setState changes the state, and queues a heartbeat if the change matters to the leader. The heartbeat must
// precede any job that the agent hands back. Otherwise, the leader would refill that job's slot from the
// backlog. The caller holds executor.mu.
func (r *Readiness) setState(state readinessState, cause error) {
	affectsLeader := state != r.state && max(state, r.state) >= stateWithheld
	r.state = state
	r.cause = cause
	if affectsLeader {
		r.executor.queueHeartbeat()
	}
}

// honorRetryAfter delays the next probe if err requests that. The caller holds executor.mu.
func (r *Readiness) honorRetryAfter(err error) {
	if e, ok := errors.AsType[*retryAfterError](err); ok && e.delay > time.Until(r.retryAt) {
		r.retryAt = time.Now().Add(min(e.delay, maxRequestedProbePause))
	}
}

// recordFailure starts or extends an outage. The caller holds executor.mu.
func (r *Readiness) recordFailure(cause error) {
	if r.state != stateFailing {
		r.executor.log.Warn("handler is not ready", "types", r.types, "error", cause)
	}

	r.lastFailedAt = time.Now()
	if r.firstFailedAt.IsZero() {
		r.firstFailedAt = r.lastFailedAt
	}

	pause := min(max(time.Since(r.firstFailedAt)/4, minProbePause), maxProbePause)
	r.pausedUntil = r.lastFailedAt.Add(pause)
	r.honorRetryAfter(cause)
	r.setState(stateFailing, cause)
}

// run probes on demand until ctx is done. After a failed probe, the next one is needed only if jobs are
// waiting. To find that out, run requests a heartbeat every backlogPollInterval. The acknowledgment lists the
// types for which jobs wait, and probeAwaited then requests a probe.
func (r *Readiness) run(ctx context.Context) {
	var poll <-chan time.Time // nil unless the latest probe was unsuccessful
	for {
		select {
		case <-ctx.Done():
			return
		case <-poll:
			r.executor.mu.Lock()
			r.executor.requestHeartbeat()
			r.executor.mu.Unlock()
		case <-r.probeWanted:
			if r.probeWhenDue(ctx) {
				poll = nil
				continue
			}
		}
		poll = time.After(backlogPollInterval)
	}
}

func (r *Readiness) untilDue() time.Duration {
	r.executor.mu.Lock()
	defer r.executor.mu.Unlock()
	return max(time.Until(r.pausedUntil), time.Until(r.retryAt))
}

// probeWhenDue runs one probe, and reports whether the handlers are ready.
func (r *Readiness) probeWhenDue(ctx context.Context) bool {
	for wait := r.untilDue(); wait > 0; wait = r.untilDue() {
		if !ctxutil.Sleep(ctx, wait) {
			return false
		}
	}

	probeCtx, cancel := context.WithTimeout(ctx, handlerProbeTimeout)
	defer cancel()
	err := r.probe(probeCtx)
	return ctx.Err() == nil && r.recordProbe(err)
}

// recordProbe applies a probe's result, wakes the jobs that wait for it, and reports whether the handlers are
// ready. A success does not count if a job requested a pause in the meantime. It then requests another probe.
func (r *Readiness) recordProbe(err error) (ready bool) {
	r.executor.mu.Lock()
	defer r.executor.mu.Unlock()
	select {
	case <-r.probeWanted: // this probe serves the requests that arrived while it ran
	default:
	}

	switch {
	case err != nil:
		r.recordFailure(err)
	case time.Until(r.retryAt) > 0: // a job requested a pause during the probe
		chanutil.Notify(r.probeWanted)
		return false
	default:
		if r.state == stateFailing {
			r.executor.log.Info("handler is ready", "types", r.types)
		}
		r.pausedUntil = time.Now().Add(minProbePause)
		r.setState(stateReady, nil)
	}

	close(r.probed)
	r.probed = make(chan struct{})
	return err == nil
}

// handlerStatuses lists the handlers that are not ready. The caller holds e.mu.
func (e *executor) handlerStatuses() (statuses []wire.HandlerStatus) {
	for _, r := range e.readiness {
		if r.state >= stateWithheld {
			statuses = append(statuses, wire.HandlerStatus{
				Types:         r.types,
				NotReady:      true,
				Cause:         truncateText(r.cause.Error(), job.MaxWarningBytes),
				FailingMillis: r.lastFailedAt.Sub(r.firstFailedAt).Milliseconds(),
			})
		}
	}
	return statuses
}

// probeAwaited requests probes for the types for which jobs wait. The caller holds e.mu.
func (e *executor) probeAwaited(types []string) {
	for _, typ := range types {
		if r := e.readinessByType[typ]; r != nil && r.state != stateReady {
			chanutil.Notify(r.probeWanted)
		}
	}
}
