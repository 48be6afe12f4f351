package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"runtime/debug"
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
	// desiredChanged is signaled when a new desired state arrives.
	//
	// The "reconnected" channel is signaled after the agent reconnects. Reports that were sent on
	// the old connection may have been lost.
	//
	// Both channels have a capacity of 1.
	desiredChanged, reconnected chan struct{}

	reportMu sync.Mutex // ensures that at most one report is in flight

	mu             sync.Mutex // guards the fields below
	desiredVersion uint64
	desiredState   job.JSON
	lastReportSeq  uint64
	reportAckCh    chan *wire.TwinAck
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
// The value that fn returns updates the twin's reported state. It is applied as a JSON merge patch,
// so omitted fields keep their previously reported values. If fn returns an error or panics, the
// agent reports the error. It then retries fn with a backoff of up to one minute.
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
// unchanged, and a null value removes a field.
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
	return a.twin.reportUntilAcked(ctx, a.runReturned, m)
}

func encodeReportedState(fields any) (job.JSON, error) {
	state, err := json.Marshal(fields)
	if err != nil {
		return nil, fmt.Errorf("agent: encode the twin's reported state: %w", err)
	}
	if problem := model.ValidateTwinState(state); problem != "" {
		return nil, errors.New("agent: the twin's reported state " + problem)
	}
	return state, nil
}

// reportUntilAcked sends a report repeatedly until it is acknowledged.
func (t *twinState) reportUntilAcked(ctx context.Context, done <-chan struct{}, m wire.Twin) error {
	t.reportMu.Lock()
	defer t.reportMu.Unlock()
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
			t.sendQueue.queueControl(wire.Message{Twin: &m})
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

// runTwin applies each new desired state and reports the result, until ctx is done.
func (a *Agent) runTwin(ctx context.Context) {
	t := &a.twin
	pause, retry := minTwinBackoff, (<-chan time.Time)(nil)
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
		t.applyingDiscarded = false
		t.mu.Unlock()
		if version == 0 {
			continue // the desired state was deleted, so there is nothing to apply
		}
		m := wire.Twin{DesiredVersion: version}
		fields, err := t.callHandler(ctx, desired)
		if err == nil {
			m.Reported, err = encodeReportedState(fields)
		}
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			a.log.Warn("cannot apply the twin's desired state", "version", version, "error", err, "retry_in", pause)
			m.Error = truncateText(err.Error(), job.MaxTwinErrorBytes/2)
			retry = time.After(pause)
			pause = min(2*pause, maxTwinBackoff)
		}
		if err := t.reportUntilAcked(ctx, nil, m); err != nil && ctx.Err() == nil {
			a.log.Error("cannot report the twin's state", "version", version, "error", err)
		}
	}
}

// callHandler calls the twin handler and converts a panic to an error.
func (t *twinState) callHandler(ctx context.Context, desired job.JSON) (fields any, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = &panicError{value: p, stack: debug.Stack()}
		}
	}()
	return t.handler(ctx, desired)
}
