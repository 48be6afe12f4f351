package agent

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/chanutil"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wire"
)

// These are the minimum and maximum delays before a failed twin handler is retried.
const (
	minTwinBackoff = time.Second
	maxTwinBackoff = time.Minute
)

// twinState holds the agent's desired state and tracks the delivery of its reported state.
type twinState struct {
	sendQueue *sendQueue
	// handler is the function passed to HandleTwin, or nil. It does not change after Run starts.
	handler func(ctx context.Context, desired job.JSON) (any, error)
	// desiredChanged is signaled when a desired state arrives or the reported state must be resent.
	//
	// The "reconnected" channel is signaled after the agent reconnects. Reports that were sent on
	// the old connection may have been lost.
	//
	// Both channels have a capacity of 1.
	desiredChanged, reconnected chan struct{}

	reportSlot chan struct{} // a semaphore that limits the agent to one report in flight

	mu             sync.Mutex // guards the fields below
	desiredVersion uint64
	desiredState   job.JSON
	lastReportSeq  uint64
	reportAckCh    chan *wire.TwinAck
	// reported is everything that this process has reported, through Report or the handler.
	// handlerResult is the handler's latest successful result. Both are nil if there is no handler.
	reported, handlerResult job.JSON
	// applyingDiscarded is true if the agent has left the cluster that sent the desired state that
	// runTwin last read. The agent then does not report the outcome of applying that state.
	applyingDiscarded bool
}

// HandleTwin registers fn to apply the desired state of the agent's twin. The function receives the
// complete desired state, decoded with encoding/json.
//
// If the twin has a desired state, the agent calls fn once after the process first connects. The
// agent calls fn again after every change, including changes made while the agent was offline.
//
// The value that fn returns must encode to a JSON object that describes the device's actual state.
// It replaces the twin's reported state, so an omitted field is removed. The exception is a field
// that this process has set with [Agent.Report] and that fn did not return the previous time.
//
// If fn returns an error or panics, the agent reports the error, and the twin does not count as
// converged. The agent then retries fn with a backoff of up to one minute.
//
// The agent never calls fn concurrently. If several changes arrive while fn is running, the agent
// calls fn once more, with the latest state. The context passed to fn is cancelled when the agent
// stops.
//
// HandleTwin panics in these cases:
//
//   - The function fn is nil.
//   - A twin handler is already registered.
//   - Run or Close has been called.
func HandleTwin[Desired, Reported any](a *Agent, fn func(ctx context.Context, desired Desired) (Reported, error)) {
	a.setupMu.Lock()
	defer a.setupMu.Unlock()
	switch {
	case fn == nil:
		panic("agent: HandleTwin called with a nil function")
	case a.setupFinished:
		panic("agent: HandleTwin called after Run or Close")
	case a.twin.handler != nil:
		panic("agent: HandleTwin called twice")
	}
	a.twin.handler = func(ctx context.Context, state job.JSON) (any, error) {
		var desired Desired
		if err := json.Unmarshal(state, &desired); err != nil {
			return nil, fmt.Errorf("the desired state %w", describeJSONError(err))
		}
		return fn(ctx, desired)
	}
}

// Report updates the reported state of the agent's twin. The "fields" argument must encode to a
// JSON object with encoding/json. The object is applied as a merge patch. Omitted fields are
// unchanged, and a null value removes a field at any depth.
//
// If the agent has a twin handler, report the fields again in each new process. The handler's first
// result removes the fields that earlier processes reported. See [HandleTwin].
//
// Report blocks until the cluster has recorded the update. It keeps waiting even if the agent is
// disconnected or Run has not started yet. It returns an error if the update is invalid or
// rejected.
//
// If ctx is cancelled, Report returns the cancellation cause. If the agent stops, Report returns
// [ErrStopped]. In these two cases, the update may still have been recorded.
func (a *Agent) Report(ctx context.Context, fields any) error {
	m := wire.Twin{}
	var err error
	if m.Reported, err = encodeReportedState(fields); err != nil {
		return err
	}
	t := &a.twin
	if t.handler == nil {
		return t.reportUntilAcked(ctx, a.runReturned, m)
	}
	if err := t.updateReported(m.Reported, false); err != nil {
		return err
	}
	if err = t.reportUntilAcked(ctx, a.runReturned, m); err != nil && ctx.Err() != nil {
		chanutil.Notify(t.desiredChanged) // let runTwin deliver the update
	}
	return err
}

// updateReported merges a patch into t.reported. If the patch is a result of the handler, it first
// removes the fields of the previous result.
func (t *twinState) updateReported(patch job.JSON, fromHandler bool) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	state, result := t.reported, t.handlerResult
	if fromHandler {
		state, result = withoutFields(state, result), patch
	}
	state = state.MergePatch(patch)
	if problem := model.ValidateTwinState(state); problem != "" {
		return errors.New("agent: the twin's reported state " + problem)
	}
	t.reported, t.handlerResult = state, result
	return nil
}

// withoutFields returns state without the values that are at the same paths as those in fields. It
// also removes objects that become empty, and returns nil if nothing is left.
func withoutFields(state, fields job.JSON) job.JSON {
	if fields == nil {
		return state
	}
	var kept, removed map[string]json.RawMessage
	if json.Unmarshal(state, &kept) != nil || json.Unmarshal(fields, &removed) != nil {
		return nil // one of the values is not an object
	}
	for name, value := range removed {
		if kept[name] = json.RawMessage(withoutFields(job.JSON(kept[name]), job.JSON(value))); kept[name] == nil {
			delete(kept, name)
		}
	}
	if len(kept) == 0 {
		return nil
	}
	state, _ = json.Marshal(kept) // cannot fail, because the values are valid JSON
	return state
}

func encodeReportedState(fields any) (job.JSON, error) {
	state, err := marshalJSON(fields)
	if err != nil {
		return nil, fmt.Errorf("agent: encode the twin's reported state: %w", err)
	}
	if problem := model.ValidateTwinState(state); problem != "" {
		return nil, errors.New("agent: the twin's reported state " + problem)
	}
	return state, nil
}

// reportUntilAcked sends a report repeatedly until it is acknowledged. If m.ReplaceReported is set,
// it sends the current value of t.reported, so that it never overwrites a newer update.
func (t *twinState) reportUntilAcked(ctx context.Context, done <-chan struct{}, m wire.Twin) error {
	select {
	case t.reportSlot <- struct{}{}:
		defer func() { <-t.reportSlot }()
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-done:
		return ErrStopped
	}
	acks := make(chan *wire.TwinAck, 1)
	t.mu.Lock()
	t.lastReportSeq++
	t.reportAckCh, m.ReportSeq = acks, t.lastReportSeq
	t.mu.Unlock()
	retry := time.NewTicker(ackResendInterval)
	defer retry.Stop()
	for {
		t.mu.Lock()
		obsolete := m.DesiredVersion != 0 && t.applyingDiscarded
		if !obsolete {
			report := m
			if m.ReplaceReported {
				report.Reported = t.reported
			}
			t.sendQueue.queueControl(wire.Message{Twin: &report})
		}
		t.mu.Unlock()
		if obsolete {
			return nil
		}
		select {
		case ack := <-acks:
			if ack.RejectionReason != "" {
				return errors.New("agent: the twin's reported state was rejected: " + ack.RejectionReason)
			}
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-done:
			return ErrStopped
		case <-retry.C:
		case <-t.reconnected:
		}
	}
}

// handleAck passes an acknowledgement to the waiting reportUntilAcked call. It ignores
// acknowledgements of any report but the latest.
func (t *twinState) handleAck(ack *wire.TwinAck) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.reportAckCh != nil && ack.ReportSeq == t.lastReportSeq {
		t.reportAckCh <- ack
		t.reportAckCh = nil
	}
}

// handleDesired stores a new desired state and acknowledges it.
func (t *twinState) handleDesired(m *wire.Twin) {
	if t.handler == nil {
		return
	}
	t.mu.Lock()
	t.desiredVersion, t.desiredState = m.DesiredVersion, m.Desired
	t.mu.Unlock()
	t.sendQueue.queueControl(wire.Message{TwinAck: &wire.TwinAck{DesiredVersion: m.DesiredVersion}})
	chanutil.Notify(t.desiredChanged)
}

// discardDesired discards the desired state that came from the previous cluster. The agent's next
// cluster will then send its own desired state.
func (t *twinState) discardDesired() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.desiredVersion, t.desiredState, t.applyingDiscarded = 0, nil, true
}

// twinVersionForHello returns the version of the desired state that the agent holds, or nil if it
// has no twin handler.
func (t *twinState) twinVersionForHello() *wire.TwinVersion {
	if t.handler == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return &wire.TwinVersion{Version: t.desiredVersion}
}

// runTwin applies each new desired state and reports the result, until ctx is done. If it receives
// a version that it has just applied, as it does after a reconnect, it only repeats the report.
func (a *Agent) runTwin(ctx context.Context) {
	t := &a.twin
	pause, retry := minTwinBackoff, (<-chan time.Time)(nil)
	var appliedVersion uint64 // zero unless the latest handler call succeeded
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.desiredChanged:
			pause = minTwinBackoff
		case <-retry:
		}
		retry = nil
		t.mu.Lock()
		version, desired := t.desiredVersion, t.desiredState
		if t.applyingDiscarded {
			appliedVersion, t.applyingDiscarded = 0, false
		}
		t.mu.Unlock()
		if version == 0 {
			continue // the desired state was deleted, so there is nothing to apply
		}
		var err error
		if version != appliedVersion {
			err = isolate(func() error { return t.applyDesired(ctx, desired) })
		}
		if ctx.Err() != nil {
			return
		}
		appliedVersion = version
		m := wire.Twin{DesiredVersion: version, ReplaceReported: err == nil}
		if err != nil {
			appliedVersion = 0
			a.log.Warn("cannot apply the twin's desired state", "version", version, "error", err, "retry_in", pause)
			m.Error = cmp.Or(truncateText(err.Error(), job.MaxTwinErrorBytes/2), "the twin handler returned an error with no message")
			retry = time.After(pause)
			pause = min(2*pause, maxTwinBackoff)
		}
		if err := t.reportUntilAcked(ctx, nil, m); err != nil && ctx.Err() == nil {
			a.log.Error("cannot report the twin's state", "version", version, "error", err)
		}
	}
}

// applyDesired calls the twin handler and stores its result in t.reported.
func (t *twinState) applyDesired(ctx context.Context, desired job.JSON) error {
	fields, err := t.handler(ctx, desired)
	if err != nil {
		return err
	}
	result, err := encodeReportedState(fields)
	if err != nil {
		return err
	}
	return t.updateReported(result, true)
}
