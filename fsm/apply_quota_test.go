package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/jobs"
	"github.com/orrery-io/orrery/fsm/internal/tables"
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
	callback := &model.Template{Spec: submitCommand(nil).Spec}
	h.mustExceedQuota(&command.CreateBatch{Spec: model.BatchSpec{OnSuccess: callback, OnComplete: callback}}, job.QuotaPendingJobs)
	second := h.mustApply(submitCommand(nil)).Job

	h.flush()
	h.reopen()
	for _, c := range []command.Command{submitCommand(nil), start, &command.CreateBatch{}, &command.TriggerSchedule{Schedule: "s", ExpectedRev: h.scheduleRow("s").Rev}} {
		h.mustExceedQuota(c, job.QuotaPendingJobs)
	}
	if got := h.mustApply(keyed).Job; got != first {
		t.Errorf("a repeated idempotency key returned job %d, want %d", got, first)
	}
	h.mustApply(h.tickCommand("s", 10, job.TickFired))
	if got := h.tickActions("s"); !slices.Equal(got, []job.TickAction{job.TickSkipped}) {
		t.Errorf("got ticks %v, want one skipped tick", got)
	}
	h.wantOutcomes(1, job.ResultRejected)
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
	h := newHarness(t, Config{})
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
	h := newHarness(t, Config{})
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
	h := newHarness(t, Config{})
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

func TestClusterWideCountLimits(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		code  string
		limit int
		add   func(name string) command.Command
		// store adds a row without the limit check, which reads every row.
		store func(s *tables.Set, name string)
	}{
		{code: "too_many_operations", limit: job.MaxRunningOperations, add: func(string) command.Command { return &command.StartOperation{Action: job.BulkCancel} }},
		{
			code: "too_many_workflows", limit: job.MaxWorkflows,
			add:   func(name string) command.Command { return &command.SetWorkflow{Name: name, Source: []byte("x")} },
			store: func(s *tables.Set, name string) { s.Workflows.Put(model.Key(name), &model.Workflow{Name: name}) },
		},
		{
			code: "too_many_limits", limit: jobs.MaxDeclaredLimits,
			add: func(name string) command.Command {
				return &command.SetLimit{Limit: model.Limit{Key: name, Concurrency: 1}}
			},
			store: func(s *tables.Set, name string) { s.Limits.Put(model.Key(name), &model.Limit{Key: name}) },
		},
	} {
		t.Run(tt.code, func(t *testing.T) {
			t.Parallel()
			h := newHarness(t, Config{})
			h.mustApply(&command.SetNamespace{Name: "other"})
			for i := range tt.limit - 1 {
				if tt.store == nil {
					h.mustApply(tt.add(fmt.Sprint("n", i)))
					continue
				}
				h.machine.liveStore.ApplyMu.Lock()
				tt.store(h.machine.liveStore.Tables, fmt.Sprint("n", i))
				h.machine.liveStore.ApplyMu.Unlock()
			}
			h.mustApply(tt.add("last"))
			h.mustReject(tt.add("more"), tt.code)
			wantCode(t, h.applyItems(command.Item{Namespace: "other", Command: tt.add("more")})[0].Error(), tt.code)
		})
	}
}

func TestDeletedNamespaceStopsCountingBeforeTheFlush(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	h.mustApply(&command.SetNamespace{Name: "other"})
	h.flush()
	h.mustApply(&command.DeleteNamespace{Name: "other"})
	if h.machine.memory().Namespaces.Stats.Bytes() > 0 {
		t.Error("the deleted namespace still counts")
	}
}

func TestStickyKeysCountTowardResidentQuota(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	h.mustApply(&command.SetQuotas{Limits: model.QuotaLimits{ResidentBytes: 5000}})
	check := func(c command.Command) *job.Error {
		return h.machine.CheckResidentMemory(&command.Item{Command: c})
	}
	accepted := 0
	for ; accepted < 100; accepted++ {
		c := submitCommand(func(s *model.Spec) { s.Placement = "sticky k" + strings.Repeat("x", accepted) })
		if check(c) != nil {
			break
		}
		h.completeJob(h.mustApply(c).Job)
	}
	if err := check(submitCommand(nil)); accepted < 5 || accepted > 25 || err != nil {
		t.Errorf("got %d sticky keys and the error %v for a plain job, want about 20 and no error", accepted, err)
	}
}
