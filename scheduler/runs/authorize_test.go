package runs

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
)

// runWithIdentities runs f in both modes with the real job parser and these identities:
//
//   - ops is an operator.
//   - ann may start every workflow, and submit jobs to the queue "default".
//   - nobody has no roles.
func runWithIdentities(t *testing.T, f func(h *harness)) {
	t.Helper()
	runTestInBothModes(t, "{workflow: w, steps: [{log: a}]}", func(h *harness) {
		h.stopTerm()
		h.definitions = NewDefinitionCache(h.Machine, workflow.ParseOptions{ParseSubmission: parseInheritingFailureHandler}, 0)
		h.startTerm()
		h.MustApply(
			&command.SetIdentity{Name: "ops", Roles: []model.RoleBinding{{Role: "operator", Namespace: "default"}}},
			&command.SetIdentity{Name: "ann", Roles: []model.RoleBinding{{Role: "submitter", Namespace: "default", Queues: []string{"default"}, Workflows: []string{"*"}}}},
			&command.SetIdentity{Name: "nobody"},
		)
		f(h)
	})
}

// parseInheritingFailureHandler lets a step use its type's failure handler, as a server's parser does.
func parseInheritingFailureHandler(raw []byte) (*model.Template, []job.FieldError) {
	t, fieldErrs := workflow.ParseSubmission(raw)
	if t != nil {
		t.OmittedFields |= model.FieldOnFailure
	}
	return t, fieldErrs
}

func (h *harness) setWorkflowAs(runAs, name, fields string) {
	h.t.Helper()
	source := "{workflow: " + name + ", " + fields + "}"
	h.MustApply(&command.SetWorkflow{Name: name, Source: []byte(source), RunAs: runAs, HasTriggers: strings.Contains(fields, "triggers")})
}

func (h *harness) startRunAs(creator, name, input string) job.ID {
	h.t.Helper()
	spec, err := h.definitions.NewRunSpec(h.t.Context(), "", name, 0, job.JSON(input))
	if err != nil {
		h.t.Fatal(err)
	}
	results, err := h.Propose(h.t.Context(), command.Item{Actor: creator, Command: &command.StartRun{Spec: *spec}})
	if err != nil || results[0].Err != nil {
		h.t.Fatal(err, results)
	}
	return results[0].Job
}

// wantDenied checks that a run submits no more jobs, and fails because the named identity lacks a permission.
func (h *harness) wantDenied(id job.ID, identity string) {
	h.t.Helper()
	if jobs := h.executeAllJobs(); len(jobs) > 0 {
		h.t.Errorf("run %d executed %v", id, jobs)
	}
	if r := h.getRun(id); r.State != job.RunFailed || r.Error.Kind != access.CodeDenied || !strings.Contains(r.Error.Message, identity+" lacks") {
		h.t.Errorf("run %d is %s with error %+v, want a denial for %s", id, r.State, r.Error, identity)
	}
}

func (h *harness) emitOrderPaid(data string) {
	h.t.Helper()
	h.emitEvent("order.paid", data)
	synctest.Wait()
}

func TestStepsUseCurrentRoles(t *testing.T) {
	runWithIdentities(t, func(h *harness) {
		for _, step := range []string{
			"job: echo", "call: echo, retry: {max_attempts: 5}", "workflow: w", "workflow: w, wait: false", "notify: 'http://127.0.0.1:1'",
			"emit: {type: order.paid}", "wait: {event: {type: order.paid}}", "agents: id=a, steps: [{log: a}]", "foreach: [1], steps: [{job: echo}]",
		} {
			h.MustApply(&command.SetIdentity{Name: "temp", Roles: []model.RoleBinding{{Role: "operator", Namespace: "default"}}})
			h.setWorkflowAs("temp", "x", "steps: [{job: first}, {"+step+"}]")
			id := h.startRunAs("ops", "x", "{}")
			synctest.Wait()
			h.MustApply(&command.DeleteIdentity{Name: "temp"})
			h.executePendingJobs()
			h.wantDenied(id, "temp")
		}
	})
}

func TestRunsRecordTheirIdentities(t *testing.T) {
	runWithIdentities(t, func(h *harness) {
		h.setWorkflowAs("ops", "child", "steps: [{foreach: [1], steps: [{job: exec}]}]")
		h.setWorkflowAs("ann", "parent", "steps: [{workflow: child}, {workflow: child, wait: false}]")
		h.startRunAs("nobody", "parent", "{}")
		for range 2 {
			jobs := h.executePendingJobs()
			if len(jobs) != 1 || jobs[0].CreatedBy != "ops" {
				h.t.Fatalf("got jobs %+v, want one created by ops", jobs)
			}
			iteration := h.getRun(jobs[0].RunStep.Run)
			for _, r := range []*model.Run{iteration, h.getRun(iteration.Parent.Run)} {
				if r.CreatedBy != "nobody" || r.RunAs != "ops" {
					h.t.Errorf("run %d was created by %q and runs as %q, want nobody and ops", r.ID, r.CreatedBy, r.RunAs)
				}
			}
		}
	})
}

func TestComputedStepsAreCheckedForInputAuthors(t *testing.T) {
	runWithIdentities(t, func(h *harness) {
		for _, fields := range []string{
			`steps: [{job: "${{ input.x }}"}]`,
			`steps: [{job: echo, queue: "${{ input.x }}"}]`,
			`defaults: {queue: "${{ input.x }}"}, steps: [{job: echo}]`,
			`steps: [{foreach: [1], steps: [{job: "${{ input.x }}"}]}]`,
			`steps: [{call: "${{ input.x }}"}]`,
		} {
			h.setWorkflowAs("ops", "x", fields)
			h.wantDenied(h.startRunAs("ann", "x", `{"x":"exec"}`), "ann")
		}
		h.MustApply(&command.SetJobType{Name: "pay", Spec: job.TypeSpec{Defaults: &job.Defaults{Queue: "money"}}})
		h.setWorkflowAs("ops", "x", `steps: [{job: pay, queue: "${{ input.x }}"}]`)
		h.wantDenied(h.startRunAs("ann", "x", `{"x":"default"}`), "ann")

		h.MustApply(&command.SetJobType{Name: "order", Spec: job.TypeSpec{Defaults: &job.Defaults{OnFailure: "pay"}}})
		h.setWorkflowAs("ops", "x", `steps: [{job: "${{ input.x }}"}]`)
		h.wantDenied(h.startRunAs("ann", "x", `{"x":"order"}`), "ann")

		h.startRunAs("ann", "x", `{"x":"echo"}`)
		h.startRunAs("ops", "x", `{"x":"exec"}`)
		if jobs := h.executeAllJobs(); len(jobs) != 2 {
			h.t.Errorf("executed %v, want both allowed jobs", jobs)
		}
		h.setWorkflowAs("ops", "forward", `steps: [{workflow: x, with: "${{ input }}"}]`)
		h.wantDenied(h.startRunAs("ann", "forward", `{"x":"exec"}`), "ann")
		h.setWorkflowAs("ann", "trap", `steps: [{workflow: forward, with: {x: exec}}]`)
		h.wantDenied(h.startRunAs("ops", "trap", "{}"), "ann")
	})
}

func TestTriggersUseTheWorkflowsIdentity(t *testing.T) {
	runWithIdentities(t, func(h *harness) {
		h.setWorkflowAs("ops", "x", `triggers: [{event: {type: order.paid}, input: "${{ event.data }}"}], steps: [{job: first}, {job: "${{ input.x }}"}]`)
		h.emitOrderPaid(`{"x":"exec"}`)
		jobs := h.executePendingJobs()
		if len(jobs) != 1 || h.getRun(jobs[0].RunStep.Run).CreatedBy != "ops" {
			h.t.Fatalf("got jobs %+v, want one in a run that ops created", jobs)
		}
		h.wantDenied(jobs[0].RunStep.Run, "the sender of the event or webhook")

		h.setWorkflowAs("ops", "waiter", `steps: [{wait: {event: {type: order.paid}}}]`)
		waiter := h.startRunAs("ann", "waiter", "{}")
		synctest.Wait()
		h.MustApply(&command.SetIdentity{Name: "ops"})
		h.emitOrderPaid(`{"x":"echo"}`)
		h.wantDenied(waiter, "ops")
		if w := h.Machine.Workflow("x"); w.Runs[job.RunFailed] != 1 || !strings.Contains(w.TriggerError, "ops lacks") {
			h.t.Errorf("got runs %v and trigger error %q, want no second run and a denial", w.Runs, w.TriggerError)
		}
	})
}

func (h *harness) applyAs(actor string, c command.Command) {
	h.t.Helper()
	if results, err := h.Propose(h.t.Context(), command.Item{Actor: actor, Command: c}); err != nil || results[0].Err != nil {
		h.t.Fatal(err, results)
	}
}

func TestInitiatorsCannotApprove(t *testing.T) {
	emit := func(h *harness, typ string) {
		h.applyAs("ann", &command.EmitEvent{Event: model.CustomEvent{Type: typ}})
	}
	relay := func(step string) func(*harness) {
		return func(h *harness) {
			h.setWorkflowAs("ops", "relay", "triggers: [{event: {type: order.placed}}], steps: [{"+step+"}]")
			emit(h, "order.placed")
		}
	}
	for name, c := range map[string]struct {
		trigger string
		cause   func(*harness)
	}{
		"custom event": {"order.paid", func(h *harness) { emit(h, "order.paid") }},
		"emit step":    {"order.paid", relay("foreach: [1], steps: [{emit: {type: order.paid}}]")},
		"child run":    {"order.paid", relay("workflow: gated, wait: false")},
		"run event":    {"run.ended", relay("log: a")},
		"step's job":   {"job.completed", relay("job: echo")},
		"queue event":  {"queue.paused", func(h *harness) { h.applyAs("ann", &command.PauseQueue{Queue: "q", Paused: true}) }},
		"job event": {"job.completed", func(h *harness) {
			h.applyAs("ann", &command.Submit{Spec: model.Spec{Type: "echo", Queue: "default", MaxAttempts: 1, CreatedBy: "ann"}})
		}},
		"parent's identity": {"order.paid", func(h *harness) {
			h.setWorkflowAs("ann", "parent", "steps: [{workflow: gated, wait: false}]")
			h.startRunAs("ops", "parent", "{}")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			runWithIdentities(t, func(h *harness) {
				ctx := h.t.Context()
				h.setWorkflowAs("ops", "gated", "triggers: [{event: {type: "+c.trigger+"}}], steps: [{id: ok, approval: Continue}]")
				c.cause(h)
				h.executeAllJobs()
				if err := h.Machine.Flush(ctx); err != nil {
					h.t.Fatal(err)
				}
				runs, _, err := h.Machine.Query().Runs(ctx, query.RunFilter{Workflow: "gated"}, 0, 10)
				if err != nil || len(runs) != 1 {
					h.t.Fatalf("got runs %+v and error %v, want one run", runs, err)
				}
				for voter, wantDenial := range map[string]bool{"ann": true, "bob": false} {
					err := h.definitions.AuthorizeMessage(ctx, access.Principal{Name: voter}, runs[0], &model.RunMessage{Kind: model.RunVote, Step: "ok", Approve: true})
					if (err != nil) != wantDenial {
						h.t.Errorf("the vote of %s returned %v, want a denial: %t", voter, err, wantDenial)
					}
				}
			})
		})
	}
}

func TestRunsDisplaceOnlyRunsOfTheirWorkflow(t *testing.T) {
	runWithIdentities(t, func(h *harness) {
		const fields = "concurrency: {key: prod, when_full: cancel_oldest}, steps: [{wait: go}]"
		h.setWorkflowAs("ops", "deploy", fields)
		h.setWorkflowAs("ann", "other", fields)
		id := h.startRunAs("ops", "deploy", "{}")
		for _, name := range []string{"other", "other", "deploy"} {
			h.startRunAs("ann", name, "{}")
			synctest.Wait()
			if state := h.getRun(id).State; (state == job.RunCancelled) != (name == "deploy") {
				h.t.Errorf("after a run of %s started, the first run of deploy is %s", name, state)
			}
		}
	})
}

func TestStarterCannotCancelPartOfRun(t *testing.T) {
	runWithIdentities(t, func(h *harness) {
		h.setWorkflowAs("ops", "guard", "steps: [{delay: 1h}]")
		for _, step := range []string{"workflow: guard", "workflow: guard, wait: false", "foreach: [1], steps: [{delay: 1h}]"} {
			h.setWorkflowAs("ops", "x", "steps: [{"+step+"}]")
			id := h.startRunAs("ann", "x", "{}")
			synctest.Wait()
			for name, wantDenial := range map[string]bool{"ann": true, "ops": false} {
				err := h.definitions.AuthorizeMessage(h.t.Context(), access.Resolve(h.Machine, name), h.getRun(id+1), &model.RunMessage{Kind: model.RunCancel})
				if (err != nil) != wantDenial {
					h.t.Errorf("%s: the cancellation by %s returned %v, want a denial: %t", step, name, err, wantDenial)
				}
			}
		}
	})
}

func TestStarterCannotEndPauseByCancelling(t *testing.T) {
	runWithIdentities(t, func(h *harness) {
		h.setWorkflowAs("ops", "x", "steps: [{delay: 1h}]")
		id := h.startRunAs("ann", "x", "{}")
		h.sendRunMessage(id, model.RunPause, "")
		synctest.Wait()
		if h.definitions.AuthorizeMessage(h.t.Context(), access.Resolve(h.Machine, "ann"), h.getRun(id), &model.RunMessage{Kind: model.RunCancel}) == nil {
			h.t.Error("the cancellation was allowed")
		}
	})
}

// A lagging node can accept a vote for a request that has been replaced.
func TestStaleVoteIsNotAcknowledged(t *testing.T) {
	runTestOnce(t, "{workflow: w, steps: [{id: ok, approval: Pay}]}", false, func(h *harness) {
		id := h.startRun("{}")
		synctest.Wait()
		vote := &command.SendRunMessage{Run: id, Message: model.RunMessage{Kind: model.RunVote, Step: "ok", AttemptID: h.getRun(id).Step("ok").AttemptID}}
		for _, kind := range []model.RunMessageKind{model.RunCancel, model.RunRetry} {
			h.sendRunMessage(id, kind, "")
			synctest.Wait()
			h.proposeAndWantRejected(vote, "no_pending_approval")
		}
	})
}
