package fsm

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/schema"
)

func TestTypes(t *testing.T) {
	t.Parallel()
	b := newHarnessWithLatestSchema(t)
	set := &command.SetType{Name: "email.send", Spec: job.TypeSpec{Description: "mail", Schema: job.JSON(`{"type":"object"}`)}}
	if r := b.mustApply(set); r.Existing {
		t.Error("it was there")
	}
	row := b.machine.Type("email.send")
	if row == nil || row.Description != "mail" || row.Rev != b.lastIndex || row.CreatedAt != b.now {
		t.Fatalf("%+v", row)
	}
	if r := b.mustApply(set); !r.Existing || b.machine.Type("email.send") != row {
		t.Error("the same once more changes it")
	}
	set.Precondition = command.Condition{ExpectedRev: row.Rev + 1}
	b.mustReject(set, "revision_conflict")
	set.Precondition = command.Condition{MustNotExist: true}
	b.mustReject(set, "revision_conflict")
	b.mustReject(&command.SetType{Name: "other", Precondition: command.Condition{MustExist: true}}, "type_not_found")

	b.mustApply(&command.PauseType{Name: "email.send", Paused: true, Reason: "wrong", Until: b.now + 1000})
	b.mustApply(&command.SetType{Name: "email.send", Spec: job.TypeSpec{Description: "letters"}})
	b.reopen()
	if row = b.machine.Type("email.send"); !row.Paused || row.PauseReason != "wrong" || row.Description != "letters" || row.PausedUntil == 0 {
		t.Errorf("described anew and after a restart it is %+v", row)
	}
	b.mustReject(&command.PauseType{Name: "other"}, "type_not_found")
	b.mustApply(&command.PauseType{Name: "other", Paused: true})
	if all := b.machine.Types(); len(all) != 2 || all[0].Name != "email.send" || !all[1].Paused {
		t.Errorf("%+v", all)
	}
	b.mustApply(&command.DeleteType{Name: "other"})
	b.mustReject(&command.DeleteType{Name: "other"}, "type_not_found")
	if b.machine.Type("other") != nil {
		t.Error("it is still there")
	}

	b.mustApply(&command.SetNamespace{Name: "team-a"})
	b.applyInNamespace("team-a", &command.SetType{Name: "email.send"})
	if b.machine.Type("email.send").Description != "letters" {
		t.Error("a type of another namespace was changed")
	}
	b.mustReject(&command.DeleteNamespace{Name: "team-a"}, "namespace_not_empty")
}

func TestAPausedTypeIsNotDispatched(t *testing.T) {
	t.Parallel()
	b := newHarnessWithLatestSchema(t)
	id := b.mustApply(submitCommand(nil)).Job
	b.mustApply(&command.PauseType{Name: "email.send", Paused: true})
	to := command.Assign{Agent: "a", Session: "s", Node: "n"}
	b.mustReject(&command.Dispatch{Job: id, Assign: to}, CodeDispatchPaused)
	c := submitCommand(nil)
	c.Assign = &to
	if r := b.mustApply(c); r.Dispatched {
		t.Error("a submission was dispatched")
	}
	b.mustApply(&command.PauseType{Name: "email.send"})
	b.mustApply(&command.Dispatch{Job: id, Assign: to})
}

// TestScheduledJobsUseTypeDefaults gives a schedule's jobs what their type says, if the schedule doesn't.
func TestScheduledJobsUseTypeDefaults(t *testing.T) {
	t.Parallel()
	b := newHarnessWithLatestSchema(t)
	s := nightlySchedule()
	s.Spec.Template.Priority, s.Spec.Template.OmittedFields = 2, job.FieldQueue|job.FieldTimeout
	b.mustApply(s)
	run := func() *job.Job { return b.job(b.mustApply(&command.RunSchedule{Schedule: "nightly"}).Job) }
	if j := run(); j.Queue != "default" || j.Timeout != 0 {
		t.Errorf("without a type it is %+v", j.Spec)
	}
	b.mustApply(&command.SetType{Name: "email.send", Spec: job.TypeSpec{Defaults: &job.Defaults{Queue: "mail", Priority: new(8), Timeout: job.Minute}}})
	if j := run(); j.Queue != "mail" || j.Timeout != job.Minute || j.Priority != 2 {
		t.Errorf("it is %+v", j.Spec)
	}
}

func TestQueuePausedUntil(t *testing.T) {
	t.Parallel()
	b := newHarness(t, Config{})
	b.mustReject(&command.SetQueue{Queue: "mail", Paused: true, Until: 5}, "schema_too_old")
	b.mustApply(&command.Migrate{ToVersion: schema.NewestSupportedVersion})
	until := b.now + 1000
	b.mustApply(&command.SetRetention{Queue: "mail", Retention: &job.Retention{Completed: job.Hour}})
	b.mustApply(&command.SetQueue{Queue: "mail", Paused: true, Until: until})
	b.mustApply(&command.SetQueue{Queue: "mail", Until: until + 1})
	b.reopen()
	if q, err := b.machine.Queue("mail"); err != nil || !q.Paused || q.PausedUntil != until || q.Retention.ForState(job.Completed) != job.Hour {
		t.Errorf("%+v, %v", q, err)
	}
	b.mustApply(&command.SetQueue{Queue: "mail", Until: until})
	if q, _ := b.machine.Queue("mail"); q.Paused || q.PausedUntil != 0 || q.Retention == nil {
		t.Errorf("resumed it is %+v", q)
	}
}

func TestSetRetention(t *testing.T) {
	t.Parallel()
	b := newHarnessWithLatestSchema(t)
	keep := &job.Retention{Failed: job.Day}
	b.mustReject(&command.SetRetention{Queue: "mail"}, "queue_not_found")
	b.mustReject(&command.SetRetention{Retention: keep}, "default_namespace")
	b.mustApply(&command.SetNamespace{Name: "team-a"})
	b.applyInNamespace("team-a", &command.SetRetention{Retention: keep})
	b.mustApply(&command.SetNamespace{Name: "team-a", Description: "of team A"})
	b.reopen()
	if n := b.machine.Namespaces()[1]; n.Retention.ForState(job.Failed) != job.Day || n.Description != "of team A" {
		t.Errorf("%+v", n)
	}
	b.applyInNamespace("team-a", &command.SetRetention{Retention: &job.Retention{}})
	if n := b.machine.Namespaces()[1]; n.Retention != nil {
		t.Errorf("it still says %+v", n.Retention)
	}
}
