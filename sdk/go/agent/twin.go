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
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/jsonvalue"
	"github.com/orrery-io/orrery/internal/shared/validate"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// These are the minimum and maximum delays before a failed twin handler is retried.
const (
	minTwinBackoff = time.Second
	maxTwinBackoff = time.Minute
)

// twinEpoch identifies a period in which the cluster keeps a twin confirmed. A new session, a
// restore and a recovery each start a new epoch. A leader change does not.
type twinEpoch struct {
	sessionID    string
	restoreIndex uint64
}

// twinState holds the agent's desired state and tracks the delivery of its reported state.
type twinState struct {
	sendQueue *sendQueue
	// handler is the function passed to HandleTwin, or nil. It does not change after Run starts.
	handler func(ctx context.Context, desired job.JSON) (any, error)

	// Each of these channels has a capacity of 1.
	desiredChanged chan struct{} // signaled when a desired state arrives
	resendNeeded   chan struct{} // signaled when the cluster may lack a part of the reported state
	reconnected    chan struct{} // signaled after each welcome, because the report in flight may be lost

	reportSlot chan struct{} // a semaphore that limits the agent to one report in flight

	mu             sync.Mutex // guards the fields below
	desiredVersion uint64
	desiredState   job.JSON
	lastReportSeq  uint64
	reportAckCh    chan *wire.TwinAck
	// epoch is the current epoch. replacedEpoch is the latest epoch in which the agent has replaced
	// the stored state.
	epoch, replacedEpoch twinEpoch
	// reported combines handlerResult with the fields that this process has passed to Report.
	// handlerResult is the handler's latest successful result in this epoch. Either may be nil.
	reported, handlerResult job.JSON
	// applyingDiscarded is true if the desired state that runTwin last read is from an earlier
	// epoch or cluster. The agent then does not report the outcome of applying that state.
	applyingDiscarded bool
}

// HandleTwin registers fn to apply the desired state of the agent's twin. The function receives the
// complete desired state, decoded with encoding/json.
//
// If the twin has a desired state, the agent calls fn each time it connects, after every change,
// and after a restore or recovery. The function must therefore be safe to repeat.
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
// stops. Run then waits up to 10 seconds for fn to return.
//
// HandleTwin panics in these cases:
//
//   - The function fn is nil.
//   - A twin handler is already registered.
//   - Run or Close has been called.
func HandleTwin[Desired, Reported any](a *Agent, fn func(ctx context.Context, desired Desired) (Reported, error)) {
	if fn == nil {
		panic("agent: HandleTwin called with a nil function")
	}

	handler := func(ctx context.Context, state job.JSON) (any, error) {
		var desired Desired
		if err := jsonvalue.Decode(state, &desired); err != nil {
			return nil, fmt.Errorf("the desired state %w", describeJSONError(err))
		}
		return fn(ctx, desired)
	}

	a.setUp("HandleTwin", func() {
		if a.twin.handler != nil {
			panic("agent: HandleTwin called twice")
		}
		a.twin.handler = handler
	})
}

// Report updates the reported state of the agent's twin. The "fields" argument must encode to a
// JSON object with encoding/json. The object is applied as a merge patch. Omitted fields are
// unchanged, and a null value removes a field at any depth.
//
// The agent keeps the fields that this process has reported, and sends them again after a
// reconnection, restore or recovery. The first report after each of these events, and the first
// report of a process, replaces the stored state. That removes the fields that came from an earlier
// process or over HTTP, so report every field again in each new process. See also [HandleTwin].
//
// Report blocks until the cluster has recorded the update. It keeps waiting even if the agent is
// disconnected or Run has not started yet. It returns an error if the update is invalid or
// rejected.
//
// If ctx is cancelled, Report returns the cancellation cause. If the agent stops, Report returns
// [ErrStopped]. In these two cases, the update may still have been recorded.
func (a *Agent) Report(ctx context.Context, fields any) error {
	update := wire.Twin{}
	var err error
	update.Reported, err = encodeReportedState(fields)
	if err != nil {
		return err
	}

	twin := &a.twin
	if err := twin.updateReported(update.Reported, false); err != nil {
		return err
	}
	err = twin.reportUntilAcked(ctx, a.runReturned, update)
	if err != nil && ctx.Err() != nil {
		chanutil.Notify(twin.resendNeeded) // let runTwinResends deliver the update
	}
	return err
}

// updateReported merges a patch into t.reported. If the patch is a result of the handler, it first
// removes the fields of the previous result.
func (t *twinState) updateReported(patch job.JSON, fromHandler bool) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if fromHandler && t.applyingDiscarded {
		return nil
	}

	state := t.reported
	result := t.handlerResult
	if fromHandler {
		state = withoutFields(state, t.handlerResult)
		result = patch
	}
	state = state.MergePatch(patch)
	if problem := validate.TwinState(state); problem != "" {
		return errors.New("agent: the twin's reported state " + problem)
	}
	t.reported = state
	t.handlerResult = result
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
		kept[name] = json.RawMessage(withoutFields(job.JSON(kept[name]), job.JSON(value)))
		if kept[name] == nil {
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
	state, err := jsonvalue.Encode(fields)
	if err != nil {
		return nil, fmt.Errorf("agent: encode the twin's reported state: %w", err)
	}
	if problem := validate.TwinState(state); problem != "" {
		return nil, errors.New("agent: the twin's reported state " + problem)
	}
	return state, nil
}

// reportUntilAcked sends a report repeatedly until it is acknowledged. A patch becomes a
// replacement if the agent has not replaced the stored state in this epoch. A replacement contains
// the current value of t.reported, so that it never overwrites a newer update.
func (t *twinState) reportUntilAcked(ctx context.Context, done <-chan struct{}, update wire.Twin) error {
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
	t.reportAckCh = acks
	update.ReportSeq = t.lastReportSeq
	t.mu.Unlock()

	retry := time.NewTicker(ackResendInterval)
	defer retry.Stop()
	for {
		report, epoch, obsolete := t.queueReport(update)
		if obsolete {
			return nil
		}

		select {
		case ack := <-acks:
			if ack.RejectionReason != "" {
				return errors.New("agent: the twin's reported state was rejected: " + ack.RejectionReason)
			}
			if report.ReplaceReported {
				t.mu.Lock()
				t.replacedEpoch = epoch
				t.mu.Unlock()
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

// queueReport queues an update, as a replacement if necessary, unless it is obsolete. It returns the report and
// the epoch in which it was queued.
func (t *twinState) queueReport(update wire.Twin) (report *wire.Twin, epoch twinEpoch, obsolete bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	desiredDiscarded := update.DesiredVersion != 0 && t.applyingDiscarded
	hasNothingToReport := update.ReplaceReported && t.reported == nil
	if desiredDiscarded || hasNothingToReport {
		return nil, t.epoch, true
	}

	isFirstPatchOfEpoch := update.Reported != nil && t.replacedEpoch != t.epoch
	if update.ReplaceReported || isFirstPatchOfEpoch {
		update.Reported = t.reported
		update.ReplaceReported = true
	}
	t.sendQueue.queueControl(wire.Message{Twin: &update})
	return &update, t.epoch, false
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
	t.desiredVersion = m.DesiredVersion
	t.desiredState = m.Desired
	t.mu.Unlock()
	t.sendQueue.queueControl(wire.Message{TwinAck: &wire.TwinAck{DesiredVersion: m.DesiredVersion}})
	chanutil.Notify(t.desiredChanged)
}

// handleWelcome starts a new epoch if the session is new or the cluster was restored. The node then
// sends the desired state again. The handler's earlier result may be out of date, so it must not
// confirm the twin.
func (t *twinState) handleWelcome(w *wire.Welcome) {
	t.mu.Lock()
	defer t.mu.Unlock()
	epoch := twinEpoch{w.SessionID, w.RestoreIndex}
	if epoch == t.epoch {
		return
	}

	t.epoch = epoch
	t.discardDesiredLocked()
	t.reported = withoutFields(t.reported, t.handlerResult)
	t.handlerResult = nil
	if t.reported != nil {
		chanutil.Notify(t.resendNeeded)
	}
}

// discardDesired discards the desired state that came from the previous cluster. The agent's next
// cluster will then send its own desired state.
func (t *twinState) discardDesired() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.discardDesiredLocked()
}

func (t *twinState) discardDesiredLocked() {
	t.desiredVersion = 0
	t.desiredState = nil
	t.applyingDiscarded = true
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

// runTwinResends sends the whole reported state on request, until ctx is done. It is separate from
// runTwin because the handler may be missing or may hang.
func (a *Agent) runTwinResends(ctx context.Context) {
	for {
		if !chanutil.Wait(ctx, a.twin.resendNeeded) {
			return
		}
		if err := a.twin.reportUntilAcked(ctx, nil, wire.Twin{ReplaceReported: true}); err != nil && ctx.Err() == nil {
			a.log.Error("cannot report the twin's state", "error", err)
		}
	}
}

// runTwin applies each desired state that arrives and reports the result, until ctx is done.
func (a *Agent) runTwin(ctx context.Context) {
	twin := &a.twin
	pause := minTwinBackoff
	var retry <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-twin.desiredChanged:
			pause = minTwinBackoff
		case <-retry:
		}
		retry = nil

		twin.mu.Lock()
		version, desired := twin.desiredVersion, twin.desiredState
		twin.applyingDiscarded = false
		twin.mu.Unlock()
		if version == 0 {
			continue // the desired state was deleted, so there is nothing to apply
		}

		err := a.callTwinHandler(ctx, desired)
		if ctx.Err() != nil {
			return
		}

		// After a success, the report carries the whole reported state, which now includes the handler's result.
		// After a failure, it carries only the error.
		report := wire.Twin{DesiredVersion: version, ReplaceReported: err == nil}
		if err != nil {
			a.log.Warn("cannot apply the twin's desired state", "version", version, "error", err, "retry_in", pause)
			report.Error = cmp.Or(truncateText(err.Error(), job.MaxTwinErrorBytes/2), "the twin handler returned an error with no message")
			retry = time.After(pause)
			pause = min(2*pause, maxTwinBackoff)
		}
		if err := twin.reportUntilAcked(ctx, nil, report); err != nil && ctx.Err() == nil {
			a.log.Error("cannot report the twin's state", "version", version, "error", err)
		}
	}
}

// callTwinHandler runs applyDesired. Once ctx is done, it waits for at most handlerStopTimeout.
func (a *Agent) callTwinHandler(ctx context.Context, desired job.JSON) error {
	done := make(chan error, 1)
	go func() { done <- isolate(func() error { return a.twin.applyDesired(ctx, desired) }) }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	}

	select {
	case err := <-done:
		return err
	case <-time.After(handlerStopTimeout):
		a.log.Warn("abandoning a twin handler that did not return after cancellation")
		return ErrStopped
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
