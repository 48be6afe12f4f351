package runs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/feed"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/scheduler/leader"
)

// A trigger starts exactly one run for each matching event. The position in the feed is committed
// only periodically, and a new leader resumes from the committed position. The new leader may
// therefore process an event again. Doing so cannot start a second run, because the run's
// idempotency key contains the trigger's name and the event's ID.
//
// A trigger's name does not identify it across versions of the workflow: the default name is the
// trigger's position, and a user can rename it. Each event is therefore always matched against one
// version, which is the version that was the latest when the event occurred.

const (
	// triggerCursorSaveInterval is how often the feed position is committed while triggers exist.
	triggerCursorSaveInterval = 10 * time.Second
	// triggerRetryDelay is the delay before a failed proposal or read is retried.
	triggerRetryDelay = time.Second
	// minTriggeredRunRetention is the minimum retention period of a triggered run, even if the
	// workflow definition sets a shorter period.
	//
	// The minimum protects webhooks against replay. A signed webhook request is valid for up to ten
	// minutes, and only the run's idempotency key prevents a replay. Deleting the run also deletes
	// the key, so the run must be kept for those ten minutes.
	minTriggeredRunRetention = 10 * job.Minute
)

// triggerLoop starts runs for the events that match triggers, until ctx is done.
func (t *leaderTerm) triggerLoop(ctx context.Context, _ uint64) error {
	for ctx.Err() == nil {
		err := t.runTriggersUntilChanged(ctx)
		switch {
		case ctx.Err() != nil: // the term is over
		case leader.IsReadError(err):
			// Start again from the committed position, as a new leader would.
			t.log.ErrorContext(ctx, "failed to evaluate triggers; retrying", obs.Err(err))
			ctxutil.Sleep(ctx, triggerRetryDelay)
		case err != nil:
			return err
		}
	}
	return nil
}

// runTriggersUntilChanged evaluates the current triggers against the feed. It returns when they
// must be loaded again.
func (t *leaderTerm) runTriggersUntilChanged(ctx context.Context) error {
	set, err := t.loadTriggers(ctx)
	if err != nil {
		return err
	}

	types := slices.Collect(maps.Keys(set.eventTypes))
	sub := t.Machine.Feed().SubscribeIncludingTrimmed(feed.LastEventIDOfEntry(set.from), types...)
	batch := &triggerBatch{term: t, chainErrors: make(map[model.Key]string)}

	for savedAt := time.Now(); ; {
		// Wake up periodically to commit the feed position, even if no event matches. The feed is
		// never trimmed past the committed position, so without these commits the feed would keep
		// growing.
		waitCtx, cancel := context.WithTimeout(ctx, triggerCursorSaveInterval)
		events, err := sub.Next(waitCtx)
		timedOut := waitCtx.Err() != nil
		cancel()

		mustReload := false
		switch {
		case ctx.Err() != nil:
			return nil //nolint:nilerr // the term is over
		case feed.IsTrimmed(err):
			first := t.Machine.Feed().OldestCursor()
			batch.reportFeedGap(ctx, slices.Concat(slices.Collect(maps.Values(set.byNamespace))...), sub.Cursor(), first)
			sub = t.Machine.Feed().SubscribeIncludingTrimmed(first, types...)
			mustReload = true // the trimmed events may have included a change to a workflow
		case err != nil && !timedOut:
			return err
		}

		through := sub.Cursor().Index
		staleAfter, err := t.fireAndUpdateTriggers(ctx, set, events, batch)
		if err != nil {
			return err
		}
		if staleAfter != 0 { // commit the position only up to there, because the later events belong to the new triggers
			through = staleAfter
			mustReload = true
		}

		saveIsDue := mustReload || time.Since(savedAt) >= triggerCursorSaveInterval
		if batch.cursorNeedsSave || (saveIsDue && t.Machine.MinTriggerCursor() < through) {
			if !batch.flush(ctx, through) {
				return nil
			}
			savedAt = time.Now()
		}
		if mustReload {
			return nil
		}
	}
}

// fireAndUpdateTriggers processes whole log entries. A change to a workflow takes effect after its entry. If
// the set cannot follow a change, fireAndUpdateTriggers stops there, and returns the entry's index.
func (t *leaderTerm) fireAndUpdateTriggers(
	ctx context.Context, set *triggerSet, events []model.Event, batch *triggerBatch,
) (staleAfter uint64, _ error) {
	var changes []*model.Event
	for i := range events {
		event := &events[i]
		if err := t.fireTriggers(ctx, set.byNamespace[event.Subject.Namespace], event, batch); err != nil {
			return 0, err
		}
		if slices.Contains(triggerChangeEvents, event.Type) {
			changes = append(changes, event)
		}
		if i+1 < len(events) && events[i+1].ID.Index == event.ID.Index {
			continue
		}

		for _, change := range changes {
			if ok, err := t.updateTriggers(ctx, set, change); !ok {
				return event.ID.Index, err
			}
		}
		changes = nil
	}
	return 0, nil
}

// proposeIdempotent proposes idempotent items repeatedly, until each is applied or rejected with a
// non-transient error. It returns false if ctx is done first.
func (t *leaderTerm) proposeIdempotent(ctx context.Context, items ...command.Item) ([]command.Result, bool) {
	for len(items) > 0 {
		if results, err := t.Propose(ctx, items...); err == nil && !slices.ContainsFunc(results, isTransientRejection) {
			return results, true
		}
		if !ctxutil.Sleep(ctx, triggerRetryDelay) {
			return nil, false
		}
	}
	return nil, true
}

// fireTriggers evaluates a list of triggers for one event. The triggers must belong to the event's
// namespace. It adds the resulting workflow runs and errors to the given triggerBatch.
func (t *leaderTerm) fireTriggers(ctx context.Context, triggers []eventTrigger, event *model.Event, batch *triggerBatch) error {
	listens := func(trigger eventTrigger) bool {
		return event.ID.Index > trigger.startLogIndex && slices.Contains(trigger.eventTypes, event.Type)
	}
	if !slices.ContainsFunc(triggers, listens) {
		return nil
	}

	isItem, originErr := t.isItemRunEvent(ctx, event)
	if isItem {
		return nil
	}
	var origin *eventOrigin
	if originErr == nil {
		origin, originErr = t.originOf(ctx, event)
	}
	if leader.IsReadError(originErr) {
		return originErr
	}
	if originErr != nil {
		origin = new(eventOrigin) // it is lost, so each matching trigger reports an error instead of starting a run
	}
	if origin.isUnstartedRun() {
		return nil
	}

	encoded, _ := json.Marshal(event) // an event can always be encoded
	for _, trigger := range triggers {
		namespace, name := trigger.workflow.Split()
		if !listens(trigger) || causedByWorkflow(event, origin, name) {
			continue
		}

		start := &command.StartRun{
			IdempotencyKey:    "trigger/" + name + "/" + trigger.name + "/" + event.ID.String(),
			Initiator:         event.Initiator,
			AfterTriggerError: event.Type == job.WorkflowTriggerFailed,
		}
		if r := origin.run; r != nil {
			start.TriggeringRunID = r.ID
			start.AfterTriggerError = r.Chain != nil && r.Chain.AfterTriggerError
		}

		matches, err := t.matchTrigger(ctx, &trigger, encoded, start)
		if leader.IsReadError(err) {
			return err
		}
		start.Spec.Workflow = name
		start.Spec.Cause = model.RunCause{Kind: "event", Name: trigger.name, ID: event.ID.String()}
		if originErr != nil {
			// The lost run may have handled a trigger error. An event for another error could then cause a loop.
			start.AfterTriggerError = true
		}

		switch {
		case err != nil:
			batch.addStartError(namespace, start, err)
		case matches && originErr != nil:
			t.log.ErrorContext(ctx, "trigger skipped an event whose job or run is damaged",
				obs.Workflow(name), obs.LogIndex(event.ID.Index), obs.Err(originErr))
			batch.addStartError(namespace, start, fmt.Errorf("cannot read the job or run that caused the event: %w", originErr))
		case matches:
			start.Spec.Traceparent = t.triggeredRunTraceparent(origin, name)
			batch.addStart(triggeredStart{namespace, start, encoded})
		}

		if batch.sizeBytes > maxBatchBytes {
			if !batch.flush(ctx, 0) {
				return ctx.Err()
			}
		}
	}
	return nil
}

// TriggeredRunSpec returns the spec of the run that a trigger starts.
func (d *DefinitionCache) TriggeredRunSpec(
	ctx context.Context, namespace, name string, trigger *workflow.Trigger, cause workflow.TriggerData,
) (*model.RunSpec, error) {
	input, failed := trigger.BuildRunInput(cause)
	if failed != nil {
		return nil, errors.New(failed.Message)
	}
	spec, err := d.NewRunSpec(ctx, namespace, name, 0, input)
	if err != nil {
		return nil, err
	}

	extendTriggeredRetention(spec)
	spec.ExternalInput = spec.RunAs != "" && (trigger.Event != nil || trigger.Webhook.SecretName != "")
	return spec, nil
}

func extendTriggeredRetention(spec *model.RunSpec) {
	if spec.Retention > 0 {
		spec.Retention = max(spec.Retention, minTriggeredRunRetention)
	}
}

// isTransientRejection reports whether a command should be proposed again. Waiting for one namespace's quota would
// hold up all namespaces.
func isTransientRejection(r command.Result) bool {
	if r.Err == nil || r.Err.Code == job.CodeQuotaExceeded {
		return false
	}
	return r.Err.Kind == job.Overloaded || r.Err.Kind == job.Unavailable
}

// eventTypesOf copies the types of a filter, which may be substrings that keep a definition's source in memory.
func eventTypesOf(filter *workflow.EventFilter) (types []job.EventType) {
	for _, name := range filter.Types {
		types = append(types, job.EventType(strings.Clone(name)))
	}
	return types
}

// matchTrigger reports whether a trigger creates a run for an event. If so, it sets the spec and the creator in
// start. If the trigger cannot evaluate its condition or compute a valid input, it also sets the failure.
func (t *leaderTerm) matchTrigger(ctx context.Context, trigger *eventTrigger, event job.JSON, start *command.StartRun) (bool, error) {
	cached, err := t.Definitions.getCacheEntry(ctx, trigger.workflow, trigger.workflowVersion)
	if err != nil {
		return false, ignoreNotFound(err)
	}

	i := slices.IndexFunc(cached.definition.Triggers, func(declared workflow.Trigger) bool {
		return declared.Name == trigger.name && declared.Event != nil
	})
	if i < 0 {
		return false, nil // the workflow was deleted and created again without the trigger
	}
	declared := &cached.definition.Triggers[i]

	namespace, name := trigger.workflow.Split()
	if err := checkTrigger(access.Resolve(t.Machine, cached.runAs), namespace, name, declared); err != nil {
		return false, explainDenial(err, triggerDeniedMessage)
	}
	matches, failed := declared.Event.Matches(workflow.NewEvent(event), nil)
	if !matches && failed == nil {
		return false, nil
	}

	start.CreatedBy = cached.runAs
	if failed == nil {
		spec, err := t.Definitions.TriggeredRunSpec(ctx, namespace, name, declared, workflow.TriggerData{Payload: event})
		if leader.IsReadError(err) {
			return false, err
		}
		if err == nil {
			start.Spec = *spec
			return true, nil
		}
		failed = &job.RunError{Message: err.Error()}
	}

	start.Failure = workflow.TruncateError(&job.RunError{Kind: model.InvalidEventErrorKind, Message: failed.Message})
	start.Spec = model.RunSpec{Version: trigger.workflowVersion, RunAs: cached.runAs, Depth: 1, Retention: cached.definition.Retention}
	extendTriggeredRetention(&start.Spec)
	return true, nil
}
