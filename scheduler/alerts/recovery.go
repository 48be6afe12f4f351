package alerts

import (
	"context"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/health"
	"github.com/orrery-io/orrery/scheduler/internal/failures"
)

// recoveryCheck determines why a problem is missing from a health report. The problem may
// be hidden, it may have ended without a recovery, or it has recovered.
type recoveryCheck struct {
	machine    *fsm.Machine
	report     *api.HealthReport
	conditions problemIndex
	nodes      func() map[string]*health.NodeStatus
	now        job.Time
}

// schedule returns the schedule that p names, or nil.
func (r *recoveryCheck) schedule(p *model.AlertProblem) *model.Schedule {
	s, _ := r.machine.Schedule(keyOf(p, p.Schedule))
	return s
}

// isHidden reports whether the report would omit p even if it still existed. That happens if p's kind
// could not be checked, if another condition has replaced p, or if a pause covers p's subject.
func (r *recoveryCheck) isHidden(p *model.AlertProblem, allNamespaces bool) bool {
	scope := p.Namespace
	if p.ID == sharedOverflowID(p.Kind) && allNamespaces {
		scope = anyNamespace
	}
	unchecked := func(kind string) bool {
		return !r.report.Checked(kind, p.Namespace) || (scope == anyNamespace && slices.Contains(r.report.Unchecked, kind))
	}

	switch {
	case p.ID == noSuccessID:
		return false
	case unchecked(p.Kind):
		return true
	case p.ID == uncheckedID(p):
		return false
	case r.overrunIsExplained(p):
		return true
	case health.ExplainsOverrun(p.Kind) && namesJobOrRun(p):
		return r.keepsExpiring(p)
	case p.Kind == api.ConditionHandlerNotReady: // a new leader may not have the agents' reports yet
		return !r.typeHasSucceeded(p) && r.typeHasPendingJobs(p)
	case p.Kind == api.ConditionDeliveryFailing:
		alert := r.alert(p, "")
		if alert == nil {
			return false
		}
		pending := alert.State.PendingDelivery()
		return pending != nil && pending.CreatedAt <= p.Since
	case p.Kind == api.ConditionNoAgent, p.Kind == api.ConditionBacklogOld:
		return unchecked(api.ConditionQueuePaused) || unchecked(api.ConditionTypePaused) ||
			slices.ContainsFunc(r.conditions[scope], func(c *model.AlertProblem) bool { return pauses(c, p) })
	}
	return r.scheduleHides(p)
}

// scheduleHides reports whether p is about a schedule whose current state keeps p out of the report.
func (r *recoveryCheck) scheduleHides(p *model.AlertProblem) bool {
	s := r.schedule(p)
	if s == nil || succeededSince(s, p.Since) {
		return false
	}

	// A schedule stays paused until the leader updates it, which can be later than LastResumedAt.
	mayHaveBeenPaused := s.LastResumedAt != 0 && s.UpdatedAt >= r.report.CheckedAt
	return s.Paused || mayHaveBeenPaused || health.IsOverdue(r.machine, s, r.now)
}

// pauses reports whether c is a pause that may cover the jobs of p.
func pauses(c, p *model.AlertProblem) bool {
	if c.Kind == api.ConditionQueuePaused {
		return p.Overflow || c.Queue == p.Queue
	}
	return c.Kind == api.ConditionTypePaused && (p.Overflow || c.Type == p.Type)
}

func succeededSince(s *model.Schedule, t job.Time) bool {
	o := s.OutcomesOrZero()
	return o.LastSuccess != nil && o.LastSuccess.FinishedAt > t && o.ConsecutiveFailures == 0
}

// unconfirmed is the end reason if nothing more specific is known.
const unconfirmed = "a recovery could not be confirmed"

// reasonUnless returns "" if there is evidence of a recovery, and otherwise the reason.
func reasonUnless(recovered bool, reason string) string {
	if recovered {
		return ""
	}
	return reason
}

// endReason returns why p is no longer reported, or "" if there is evidence that it has recovered. Its
// absence from the report is not evidence, because deletions and changed settings have the same effect.
func (r *recoveryCheck) endReason(ctx context.Context, p *model.AlertProblem) string {
	switch {
	case !r.machine.HasNamespace(model.StoredNamespace(p.Namespace)):
		return "the namespace was deleted"
	case p.ID == uncheckedID(p):
		return ""
	case p.Overflow:
		return "recovery is not checked for grouped problems" // the entry does not store its members
	case slices.ContainsFunc(r.conditions[p.Namespace], func(c *model.AlertProblem) bool { return c.ID == p.ID }):
		return "it no longer matches the alert's filters"
	}

	switch p.Kind {
	case api.ConditionScheduleFailing, api.ConditionScheduleMissed, api.ConditionScheduleOverrunning:
		return reasonUnless(r.workflowWasRestored(p), scheduleEndReason(r.schedule(p), p))
	case api.ConditionNoAgent, api.ConditionBacklogOld:
		return r.waitingJobsEndReason(ctx, p)
	case api.ConditionScheduleHung, api.ConditionScheduleBlocked, api.ConditionJobsHung:
		return r.openWorkEndReason(ctx, p)
	case api.ConditionCircuitOpen:
		return r.circuitEndReason(p)
	case api.ConditionHandlerNotReady:
		return reasonUnless(r.typeHasSucceeded(p), "no agent reports the problem, but no job has succeeded")
	case api.ConditionVersionGone:
		return r.pinnedJobsEndReason(ctx, p)
	case api.ConditionFailureRate, api.ConditionDeadLetters, api.ConditionJobsExpired, api.ConditionRunsFailing:
		return r.failuresEndReason(p)
	case api.ConditionAgentsOffline:
		return r.agentsEndReason(p)
	case api.ConditionJobsDeadlocked:
		return "no jobs are waiting for each other's concurrency limits"
	case api.ConditionLockStalled:
		return "no jobs are waiting for a stalled lock"
	case api.ConditionOrderingKeyBlocked:
		return "no jobs are waiting behind a job that keeps failing"
	case api.ConditionSagaUndecided, api.ConditionCompensationFailed:
		return "the jobs were retried, rolled back or deleted"
	case api.ConditionAgentIDInUse:
		return "no process is waiting for an agent ID"
	case api.ConditionAgentsOldCA:
		return "no running agent depends on the old CA"
	case api.ConditionDeliveryFailing:
		return r.deliveryEndReason(p)
	case api.ConditionQueuePaused:
		q, err := r.machine.Queue(keyOf(p, p.Queue))
		return reasonUnless(err == nil && !q.Paused, "the queue has no pending jobs")
	case api.ConditionTypePaused:
		t := r.machine.Type(keyOf(p, p.Type))
		return reasonUnless(t != nil && !t.Paused, "no pending jobs are blocked by the pause")
	case api.ConditionApprovalsPending:
		if run, err := r.machine.WorkflowRun(ctx, p.Run); err == nil {
			return reasonUnless(wasDecided(run, p.Since), fmt.Sprintf("the state of run %d is %s", p.Run, run.State))
		}
	case api.ConditionBackupLagging:
		return r.backupEndReason()
	case api.ConditionSizeLimitExceeded:
		return r.sizeLimitEndReason()
	case api.ConditionNodeDown, api.ConditionNodeLagging, api.ConditionNodeDegraded,
		api.ConditionDiskLow, api.ConditionDiskSlow, api.ConditionBackupStale, api.ConditionCertificateExpiring:
		return r.nodeEndReason(p)
	case api.ConditionClockSkew:
		if p.ID != p.Kind { // the condition names a node
			return r.nodeEndReason(p)
		}
	}
	return unconfirmed
}

func (r *recoveryCheck) workflowWasRestored(p *model.AlertProblem) bool {
	s := r.schedule(p)
	if s == nil || p.DeletedWorkflow == "" {
		return false
	}
	return p.DeletedWorkflow == s.Workflow && r.machine.Workflow(model.KeyOf(s.Namespace, s.Workflow)) != nil
}

// wasDecided reports whether a run's approvals have ended with a decision after the given time. A timeout
// is not a decision, and neither is a pause of a run that still has a waiting step.
func wasDecided(run *model.Run, since job.Time) (decided bool) {
	for i := range run.Steps {
		step := &run.Steps[i]
		endedByVote := len(step.Votes) > 0 && (step.State == job.StepCompleted || step.State == job.StepFailed)
		isCompletedLoop := step.Loop != nil && step.State == job.StepCompleted
		switch {
		case step.State == job.StepWaiting && run.State == job.RunPaused:
			return false
		case step.FinishedAt <= since:
			continue
		case step.State == job.StepTimedOut:
			return false
		case endedByVote, isCompletedLoop:
			decided = true
		}
	}
	return decided
}

// hasMoreSpace reports whether the free space has grown by more than 5% and 1 MiB.
func hasMoreSpace(before, after int64) bool {
	return after-before > max(before/20, 1<<20)
}

func (r *recoveryCheck) sizeLimitEndReason() string {
	limit := r.machine.Settings().EffectiveSettings().RetentionBytes
	if limit == model.SettingOff {
		return "retention_size was turned off"
	}
	for _, s := range r.nodes() {
		if s != nil && s.DatabaseBytes > 0 && s.DatabaseBytes <= limit {
			return ""
		}
	}
	return unconfirmed
}

func (r *recoveryCheck) backupEndReason() string {
	for _, s := range r.nodes() {
		if s != nil && s.ContinuousBackup.Index > 0 {
			return ""
		}
	}
	return "no node is running a continuous backup"
}

func (r *recoveryCheck) nodeEndReason(p *model.AlertProblem) string {
	nodes := r.nodes()
	if len(nodes) == 0 {
		return unconfirmed
	}

	for id, node := range nodes {
		switch {
		case p.ID != problemID(p.Kind+"/"+id):
			continue
		case node == nil:
			return "the node is not responding"
		case p.Kind == api.ConditionDiskLow:
			return reasonUnless(hasMoreSpace(p.DiskFreeBytes, node.DiskFreeBytes),
				"the free space is above the threshold, but has not grown much")
		case p.Kind == api.ConditionBackupStale:
			return reasonUnless(node.LastBackup >= p.Since, "the settings changed, but there is no new backup")
		case p.Kind == api.ConditionCertificateExpiring:
			isRenewed := node.CertificateExpiry != 0 && node.CertificateExpiry != p.CertificateExpiry
			return reasonUnless(isRenewed, "the settings changed, but the certificate was not renewed")
		default:
			return "" // the node responded and passed the check
		}
	}
	return "the node was removed"
}

// alert returns the alert that p is about, if p is its delivery_failing condition with the given ID suffix.
func (r *recoveryCheck) alert(p *model.AlertProblem, suffix string) *model.Alert {
	for _, a := range r.machine.Alerts() {
		if a.Namespace == model.StoredNamespace(p.Namespace) && p.ID == problemID(health.DeliveryConditionID(a)+suffix) {
			return a
		}
	}
	return nil
}

func (r *recoveryCheck) deliveryEndReason(p *model.AlertProblem) string {
	if a := r.alert(p, ""); a != nil {
		dropped := func(d model.AlertDelivery) bool {
			return d.State == job.DeliveryDropped && max(d.CreatedAt, d.LastAttemptAt) >= p.Since
		}
		if slices.ContainsFunc(a.State.Deliveries, dropped) {
			return "the message was dropped"
		}
		delivered := func(d model.AlertDelivery) bool {
			return d.State == job.DeliveryDelivered && d.LastAttemptAt >= p.Since
		}
		return reasonUnless(slices.ContainsFunc(a.State.Deliveries, delivered),
			"the configuration changed, but no message has been delivered since")
	}

	if a := r.alert(p, health.ClusterCoverageSuffix); a != nil {
		return reasonUnless(access.AlertViewsCluster(r.machine, a), "the alert no longer covers the cluster")
	}
	if a := r.alert(p, health.DeletedSubjectSuffix); a != nil {
		return reasonUnless(a.UpdatedAt <= p.Since, "the alert was changed") // if it is unchanged, its subject exists again
	}
	return "the alert was deleted"
}

func (r *recoveryCheck) agentsEndReason(p *model.AlertProblem) string {
	if r.hasOfflineAgent(p) {
		return "an agent is still offline"
	}

	for _, id := range p.OfflineAgents {
		agent, err := r.machine.Agent(keyOf(p, id))
		if err != nil || agent.ConnectedAt < p.Since {
			return "an agent was deleted or has not reconnected"
		}
	}
	return reasonUnless(len(p.OfflineAgents) > 0, unconfirmed)
}

func (r *recoveryCheck) hasOfflineAgent(p *model.AlertProblem) bool {
	return slices.ContainsFunc(r.machine.Agents(), func(a *model.Agent) bool {
		return a.Namespace == model.StoredNamespace(p.Namespace) && a.Unreachable() && a.DisconnectedAt >= p.Since
	})
}

// scheduleEndReason implements endReason for the conditions of a schedule, which is nil if it was deleted.
// A success since the problem started is a recovery. For missed ticks, it is enough that the schedule fires again.
func scheduleEndReason(s *model.Schedule, p *model.AlertProblem) string {
	if s == nil {
		return "the schedule was deleted"
	}

	outcomes := s.OutcomesOrZero()
	ended := !s.Active() && !s.Paused
	missed := p.Kind == api.ConditionScheduleMissed && p.ID != noSuccessID
	firingAgain := s.Open > 0 || p.Since <= s.LastMissAt && outcomes.MissedTicks == 0
	tickFailed := p.Kind == api.ConditionScheduleFailing && namesJobOrRun(p)

	switch {
	case missed && outcomes.MissedTicks > 0 && ended:
		return "the schedule has ended"
	case p.Kind == api.ConditionScheduleOverrunning && succeededSince(s, p.Since):
		return reasonUnless(succeededSince(s, s.UpdatedAt) && s.Outcomes.OverrunTicks == 0,
			"the schedule was changed or has ended")
	case succeededSince(s, p.Since):
		return ""
	case missed && firingAgain:
		return ""
	case ended:
		return "the schedule has ended"
	case tickFailed && outcomes.LastSuccess != nil && outcomes.ConsecutiveFailures == 0:
		return "a newer tick had already succeeded"
	}
	return "the schedule has yet to succeed"
}

// jobEndReason returns what became of j, the example job of p. It returns "" if the job has completed or
// started, which is evidence of a recovery.
func jobEndReason(j *model.Job, p *model.AlertProblem) string {
	var outcome string
	switch {
	case j.State == job.Completed:
		return ""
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
	case j.State == job.Running, len(j.Attempts) > 0 && j.LastAttempt().DispatchedAt >= p.Since:
		return ""
	default:
		return unconfirmed
	}
	return fmt.Sprintf("job %d %s", j.ID, outcome)
}

func (r *recoveryCheck) circuitEndReason(p *model.AlertProblem) string {
	return reasonUnless(r.typeHasSucceeded(p), "the circuit closed, but no job has succeeded")
}

// typeHasSucceeded reports whether a job of p's type or pattern has succeeded since p started.
func (r *recoveryCheck) typeHasSucceeded(p *model.AlertProblem) bool {
	return slices.ContainsFunc(failures.InNamespace(r.machine, model.StoredNamespace(p.Namespace)), func(s *failures.Stats) bool {
		return job.MatchesType(p.Type, s.Type) && s.SucceededAt > p.Since
	})
}

func (r *recoveryCheck) typeHasPendingJobs(p *model.AlertProblem) bool {
	for _, row := range r.machine.JobCountsByQueueAndType(model.StoredNamespace(p.Namespace)) {
		if job.MatchesType(p.Type, row.Type) && row.CountsByState[job.Pending] > 0 {
			return true
		}
	}
	return false
}
