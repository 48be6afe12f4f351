package alerts

import (
	"context"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/health"
)

// recoveryCheck decides what it means that a problem is missing from a health report. The problem may
// be hidden, it may have ended without a recovery, or it has recovered.
type recoveryCheck struct {
	machine    *fsm.Machine
	report     *api.HealthReport
	conditions problemIndex
	now        job.Time
}

func storedNamespace(p *model.AlertProblem) string {
	if p.Namespace == job.DefaultNamespace {
		return ""
	}
	return p.Namespace
}

// schedule returns the schedule that p names, or nil.
func (r *recoveryCheck) schedule(p *model.AlertProblem) *model.Schedule {
	s, _ := r.machine.Schedule(model.KeyOf(storedNamespace(p), p.Schedule))
	return s
}

// isHidden reports whether the report would omit p even if it still existed.
func (r *recoveryCheck) isHidden(p *model.AlertProblem, allNamespaces bool) bool {
	scope := p.Namespace
	if p.ID == sharedOverflowID(p.Kind) && allNamespaces {
		scope = anyNamespace
	}
	unchecked := func(kind string) bool {
		return !r.report.Checked(kind, p.Namespace) || scope == anyNamespace && slices.Contains(r.report.Unchecked, kind)
	}
	switch {
	case p.ID == noSuccessID:
		return false
	case unchecked(p.Kind):
		return true
	case p.ID == uncheckedID(p), p.Kind == api.ConditionDeliveryFailing:
		return false
	case p.Kind == api.ConditionNoAgent, p.Kind == api.ConditionBacklogOld:
		return unchecked(api.ConditionQueuePaused) || unchecked(api.ConditionTypePaused) ||
			slices.ContainsFunc(r.conditions[scope], func(c *model.AlertProblem) bool { return pauses(c, p) })
	}
	s := r.schedule(p)
	// An overdue tick is reported as one of three kinds, depending on the state of the schedule's agent.
	return s != nil && !succeededSince(s, p.Since) && (s.Paused || s.LastResumedAt >= r.report.CheckedAt || health.IsOverdue(r.machine, s, r.now))
}

// pauses reports whether c is a pause that may cover the jobs of p.
func pauses(c, p *model.AlertProblem) bool {
	return c.Kind == api.ConditionQueuePaused && (p.Overflow || c.Queue == p.Queue) || c.Kind == api.ConditionTypePaused && (p.Overflow || c.Type == p.Type)
}

func succeededSince(s *model.Schedule, t job.Time) bool {
	o := s.OutcomesOrZero()
	return o.LastSuccess != nil && o.LastSuccess.FinishedAt > t && o.ConsecutiveFailures == 0
}

// endReason returns why p is no longer reported, or "" if it has recovered.
func (r *recoveryCheck) endReason(ctx context.Context, p *model.AlertProblem) string {
	switch {
	case !r.machine.HasNamespace(storedNamespace(p)):
		return "the namespace was deleted"
	case p.ID == uncheckedID(p):
		return ""
	case p.Overflow:
		return "recovery is not checked for grouped problems" // the entry does not store its members
	case slices.ContainsFunc(r.conditions[p.Namespace], func(c *model.AlertProblem) bool { return c.ID == p.ID }):
		return "it no longer matches the alert's filters"
	case p.Schedule != "" && p.Kind != api.ConditionDeliveryFailing:
		return scheduleEndReason(r.schedule(p), p)
	case p.Kind == api.ConditionAgentsOffline && r.hasOfflineAgent(p):
		return "an agent is still offline"
	case p.Job != 0:
		if j, err := r.machine.Job(ctx, p.Job); err == nil {
			return jobEndReason(j, p.Kind)
		}
		if p.Kind == api.ConditionDeadLetters {
			return fmt.Sprintf("job %d was deleted", p.Job)
		}
	}
	return ""
}

func (r *recoveryCheck) hasOfflineAgent(p *model.AlertProblem) bool {
	return slices.ContainsFunc(r.machine.Agents(), func(a *model.Agent) bool {
		return a.Namespace == storedNamespace(p) && (a.Status == job.AgentDisconnected || a.Status == job.AgentLost) && a.DisconnectedAt >= p.Since
	})
}

func scheduleEndReason(s *model.Schedule, p *model.AlertProblem) string {
	missed := p.Kind == api.ConditionScheduleMissed && p.ID != noSuccessID
	switch {
	case s == nil:
		return "the schedule was deleted"
	case missed && s.OutcomesOrZero().MissedTicks > 0 && !s.Active() && !s.Paused:
		return "the schedule has ended"
	case succeededSince(s, p.Since):
		return ""
	case missed && (s.Open > 0 || p.Since <= s.LastMissAt && s.OutcomesOrZero().MissedTicks == 0):
		return "" // the schedule is firing again
	case !s.Active() && !s.Paused:
		return "the schedule has ended"
	}
	if o := s.OutcomesOrZero(); p.Kind == api.ConditionScheduleFailing && p.Job+p.Run != 0 && o.LastSuccess != nil && o.ConsecutiveFailures == 0 {
		return "a newer tick had already succeeded"
	}
	return "the schedule has yet to succeed"
}

// jobEndReason examines the example job of a problem.
func jobEndReason(j *model.Job, kind string) string {
	var outcome string
	switch {
	case kind == api.ConditionJobsExpired:
		return "" // no more jobs have expired
	case kind == api.ConditionDeadLetters && j.State.DeadLetter():
		outcome = "is an old dead letter now"
	case kind == api.ConditionDeadLetters && j.State == job.Pending:
		outcome = "was redriven, but has not started"
	case j.State == job.Pending && j.Paused == nil:
		outcome = "is still pending"
	case j.State == job.Expired:
		outcome = "expired"
	case j.State == job.Cancelled:
		outcome = "was cancelled"
	case j.Paused != nil:
		outcome = "was paused"
	case j.State == job.Scheduled && len(j.Attempts) == 0:
		outcome = "was postponed"
	default:
		return ""
	}
	return fmt.Sprintf("job %d %s", j.ID, outcome)
}
