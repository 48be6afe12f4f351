package scheduler

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"log/slog"
	"slices"
	"strconv"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// localSchedules indexes the schedules that agents run themselves, and sends them to those agents.
type localSchedules struct {
	keysByAgent     map[model.Key][]model.Key // sorted
	agentBySchedule map[model.Key]model.Key

	store              stateMachine
	agents             *agentRegistry
	leaderConfirmQueue *leaderConfirmQueue
	log                *slog.Logger
}

func (l *localSchedules) add(row *model.Schedule) {
	if l.keysByAgent == nil {
		l.keysByAgent = make(map[model.Key][]model.Key)
		l.agentBySchedule = make(map[model.Key]model.Key)
	}
	agent := model.KeyOf(row.Namespace, row.Agent)
	l.agentBySchedule[row.Key()] = agent
	l.keysByAgent[agent] = append(l.keysByAgent[agent], row.Key())
	slices.Sort(l.keysByAgent[agent])
}

func (l *localSchedules) remove(key model.Key) {
	agent, ok := l.agentBySchedule[key]
	if !ok {
		return
	}
	delete(l.agentBySchedule, key)
	l.keysByAgent[agent] = slices.DeleteFunc(l.keysByAgent[agent], func(k model.Key) bool { return k == key })
	if len(l.keysByAgent[agent]) == 0 {
		delete(l.keysByAgent, agent)
	}
}

// rejectForeignTicks rejects a report of ticks if it belongs to a deleted schedule or to a schedule
// of another cluster. It returns true if it rejected the report.
//
// It detects this by comparing the schedule's creation time with that of the stored schedule of the
// same name. Comparing IDs is not enough, because another cluster may use the same ID.
func (l *localSchedules) rejectForeignTicks(a *agent, m *wire.TickReport, fx *deferredEffects) bool {
	row, err := l.store.Schedule(model.KeyOf(a.namespace, m.ScheduleName))
	if err != nil || m.ScheduleCreatedMillis == 0 || job.Time(m.ScheduleCreatedMillis) == row.CreatedAt {
		return false
	}
	const reason = "the ticks belong to a deleted schedule or to a schedule of another cluster"
	fx.sendToAgent(a, wire.Message{TicksAck: &wire.TickReportAck{ReportSeq: m.ReportSeq, RejectionReason: reason}})
	return true
}

// localScheduleSync tracks the delivery of local schedules to an agent.
type localScheduleSync struct {
	// listVersion is the version of the schedule list that the agent is assumed to have. It is
	// updated when the agent reports its version and when the leader sends a new list.
	listVersion string
	// These flags track the session's local schedules:
	//   - subscribed: the session has requested its schedules.
	//   - sendPending: the response is waiting for a quorum to confirm this node's leadership.
	//   - savingTicks: a tick report is being committed.
	subscribed, sendPending, savingTicks bool
}

// reload handles a changed schedule. It notifies the agent that ran the schedule before the change
// and the agent that runs it now.
func (l *localSchedules) reload(key model.Key) {
	l.sendToAgentIfChanged(l.agents.byKey[l.agentBySchedule[key]])
	l.remove(key)
	if row, err := l.store.Schedule(key); err == nil && row.Agent != "" {
		l.add(row)
		l.sendToAgentIfChanged(l.agents.byKey[l.agentBySchedule[key]])
	}
}

// recheckLocalSchedulesLoop resends local schedules after roles have changed, so that a schedule is
// paused on its agent while its identity may not run it.
func (t *leaderTerm) recheckLocalSchedulesLoop(ctx context.Context) {
	for {
		changed := t.localSchedules.store.AccessChanged()
		t.withLockThenRunEffects(ctx, func(*deferredEffects) { t.localSchedules.sendChanges() })
		if !chanutil.Wait(ctx, changed) {
			return
		}
	}
}

// sendChanges sends their local schedules to all agents whose copies are outdated.
func (l *localSchedules) sendChanges() {
	for key := range l.keysByAgent {
		l.sendToAgentIfChanged(l.agents.byKey[key])
	}
}

// sendToAgentIfChanged sends an agent its local schedules, unless the agent already has them.
//
// The list is sent only after a quorum has confirmed the leadership. The agent deletes every
// schedule that is not in the list, so an outdated list from a replaced leader could delete valid
// schedules.
func (l *localSchedules) sendToAgentIfChanged(a *agent) {
	if a == nil || !a.scheduleSync.subscribed || a.scheduleSync.sendPending {
		return
	}
	a.scheduleSync.sendPending = true
	l.leaderConfirmQueue.afterConfirmation(func(_ time.Duration, fx *deferredEffects) {
		a.scheduleSync.sendPending = false
		m, err := l.encodeForAgent(a)
		if err != nil {
			l.log.Error("cannot encode local schedules", obs.Agent(a.id), obs.Err(err))
			return
		}
		if a.scheduleSync.subscribed && m.ListVersion != a.scheduleSync.listVersion {
			a.scheduleSync.listVersion = m.ListVersion
			fx.sendToAgent(a, wire.Message{Schedules: m})
		}
	})
}

// encodeForAgent returns the definitions of an agent's local schedules, including the defaults of
// their job types. The version in the returned message is a checksum of the definitions.
func (l *localSchedules) encodeForAgent(a *agent) (*wire.ScheduleSync, error) {
	m, sum := &wire.ScheduleSync{LeaderUnixMillis: int64(l.store.Now()), RestoredMillis: int64(l.store.Settings().RestoredAt)}, fnv.New64a()
	clusterPaused := l.store.Settings().Paused // before reading the rows, which a resume also changes
	for _, key := range l.keysByAgent[a.key] {
		row, err := l.store.Schedule(key)
		if err != nil || row.Agent != a.id {
			continue // the schedule was deleted, but the feed has not reported that yet
		}
		def := model.Schedule{
			ID: row.ID, Namespace: row.Namespace, Name: row.Name, ScheduleSpec: row.ScheduleSpec, Rev: row.Rev,
			CreatedAt: row.CreatedAt, UpdatedAt: row.UpdatedAt, IntervalAnchor: row.IntervalAnchor, Paused: row.Paused, PausedUntil: row.PausedUntil,
		}
		if !row.Paused {
			def.PausedUntil = row.LastResumedAt // for an agent that was down when the pause ended
		} else if row.PausedUntil != 0 {
			def.PausedUntil = max(row.PausedUntil, row.LastResumedAt) // the cluster's pause may have lasted longer
		}
		def.RunAs = "" // the agent does not need it
		if of := l.store.Type(model.KeyOf(row.Namespace, row.Template.Type)); of != nil {
			def.Template.Spec = model.TemplateSpecWithDefaults(&row.Template, of.Defaults)
		}
		if clusterPaused || access.Resolve(l.store, row.ResponsibleIdentity()).CheckSchedule(row.Namespace, &row.ScheduleSpec, l.store.TypeDefaults) != nil {
			def.Paused = true
			def.PausedUntil = 0
		}
		var text bytes.Buffer
		enc := json.NewEncoder(&text)
		enc.SetEscapeHTML(false)
		if err := enc.Encode(&def); err != nil {
			return nil, fmt.Errorf("encode schedule %s: %w", key, err)
		}
		sum.Write(text.Bytes())
		m.LocalSchedules = append(m.LocalSchedules, wire.LocalSchedule{
			ScheduleJSON: bytes.TrimSpace(text.Bytes()), RecordedThroughMillis: int64(row.TickCursor), TimesEditedMillis: int64(row.TimesEditedAt),
		})
	}
	m.ListVersion = strconv.FormatUint(sum.Sum64(), 16)
	return m, nil
}

// handleTicks proposes a command that records the schedule ticks that an agent has reported. It
// acknowledges the report once the command is committed. Each agent can have at most one report in
// flight.
//
// Reports share a memory budget with log lines. The jobs that a report creates also count against
// this budget. If a report does not fit, it is dropped, and the agent resends it later.
func (buf *reportProposer) handleTicks(a *agent, m *wire.TickReport, fx *deferredEffects) {
	if a.scheduleSync.savingTicks || buf.usedBytes > 0 && !buf.fits(m.Msgsize()) {
		return
	}
	c := &command.ReportTicks{Schedule: m.ScheduleName, ScheduleID: m.ScheduleID, Agent: a.id, AgentRev: m.ScheduleRevision, NextTickAt: job.Time(m.NextPlannedMillis)}
	item := command.Item{Namespace: a.namespace, Command: c}
	for i := range m.Ticks {
		c.Ticks = append(c.Ticks, localTickFromWire(&m.Ticks[i]))
	}
	size := m.Msgsize()
	a.scheduleSync.savingTicks = true
	buf.usedBytes += size
	session := a.sessionID
	done := func(r command.Result, err error, fx *deferredEffects) {
		buf.usedBytes -= size
		a.scheduleSync.savingTicks = false
		ack := wire.TickReportAck{ReportSeq: m.ReportSeq}
		switch {
		case a.sessionID != session, err != nil, r.Err != nil && r.Err.Kind != job.NotFound:
			return // the agent resends the report
		case r.Err != nil:
			ack.RejectionReason = r.Err.Message
		}
		fx.sendToAgent(a, wire.Message{TicksAck: &ack})
	}
	fx.proposals = append(fx.proposals, pendingProposal{item, done})
}

// localTickFromWire converts a tick that the agent's node has already validated.
func localTickFromWire(m *wire.Tick) command.LocalTick {
	c := command.LocalTick{
		PreviousCursor: job.Time(m.PreviousPlannedMillis),
		Tick:           model.Tick{Planned: job.Time(m.PlannedMillis), Through: job.Time(m.LastPlannedMillis), Count: m.Count, CountIsLowerBound: m.CountIsLowerBound, Reason: m.Reason},
	}
	_ = c.Tick.Action.UnmarshalText([]byte(m.Action))
	j := m.Job
	if j == nil {
		return c
	}
	c.Type = j.Type
	c.Payload = j.Payload
	c.PayloadBytes = j.PayloadBytes
	c.MaxAttempts = j.MaxAttempts
	c.HandlerResult = j.HandlerResult
	var last job.Attempt
	for _, at := range j.Attempts {
		last = job.Attempt{Number: at.Number, DispatchedAt: job.Time(at.StartedUnixMillis), FinishedAt: job.Time(max(at.StartedUnixMillis, at.FinishedUnixMillis, 1))}
		_ = last.Outcome.UnmarshalText([]byte(at.Outcome))
		last.Error, _ = failureFromWire(at.Error)
		c.Attempts = append(c.Attempts, last)
	}
	switch last.Outcome {
	case job.OutcomeCompleted:
		c.FinalJobState = job.Completed
	case job.OutcomeTimedOut:
		c.FinalJobState = job.TimedOut
	case job.OutcomeCancelled:
		c.FinalJobState = job.Cancelled
	default:
		c.FinalJobState = job.Failed
	}
	if last.Error != nil {
		c.ErrorPattern = model.NormalizeErrorMessage(last.Error.Message)
	}
	for i := range j.LogLines {
		c.LogLines = append(c.LogLines, logLineFromWire(&j.LogLines[i]))
	}
	return c
}
