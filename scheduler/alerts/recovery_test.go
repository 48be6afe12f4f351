package alerts

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/health"
)

func TestPauseIsNotARecovery(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.createSchedule()
		h.set(model.AlertSpec{Conditions: []string{warning("x").Kind, api.ConditionScheduleOverrunning}})
		overrun, pause := warning("y"), warning("x")
		overrun.Kind, overrun.Schedule = api.ConditionScheduleOverrunning, "backup"
		pause.ID, pause.Kind, pause.Severity = "pause", api.ConditionQueuePaused, api.SeverityInfo
		h.setConditions(warning("x"), overrun)
		h.want(time.Minute, "Warning: x (and 1 more)")
		h.MustApply(&command.PauseSchedule{Name: "backup", Paused: true})
		h.setConditions(pause)
		h.want(2 * time.Minute)
		h.setConditions()
		h.want(2*time.Minute, "Resolved: x (1 still firing)")
		h.MustApply(&command.DeleteSchedule{Name: "backup"})
		if m := h.want(time.Minute, "No longer reported (the schedule was deleted): y")[0]; m.Data.Problems[0].EndReason == "" {
			t.Error("the webhook data has no reason")
		}
	})
}

func TestFilteredConditionIsNotARecovery(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.set(model.AlertSpec{Queue: "x"})
		x := warning("x")
		h.setConditions(x)
		h.want(time.Minute, "Warning: x")
		x.Queue = "moved"
		h.setConditions(x)
		h.want(time.Minute, "No longer reported (it no longer matches")
	})
}

func TestOldDeadLetterIsNotARecovery(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.set(model.AlertSpec{})
		x := warning("x")
		x.Kind, x.Job = api.ConditionDeadLetters, h.MustApply(&command.Submit{Spec: model.Spec{Type: "mail", Queue: "default"}})[0].Job
		h.finish(x.Job, "boom")
		h.setConditions(x)
		h.want(time.Minute, "Warning: x")
		h.setConditions()
		h.want(time.Minute, "No longer reported (nothing has succeeded")
	})
}

func TestFailureOfEndedScheduleIsReportedForLimitedTime(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.createSchedule() // it has no ticks
		h.set(model.AlertSpec{})
		h.runSchedule("boom")
		h.want(59*time.Minute, "Warning: Schedule backup")
		h.want(2*time.Minute, "No longer reported (the schedule has ended)")
	})
}

func TestDowntimeDoesNotResolveEvents(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.set(jobFailures)
		h.fail("mail", "boom")
		h.want(time.Minute, "1 job.failed")
		h.stop()
		time.Sleep(10 * time.Minute)
		h.start()
		h.want(4 * time.Minute)
		h.want(2*time.Minute, "Resolved")
	})
}

func TestBackfillIsNotARecovery(t *testing.T) {
	now := job.TimeOf(time.Now())
	success := &job.ScheduleResult{PlannedAt: now.Add(-30 * job.Day), FinishedAt: now}
	s := &model.Schedule{CreatedAt: now.Add(-job.Day), Next: now, Outcomes: &job.ScheduleOutcomes{LastSuccess: success}}
	k := &tracker{row: &model.Alert{AlertSpec: model.AlertSpec{NoSuccessFor: job.Hour}}}
	if k.noSuccessProblem(s, now) == nil {
		t.Error("an old tick counts as a recent success")
	}
	success.PlannedAt, success.Duration = now.Add(-3*job.Hour), 3*job.Hour
	if p := k.noSuccessProblem(s, now); p != nil {
		t.Errorf("a slow job does not count as a success: %+v", p)
	}
	failure := &model.AlertProblem{Kind: api.ConditionScheduleFailing, Job: 1, Since: now.Add(job.Second)}
	if got := scheduleEndReason(s, failure); !strings.Contains(got, "newer tick") {
		t.Errorf("a failed backfill ends with the reason %q", got)
	}
}

func TestMissedTicksBetweenChecks(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.createSchedule()
		h.set(model.AlertSpec{Schedule: "backup"})
		miss := func() {
			h.want(time.Minute + time.Second)
			s, _ := h.Machine.Schedule("backup")
			h.MustApply(&command.RecordTick{Schedule: s.Name, ScheduleRev: s.Rev, Planned: job.TimeOf(time.Now()), Count: 13, Action: job.TickMissed})
		}
		miss()
		h.runSchedule("")
		h.want(time.Minute, "Occurred and resolved: Schedule backup missed 13 ticks")
		h.failover()
		miss()
		h.want(59*time.Minute, "Warning: Schedule backup missed")
		h.want(2*time.Minute, "No longer reported (the schedule has ended)")
	})
}

func TestJobsThatNeverStartedAreNotARecovery(t *testing.T) {
	for state, want := range map[job.State]string{
		job.Expired: "job 1 expired", job.Cancelled: "job 1 was cancelled", job.Pending: "job 1 is still pending", job.Scheduled: "job 1 was postponed", job.Completed: "",
	} {
		if got := jobEndReason(&model.Job{ID: 1, State: state}, &model.AlertProblem{Kind: api.ConditionNoAgent}); got != want {
			t.Errorf("%s: got %q, want %q", state, got, want)
		}
	}
}

func TestOverflowEntryKeepsFailingSchedule(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.createSchedule()
		h.set(model.AlertSpec{})
		var list []api.Condition
		for i := range job.MaxAlertProblems {
			list = append(list, warning(fmt.Sprint("q", i)))
		}
		h.setConditions(list...)
		h.want(2*time.Minute, "Warning: q0")
		h.runSchedule("boom") // as for a paused schedule, the health report omits this failure
		time.Sleep(10 * time.Minute)
		if n := countFiringExcept(h.Machine.Alert("a").State.Problems, nil); n != len(list)+1 {
			t.Errorf("%d problems are firing, want %d", n, len(list)+1)
		}
	})
}

func TestRecoveryNeedsEvidence(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		now := job.TimeOf(time.Now())
		r := &recoveryCheck{machine: h.Machine, nodes: func() map[string]*health.NodeStatus {
			return map[string]*health.NodeStatus{"disabled": {}, "same": {LastBackup: 1, CertificateExpiry: now}, "fixed": {LastBackup: now, CertificateExpiry: now.Add(job.Day)}}
		}}
		want := func(kind, subject string, recovered bool) {
			p := &model.AlertProblem{ID: problemID(kind + "/" + subject), Kind: kind, Queue: subject, Job: 99, Since: now, CertificateExpiry: now, OfflineAgents: []string{subject}}
			if got := r.endReason(t.Context(), p); (got == "") != recovered {
				t.Errorf("%s of %s ends with the reason %q", kind, subject, got)
			}
		}
		for _, kind := range append(health.Kinds(), "new_kind") {
			want(kind, "deleted", false)
		}
		for node := range r.nodes() {
			want(api.ConditionNodeDown, node, true)
			want(api.ConditionBackupStale, node, node == "fixed")
			want(api.ConditionCertificateExpiring, node, node == "fixed")
		}
	})
}

func TestDiskRecoveryNeedsMoreSpace(t *testing.T) {
	for free, want := range map[int64]bool{210e6: false, 600e6: true} {
		if got := hasMoreSpace(209e6, free); got != want {
			t.Errorf("%d bytes: got %t", free, got)
		}
	}
}

func TestOnlyRelevantEvidenceIsSaved(t *testing.T) {
	const backlog = api.ConditionBacklogOld
	for name, c := range map[string]struct {
		before, after api.Condition
		save          bool
	}{
		"similar space": {api.Condition{DiskFreeBytes: 200e6}, api.Condition{DiskFreeBytes: 199e6}, false},
		"less space":    {api.Condition{DiskFreeBytes: 200e6}, api.Condition{DiskFreeBytes: 100e6}, true},
		"certificate":   {api.Condition{CertificateExpiry: 1}, api.Condition{CertificateExpiry: 2}, true},
		"agents":        {api.Condition{OfflineAgents: []string{"a"}}, api.Condition{OfflineAgents: []string{"b"}}, true},
		"workflow":      {api.Condition{}, api.Condition{DeletedWorkflow: "w"}, true},
		"backlog":       {api.Condition{Kind: backlog, Count: 1}, api.Condition{Kind: backlog, Count: 2}, false},
	} {
		x := problemIndex{}
		x.add(&c.before, 1)
		x.add(&c.after, 1)
		if got := !isEquivalent(*x[""][0], *x[""][1]); got != c.save {
			t.Errorf("%s: saved is %t, want %t", name, got, c.save)
		}
	}
}

func TestApprovalRecoveryNeedsDecision(t *testing.T) {
	for state, want := range map[job.RunStepState]bool{job.StepCompleted: true, job.StepFailed: true, job.StepCancelled: false, job.StepTimedOut: false} {
		r := &model.Run{Steps: []model.RunStep{{State: state, FinishedAt: 2, Votes: []job.Vote{{}}}, {State: job.StepWaiting}}}
		if wasDecided(r, 1) != want || wasDecided(r, 3) {
			t.Errorf("wrong result for a step in state %s", state)
		}
	}
}

func TestNoAgentRecoveryNeedsSuitableAgent(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		id := h.MustApply(&command.Submit{Spec: model.Spec{Type: "mail", Queue: "default", Requires: "gpu=yes"}})[0].Job
		p := &model.AlertProblem{Kind: api.ConditionNoAgent, Namespace: job.DefaultNamespace, Queue: "default", Type: "mail", Job: id}
		for _, gpu := range []string{"no", "yes"} {
			h.MustApply(&command.SetAgent{Agent: model.Agent{
				ID: gpu, Status: job.AgentReady, Queues: []string{"default"}, Capabilities: []job.Capability{{Type: "mail"}}, Labels: job.Labels{{Key: "gpu", Value: gpu}},
			}})
			if got := (&recoveryCheck{machine: h.Machine}).endReason(t.Context(), p); (got == "") != (gpu == "yes") {
				t.Errorf("gpu=%s: got the reason %q", gpu, got)
			}
		}
	})
}

func TestOpenConditionsAreAnnouncedAgainAfterRestore(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.set(model.AlertSpec{})
		h.setConditions(warning("x"))
		h.want(time.Minute, "Warning: x")
		h.MustApply(&command.InitCluster{PreviousClusterID: h.Machine.ClusterID(), ClusterID: "new", AfterRecovery: true})
		h.want(time.Hour, "Warning: x")
	})
}

func TestEditRightAfterRestoreKeepsAnnouncement(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.set(model.AlertSpec{})
		h.setConditions(warning("x"))
		h.want(time.Minute, "Warning: x")
		h.stop()
		h.MustApply(&command.InitCluster{PreviousClusterID: h.Machine.ClusterID(), ClusterID: "new", AfterRecovery: true})
		h.set(model.AlertSpec{})
		h.start()
		h.want(time.Hour, "Warning: x")
		h.failover()
		h.want(time.Hour)
	})
}

func TestOneMessageForEachErrorOfAnOutage(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.set(model.AlertSpec{})
		step := func(want int, list ...api.Condition) []*Message {
			t.Helper()
			h.setConditions(list...)
			h.failover()
			got := h.take(3 * time.Minute)
			if len(got) != want {
				t.Fatalf("got %d messages, want %d", len(got), want)
			}
			return got
		}
		rate := warning("default")
		rate.Kind, rate.Type, rate.Error = api.ConditionFailureRate, "mail", "refused"
		dead := rate
		dead.ID, dead.Kind = "dead", api.ConditionDeadLetters
		step(1, rate)
		step(1, rate, dead) // dead letters need a retry, which the first message did not say
		dead.Error, dead.ErrorGroup = "disk full", "disk"
		step(0, rate, dead) // the error prevails before it is recognized as new
		dead.NewErrorAt = h.Machine.Now()
		step(1, rate, dead)
		dead.Count, dead.Severity = 300, api.SeverityCritical
		step(1, rate, dead)
		dead.Count = 9000
		step(0, dead)
		h.fail("mail", "")
		if title := step(1)[0].Title; !strings.Contains(title, "Resolved") {
			t.Errorf("got the title %q", title)
		}
	})
}
