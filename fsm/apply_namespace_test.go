package fsm

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/model"
)

func nightlySchedule() *command.SetSchedule {
	return &command.SetSchedule{Name: "nightly", IntervalAnchor: 1000, Spec: model.ScheduleSpec{
		Expressions: []string{"@daily"}, Timezone: "UTC", CatchUp: job.CatchUp{Window: job.Day, Max: 1}, Template: model.Template{Spec: submitCommand(nil).Spec},
	}}
}

// applyInNamespace applies a command in a namespace and fails the test if it is rejected.
func (ha *harness) applyInNamespace(namespace string, c command.Command) command.Result {
	ha.t.Helper()
	r := ha.applyItems(command.Item{Namespace: namespace, Command: c})[0]
	if r.Err != nil {
		ha.t.Fatalf("%s in %q: %v", c.Kind(), namespace, r.Err)
	}
	return r
}

func TestNamespaces(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	h.mustApply(&command.SetNamespace{Name: "team-a", Description: "of team A"})
	keyed := func() *command.Submit { return submitCommand(func(s *model.Spec) { s.IdempotencyKey = "once" }) }
	here, there := h.applyInNamespace("", keyed()).Job, h.applyInNamespace("team-a", keyed()).Job
	if here == there || h.applyInNamespace("team-a", keyed()).Job != there {
		t.Errorf("got jobs %d and %d, want one job per namespace for the same idempotency key", here, there)
	}
	h.applyInNamespace("team-a", &command.PauseQueue{Queue: "default", Paused: true})
	for key, paused := range map[model.Key]bool{"default": false, model.KeyOf("team-a", "default"): true} {
		q, err := h.machine.Queue(key)
		if err != nil || q.Paused != paused || q.CountsByState[job.Pending] != 1 || q.Name != "default" {
			t.Errorf("wrong state of queue %s: %+v, error %v", key, q, err)
		}
	}
	h.applyInNamespace("", nightlySchedule())
	h.applyInNamespace("team-a", nightlySchedule())
	h.applyInNamespace("", &command.DeleteSchedule{Name: "nightly"})
	if _, err := h.machine.Schedule(model.KeyOf("team-a", "nightly")); err != nil {
		t.Errorf("deleting a schedule also deleted it in another namespace: %v", err)
	}

	for _, c := range []command.Command{&command.Cancel{Job: there}, &command.Retry{Job: there}, &command.Promote{Job: there}} {
		h.mustReject(c, job.ErrJobNotFound.Code)
	}
	h.mustReject(&command.DeleteNamespace{Name: "nowhere"}, "namespace_not_found")
	h.mustReject(&command.DeleteNamespace{Name: job.DefaultNamespace}, "default_namespace")
	h.mustReject(&command.SetNamespace{Name: job.DefaultNamespace}, "default_namespace")
	if r := h.applyItems(command.Item{Namespace: "nowhere", Command: submitCommand(nil)})[0]; r.Err == nil || r.Err.Code != "namespace_not_found" {
		t.Errorf("submitting to an unknown namespace returned %+v, want namespace_not_found", r)
	}

	for range 2 {
		for _, namespace := range []string{"", "team-a"} {
			h.flush()
			jobs, _, err := h.machine.Query().ListJobsWithoutTimeout(t.Context(), model.JobFilter{Namespace: namespace}, 0, 10)
			if err != nil || len(jobs) != 1 || jobs[0].Namespace != namespace {
				t.Errorf("namespace %q: got jobs %+v, %v; want 1 job", namespace, jobs, err)
			}
			if n, _, err := h.machine.Query().CountJobsWithin(t.Context(), model.JobFilter{Namespace: namespace}, 0); n != 1 || err != nil {
				t.Errorf("namespace %q: CountJobs = %d, %v; want 1", namespace, n, err)
			}
			jobs, _, err = h.machine.Query().ListJobsWithoutTimeout(t.Context(), model.JobFilter{Namespace: namespace, Queues: []string{"default"}, Types: []string{jobs[0].Type}}, 0, 10)
			if err != nil || len(jobs) != 1 {
				t.Errorf("namespace %q: filter by queue returned %+v, %v; want 1 job", namespace, jobs, err)
			}
		}
		h.reopen()
	}
	path := h.writeBackupFile()
	info, err := backupfile.Verify(t.Context(), path)
	if err == nil {
		err = strictDryRunRestore(t.Context(), path, info)
	}
	if err != nil {
		t.Errorf("a backup with namespaces was rejected: %v", err)
	}
}

func TestDeleteNamespace(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	h.mustApply(&command.SetNamespace{Name: "a"})
	id := h.applyInNamespace("a", submitCommand(nil)).Job
	h.applyInNamespace("a", nightlySchedule())
	h.applyInNamespace("a", &command.SetLimit{Limit: model.Limit{Key: "k", Concurrency: 1}})
	h.mustApply(&command.SetAgent{Agent: model.Agent{Namespace: "a", ID: "x", Status: job.AgentReady, Session: "s"}})
	e := h.mustReject(&command.DeleteNamespace{Name: "a"}, "namespace_not_empty")
	for _, want := range []string{"1 schedule,", "1 connected agent,", "1 pending job"} {
		if !strings.Contains(e.Message, want) {
			t.Errorf("got error %q, want it to contain %q", e.Message, want)
		}
	}
	h.applyInNamespace("a", &command.DeleteSchedule{Name: "nightly"})
	h.mustApply(&command.EndAgentSession{AgentKey: string(model.KeyOf("a", "x")), Session: "s", Status: job.AgentLeft})
	h.applyInNamespace("a", &command.Cancel{Job: id})
	h.mustReject(&command.DeleteNamespace{Name: "a"}, "namespace_not_empty")
	h.mustApply(&command.Delete{Jobs: []job.ID{id}})
	h.mustApply(&command.DeleteNamespace{Name: "a"})
	for range 2 {
		if all := h.machine.Namespaces(); len(all) != 1 || h.machine.HasNamespace("a") || len(h.machine.Agents()) != 0 || len(h.machine.Queues()) != 0 || len(h.machine.Limits()) != 0 {
			t.Errorf("got namespaces %+v, %d agents and %d queues; want only the empty default namespace", all, len(h.machine.Agents()), len(h.machine.Queues()))
		}
		h.reopen()
	}
	// An agent that was connecting during the deletion is rejected.
	h.mustReject(&command.SetAgent{Agent: model.Agent{Namespace: "a", ID: "x", Status: job.AgentReady}}, "namespace_not_found")
	events := allFeedEvents(t, h.machine)
	if last := events[len(events)-1]; last.Type != job.NamespaceDeleted || last.Subject != (model.Subject{Kind: "namespace", Name: "a"}) {
		t.Errorf("got last event %+v, want NamespaceDeleted", last)
	}
}

// A namespace that contains a workflow cannot be deleted. Otherwise the workflow's triggers would
// keep firing, but its runs could not continue.
func TestDeleteNamespace_workflow(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	h.mustApply(&command.SetNamespace{Name: "a"})
	h.applyItems(command.Item{Namespace: "a", Command: &command.SetWorkflow{Name: "w", Source: []byte("workflow: w")}})
	h.mustReject(&command.DeleteNamespace{Name: "a"}, "namespace_not_empty")
	h.applyItems(command.Item{Namespace: "a", Command: &command.DeleteWorkflow{Name: "w"}})
	h.mustApply(&command.DeleteNamespace{Name: "a"})
}

func TestRecreatedNamespaceHidesOldRunsAndBatches(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	start := func() job.ID {
		h.applyInNamespace("a", &command.SetWorkflow{Name: "w", Source: []byte("workflow: w")})
		return h.applyInNamespace("a", &command.StartRun{Spec: model.RunSpec{Workflow: "w", Version: h.machine.Workflow(model.KeyOf("a", "w")).Version, Depth: 1}, IdempotencyKey: "k"}).Job
	}
	h.mustApply(&command.SetNamespace{Name: "a"})
	run, batch := start(), h.applyInNamespace("a", &command.CreateBatch{KeepOpen: true}).Job
	status := model.RunStatus{State: job.RunCompleted, Outcome: job.RunCompleted, FinishedAt: h.now}
	h.applyInNamespace("a", &command.AdvanceRun{Run: run, Transition: model.RunTransition{Status: status, RunEnded: true}})
	h.applyInNamespace("a", &command.DeleteWorkflow{Name: "w"})
	h.mustApply(&command.DeleteNamespace{Name: "a"})
	h.mustApply(&command.SetNamespace{Name: "a"})
	newRun := start()
	h.mustApply(&command.SetNamespace{Name: "a", Description: "changed"})
	h.checkConsistency()
	h.reopen()

	_, runErr := h.machine.WorkflowRun(t.Context(), run)
	_, batchErr := h.machine.Batch(t.Context(), batch)
	closeErr := h.applyItems(command.Item{Namespace: "a", Command: &command.CloseBatch{Batch: batch}})[0].Error()
	for i, err := range []error{runErr, batchErr, closeErr} {
		if job.KindOf(err) != job.NotFound {
			t.Errorf("request %d returned %v, want not found", i, err)
		}
	}
	if runs, _, err := h.machine.Query().Runs(t.Context(), query.RunFilter{Namespace: "a"}, 0, 10); err != nil || len(runs) != 1 || runs[0].ID == run {
		t.Errorf("got runs %+v and error %v, want only the new run", runs, err)
	}
	if batches, _, err := h.machine.Query().Batches(t.Context(), query.BatchFilter{Namespace: "a"}, 0, 10); err != nil || len(batches) != 0 {
		t.Errorf("got batches %+v and error %v, want none", batches, err)
	}

	before := len(allFeedEvents(t, h.machine))
	deleted := h.mustApply(&command.DeleteRuns{Runs: []job.ID{run}, AllNamespaces: true}).AffectedCount +
		h.mustApply(&command.DeleteBatches{Batches: []job.ID{batch}, AllNamespaces: true}).AffectedCount
	if events := allFeedEvents(t, h.machine)[before:]; deleted != 2 || len(events) > 0 {
		t.Errorf("deleted %d rows with events %+v, want 2 rows and no events", deleted, events)
	}
	if got := start(); got != newRun {
		t.Errorf("the idempotency key returned run %d, want %d", got, newRun)
	}
	h.checkConsistency()
}
