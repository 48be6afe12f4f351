package alerts

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/feed"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// feedTypes maps the event types that only alerts have to the types in the feed. The feed has one type
// for every way in which a run or a batch can end, and these alert types select the failures among them.
var feedTypes = map[string]job.EventType{job.AlertRunFailed: job.RunEnded, job.AlertBatchFailed: job.BatchEnded}

// topic is an event type in a namespace. See tracker.sources for the special namespaces.
type topic struct {
	namespace string
	eventType job.EventType
}

// subscriber is one of the event types of an alert.
type subscriber struct {
	*tracker
	// kind is the event type as the alert names it.
	kind string
	// failuresOnly is set if kind is a key of feedTypes.
	failuresOnly bool
}

// subscribersOf indexes the alerts by topic. It also returns the event types to read.
func subscribersOf(trackers []*tracker) (byTopic map[topic][]subscriber, types []job.EventType) {
	byTopic = map[topic][]subscriber{}
	for _, tr := range trackers {
		for _, kind := range slices.Concat(tr.row.Events, tr.row.CustomEvents) {
			eventType, failuresOnly := feedTypes[kind]
			if !failuresOnly {
				eventType = job.EventType(kind)
			}
			types = append(types, eventType)

			for _, namespace := range tr.sources() {
				key := topic{namespace, eventType}
				byTopic[key] = append(byTopic[key], subscriber{tr, kind, failuresOnly})
			}
		}
	}
	return byTopic, types
}

// observeEvents counts the new events for all alerts in one pass over the feed. If there is a backlog,
// it returns after evaluationInterval and resolves nothing.
func (t *term) observeEvents(ctx context.Context, trackers []*tracker) error {
	watchers := sliceutil.Filter(trackers, func(tr *tracker) bool { return tr.row.WatchesEvents() })
	if len(watchers) == 0 {
		return nil
	}

	eventFeed := t.cfg.Machine.Feed()
	started := time.Now()
	now := t.cfg.Machine.Now()
	end := eventFeed.LastEvent().Index
	// Start after the last event of the log entry at which the slowest alert stopped. countEvent skips
	// the events that the other alerts have already counted.
	slowest := slices.MinFunc(watchers, func(a, b *tracker) int { return cmp.Compare(a.state.Cursor, b.state.Cursor) })
	byTopic, types := subscribersOf(watchers)
	sub := eventFeed.SubscribeIncludingTrimmed(feed.LastEventIDOfEntry(slowest.state.Cursor), types...)

	for sub.Cursor().Index < end {
		events, err := sub.Poll(ctx)
		if feed.IsTrimmed(err) {
			for _, tr := range watchers {
				tr.skipTrimmed(eventFeed.TrimmedIndex(), now)
			}
			return nil
		}
		if err != nil {
			return err
		}

		for i := range events {
			event := &events[i]
			t.countEvent(ctx, event, byTopic[topic{event.Subject.Namespace, event.Type}])
			t.countEvent(ctx, event, byTopic[topic{anyNamespace, event.Type}])
		}

		for _, tr := range watchers {
			tr.state.Cursor = max(tr.state.Cursor, sub.Cursor().Index)
		}
		if time.Since(started) > evaluationInterval {
			return nil
		}
	}

	for _, tr := range watchers {
		tr.resolveQuietProblems(now)
	}
	return nil
}

// resolveQuietProblems resolves the problems that have had no event for ResolveAfter.
func (tr *tracker) resolveQuietProblems(now job.Time) {
	if time.Since(tr.observingSince) < tr.row.ResolveAfter.Duration() {
		return
	}
	for i := range tr.state.Problems {
		if p := &tr.state.Problems[i]; p.ResolvedAt == 0 && now.Sub(p.LastEvent) >= tr.row.ResolveAfter {
			p.ResolvedAt = now
		}
	}
}

// skipTrimmed moves the cursor past events that no longer exist, and reports the gap.
func (tr *tracker) skipTrimmed(trimmed uint64, now job.Time) {
	if tr.state.Cursor >= trimmed {
		return
	}

	tr.state.Cursor = trimmed
	tr.observingSince = time.Now()
	tr.mustSave = true
	if tr.find(job.AlertEventsMissed) == nil {
		tr.state.Problems = append(tr.state.Problems, model.AlertProblem{
			ID:         job.AlertEventsMissed,
			Kind:       job.AlertEventsMissed,
			Severity:   api.SeverityWarning,
			Namespace:  tr.namespace(),
			Since:      now,
			ResolvedAt: now,
			Cause:      "The event feed was trimmed before this alert had read it, so the alert may have missed events.",
			Fix:        "Look for failures with `orrery dead ls` and `orrery run ls`. Unless the cluster was just restored, increase the size of the event feed with `orrery settings set`.",
		})
	}
}

// countEvent adds an event to the matching problem of each subscriber that has not counted it yet and
// whose filters allow it. It ignores the events of loop iterations; see subjectName.
func (t *term) countEvent(ctx context.Context, event *model.Event, subscribers []subscriber) {
	// Describing an event can read the database, so subscribers of the same kind share the description.
	problemByKind := map[string]model.AlertProblem{}
	for _, sub := range subscribers {
		alreadyCounted := event.ID.Index <= sub.state.Cursor
		if alreadyCounted || (sub.failuresOnly && !reportsFailure(event)) {
			continue
		}

		problem, ok := problemByKind[sub.kind]
		if !ok {
			name, isIteration := t.subjectName(ctx, event)
			if isIteration {
				return
			}
			problem = eventProblem(sub.kind, name, event)
			problem.Run = cmp.Or(problem.Run, t.runOfFailedJob(ctx, event))
			problemByKind[sub.kind] = problem
		}

		if !sub.excludes(problem) {
			entry := sub.entryFor(&problem)
			refresh(entry, problem)
			entry.Count++
			entry.Total++
		}
	}
}

// runOfFailedJob returns the run for which a job that failed, timed out or expired executed a step, or zero.
// For a step in a loop, that is the run that contains the loop.
func (t *term) runOfFailedJob(ctx context.Context, e *model.Event) job.ID {
	if e.Type != job.JobFailed && e.Type != job.JobTimedOut && e.Type != job.JobExpired {
		return 0
	}
	j := e.Row
	if j == nil {
		j, _ = t.cfg.Machine.Job(ctx, e.Job) // a job that is gone is reported on its own
	}
	if j == nil || j.RunStep == nil {
		return 0
	}

	id := j.RunStep.Run
	for {
		r, err := t.cfg.Machine.WorkflowRun(ctx, id)
		if err != nil || r.LoopStep == "" {
			return id
		}
		id = r.Parent.Run
	}
}

// reportsFailure reports whether a run.ended or batch.ended event is about a failure or a timeout.
func reportsFailure(e *model.Event) bool {
	state, _ := e.Ending()
	return state == job.RunFailed.String() || state == job.RunTimedOut.String()
}

// subjectName returns the name to display for the subject of e. It also reports whether that is the
// internal run of a loop item, which would be mistaken for a run of the whole workflow.
func (t *term) subjectName(ctx context.Context, e *model.Event) (name string, isIteration bool) {
	if e.Subject.Kind == job.KindJob {
		return t.jobTitle(ctx, e), false
	}
	if e.Subject.Kind != job.KindRun {
		return e.Subject.Name, false
	}

	r, err := t.cfg.Machine.WorkflowRun(ctx, e.Subject.ID)
	if err == nil {
		return r.Title(), r.LoopStep != ""
	}
	// The event is reported anyway. Waiting for one unreadable run would block every alert on events.
	if job.KindOf(err) != job.NotFound && ctx.Err() == nil {
		t.cfg.Log.ErrorContext(ctx, "failed to read a run for an alert", obs.RunID(e.Subject.ID), obs.Err(err))
	}
	return e.Subject.Name, false
}

// jobTitle returns the title of an event's job, as far as it is still known.
func (t *term) jobTitle(ctx context.Context, e *model.Event) string {
	if !job.IsGenericType(e.JobType) {
		return e.JobType
	}
	if j, err := t.cfg.Machine.Job(ctx, e.Job); err == nil {
		return j.Title()
	}
	return cmp.Or(e.Schedule, e.JobType)
}

// eventProblem describes an event. Events that belong to the same group get the same ID.
func eventProblem(kind, subject string, event *model.Event) model.AlertProblem {
	problem := model.AlertProblem{
		Kind:      kind,
		Namespace: event.Subject.Namespace,
		Queue:     event.Queue,
		Type:      event.JobType,
		Schedule:  event.Schedule,
		Job:       event.Job,
		Run:       event.Run,
		Since:     event.Time,
		LastEvent: event.Time,
	}

	hasShowCommand := slices.Contains([]string{job.KindJob, job.KindRun, job.KindBatch}, event.Subject.Kind)
	isDeleted := event.Type == job.JobDeleted || event.Type == job.RunDeleted
	if hasShowCommand && !isDeleted {
		problem.Fix = fmt.Sprintf("Inspect the latest %[1]s with `orrery %[1]s show %d%s`.",
			event.Subject.Kind, event.Subject.ID, namespaceFlag(problem.Namespace))
	}

	var jobTitle string
	switch event.Subject.Kind {
	case job.KindJob:
		jobTitle = subject
	case job.KindRun, "workflow":
		problem.Workflow = event.Subject.Name
		problem.Run = event.Subject.ID
	case job.KindQueue:
		problem.Queue = subject
	case job.KindType:
		problem.Type = subject
	case job.KindSchedule:
		problem.Schedule = subject
	}

	detail := event.Detail
	if kind == job.AlertRunFailed {
		if state, cause := event.Ending(); state == job.RunFailed.String() {
			detail = cmp.Or(cause, state)
		}
	}
	detail, _, _ = strings.Cut(strings.TrimSpace(detail), "\n")

	problem.Cause = plainCause(joinNonEmpty(": ", subject, detail))
	problem.ID = problemID(kind, problem.Namespace, problem.Type, jobTitle, problem.Workflow, problem.Schedule,
		model.NormalizeErrorMessage(detail))
	return problem
}

// namespaceFlag returns the flag that a suggested command needs. Even the default namespace is named,
// because the reader's context may select another one.
func namespaceFlag(namespace string) string { return " --namespace " + namespace }
