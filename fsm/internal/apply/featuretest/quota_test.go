package featuretest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/jobs"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/internal/model"
)

func mustExceedQuota(ha *machinetest.Harness, c command.Command, quota string) {
	ha.T.Helper()
	if err := ha.MustReject(c, job.CodeQuotaExceeded); !strings.Contains(err.Message, quota) {
		ha.T.Errorf("%s: got %q, want it to name the quota %s", c.Kind(), err.Message, quota)
	}
}

func TestPendingJobsQuotaCoversEveryOrigin(t *testing.T) {
	t.Parallel()
	h := harnessWithSchedule(t, job.OverlapAllow)
	h.MustApply(&command.SetWorkflow{Name: "w", Source: []byte("x")})
	start := &command.StartRun{Spec: model.RunSpec{Workflow: "w", Version: 1}}
	run := h.MustApply(start).Job
	h.MustApply(&command.SetQuotas{Limits: model.QuotaLimits{PendingJobs: 2}})
	keyed := machinetest.SubmitCommand(func(s *model.Spec) { s.IdempotencyKey = "k" })
	first := h.MustApply(keyed).Job
	two := []command.Submit{*machinetest.SubmitCommand(nil), *machinetest.SubmitCommand(nil)}
	mustExceedQuota(h, &command.SubmitAll{Jobs: two}, job.QuotaPendingJobs)
	mustExceedQuota(h, &command.CreateBatch{Jobs: two}, job.QuotaPendingJobs)
	callback := &model.Template{Spec: machinetest.SubmitCommand(nil).Spec}
	mustExceedQuota(h, &command.CreateBatch{Spec: model.BatchSpec{OnSuccess: callback, OnComplete: callback}}, job.QuotaPendingJobs)
	second := h.MustApply(machinetest.SubmitCommand(nil)).Job

	h.Flush()
	h.Reopen()
	for _, c := range []command.Command{machinetest.SubmitCommand(nil), start, &command.CreateBatch{}, &command.TriggerSchedule{Schedule: "s", ExpectedRev: scheduleRow(h, "s").Rev}} {
		mustExceedQuota(h, c, job.QuotaPendingJobs)
	}
	if got := h.MustApply(keyed).Job; got != first {
		t.Errorf("a repeated idempotency key returned job %d, want %d", got, first)
	}
	h.MustApply(tickCommand(h, "s", 10, job.TickFired))
	if got := tickActions(h, "s"); !slices.Equal(got, []job.TickAction{job.TickSkipped}) {
		t.Errorf("got ticks %v, want one skipped tick", got)
	}
	wantOutcomes(h, 1, job.ResultRejected)
	step := machinetest.SubmitCommand(nil)
	step.RunStep = &job.StepRef{Run: run, Step: "a"}
	h.MustApply(&command.AdvanceRun{Run: run, JobsToSubmit: []command.Submit{*step}, Transition: model.RunTransition{Status: model.RunStatus{State: job.RunRunning}}})
	if got := h.Machine.QuotaUsage("", h.Now).PendingJobs; got != 3 {
		t.Errorf("got %d pending jobs, want 3 including the step's", got)
	}
	h.MustApply(&command.Cancel{Job: first})
	h.CompleteJob(second)
	h.MustApply(machinetest.SubmitCommand(nil))
}

func TestRunsQuota(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	h.MustApply(&command.SetWorkflow{Name: "w", Source: []byte("x")})
	h.MustApply(&command.SetQuotas{Limits: model.QuotaLimits{UnfinishedRuns: 1}})
	start := &command.StartRun{Spec: model.RunSpec{Workflow: "w", Version: 1}}
	run := h.MustApply(start).Job
	h.Flush()
	h.Reopen()
	mustExceedQuota(h, start, job.QuotaUnfinishedRuns)
	h.MustApply(&command.AdvanceRun{Run: run, Transition: model.RunTransition{RunEnded: true, Status: model.RunStatus{State: job.RunCompleted}}})
	h.MustApply(start)
}

func TestSubmissionRateQuota(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	h.MustApply(&command.SetQuotas{Limits: model.QuotaLimits{SubmissionsPerMinute: 2}})
	h.MustApply(machinetest.SubmitCommand(nil))
	h.MustApply(machinetest.SubmitCommand(nil))
	mustExceedQuota(h, machinetest.SubmitCommand(nil), job.QuotaSubmissionsPerMinute)
	h.Now = h.Now.Add(30 * job.Second)
	h.MustApply(machinetest.SubmitCommand(nil))
	mustExceedQuota(h, machinetest.SubmitCommand(nil), job.QuotaSubmissionsPerMinute)
	h.MustApply(&command.SetQuotas{})
	h.MustApply(machinetest.SubmitCommand(nil))
}

func TestAgentsQuotaLetsAgentsReconnect(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	h.MustApply(&command.SetQuotas{Limits: model.QuotaLimits{Agents: 1}})
	connect := func(id, session string) *command.SetAgent {
		return &command.SetAgent{Agent: model.Agent{ID: id, Session: session, Status: job.AgentReady}}
	}
	h.MustApply(connect("a", "1"))
	h.MustApply(&command.EndAgentSession{AgentKey: "a", Session: "1", Status: job.AgentDisconnected})
	mustExceedQuota(h, connect("b", "2"), job.QuotaAgents)
	h.MustApply(connect("a", "3"))
	h.MustApply(&command.EndAgentSession{AgentKey: "a", Session: "3", Status: job.AgentLeft})
	h.MustApply(connect("b", "4"))
	mustExceedQuota(h, connect("a", "5"), job.QuotaAgents)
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
			h := machinetest.New(t, fsm.Config{})
			h.MustApply(&command.SetNamespace{Name: "other"})
			for i := range tt.limit - 1 {
				if tt.store == nil {
					h.MustApply(tt.add(fmt.Sprint("n", i)))
					continue
				}
				h.Live().ApplyMu.Lock()
				tt.store(h.Live().Tables, fmt.Sprint("n", i))
				h.Live().ApplyMu.Unlock()
			}
			h.MustApply(tt.add("last"))
			h.MustReject(tt.add("more"), tt.code)
			machinetest.WantCode(t, h.ApplyItems(command.Item{Namespace: "other", Command: tt.add("more")})[0].Error(), tt.code)
		})
	}
}

func TestDeletedNamespaceStopsCountingBeforeTheFlush(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	h.MustApply(&command.SetNamespace{Name: "other"})
	h.Flush()
	h.MustApply(&command.DeleteNamespace{Name: "other"})
	if h.Live().Tables.Namespaces.Stats.Bytes() > 0 {
		t.Error("the deleted namespace still counts")
	}
}

func TestStickyKeysCountTowardResidentQuota(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	h.MustApply(&command.SetQuotas{Limits: model.QuotaLimits{ResidentBytes: 5000}})
	check := func(c command.Command) *job.Error {
		return h.Machine.CheckResidentMemory(&command.Item{Command: c})
	}
	accepted := 0
	for ; accepted < 100; accepted++ {
		c := machinetest.SubmitCommand(func(s *model.Spec) { s.Placement = "sticky k" + strings.Repeat("x", accepted) })
		if check(c) != nil {
			break
		}
		h.CompleteJob(h.MustApply(c).Job)
	}
	if err := check(machinetest.SubmitCommand(nil)); accepted < 5 || accepted > 25 || err != nil {
		t.Errorf("got %d sticky keys and the error %v for a plain job, want about 20 and no error", accepted, err)
	}
}
