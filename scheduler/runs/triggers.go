package runs

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/feed"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/budget"
	"github.com/orrery-io/orrery/internal/ctxutil"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/workflow"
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
	// triggerRetryDelay is the delay before a failed proposal or feed read is retried.
	triggerRetryDelay = time.Second
	// minTriggeredRunRetention is the minimum retention period of a triggered run, even if the
	// workflow definition sets a shorter period.
	//
	// The minimum protects webhooks against replay. A signed webhook request is valid for up to ten
	// minutes, and only the run's idempotency key prevents a replay. Deleting the run also deletes
	// the key, so the run must be kept for those ten minutes.
	minTriggeredRunRetention = 10 * job.Minute
)

// eventTrigger is a workflow trigger that starts runs for feed events.
type eventTrigger struct {
	workflow        model.Key
	namespace       string
	startLogIndex   uint64
	workflowVersion int
	runAs           string // the identity of workflowVersion
	name            string
	eventTypes      []job.EventType
	// definition is the parsed workflow definition. If keeping it in memory would exceed
	// Config.MaxTriggerBytes, the field is nil and the definition is loaded for each event. This
	// can happen if the leader has less memory than the node that accepted the workflow.
	definition *cachedDefinition
}

// triggerChangeEvents are the event types that can change the set of triggers.
var triggerChangeEvents = []job.EventType{job.WorkflowSet, job.WorkflowDeleted}

// loadTriggers returns the event triggers that apply to the next unprocessed events. It also returns
// the log index at which to start reading the feed, and the event types to subscribe to. If a
// workflow's definition cannot be loaded, loadTriggers records a trigger error on that workflow.
func (t *leaderTerm) loadTriggers(ctx context.Context) (list []eventTrigger, from uint64, types []job.EventType) {
	types = slices.Clone(triggerChangeEvents)
	from, _ = t.Machine.AppliedPosition()
	heldBytes := 0
	for _, w := range t.Machine.Workflows() {
		if !w.HasTriggers {
			continue
		}
		// Read from the cursor even if this version has no event triggers, because the next version may.
		from = min(from, w.TriggerCursor)
		var d *cachedDefinition
		version, err := t.versionAtCursor(ctx, w)
		if err == nil {
			d, err = t.Definitions.getCacheEntry(ctx, w.Key(), version)
		}
		if err != nil {
			t.log.ErrorContext(ctx, "failed to load the triggers of a workflow", obs.Workflow(w.Name), obs.Err(err))
			// Record the error, but do not emit an event for it. Triggers are reloaded whenever any
			// workflow changes, and each reload would emit the same event again.
			triggerErr := command.TriggerError{Workflow: w.Key(), Text: fmt.Sprintf("the workflow's triggers cannot be loaded, so they skip all events: %.1000s", err), SuppressEvent: true}
			t.proposeIdempotent(ctx, command.Item{Command: &command.AdvanceTriggerCursor{Errors: []command.TriggerError{triggerErr}}})
			continue
		}
		var held *cachedDefinition
		if n := heldBytes + d.HeapBytesIfEventTriggered(); n <= t.MaxTriggerBytes {
			held, heldBytes = d, n
		}
		for i := range d.Triggers {
			of := &d.Triggers[i]
			if of.Event == nil {
				continue
			}
			trigger := eventTrigger{
				workflow: w.Key(), namespace: cmp.Or(w.Namespace, job.DefaultNamespace), startLogIndex: w.TriggerCursor,
				workflowVersion: version, runAs: d.runAs, name: strings.Clone(of.Name), definition: held,
			}
			for _, name := range of.Event.Types {
				trigger.eventTypes = append(trigger.eventTypes, job.EventType(strings.Clone(name)))
			}
			types = append(types, trigger.eventTypes...)
			list = append(list, trigger)
		}
	}
	return list, from, types
}

// versionAtCursor returns the version of w whose triggers apply to the next unprocessed event. That
// is the newest version that was stored at or before w.TriggerCursor.
func (t *leaderTerm) versionAtCursor(ctx context.Context, w *model.Workflow) (version int, err error) {
	storedAfterCursor := func(n int) bool {
		row, readErr := t.Machine.WorkflowVersion(ctx, w.Key(), w.VersionBefore(n+1)) // n may be in a gap
		err = cmp.Or(err, readErr)
		return row != nil && row.LogIndex > w.TriggerCursor
	}
	if !storedAfterCursor(w.Version) {
		return w.Version, err
	}
	firstAfter := sort.Search(w.Version, storedAfterCursor)
	return w.VersionBefore(firstAfter), err
}

// triggerLoop starts runs for the events that match triggers, until ctx is done.
func (t *leaderTerm) triggerLoop(ctx context.Context, _ uint64) error {
	for ctx.Err() == nil {
		if err := t.runTriggersUntilChanged(ctx); err != nil {
			return err
		}
	}
	return nil
}

// runTriggersUntilChanged evaluates the current triggers against the feed. It returns when a
// workflow is set or deleted, so that the caller can reload the triggers.
func (t *leaderTerm) runTriggersUntilChanged(ctx context.Context) error {
	list, from, types := t.loadTriggers(ctx)
	sub := t.Machine.Feed().SubscribeIncludingTrimmed(job.EventID{Index: from, N: 1<<32 - 1}, types...)
	out := &triggerBatch{term: t, limitedChains: make(map[workflowInChain]*chainLimitRejection)}
	byNamespace := make(map[string][]eventTrigger)
	for _, trigger := range list {
		byNamespace[trigger.namespace] = append(byNamespace[trigger.namespace], trigger)
	}
	var work triggerBudget
	for recorded := time.Now(); ; {
		// Wake up periodically to commit the feed position, even if no event matches. The feed is
		// never trimmed past the committed position, so without these commits the feed would keep
		// growing.
		wait, cancel := context.WithTimeout(ctx, triggerCursorSaveInterval)
		events, err := sub.Next(wait)
		timedOut := wait.Err() != nil
		cancel()
		changed := false
		switch {
		case ctx.Err() != nil:
			return nil //nolint:nilerr // the term is over
		case feed.IsTrimmed(err):
			first := t.Machine.Feed().OldestCursor()
			out.reportFeedGap(ctx, list, sub.Cursor(), first)
			sub = t.Machine.Feed().SubscribeIncludingTrimmed(first, types...)
			changed = true // the trimmed events may have included a change to a workflow
		case err != nil && !timedOut:
			return err
		}
		through := sub.Cursor().Index
		for i := range events {
			e := &events[i]
			if changed && e.ID.Index > through {
				break // the triggers have changed; reload them before processing the remaining events
			}
			if !changed && slices.Contains(triggerChangeEvents, e.Type) {
				through, changed = e.ID.Index, true
			}
			t.fireTriggers(ctx, byNamespace[e.Subject.Namespace], e, &work, out)
		}
		if out.cursorNeedsSave || (changed || time.Since(recorded) >= triggerCursorSaveInterval) && t.Machine.MinTriggerCursor() < through {
			if !out.flush(ctx, through) {
				return nil
			}
			recorded = time.Now()
		}
		if changed {
			return nil
		}
	}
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

// originRunOf returns the run that an event is about. For an event about a job, it returns the run
// that the job belongs to. For a custom event, it returns the run that emitted the event. It
// returns nil if there is no such run.
func (t *leaderTerm) originRunOf(ctx context.Context, e *model.Event) *runLineage {
	var of *job.StepRef
	switch {
	case e.Subject.Kind == job.KindRun:
		of = &job.StepRef{Run: e.Subject.ID}
	case e.Run != 0:
		of = &job.StepRef{Run: e.Run}
	case e.Row != nil:
		of = e.Row.RunStep
	case e.Job != 0:
		if j, err := t.Machine.Job(ctx, e.Job); err == nil {
			of = j.RunStep
		}
	}
	if of == nil {
		return nil
	}
	return t.lineageOf(ctx, of.Run)
}

// causedByWorkflow reports whether the named workflow caused an event. Such an event must not
// trigger the same workflow, or the workflow would loop forever. A workflow causes the events
// about:
//
//   - its own runs
//   - the jobs and child runs that its steps start
//   - its trigger errors
//
// Custom events are exempt. A workflow cannot avoid the events above, but it emits a custom event
// on purpose. If that creates a cycle, the limits of the run's chain stop it.
func (t *leaderTerm) causedByWorkflow(ctx context.Context, e *model.Event, origin *runLineage, name string) bool {
	if e.Type.IsCustom() {
		return false
	}
	if e.Subject.Name == name && (e.Subject.Kind == job.KindRun || e.Type == job.WorkflowTriggerFailed) {
		return true
	}
	for r := origin; r != nil; r = t.lineageOf(ctx, r.parent) {
		if r.workflow == name {
			return true
		}
	}
	return false
}

// isItemRunEvent reports whether an event is about the internal child run that executes one loop
// item. Triggers and waits must ignore such events. The child run has the same workflow name as its
// parent, so it would be mistaken for a run of the whole workflow.
func (t *leaderTerm) isItemRunEvent(ctx context.Context, e *model.Event) bool {
	if e.Subject.Kind != job.KindRun {
		return false
	}
	r := t.lineageOf(ctx, e.Subject.ID)
	return r != nil && r.isIteration
}

// fireTriggers evaluates a list of triggers for one event. The triggers must belong to the event's
// namespace. It adds the resulting workflow runs and errors to the given triggerBatch.
func (t *leaderTerm) fireTriggers(ctx context.Context, list []eventTrigger, e *model.Event, work *triggerBudget, out *triggerBatch) {
	var text job.JSON
	var origin *runLineage
	originKnown := false
	for _, trigger := range list {
		_, name := trigger.workflow.Split()
		if e.ID.Index <= trigger.startLogIndex || !slices.Contains(trigger.eventTypes, e.Type) {
			continue
		}
		if !originKnown {
			if t.isItemRunEvent(ctx, e) {
				return
			}
			origin, originKnown = t.originRunOf(ctx, e), true
		}
		if t.causedByWorkflow(ctx, e, origin, name) {
			continue
		}
		f := triggerFiring{workflow: trigger.workflow, triggerName: trigger.name, eventID: e.ID, causedByTriggerError: e.Type == job.WorkflowTriggerFailed}
		if origin != nil {
			f.originRunID, f.chainRoot, f.causedByTriggerError = origin.id, origin.chainRoot, origin.afterTriggerError
		}
		if out.chainIsFull(ctx, f) {
			t.metrics.chainLimitRejections.Inc()
			continue
		}
		if text == nil {
			text, _ = json.Marshal(e) //nolint:errchkjson // nothing in an event can fail
		}
		b := work.forEvent(trigger.workflow, e)
		if b.Err() != nil {
			continue // an earlier trigger of this workflow already reported the work limit
		}
		switch spec, err := t.triggerRunSpec(ctx, &trigger, text, b); {
		case b.Err() != nil:
			out.addFiringError(f, errTriggerWorkLimit)
		case err != nil:
			out.addFiringError(f, err)
		case spec != nil:
			work.refundInputCost(spec)
			spec.Cause = model.RunCause{Kind: "event", Name: trigger.name, ID: e.ID.String()}
			spec.Traceparent = t.triggeredRunTraceparent(ctx, e, name)
			out.addStart(f, &command.StartRun{
				Spec: *spec, IdempotencyKey: "trigger/" + name + "/" + trigger.name + "/" + e.ID.String(), TriggeringRunID: f.originRunID, AfterTriggerError: f.causedByTriggerError,
				CreatedBy: trigger.runAs, Initiator: e.Initiator,
			})
		}
		if out.sizeBytes > maxBatchBytes && !out.flush(ctx, 0) {
			return
		}
	}
}

// triggerRunSpec returns the spec of the run that the given trigger starts for an event, or nil if
// the event does not match.
func (t *leaderTerm) triggerRunSpec(ctx context.Context, trigger *eventTrigger, event job.JSON, b *budget.Budget) (*model.RunSpec, error) {
	d := trigger.definition
	if d == nil {
		var err error
		if d, err = t.Definitions.getCacheEntry(ctx, trigger.workflow, trigger.workflowVersion); err != nil {
			return nil, err
		}
	}
	i := slices.IndexFunc(d.Triggers, func(of workflow.Trigger) bool { return of.Name == trigger.name && of.Event != nil })
	if i < 0 {
		return nil, nil //nolint:nilnil // the workflow was deleted and created again without the trigger
	}
	of := &d.Triggers[i]
	namespace, name := trigger.workflow.Split()
	if err := checkTrigger(access.Resolve(t.Machine, trigger.runAs), namespace, name, of); err != nil {
		return nil, explainDenial(err, triggerDeniedMessage)
	}
	fits, failed := of.Event.Matches(event, b)
	if failed != nil {
		return nil, errors.New(failed.Message)
	}
	if !fits {
		return nil, nil //nolint:nilnil // the event does not match
	}
	return t.Definitions.TriggeredRunSpec(ctx, namespace, name, of, workflow.TriggerData{Payload: event}, b)
}

// TriggeredRunSpec returns the spec of the run that a trigger starts. The work is charged to b,
// which may be nil.
func (d *DefinitionCache) TriggeredRunSpec(ctx context.Context, namespace, name string, of *workflow.Trigger, cause workflow.TriggerData, b *budget.Budget) (*model.RunSpec, error) {
	input, failed := of.BuildRunInput(cause, b)
	if failed != nil {
		return nil, errors.New(failed.Message)
	}
	spec, err := d.NewRunSpecWithin(ctx, namespace, name, 0, input, b)
	if err != nil {
		return nil, err
	}
	if spec.Retention > 0 {
		spec.Retention = max(spec.Retention, minTriggeredRunRetention)
	}
	spec.ExternalInput = spec.RunAs != "" && (of.Event != nil || of.Webhook.SecretName != "")
	return spec, nil
}

// isTransientRejection reports whether a command should be proposed again. Waiting for one namespace's quota would
// hold up all namespaces.
func isTransientRejection(r command.Result) bool {
	if r.Err == nil || r.Err.Code == job.CodeQuotaExceeded {
		return false
	}
	return r.Err.Kind == job.Overloaded || r.Err.Kind == job.Unavailable
}
