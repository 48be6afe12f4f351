package fsm

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

func TestTypes(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	set := &command.SetJobType{Name: "email.send", Spec: job.TypeSpec{Description: "mail", Schema: job.JSON(`{"type":"object"}`)}}
	if r := h.mustApply(set); r.Existing {
		t.Error("Existing is true for a new type")
	}
	row := h.machine.Type("email.send")
	if row == nil || row.Description != "mail" || row.Rev != h.lastIndex || row.CreatedAt != h.now {
		t.Fatalf("%+v", row)
	}
	if r := h.mustApply(set); !r.Existing || h.machine.Type("email.send") != row {
		t.Error("setting an identical definition changed the type")
	}
	set.Precondition = command.Precondition{ExpectedRev: row.Rev + 1}
	h.mustReject(set, "revision_conflict")
	set.Precondition = command.Precondition{MustNotExist: true}
	h.mustReject(set, "revision_conflict")
	h.mustReject(&command.SetJobType{Name: "other", Precondition: command.Precondition{MustExist: true}}, "type_not_found")

	h.mustApply(&command.PauseJobType{Name: "email.send", Paused: true, Reason: "wrong", Until: h.now + 1000})
	h.mustApply(&command.SetJobType{Name: "email.send", Spec: job.TypeSpec{Description: "letters"}})
	h.reopen()
	if row = h.machine.Type("email.send"); !row.Paused || row.PauseReason != "wrong" || row.Description != "letters" || row.PausedUntil == 0 {
		t.Errorf("after an update and a restart: got %+v, want the new description and the original pause", row)
	}
	h.mustReject(&command.PauseJobType{Name: "other"}, "type_not_found")
	h.mustApply(&command.PauseJobType{Name: "other", Paused: true})
	if all := h.machine.Types(); len(all) != 2 || all[0].Name != "email.send" || !all[1].Paused {
		t.Errorf("%+v", all)
	}
	h.mustApply(&command.DeleteJobType{Name: "other"})
	h.mustReject(&command.DeleteJobType{Name: "other"}, "type_not_found")
	if h.machine.Type("other") != nil {
		t.Error("the deleted type still exists")
	}

	h.mustApply(&command.SetNamespace{Name: "team-a"})
	h.applyInNamespace("team-a", &command.SetJobType{Name: "email.send"})
	if h.machine.Type("email.send").Description != "letters" {
		t.Error("setting a type changed the type of the same name in another namespace")
	}
	h.mustReject(&command.DeleteNamespace{Name: "team-a"}, "namespace_not_empty")
}

func TestAPausedTypeIsNotDispatched(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	id := h.mustApply(submitCommand(nil)).Job
	h.mustApply(&command.PauseJobType{Name: "email.send", Paused: true})
	to := command.Assignment{Agent: "a", Session: "s", Node: "n"}
	h.mustReject(&command.Dispatch{Job: id, Assign: to}, fact.CodeDispatchPaused)
	c := submitCommand(nil)
	c.Assign = &to
	if r := h.mustApply(c); r.Dispatched {
		t.Error("a job of a paused type was dispatched on submission")
	}
	h.mustApply(&command.PauseJobType{Name: "email.send"})
	h.mustApply(&command.Dispatch{Job: id, Assign: to})
}

// TestScheduledJobsUseTypeDefaults checks that fields omitted from a schedule's template get the
// job type's defaults.
func TestScheduledJobsUseTypeDefaults(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	s := nightlySchedule()
	s.Spec.Template.Priority, s.Spec.Template.OmittedFields = 2, model.FieldQueue|model.FieldTimeout
	h.mustApply(s)
	run := func() *model.Job { return h.job(h.mustApply(&command.TriggerSchedule{Schedule: "nightly"}).Job) }
	if j := run(); j.Queue != "default" || j.Timeout != 0 {
		t.Errorf("without a type definition: got %+v, want the default queue and no timeout", j.Spec)
	}
	h.mustApply(&command.SetJobType{Name: "email.send", Spec: job.TypeSpec{Defaults: &job.Defaults{Queue: "mail", Priority: new(8), Timeout: job.Minute}}})
	if j := run(); j.Queue != "mail" || j.Timeout != job.Minute || j.Priority != 2 {
		t.Errorf("got %+v, want the type's queue and timeout and the template's priority", j.Spec)
	}
}

func TestQueuePausedUntil(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	until := h.now + 1000
	h.mustApply(&command.SetRetention{Queue: "mail", Retention: &job.Retention{Completed: job.Hour}})
	h.mustApply(&command.PauseQueue{Queue: "mail", Paused: true, Until: until})
	h.mustApply(&command.PauseQueue{Queue: "mail", Until: until + 1})
	h.reopen()
	if q, err := h.machine.Queue("mail"); err != nil || !q.Paused || q.PausedUntil != until || q.Retention.ForState(job.Completed) != job.Hour {
		t.Errorf("got %+v, %v; want the queue still paused, with its retention", q, err)
	}
	h.mustApply(&command.PauseQueue{Queue: "mail", Until: until})
	if q, _ := h.machine.Queue("mail"); q.Paused || q.PausedUntil != 0 || q.Retention == nil {
		t.Errorf("after resuming: got %+v, want an unpaused queue with its retention", q)
	}
}

func TestSetRetention(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	keep := &job.Retention{Failed: job.Day}
	h.mustReject(&command.SetRetention{Queue: "mail"}, "queue_not_found")
	h.mustReject(&command.SetRetention{Retention: keep}, "default_namespace")
	h.mustApply(&command.SetNamespace{Name: "team-a"})
	h.applyInNamespace("team-a", &command.SetRetention{Retention: keep})
	h.mustApply(&command.SetNamespace{Name: "team-a", Description: "of team A"})
	h.reopen()
	if n := h.machine.Namespaces()[1]; n.Retention.ForState(job.Failed) != job.Day || n.Description != "of team A" {
		t.Errorf("%+v", n)
	}
	h.applyInNamespace("team-a", &command.SetRetention{Retention: &job.Retention{}})
	if n := h.machine.Namespaces()[1]; n.Retention != nil {
		t.Errorf("got retention %+v, want nil", n.Retention)
	}
}
