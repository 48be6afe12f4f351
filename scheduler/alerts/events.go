package alerts

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/feed"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// feedTypes maps the event types that only alerts have to the types in the feed.
var feedTypes = map[string]job.EventType{job.AlertRunFailed: job.RunEnded, job.AlertBatchFailed: job.BatchEnded}

// topic is an event type in a namespace. See tracker.sources for the special namespaces.
type topic struct {
	namespace string
	eventType job.EventType
}

// subscriber is one of the event types of an alert.
type subscriber struct {
	*tracker
	kind string
}

// subscribersOf indexes the alerts by topic. It also returns the event types to read.
func subscribersOf(list []*tracker) (byTopic map[topic][]subscriber, types []job.EventType) {
	byTopic = map[topic][]subscriber{}
	for _, k := range list {
		for _, kind := range slices.Concat(k.row.Events, k.row.CustomEvents) {
			eventType := cmp.Or(feedTypes[kind], job.EventType(kind))
			types = append(types, eventType)
			for _, namespace := range k.sources() {
				byTopic[topic{namespace, eventType}] = append(byTopic[topic{namespace, eventType}], subscriber{k, kind})
			}
		}
	}
	return byTopic, types
}

// observeEvents counts the new events for all alerts in one pass over the feed. If there is a backlog,
// it returns after evaluationInterval and resolves nothing.
func (t *term) observeEvents(ctx context.Context, all []*tracker) error {
	list := slices.DeleteFunc(slices.Clone(all), func(k *tracker) bool { return !k.row.WatchesEvents() })
	if len(list) == 0 {
		return nil
	}
	f := t.cfg.Machine.Feed()
	started := time.Now()
	now := t.cfg.Machine.Now()
	end := f.LastEvent().Index
	cursor := slices.MinFunc(list, func(a, b *tracker) int { return cmp.Compare(a.state.Cursor, b.state.Cursor) }).state.Cursor
	byTopic, types := subscribersOf(list)
	sub := f.SubscribeIncludingTrimmed(job.EventID{Index: cursor, N: math.MaxUint32}, types...)
	for sub.Cursor().Index < end {
		events, err := sub.Poll(ctx)
		if feed.IsTrimmed(err) {
			for _, k := range list {
				k.skipTrimmed(f.TrimmedIndex(), now)
			}
			return nil
		}
		if err != nil {
			return err
		}
		for i := range events {
			e := &events[i]
			t.countEvent(ctx, e, byTopic[topic{e.Subject.Namespace, e.Type}])
			t.countEvent(ctx, e, byTopic[topic{anyNamespace, e.Type}])
		}
		for _, k := range list {
			k.state.Cursor = max(k.state.Cursor, sub.Cursor().Index)
		}
		if time.Since(started) > evaluationInterval {
			return nil
		}
	}
	for _, k := range list {
		if time.Since(k.observingSince) < k.row.ResolveAfter.Duration() {
			continue
		}
		for i := range k.state.Problems {
			if p := &k.state.Problems[i]; p.ResolvedAt == 0 && now.Sub(p.LastEvent) >= k.row.ResolveAfter {
				p.ResolvedAt = now
			}
		}
	}
	return nil
}

// skipTrimmed moves the cursor past events that no longer exist, and reports the gap.
func (k *tracker) skipTrimmed(trimmed uint64, now job.Time) {
	if k.state.Cursor >= trimmed {
		return
	}
	k.state.Cursor = trimmed
	k.observingSince = time.Now()
	k.mustSave = true
	if k.find(job.AlertEventsMissed) == nil {
		k.state.Problems = append(k.state.Problems, model.AlertProblem{
			ID:         job.AlertEventsMissed,
			Kind:       job.AlertEventsMissed,
			Severity:   api.SeverityWarning,
			Namespace:  k.namespace(),
			Since:      now,
			ResolvedAt: now,
			Cause:      "The event feed was trimmed before this alert had read it, so the alert may have missed events.",
			Fix:        "Look for failures with `orrery dead ls` and `orrery run ls`. Unless the cluster was just restored, increase the size of the event feed with `orrery settings set`.",
		})
	}
}

func (t *term) countEvent(ctx context.Context, e *model.Event, subscribers []subscriber) {
	var asEmitted, asFailure model.AlertProblem // described on first use
	for _, s := range subscribers {
		if e.ID.Index <= s.state.Cursor || s.kind != string(e.Type) && !reportsFailure(e) {
			continue
		}
		described := &asEmitted
		if s.kind != string(e.Type) {
			described = &asFailure
		}
		if described.Kind == "" {
			name, isIteration := t.subjectName(ctx, e)
			if isIteration {
				return
			}
			*described = eventProblem(s.kind, name, e)
			described.Run = cmp.Or(described.Run, t.runOfFailedJob(ctx, e))
		}
		if !s.excludes(*described) {
			entry := s.entryFor(described)
			refresh(entry, *described)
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

	for id := j.RunStep.Run; ; {
		r, err := t.cfg.Machine.WorkflowRun(ctx, id)
		if err != nil || r.LoopStep == "" {
			return id
		}
		id = r.Parent.Run
	}
}

// reportsFailure examines a run.ended or batch.ended event.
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
func eventProblem(kind, subject string, e *model.Event) model.AlertProblem {
	p := model.AlertProblem{
		Kind:      kind,
		Namespace: e.Subject.Namespace,
		Queue:     e.Queue,
		Type:      e.JobType,
		Schedule:  e.Schedule,
		Job:       e.Job,
		Run:       e.Run,
		Since:     e.Time,
		LastEvent: e.Time,
	}
	canShow := slices.Contains([]string{job.KindJob, job.KindRun, job.KindBatch}, e.Subject.Kind) && e.Type != job.JobDeleted && e.Type != job.RunDeleted
	if canShow {
		p.Fix = fmt.Sprintf("Inspect the latest %[1]s with `orrery %[1]s show %d%s`.", e.Subject.Kind, e.Subject.ID, namespaceFlag(p.Namespace))
	}
	var jobTitle string
	switch e.Subject.Kind {
	case job.KindJob:
		jobTitle = subject
	case job.KindRun, "workflow":
		p.Workflow = e.Subject.Name
		p.Run = e.Subject.ID
	case job.KindQueue:
		p.Queue = subject
	case job.KindType:
		p.Type = subject
	case job.KindSchedule:
		p.Schedule = subject
	}
	detail := e.Detail
	if kind == job.AlertRunFailed {
		if state, cause := e.Ending(); state == job.RunFailed.String() {
			detail = cmp.Or(cause, state)
		}
	}
	detail, _, _ = strings.Cut(strings.TrimSpace(detail), "\n")
	p.Cause = plainCause(joinNonEmpty(": ", subject, detail))
	p.ID = problemID(kind, p.Namespace, p.Type, jobTitle, p.Workflow, p.Schedule, model.NormalizeErrorMessage(detail))
	return p
}

// namespaceFlag returns the flag that a suggested command needs. Even the default namespace is named,
// because the reader's context may select another one.
func namespaceFlag(namespace string) string { return " --namespace " + namespace }
