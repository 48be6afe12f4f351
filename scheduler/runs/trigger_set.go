package runs

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"sort"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/scheduler/leader"
)

// eventTrigger is a workflow trigger that starts runs for feed events. It does not keep the definition in memory.
type eventTrigger struct {
	workflow        model.Key
	startLogIndex   uint64
	workflowVersion int
	name            string
	eventTypes      []job.EventType
}

// triggerChangeEvents are the event types that can change the set of triggers.
var triggerChangeEvents = []job.EventType{job.WorkflowSet, job.WorkflowDeleted}

// triggerSet holds the event triggers that apply to the next unprocessed events.
type triggerSet struct {
	byNamespace map[string][]eventTrigger
	// eventTypes holds the types to subscribe to, which include those of the workflows' latest versions.
	eventTypes map[job.EventType]bool
	// from is the log index at which to start reading the feed.
	from uint64
}

// loadTriggers returns the triggers at the committed position in the feed.
func (t *leaderTerm) loadTriggers(ctx context.Context) (*triggerSet, error) {
	set := &triggerSet{byNamespace: map[string][]eventTrigger{}, eventTypes: map[job.EventType]bool{}}
	for _, typ := range triggerChangeEvents {
		set.eventTypes[typ] = true
	}
	set.from, _ = t.Machine.AppliedPosition()

	for _, row := range t.Machine.Workflows() {
		if !row.HasTriggers {
			continue
		}
		// Read from the cursor even if this version has no event triggers, because the next version may.
		set.from = min(set.from, row.TriggerCursor)

		current, currentErr := t.triggersAt(ctx, row, row.TriggerCursor)
		latest, latestErr := t.triggersAt(ctx, row, math.MaxUint64)
		if err := cmp.Or(currentErr, latestErr); err != nil {
			return nil, err
		}
		namespace := model.NamespaceName(row.Namespace)
		set.byNamespace[namespace] = append(set.byNamespace[namespace], current...)
		for _, trigger := range slices.Concat(current, latest) {
			for _, typ := range trigger.eventTypes {
				set.eventTypes[typ] = true
			}
		}
	}
	return set, nil
}

// updateTriggers replaces the triggers of the workflow that an event has changed. It returns false if they
// need an event type that the set lacks, so that the caller must load the set again.
func (t *leaderTerm) updateTriggers(ctx context.Context, set *triggerSet, change *model.Event) (bool, error) {
	namespace := change.Subject.Namespace
	key := change.Subject.Key()
	var updated []eventTrigger
	if row := t.Machine.Workflow(key); row != nil && row.HasTriggers {
		var err error
		updated, err = t.triggersAt(ctx, row, max(row.TriggerCursor, change.ID.Index))
		if err != nil {
			return false, err
		}
	}

	isMissing := func(typ job.EventType) bool { return !set.eventTypes[typ] }
	if slices.ContainsFunc(updated, func(e eventTrigger) bool { return slices.ContainsFunc(e.eventTypes, isMissing) }) {
		return false, nil
	}
	others := slices.DeleteFunc(set.byNamespace[namespace], func(e eventTrigger) bool { return e.workflow == key })
	set.byNamespace[namespace] = append(others, updated...)
	return true, nil
}

// triggersAt returns the event triggers of a workflow that apply after a log index. If the definition is
// missing, lost or invalid, triggersAt records a trigger error on the workflow and returns none.
func (t *leaderTerm) triggersAt(ctx context.Context, row *model.Workflow, index uint64) (triggers []eventTrigger, _ error) {
	version, err := t.versionAtIndex(ctx, row, index)
	var cached *cachedDefinition
	if err == nil {
		cached, err = t.Definitions.getCacheEntry(ctx, row.Key(), version)
	}
	if leader.IsReadError(err) {
		return nil, err
	}
	if err != nil {
		if index != math.MaxUint64 { // otherwise, the version does not apply yet
			t.reportUnloadableTriggers(ctx, row, err)
		}
		return nil, nil
	}

	for _, declared := range cached.definition.Triggers {
		if declared.Event != nil {
			triggers = append(triggers, eventTrigger{
				workflow:        row.Key(),
				startLogIndex:   index,
				workflowVersion: version,
				name:            strings.Clone(declared.Name),
				eventTypes:      eventTypesOf(declared.Event),
			})
		}
	}
	return triggers, nil
}

// reportUnloadableTriggers records a trigger error on a workflow, but emits no event for it. Each reload
// of the triggers would emit the same event again.
func (t *leaderTerm) reportUnloadableTriggers(ctx context.Context, row *model.Workflow, err error) {
	t.log.ErrorContext(ctx, "failed to load the triggers of a workflow", obs.Workflow(row.Name), obs.Err(err))
	triggerErr := command.TriggerError{
		Workflow:      row.Key(),
		Text:          fmt.Sprintf("the workflow's triggers cannot be loaded, so they skip all events: %.1000s", err),
		SuppressEvent: true,
	}
	t.proposeIdempotent(ctx, command.Item{Command: &command.AdvanceTriggerCursor{Errors: []command.TriggerError{triggerErr}}})
}

// versionAtIndex returns the newest version of w that was stored at or before a log index.
func (t *leaderTerm) versionAtIndex(ctx context.Context, w *model.Workflow, index uint64) (version int, err error) {
	storedAfterCursor := func(n int) bool {
		row, readErr := t.Machine.WorkflowVersion(ctx, w.Key(), w.VersionBefore(n+1)) // n may be in a gap
		err = cmp.Or(err, t.Definitions.classifyReadError(readErr))
		return row != nil && row.LogIndex > index
	}

	// Usually the latest version applies. Otherwise, search for the first version that was stored after the cursor.
	if !storedAfterCursor(w.Version) {
		return w.Version, err
	}
	firstAfter := sort.Search(w.Version, storedAfterCursor)
	return w.VersionBefore(firstAfter), err
}
