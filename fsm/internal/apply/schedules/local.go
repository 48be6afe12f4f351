package schedules

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/attempts"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/apply/jobs"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// localTickApplier records the ticks that agents have processed on their own.
type localTickApplier struct {
	*entry.Context
	scheduleRows rowcache.SortedTable[model.Key, model.Schedule]

	history   *store.HistoryRecorder
	jobs      *store.Jobs
	quotas    *store.Quotas
	logs      *jobs.LogApplier
	outcomes  *outcomeRecorder
	schedules *Applier
	ticks     *TickApplier
}

func (a *localTickApplier) commands() []entry.Handler {
	return []entry.Handler{entry.NoResult(a.reportTicks)}
}

// maxFormerTypes limits the length of model.Schedule.FormerTypes.
const maxFormerTypes = 4

// formerTypes returns the FormerTypes of a schedule whose definition changes to next. For a new
// schedule, old is nil.
func formerTypes(old *model.Schedule, next *model.ScheduleSpec) []string {
	switch {
	case old == nil || old.Agent == "":
		return nil
	case old.Template.Type == next.Template.Type:
		return old.FormerTypes
	}
	return entry.AppendKeepingLast(old.FormerTypes, old.Template.Type, maxFormerTypes)
}

// reportTicks records the ticks that an agent has processed for a local schedule. Ticks at or
// before the schedule's cursor are duplicates and are ignored.
func (a *localTickApplier) reportTicks(c *command.ReportTicks) *job.Error {
	old, err := a.schedules.require(c.Schedule, 0)
	if err != nil {
		return err
	}
	if old.ID != c.ScheduleID || old.Agent != c.Agent {
		return fact.ScheduleNotFound.Reject()
	}
	if slices.ContainsFunc(c.Ticks, func(t command.LocalTick) bool { return len(t.Attempts) > 0 && t.Tick.Planned > old.TickCursor }) {
		if exceeded := a.quotas.CheckStoredBytes(a.Namespace, store.StorageNewInput); exceeded != nil {
			return exceeded // the agent keeps the report and resends it
		}
	}
	s := new(*old)
	s.AgentRev = max(s.AgentRev, min(c.AgentRev, s.Rev))
	if c.AgentRev == s.Rev {
		s.UnconfirmedTick = 0
	}
	for i := range c.Ticks {
		a.recordLocalTick(s, &c.Ticks[i])
	}
	if c.AgentRev == s.Rev && (c.NextTickAt == 0 || c.NextTickAt > s.TickCursor) {
		s.Next = c.NextTickAt
	}
	a.scheduleRows.Put(s.Key(), s)
	return nil
}

func (a *localTickApplier) recordLocalTick(s *model.Schedule, c *command.LocalTick) {
	t := c.Tick
	if t.Planned <= s.TickCursor {
		return
	}
	if c.PreviousCursor > s.TickCursor {
		a.outcomes.recordUnfiredTicks(s, model.Tick{
			Planned: c.PreviousCursor, Count: 1, CountIsLowerBound: true, Action: job.TickUnknown,
			Reason: fact.TickReportsLost.Text(),
		})
	}
	s.TickCursor = max(t.Planned, t.Through)
	if t.Action == job.TickSkipped { // agents skip ticks only because of the overlap policy
		a.outcomes.recordOverrun(s, &t)
	}
	if len(c.Attempts) == 0 {
		a.outcomes.recordUnfiredTicks(s, t)
		return
	}
	j := a.insertLocalJob(s, c)
	t.Job = j.ID
	s.Ticks.Fired++
	s.LastTick = t.Planned
	a.outcomes.recordScheduleStart(s, j.ID, t.Planned)
	a.outcomes.recordJobResult(s, j)
	if j.State == job.Cancelled && s.Overlap == job.OverlapCancelRunning { // the next tick replaced the job
		a.outcomes.recordOverrun(s, &t)
	}
	a.outcomes.appendTickHistory(s, t)

	// The agent has already run this job, so every event must show the job as finished. If an event
	// showed it as pending or dispatched, the scheduler would assign the job to an agent.
	a.Events.EmitJob(job.JobSubmitted, j)
	a.Events.EmitScheduleFired(s, j)
	e := a.Events.EmitAttempt(attempts.FinishEventType(0, j.State), j)
	if j.Error != nil {
		e.Detail = record.TruncateEventDetail(fact.OfFailure(j.Error))
	}
}

// insertLocalJob stores the finished job that an agent ran for a tick of a local schedule.
func (a *localTickApplier) insertLocalJob(s *model.Schedule, c *command.LocalTick) *model.Job {
	created := a.ticks.newScheduledJob(s, c.Tick.Planned, "")
	created.UnvalidatedInput = c.Type != created.Type || !samePayload(c.Payload, created.Payload) || !bytes.Equal(c.PayloadBytes, created.PayloadBytes)
	if slices.Contains(s.FormerTypes, c.Type) { // an agent must not forge the events of other job types, which can start workflows
		created.Type = c.Type
	}
	created.Payload = c.Payload
	created.PayloadBytes = c.PayloadBytes
	created.MaxAttempts = c.MaxAttempts
	a.jobs.UpdateCounters(nil, created)

	j := new(*created)
	j.Attempts, j.AttemptsDropped = slices.Clone(c.Attempts), c.Attempts[len(c.Attempts)-1].Number-len(c.Attempts)
	j.State = c.FinalJobState
	j.Agent = s.Agent
	j.Fence = job.Fence(a.Index)
	j.StartedAt = a.Now
	j.FinishedAt = a.Now
	// The agent ran these attempts on its own, so they have no fencing tokens yet. Number them
	// backward from this entry's log index. For example, at index 100, three attempts get the
	// tokens 98, 99 and 100.
	fence := j.Fence
	for i := range slices.Backward(j.Attempts) {
		at := &j.Attempts[i]
		at.Agent = s.Agent
		at.Fence = fence
		at.StartedAt = at.DispatchedAt
		fence = max(fence-1, 1)
		attempts.IncrementOutcomeCounter(j, at.Outcome)
		a.history.RecordAttempt(j, i)
	}
	attempts.ShortenOldErrors(j.Attempts)
	last := &j.Attempts[len(j.Attempts)-1]
	j.HandlerResult = c.HandlerResult
	j.Error = last.Error
	last.HasLog = false
	a.logs.Append(j, len(j.Attempts)-1, c.LogLines)
	a.jobs.AssignErrorGroup(j, c.ErrorPattern)
	a.jobs.UpdateCounters(created, j)
	a.jobs.Put(nil, j)
	return j
}

// samePayload reports whether two payloads are equal apart from whitespace. Whitespace is ignored
// because it is removed from the payload when a schedule is sent to its agent.
func samePayload(a, b job.JSON) bool {
	if bytes.Equal(a, b) {
		return true
	}
	var x, y bytes.Buffer
	return json.Compact(&x, a) == nil && json.Compact(&y, b) == nil && bytes.Equal(x.Bytes(), y.Bytes())
}
