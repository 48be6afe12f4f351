package fsm

import (
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func (ha *harness) mustExceedQuota(c command.Command, quota string) {
	ha.t.Helper()
	if err := ha.mustReject(c, job.CodeQuotaExceeded); !strings.Contains(err.Message, quota) {
		ha.t.Errorf("%s: got %q, want it to name the quota %s", c.Kind(), err.Message, quota)
	}
}

func TestPendingJobsQuotaCoversEveryOrigin(t *testing.T) {
	t.Parallel()
	h := harnessWithSchedule(t, job.OverlapAllow)
	h.mustApply(&command.SetWorkflow{Name: "w", Source: []byte("x")})
	start := &command.StartRun{Spec: model.RunSpec{Workflow: "w", Version: 1}}
	run := h.mustApply(start).Job
	h.mustApply(&command.SetQuotas{Limits: model.QuotaLimits{PendingJobs: 2}})
	keyed := submitCommand(func(s *model.Spec) { s.IdempotencyKey = "k" })
	first := h.mustApply(keyed).Job
	two := []command.Submit{*submitCommand(nil), *submitCommand(nil)}
	h.mustExceedQuota(&command.SubmitAll{Jobs: two}, job.QuotaPendingJobs)
	h.mustExceedQuota(&command.CreateBatch{Jobs: two}, job.QuotaPendingJobs)
	second := h.mustApply(submitCommand(nil)).Job

	h.flush()
	h.reopen()
	for _, c := range []command.Command{submitCommand(nil), start, &command.TriggerSchedule{Schedule: "s", ExpectedRev: h.scheduleRow("s").Rev}} {
		h.mustExceedQuota(c, job.QuotaPendingJobs)
	}
	if got := h.mustApply(keyed).Job; got != first {
		t.Errorf("a repeated idempotency key returned job %d, want %d", got, first)
	}
	h.mustApply(h.tickCommand("s", 10, job.TickFired))
	if got := h.tickActions("s"); !slices.Equal(got, []job.TickAction{job.TickSkipped}) {
		t.Errorf("got ticks %v, want one skipped tick", got)
	}
	step := submitCommand(nil)
	step.RunStep = &job.StepRef{Run: run, Step: "a"}
	h.mustApply(&command.AdvanceRun{Run: run, JobsToSubmit: []command.Submit{*step}, Transition: model.RunTransition{Status: model.RunStatus{State: job.RunRunning}}})
	if got := h.machine.QuotaUsage("", h.now).PendingJobs; got != 3 {
		t.Errorf("got %d pending jobs, want 3 including the step's", got)
	}
	h.mustApply(&command.Cancel{Job: first})
	h.completeJob(second)
	h.mustApply(submitCommand(nil))
}

func TestRunsQuota(t *testing.T) {
	t.Parallel()
	h := newHarnessWithLatestSchema(t)
	h.mustApply(&command.SetWorkflow{Name: "w", Source: []byte("x")})
	h.mustApply(&command.SetQuotas{Limits: model.QuotaLimits{UnfinishedRuns: 1}})
	start := &command.StartRun{Spec: model.RunSpec{Workflow: "w", Version: 1}}
	run := h.mustApply(start).Job
	h.flush()
	h.reopen()
	h.mustExceedQuota(start, job.QuotaUnfinishedRuns)
	h.mustApply(&command.AdvanceRun{Run: run, Transition: model.RunTransition{RunEnded: true, Status: model.RunStatus{State: job.RunCompleted}}})
	h.mustApply(start)
}

func TestSubmissionRateQuota(t *testing.T) {
	t.Parallel()
	h := newHarnessWithLatestSchema(t)
	h.mustApply(&command.SetQuotas{Limits: model.QuotaLimits{SubmissionsPerMinute: 2}})
	h.mustApply(submitCommand(nil))
	h.mustApply(submitCommand(nil))
	h.mustExceedQuota(submitCommand(nil), job.QuotaSubmissionsPerMinute)
	h.now = h.now.Add(30 * job.Second)
	h.mustApply(submitCommand(nil))
	h.mustExceedQuota(submitCommand(nil), job.QuotaSubmissionsPerMinute)
	h.mustApply(&command.SetQuotas{})
	h.mustApply(submitCommand(nil))
}

func TestAgentsQuotaLetsAgentsReconnect(t *testing.T) {
	t.Parallel()
	h := newHarnessWithLatestSchema(t)
	h.mustApply(&command.SetQuotas{Limits: model.QuotaLimits{Agents: 1}})
	connect := func(id, session string) *command.SetAgent {
		return &command.SetAgent{Agent: model.Agent{ID: id, Session: session, Status: job.AgentReady}}
	}
	h.mustApply(connect("a", "1"))
	h.mustApply(&command.EndAgentSession{AgentKey: "a", Session: "1", Status: job.AgentDisconnected})
	h.mustExceedQuota(connect("b", "2"), job.QuotaAgents)
	h.mustApply(connect("a", "3"))
	h.mustApply(&command.EndAgentSession{AgentKey: "a", Session: "3", Status: job.AgentLeft})
	h.mustApply(connect("b", "4"))
	h.mustExceedQuota(connect("a", "5"), job.QuotaAgents)
}
