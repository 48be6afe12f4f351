package featuretest

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/model"
)

func nightlySchedule() *command.SetSchedule {
	return &command.SetSchedule{Name: "nightly", IntervalAnchor: 1000, Spec: model.ScheduleSpec{
		Expressions: []string{"@daily"}, Timezone: "UTC", CatchUp: job.CatchUp{Window: job.Day, Max: 1}, Template: model.Template{Spec: machinetest.SubmitCommand(nil).Spec},
	}}
}

// applyInNamespace applies a command in a namespace and fails the test if it is rejected.
func applyInNamespace(ha *machinetest.Harness, namespace string, c command.Command) command.Result {
	ha.T.Helper()
	r := ha.ApplyItems(command.Item{Namespace: namespace, Command: c})[0]
	if r.Err != nil {
		ha.T.Fatalf("%s in %q: %v", c.Kind(), namespace, r.Err)
	}
	return r
}

func TestNamespaces(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	h.MustApply(&command.SetNamespace{Name: "team-a", Description: "of team A"})
	keyed := func() *command.Submit {
		return machinetest.SubmitCommand(func(s *model.Spec) { s.IdempotencyKey = "once" })
	}
	here, there := applyInNamespace(h, "", keyed()).Job, applyInNamespace(h, "team-a", keyed()).Job
	if here == there || applyInNamespace(h, "team-a", keyed()).Job != there {
		t.Errorf("got jobs %d and %d, want one job per namespace for the same idempotency key", here, there)
	}
	applyInNamespace(h, "team-a", &command.PauseQueue{Queue: "default", Paused: true})
	for key, paused := range map[model.Key]bool{"default": false, model.KeyOf("team-a", "default"): true} {
		q, err := h.Machine.Queue(key)
		if err != nil || q.Paused != paused || q.CountsByState[job.Pending] != 1 || q.Name != "default" {
			t.Errorf("wrong state of queue %s: %+v, error %v", key, q, err)
		}
	}
	applyInNamespace(h, "", nightlySchedule())
	applyInNamespace(h, "team-a", nightlySchedule())
	applyInNamespace(h, "", &command.DeleteSchedule{Name: "nightly"})
	if _, err := h.Machine.Schedule(model.KeyOf("team-a", "nightly")); err != nil {
		t.Errorf("deleting a schedule also deleted it in another namespace: %v", err)
	}

	for _, c := range []command.Command{&command.Cancel{Job: there}, &command.Retry{Job: there}, &command.Promote{Job: there}} {
		h.MustReject(c, job.ErrJobNotFound.Code)
	}
	h.MustReject(&command.DeleteNamespace{Name: "nowhere"}, "namespace_not_found")
	h.MustReject(&command.DeleteNamespace{Name: job.DefaultNamespace}, "default_namespace")
	h.MustReject(&command.SetNamespace{Name: job.DefaultNamespace}, "default_namespace")
	if r := h.ApplyItems(command.Item{Namespace: "nowhere", Command: machinetest.SubmitCommand(nil)})[0]; r.Err == nil || r.Err.Code != "namespace_not_found" {
		t.Errorf("submitting to an unknown namespace returned %+v, want namespace_not_found", r)
	}

	for range 2 {
		for _, namespace := range []string{"", "team-a"} {
			h.Flush()
			jobs, _, err := h.Machine.Query().ListJobsWithoutTimeout(t.Context(), model.JobFilter{Namespace: namespace}, 0, 10)
			if err != nil || len(jobs) != 1 || jobs[0].Namespace != namespace {
				t.Errorf("namespace %q: got jobs %+v, %v; want 1 job", namespace, jobs, err)
			}
			if n, _, err := h.Machine.Query().CountJobsWithin(t.Context(), model.JobFilter{Namespace: namespace}, 0); n != 1 || err != nil {
				t.Errorf("namespace %q: CountJobs = %d, %v; want 1", namespace, n, err)
			}
			jobs, _, err = h.Machine.Query().ListJobsWithoutTimeout(t.Context(), model.JobFilter{Namespace: namespace, Queues: []string{"default"}, Types: []string{jobs[0].Type}}, 0, 10)
			if err != nil || len(jobs) != 1 {
				t.Errorf("namespace %q: filter by queue returned %+v, %v; want 1 job", namespace, jobs, err)
			}
		}
		h.Reopen()
	}
	path := h.WriteBackupFile()
	info, err := backupfile.Verify(t.Context(), path)
	if err == nil {
		err = machinetest.StrictDryRunRestore(t.Context(), path, info)
	}
	if err != nil {
		t.Errorf("a backup with namespaces was rejected: %v", err)
	}
}

func TestDeleteNamespace(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	h.MustApply(&command.SetNamespace{Name: "a"})
	id := applyInNamespace(h, "a", machinetest.SubmitCommand(nil)).Job
	applyInNamespace(h, "a", nightlySchedule())
	applyInNamespace(h, "a", &command.SetLimit{Limit: model.Limit{Key: "k", Concurrency: 1}})
	h.MustApply(&command.SetAgent{Agent: model.Agent{Namespace: "a", ID: "x", Status: job.AgentReady, Session: "s"}})
	e := h.MustReject(&command.DeleteNamespace{Name: "a"}, "namespace_not_empty")
	for _, want := range []string{"1 schedule,", "1 connected agent,", "1 pending job"} {
		if !strings.Contains(e.Message, want) {
			t.Errorf("got error %q, want it to contain %q", e.Message, want)
		}
	}
	applyInNamespace(h, "a", &command.DeleteSchedule{Name: "nightly"})
	h.MustApply(&command.EndAgentSession{AgentKey: string(model.KeyOf("a", "x")), Session: "s", Status: job.AgentLeft})
	applyInNamespace(h, "a", &command.Cancel{Job: id})
	h.MustReject(&command.DeleteNamespace{Name: "a"}, "namespace_not_empty")
	h.MustApply(&command.Delete{Jobs: []job.ID{id}})
	h.MustApply(&command.DeleteNamespace{Name: "a"})
	for range 2 {
		if all := h.Machine.Namespaces(); len(all) != 1 || h.Machine.HasNamespace("a") || len(h.Machine.Agents()) != 0 || len(h.Machine.Queues()) != 0 || len(h.Machine.Limits()) != 0 {
			t.Errorf("got namespaces %+v, %d agents and %d queues; want only the empty default namespace", all, len(h.Machine.Agents()), len(h.Machine.Queues()))
		}
		h.Reopen()
	}
	// An agent that was connecting during the deletion is rejected.
	h.MustReject(&command.SetAgent{Agent: model.Agent{Namespace: "a", ID: "x", Status: job.AgentReady}}, "namespace_not_found")
	events := machinetest.AllFeedEvents(t, h.Machine)
	if last := events[len(events)-1]; last.Type != job.NamespaceDeleted || last.Subject != (model.Subject{Kind: "namespace", Name: "a"}) {
		t.Errorf("got last event %+v, want NamespaceDeleted", last)
	}
}

// A namespace that contains a workflow cannot be deleted. Otherwise the workflow's triggers would
// keep firing, but its runs could not continue.
func TestDeleteNamespace_workflow(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	h.MustApply(&command.SetNamespace{Name: "a"})
	h.ApplyItems(command.Item{Namespace: "a", Command: &command.SetWorkflow{Name: "w", Source: []byte("workflow: w")}})
	h.MustReject(&command.DeleteNamespace{Name: "a"}, "namespace_not_empty")
	h.ApplyItems(command.Item{Namespace: "a", Command: &command.DeleteWorkflow{Name: "w"}})
	h.MustApply(&command.DeleteNamespace{Name: "a"})
}

func TestRecreatedNamespaceHidesOldRunsAndBatches(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	start := func() job.ID {
		applyInNamespace(h, "a", &command.SetWorkflow{Name: "w", Source: []byte("workflow: w")})
		return applyInNamespace(h, "a", &command.StartRun{Spec: model.RunSpec{Workflow: "w", Version: h.Machine.Workflow(model.KeyOf("a", "w")).Version, Depth: 1}, IdempotencyKey: "k"}).Job
	}
	h.MustApply(&command.SetNamespace{Name: "a"})
	run, batch := start(), applyInNamespace(h, "a", &command.CreateBatch{KeepOpen: true}).Job
	status := model.RunStatus{State: job.RunCompleted, Outcome: job.RunCompleted, FinishedAt: h.Now}
	applyInNamespace(h, "a", &command.AdvanceRun{Run: run, Transition: model.RunTransition{Status: status, RunEnded: true}})
	applyInNamespace(h, "a", &command.DeleteWorkflow{Name: "w"})
	h.MustApply(&command.DeleteNamespace{Name: "a"})
	h.MustApply(&command.SetNamespace{Name: "a"})
	newRun := start()
	h.MustApply(&command.SetNamespace{Name: "a", Description: "changed"})
	h.CheckConsistency()
	h.Reopen()

	_, runErr := h.Machine.WorkflowRun(t.Context(), run)
	_, batchErr := h.Machine.Batch(t.Context(), batch)
	closeErr := h.ApplyItems(command.Item{Namespace: "a", Command: &command.CloseBatch{Batch: batch}})[0].Error()
	for i, err := range []error{runErr, batchErr, closeErr} {
		if job.KindOf(err) != job.NotFound {
			t.Errorf("request %d returned %v, want not found", i, err)
		}
	}
	if runs, _, err := h.Machine.Query().Runs(t.Context(), query.RunFilter{Namespace: "a"}, 0, 10); err != nil || len(runs) != 1 || runs[0].ID == run {
		t.Errorf("got runs %+v and error %v, want only the new run", runs, err)
	}
	if batches, _, err := h.Machine.Query().Batches(t.Context(), query.BatchFilter{Namespace: "a"}, 0, 10); err != nil || len(batches) != 0 {
		t.Errorf("got batches %+v and error %v, want none", batches, err)
	}

	before := len(machinetest.AllFeedEvents(t, h.Machine))
	deleted := h.MustApply(&command.DeleteRuns{Runs: []job.ID{run}, AllNamespaces: true}).AffectedCount +
		h.MustApply(&command.DeleteBatches{Batches: []job.ID{batch}, AllNamespaces: true}).AffectedCount
	if events := machinetest.AllFeedEvents(t, h.Machine)[before:]; deleted != 2 || len(events) > 0 {
		t.Errorf("deleted %d rows with events %+v, want 2 rows and no events", deleted, events)
	}
	if got := start(); got != newRun {
		t.Errorf("the idempotency key returned run %d, want %d", got, newRun)
	}
	h.CheckConsistency()
}
