package entry

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// eventBuffer collects the events of one log entry.
type eventBuffer struct {
	logIndex uint64   // the entry's log index
	now      job.Time // the entry's timestamp
	Events   []model.Event
	// ReplacedSpecBytes is the size of the job specs that the entry replaced, but that its events still reference.
	ReplacedSpecBytes int
}

// Emit appends an event about a named resource, with a short description.
func (buf *eventBuffer) Emit(t job.EventType, key model.Key, text string) *model.Event {
	buf.Events = append(buf.Events, model.Event{
		ID:      buf.nextID(),
		Time:    buf.now,
		Type:    t,
		Subject: eventSubject(t, key),
		Detail:  record.TruncateEventDetail(text),
	})
	return &buf.Events[len(buf.Events)-1]
}

// EmitJob appends an event about a job.
func (buf *eventBuffer) EmitJob(t job.EventType, j *model.Job) *model.Event {
	buf.Events = append(buf.Events, model.Event{
		ID:        buf.nextID(),
		Time:      buf.now,
		Type:      t,
		Subject:   model.Subject{Kind: job.KindJob, Namespace: model.NamespaceName(j.Namespace), ID: j.ID},
		Job:       j.ID,
		JobType:   j.Type,
		Queue:     j.Queue,
		State:     j.State,
		Row:       j,
		Initiator: j.CreatedBy,
	})
	e := &buf.Events[len(buf.Events)-1]
	e.Schedule = j.OwningSchedule()
	return e
}

// EmitAttempt appends an event about a job's latest attempt.
func (buf *eventBuffer) EmitAttempt(t job.EventType, j *model.Job) *model.Event {
	e := buf.EmitJob(t, j)
	e.Fence = j.Fence
	e.Attempt = j.LatestAttemptNumber()
	e.Agent = j.Agent
	return e
}

// EmitBatch appends an event about a batch.
func (buf *eventBuffer) EmitBatch(t job.EventType, b *model.Batch, text string) {
	e := buf.Emit(t, model.KeyOf(b.Namespace, ""), text)
	e.Subject.ID = b.ID
	e.Initiator = b.CreatedBy
}

// EmitRun appends an event about a run. The subject includes the workflow name as well as the run
// ID.
func (buf *eventBuffer) EmitRun(t job.EventType, r *model.Run, text string) {
	e := buf.Emit(t, model.KeyOf(r.Namespace, r.Workflow), text)
	e.Subject.ID = r.ID
	e.Initiator = r.CreatedBy
	if r.Cause.Kind == record.RunCauseSchedule {
		e.Schedule = r.Cause.Name
	}
}

// EmitCustom appends a custom event. The run is zero unless an "emit" step emitted the event.
func (buf *eventBuffer) EmitCustom(namespace string, c *model.CustomEvent, run job.ID) *model.Event {
	e := buf.Emit(job.EventType(c.Type), model.KeyOf(namespace, c.Subject), "")
	e.Run = run
	if len(c.Data) > 0 {
		e.Data = c.Data
	}
	return e
}

// EmitOperation appends an event about a bulk operation.
func (buf *eventBuffer) EmitOperation(t job.EventType, o *model.Operation, text string) {
	e := buf.Emit(t, model.KeyOf(o.Namespace, ""), text)
	e.Subject.ID = o.ID
	e.Initiator = o.CreatedBy
}

// EmitScheduleFired appends an event about a tick that created j.
func (buf *eventBuffer) EmitScheduleFired(s *model.Schedule, j *model.Job) {
	e := buf.Emit(job.ScheduleFired, s.Key(), j.Tick.String())
	e.Job = j.ID
	e.JobType = j.Type
	e.Queue = j.Queue
	e.State = j.State
	e.Row = j
	e.Initiator = s.ResponsibleIdentity()
}

// EmitUnfiredTicks appends an event about ticks that have not created a job, such as skipped or
// queued ticks.
func (buf *eventBuffer) EmitUnfiredTicks(t job.EventType, s *model.Schedule, tick *model.Tick) {
	count := ""
	if tick.CountIsLowerBound || tick.Count > 1 {
		count = fact.TickCount.Text(tick.Count, fact.Optional(tick.CountIsLowerBound))
	}
	buf.Emit(t, s.Key(), fact.UnfiredTicks.Text(tick.Action, tick.Planned, fact.Optional(tick.Through), count, tick.Reason))
}

func (buf *eventBuffer) nextID() job.EventID {
	return job.EventID{Index: buf.logIndex, N: uint32(len(buf.Events))}
}

// eventSubject returns the subject of an event about a named resource.
func eventSubject(t job.EventType, key model.Key) model.Subject {
	namespace, name := key.Split()
	return model.Subject{Kind: t.Kind(), Namespace: model.NamespaceName(namespace), Name: name}
}
