package featuretest

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

func TestTypes(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	set := &command.SetJobType{Name: "email.send", Spec: job.TypeSpec{Description: "mail", Schema: job.JSON(`{"type":"object"}`)}}
	if r := h.MustApply(set); r.Existing {
		t.Error("Existing is true for a new type")
	}
	row := h.Machine.Type("email.send")
	if row == nil || row.Description != "mail" || row.Rev != h.LastIndex || row.CreatedAt != h.Now {
		t.Fatalf("%+v", row)
	}
	if r := h.MustApply(set); !r.Existing || h.Machine.Type("email.send") != row {
		t.Error("setting an identical definition changed the type")
	}
	set.Precondition = command.Precondition{ExpectedRev: row.Rev + 1}
	h.MustReject(set, "revision_conflict")
	set.Precondition = command.Precondition{MustNotExist: true}
	h.MustReject(set, "revision_conflict")
	h.MustReject(&command.SetJobType{Name: "other", Precondition: command.Precondition{MustExist: true}}, "type_not_found")

	h.MustApply(&command.PauseJobType{Name: "email.send", Paused: true, Reason: "wrong", Until: h.Now + 1000})
	h.MustApply(&command.SetJobType{Name: "email.send", Spec: job.TypeSpec{Description: "letters"}})
	h.Reopen()
	if row = h.Machine.Type("email.send"); !row.Paused || row.PauseReason != "wrong" || row.Description != "letters" || row.PausedUntil == 0 {
		t.Errorf("after an update and a restart: got %+v, want the new description and the original pause", row)
	}
	h.MustReject(&command.PauseJobType{Name: "other"}, "type_not_found")
	h.MustApply(&command.PauseJobType{Name: "other", Paused: true})
	if all := h.Machine.Types(); len(all) != 2 || all[0].Name != "email.send" || !all[1].Paused {
		t.Errorf("%+v", all)
	}
	h.MustApply(&command.DeleteJobType{Name: "other"})
	h.MustReject(&command.DeleteJobType{Name: "other"}, "type_not_found")
	if h.Machine.Type("other") != nil {
		t.Error("the deleted type still exists")
	}

	h.MustApply(&command.SetNamespace{Name: "team-a"})
	applyInNamespace(h, "team-a", &command.SetJobType{Name: "email.send"})
	if h.Machine.Type("email.send").Description != "letters" {
		t.Error("setting a type changed the type of the same name in another namespace")
	}
	h.MustReject(&command.DeleteNamespace{Name: "team-a"}, "namespace_not_empty")
}

func TestAPausedTypeIsNotDispatched(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	id := h.MustApply(machinetest.SubmitCommand(nil)).Job
	h.MustApply(&command.PauseJobType{Name: "email.send", Paused: true})
	to := command.Assignment{Agent: "a", Session: "s", Node: "n"}
	h.MustReject(&command.Dispatch{Job: id, Assign: to}, fact.CodeDispatchPaused)
	c := machinetest.SubmitCommand(nil)
	c.Assign = &to
	if r := h.MustApply(c); r.Dispatched {
		t.Error("a job of a paused type was dispatched on submission")
	}
	h.MustApply(&command.PauseJobType{Name: "email.send"})
	h.MustApply(&command.Dispatch{Job: id, Assign: to})
}

// TestScheduledJobsUseTypeDefaults checks that fields omitted from a schedule's template get the
// job type's defaults.
func TestScheduledJobsUseTypeDefaults(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	s := nightlySchedule()
	s.Spec.Template.Priority, s.Spec.Template.OmittedFields = 2, model.FieldQueue|model.FieldTimeout
	h.MustApply(s)
	run := func() *model.Job { return h.Job(h.MustApply(&command.TriggerSchedule{Schedule: "nightly"}).Job) }
	if j := run(); j.Queue != "default" || j.Timeout != 0 {
		t.Errorf("without a type definition: got %+v, want the default queue and no timeout", j.Spec)
	}
	h.MustApply(&command.SetJobType{Name: "email.send", Spec: job.TypeSpec{Defaults: &job.Defaults{Queue: "mail", Priority: new(8), Timeout: job.Minute}}})
	if j := run(); j.Queue != "mail" || j.Timeout != job.Minute || j.Priority != 2 {
		t.Errorf("got %+v, want the type's queue and timeout and the template's priority", j.Spec)
	}
}

func TestQueuePausedUntil(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	until := h.Now + 1000
	h.MustApply(&command.SetRetention{Queue: "mail", Retention: &job.Retention{Completed: job.Hour}})
	h.MustApply(&command.PauseQueue{Queue: "mail", Paused: true, Until: until})
	h.MustApply(&command.PauseQueue{Queue: "mail", Until: until + 1})
	h.Reopen()
	if q, err := h.Machine.Queue("mail"); err != nil || !q.Paused || q.PausedUntil != until || q.Retention.ForState(job.Completed) != job.Hour {
		t.Errorf("got %+v, %v; want the queue still paused, with its retention", q, err)
	}
	h.MustApply(&command.PauseQueue{Queue: "mail", Until: until})
	if q, _ := h.Machine.Queue("mail"); q.Paused || q.PausedUntil != 0 || q.Retention == nil {
		t.Errorf("after resuming: got %+v, want an unpaused queue with its retention", q)
	}
}

func TestSetRetention(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	keep := &job.Retention{Failed: job.Day}
	h.MustReject(&command.SetRetention{Queue: "mail"}, "queue_not_found")
	h.MustReject(&command.SetRetention{Retention: keep}, "default_namespace")
	h.MustApply(&command.SetNamespace{Name: "team-a"})
	applyInNamespace(h, "team-a", &command.SetRetention{Retention: keep})
	h.MustApply(&command.SetNamespace{Name: "team-a", Description: "of team A"})
	h.Reopen()
	if n := h.Machine.Namespaces()[1]; n.Retention.ForState(job.Failed) != job.Day || n.Description != "of team A" {
		t.Errorf("%+v", n)
	}
	applyInNamespace(h, "team-a", &command.SetRetention{Retention: &job.Retention{}})
	if n := h.Machine.Namespaces()[1]; n.Retention != nil {
		t.Errorf("got retention %+v, want nil", n.Retention)
	}
}
