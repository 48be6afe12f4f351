package fsm

import (
	"reflect"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// The tests in this file check the table "Steps and job policies" in docs/guides/durable-steps.md.
// The rows about limits and placement are checked in the scheduler package.

// halfFinishedCase is one way for a job to save progress and then end its attempt.
type halfFinishedCase struct {
	name    string
	save    string // "step", "wait" or "checkpoint"
	outcome job.Outcome
	next    job.State
}

var halfFinishedCases = []halfFinishedCase{
	{"suspended", "wait", job.OutcomeSnoozed, job.Scheduled},
	{"in backoff", "step", job.OutcomeFailed, job.Scheduled},
	{"lost", "checkpoint", job.OutcomeLost, job.Pending},
	{"revoked", "step", job.OutcomeRevoked, job.Pending},
	{"dead with a step", "step", job.OutcomeFailed, job.Failed},
	{"dead with a checkpoint", "checkpoint", job.OutcomeTimedOut, job.TimedOut},
}

// halfFinish runs the first attempt of a job as described by c, and returns the job.
func (ha *harness) halfFinish(id job.ID, c halfFinishedCase) *model.Job {
	ha.t.Helper()
	if ha.job(id).State == job.Scheduled {
		ha.mustApply(&command.Promote{Job: id})
	}
	end := &command.FinishAttempt{Job: id, Fence: ha.dispatch(id), Outcome: c.outcome, NextState: c.next}
	switch c.save {
	case "step":
		ha.mustApply(&command.SaveStep{Job: id, Fence: end.Fence, Name: "charge", Result: job.JSON(`1`)})
	case "wait":
		ha.mustApply(&command.StartWait{Job: id, Fence: end.Fence, Name: "nap", Wait: command.Wait{Timeout: job.Day}})
		end.Waits = []string{"nap"}
	case "checkpoint":
		ha.mustApply(&command.SaveCheckpoint{Job: id, Fence: end.Fence, Seq: 1, Data: []byte("row 10")})
	}
	if c.next == job.Scheduled && end.Waits == nil {
		end.RunAt = ha.now.Add(job.Day)
	}
	ha.mustApply(end)
	return ha.job(id)
}

func (ha *harness) runBulkOperation(action job.BulkAction, change job.JobChange, id job.ID) *model.Operation {
	ha.t.Helper()
	op := ha.mustApply(&command.StartOperation{Action: action, JobChange: change}).Job
	ha.mustApply(ha.advanceOperationCommand(op, id))
	return ha.operation(op)
}

func TestPoliciesKeepSavedProgress(t *testing.T) {
	t.Parallel()
	newPayload := job.JSON(`"other"`)
	submit := func(c *command.Submit) func(*harness) job.ID {
		return func(h *harness) job.ID { return h.mustApply(c).Job }
	}
	wantState := func(h *harness, id job.ID, want job.State) {
		h.t.Helper()
		if got := h.job(id).State; got != want {
			h.t.Errorf("job %d is %s, want %s", id, got, want)
		}
	}
	wantNewJob := func(h *harness, c *command.Submit) *model.Job {
		h.t.Helper()
		r := h.mustApply(c)
		j := h.job(r.Job)
		if r.Existing || j.Steps != nil || j.Checkpoint != nil {
			h.t.Errorf("got job %d (%s), want a new job without progress", r.Job, r.DedupOutcome)
		}
		return j
	}
	// wantSuccessor checks that a submission creates a job that waits for j.
	wantSuccessor := func(h *harness, j *model.Job, c *command.Submit) job.ID {
		h.t.Helper()
		next := wantNewJob(h, c)
		if !slices.Equal(next.WaitingFor, []job.ID{j.ID}) {
			h.t.Fatalf("job %d waits for %v, want job %d", next.ID, next.WaitingFor, j.ID)
		}
		return next.ID
	}
	replacement := func(change func(*model.Spec)) *command.Submit {
		c := uniqueSubmit("a", withConflictPolicy(job.ConflictReplace))
		change(&c.Spec)
		return c
	}
	inStates := func(states ...job.State) *command.Submit {
		return uniqueSubmit("a", func(u *model.Unique) { u.States = job.StatesOf(states...) })
	}
	const dead, waiting = true, false

	// After each check, the job must still have its payload and its progress.
	tests := []struct {
		name   string
		isDead bool                  // selects the halfFinishedCases
		create func(*harness) job.ID // nil submits a plain job
		check  func(h *harness, j *model.Job)
	}{
		{"unique return and reject", waiting, submit(uniqueSubmit("a", nil)), func(h *harness, j *model.Job) {
			if r := h.mustApply(uniqueSubmit("a", nil)); r.Job != j.ID {
				h.t.Errorf("got job %d, want the existing job", r.Job)
			}
			h.mustReject(uniqueSubmit("a", withConflictPolicy(job.ConflictReject)), "not_unique")
		}},
		{"unique replace", waiting, submit(uniqueSubmit("a", nil)), func(h *harness, j *model.Job) {
			c := replacement(func(s *model.Spec) { s.Payload = newPayload })
			if r, err := h.machine.DryRunSubmit(h.t.Context(), "", c, h.now); err != nil || r.ExistingJob != 0 {
				h.t.Errorf("the dry run returned %+v, %v; want a new job", r, err)
			}
			next := wantSuccessor(h, j, c)
			if r := h.mustApply(c); r.Job != next {
				h.t.Errorf("a further submission replaced job %d, want job %d", r.Job, next)
			}
			h.mustApply(&command.Cancel{Job: next}) // returns the key to j
			next = wantSuccessor(h, j, c)
			h.mustApply(&command.Cancel{Job: j.ID})
			wantState(h, next, job.Pending)
		}},
		{"unique replace with other limits", waiting, submit(uniqueSubmit("a", nil)), func(h *harness, j *model.Job) {
			wantSuccessor(h, j, replacement(func(s *model.Spec) { s.FairnessKey = "tenant" }))
		}},
		{"unique while waiting", waiting, submit(inStates(job.Scheduled, job.Pending)), func(h *harness, _ *model.Job) {
			wantNewJob(h, inStates(job.Scheduled, job.Pending))
		}},
		{"unique while running", waiting, submit(inStates(job.Running)), func(h *harness, j *model.Job) {
			if r := h.mustApply(inStates(job.Running)); r.Job != j.ID {
				h.t.Errorf("got job %d, want the existing job", r.Job)
			}
		}},
		{"unique period", dead, submit(uniqueSubmit("a", func(u *model.Unique) { u.Period = job.Day })), func(h *harness, _ *model.Job) {
			h.mustReject(replacement(func(s *model.Spec) { s.Payload = newPayload }), "not_unique")
		}},
		{"resubmit", dead, submit(uniqueSubmit("a", nil)), func(h *harness, _ *model.Job) { wantNewJob(h, uniqueSubmit("a", nil)) }},
		{"debounce", waiting, submit(debouncedSubmit("1")), func(h *harness, _ *model.Job) { wantNewJob(h, debouncedSubmit("2")) }},
		{"collect", waiting, submit(collectingSubmit("1", 5)), func(h *harness, _ *model.Job) { wantNewJob(h, collectingSubmit("2", 5)) }},
		{"payload edit", waiting, nil, func(h *harness, j *model.Job) {
			for _, change := range []job.JobChange{{Payload: newPayload}, {PayloadBytes: []byte{1}}} {
				h.mustReject(&command.EditJob{Job: j.ID, Change: change}, "job_has_progress")
				if o := h.runBulkOperation(job.BulkSet, change, j.ID); o.Failed != 1 {
					h.t.Errorf("got operation %+v, want one failure", o)
				}
			}
		}},
		{"other edits", waiting, nil, func(h *harness, j *model.Job) {
			h.mustApply(&command.EditJob{Job: j.ID, Change: job.JobChange{Queue: "other", Priority: new(9), Delay: job.Hour}})
			h.runBulkOperation(job.BulkSet, job.JobChange{RunAt: 1}, j.ID)
			wantState(h, j.ID, job.Pending)
		}},
		{"retry with a payload", dead, nil, func(h *harness, j *model.Job) {
			plain := h.mustApply(submitCommand(nil)).Job
			h.failJob(plain)
			h.mustReject(&command.RetryDeadLetters{Jobs: []job.ID{plain, j.ID}, NewPayload: newPayload}, "job_has_progress")
			wantState(h, plain, job.Failed)
			if o := h.runBulkOperation(job.BulkRetry, job.JobChange{Payload: newPayload}, j.ID); o.Failed != 1 {
				h.t.Errorf("got operation %+v, want one failure", o)
			}
		}},
		{"retry dead letters", dead, nil, func(h *harness, j *model.Job) {
			h.mustApply(&command.RetryDeadLetters{Jobs: []job.ID{j.ID}, NewQueue: "other"})
			wantState(h, j.ID, job.Pending)
		}},
		{"retry", dead, nil, func(h *harness, j *model.Job) {
			h.mustApply(&command.Retry{Job: j.ID})
			wantState(h, j.ID, job.Pending)
		}},
		{"cancel and retry", waiting, nil, func(h *harness, j *model.Job) {
			h.mustApply(&command.Cancel{Job: j.ID})
			h.runBulkOperation(job.BulkRetry, job.JobChange{}, j.ID)
			wantState(h, j.ID, job.Pending)
		}},
		{"pause", waiting, nil, func(h *harness, j *model.Job) {
			h.mustApply(&command.PauseJob{Job: j.ID, Paused: true})
			h.mustReject(&command.Promote{Job: j.ID}, "job_paused")
			h.mustApply(&command.PauseJob{Job: j.ID})
			if got := h.job(j.ID); got.State != j.State || got.ReadyAt != j.ReadyAt {
				h.t.Errorf("the job is %s and ready at %s, want %s and %s", got.State, got.ReadyAt, j.State, j.ReadyAt)
			}
		}},
		{"expiry", waiting, func(h *harness) job.ID {
			return h.mustApply(submitCommand(func(s *model.Spec) { s.ExpiresAt = h.now.Add(job.Minute) })).Job
		}, func(h *harness, j *model.Job) {
			h.now = h.now.Add(job.Hour)
			h.mustReject(&command.Expire{Job: j.ID}, "not_expired")
		}},
		{"retention", waiting, nil, func(h *harness, j *model.Job) { h.mustApply(&command.Delete{Jobs: []job.ID{j.ID}}) }},
		{"schema change", dead, nil, func(h *harness, j *model.Job) {
			h.mustApply(&command.SetJobType{Name: j.Type, Spec: job.TypeSpec{Schema: job.JSON(`{"type":"number"}`)}})
			h.mustApply(&command.Retry{Job: j.ID})
			h.dispatch(j.ID)
		}},
		{"dependency", waiting, nil, func(h *harness, j *model.Job) {
			wantSuccessor(h, j, submitCommand(func(s *model.Spec) { s.DependsOn = &job.DependsOn{Jobs: []job.ID{j.ID}} }))
		}},
		{"batch", waiting, func(h *harness) job.ID { return h.mustApply(createBatchCommand(1)).Jobs[0] }, func(h *harness, j *model.Job) {
			if b := h.batch(j.Batch); b.State != job.BatchRunning {
				h.t.Errorf("the batch is %s, want running", b.State)
			}
		}},
		{"schedule overlap", waiting, func(h *harness) job.ID {
			h.setSchedule("s", job.OverlapQueueOne)
			return h.mustApply(h.tickCommand("s", 1, job.TickFired)).Job
		}, func(h *harness, j *model.Job) {
			h.mustReject(h.tickCommand("s", 1, job.TickFired), "jobs_open")
			h.mustApply(h.tickCommand("s", 1, job.TickQueued))
			h.mustApply(&command.Cancel{Job: j.ID}) // as cancel_running does
			if s := h.scheduleRow("s"); s.Ticks.Fired != 2 {
				h.t.Errorf("%d ticks have fired, want 2", s.Ticks.Fired)
			}
		}},
		{"workflow step", dead, func(h *harness) job.ID {
			c := submitCommand(nil)
			c.RunStep = &job.StepRef{Run: 1 << 20, Step: "pay"}
			return h.mustApply(c).Job
		}, func(h *harness, j *model.Job) {
			h.mustReject(&command.Retry{Job: j.ID}, "job_owned_by_run")
			h.mustApply(&command.RetryDeadLetters{Jobs: []job.ID{j.ID}, NewPayload: newPayload}) // skips the job
			wantState(h, j.ID, j.State)
		}},
	}
	// The cases share one state machine, because opening one is slow. Each case uses its own
	// deduplication keys, which it frees by deleting its jobs.
	h := newHarness(t, Config{})
	for _, tt := range tests {
		for _, c := range halfFinishedCases {
			if c.next.Terminal() != tt.isDead {
				continue
			}
			t.Run(tt.name+"/"+c.name, func(sub *testing.T) {
				h.t = sub
				defer func() { h.t = t }()
				create := tt.create
				if create == nil {
					create = submit(submitCommand(nil))
				}
				before := h.halfFinish(create(h), c)
				defer h.deleteJobsFrom(before.ID)
				tt.check(h, before)
				after := h.job(before.ID)
				if !reflect.DeepEqual([]any{after.Payload, after.Steps, after.Checkpoint}, []any{before.Payload, before.Steps, before.Checkpoint}) {
					sub.Errorf("the job has payload %s, steps %+v and checkpoint %+v; want them unchanged", after.Payload, after.Steps, after.Checkpoint)
				}
			})
		}
	}
	h.checkConsistency()
}

// deleteJobsFrom cancels and deletes the job with the given ID and all newer jobs. It also deletes
// the schedule "s".
func (ha *harness) deleteJobsFrom(first job.ID) {
	commands := []command.Command{&command.DeleteSchedule{Name: "s"}}
	for id := ha.mustApply(submitCommand(nil)).Job; id >= first; id-- {
		commands = append(commands, &command.Cancel{Job: id}, &command.Delete{Jobs: []job.ID{id}})
	}
	ha.apply(commands...)
}

func TestStoredSignalsStayWithTheJob(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	f := stepsFixture{h, h.mustApply(uniqueSubmit("a", nil)).Job}
	replace := uniqueSubmit("a", withConflictPolicy(job.ConflictReplace))
	f.signal("go", "1")
	f.signal("go", "2")
	if r := f.mustApply(replace); r.Job != f.id {
		t.Fatalf("got job %d, want job %d replaced, because a stored signal is not progress", r.Job, f.id)
	}
	f.dispatch()
	f.wantWait("first", "go", 0, "1")
	f.wantWait("nap", "", job.Hour, "pending")
	f.suspend("nap")
	successor := f.mustApply(replace).Job
	if s := f.job(successor).Steps; s != nil {
		t.Errorf("the replacement has steps %+v, want none", s)
	}
	f.apply(&command.Cancel{Job: successor}, &command.Cancel{Job: f.id})
	f.mustApply(&command.Retry{Job: f.id})
	f.dispatch()
	f.wantWait("second", "go", 0, "2")
}

func TestSignalOverridesNeitherPauseNorBackoff(t *testing.T) {
	f := newStepsFixture(t)
	wantStillScheduled := func(cause string) {
		t.Helper()
		if f.mustApply(&command.MarkPending{Jobs: []job.ID{f.id}}); f.job(f.id).State != job.Scheduled {
			t.Fatalf("a signal ended the %s", cause)
		}
	}
	f.wantWait("first", "go", 0, "pending")
	f.suspend("first")
	f.mustApply(&command.PauseJob{Job: f.id, Paused: true})
	f.signal("go", "1")
	wantStillScheduled("pause")
	f.mustApply(&command.PauseJob{Job: f.id})
	f.dispatch()
	f.wantWait("first", "go", 0, "1")

	f.wantWait("second", "go", 0, "pending")
	f.wantWait("nap", "", job.Day, "pending")
	f.mustApply(&command.FinishAttempt{Job: f.id, Fence: f.job(f.id).Fence, Outcome: job.OutcomeFailed, NextState: job.Scheduled, RunAt: f.now.Add(job.Hour)})
	f.signal("go", "2")
	wantStillScheduled("backoff")
	f.mustApply(&command.Promote{Job: f.id}) // skips only the backoff
	f.dispatch()
	f.wantWait("second", "go", 0, "2")
	f.wantWait("nap", "", job.Day, "pending")
}

func TestStepsOutliveAttemptHistory(t *testing.T) {
	f := newStepsFixture(t)
	f.wantWait("nap", "", job.Day, "pending")
	for range job.MaxAttemptsKept {
		f.apply(
			&command.FinishAttempt{Job: f.id, Fence: f.job(f.id).Fence, Outcome: job.OutcomeSnoozed, NextState: job.Scheduled, Waits: []string{"nap"}},
			&command.Retry{Job: f.id},
			&command.Dispatch{Job: f.id, Assign: testAssignment()},
		)
	}
	j := f.job(f.id)
	if len(j.Attempts) != job.MaxAttemptsKept || j.AttemptsDropped != 1 || j.Failures+j.Lost+j.Snoozed != 0 || len(j.Steps.Waits) != 1 {
		t.Errorf("got %d attempts, %d dropped, %d counted and steps %+v; want a full history, 1 dropped, none counted and the sleep",
			len(j.Attempts), j.AttemptsDropped, j.Failures+j.Lost+j.Snoozed, j.Steps)
	}

	// A completed job has lost its step results, so it must not run again.
	f.mustApply(&command.FinishAttempt{Job: f.id, Fence: j.Fence, Outcome: job.OutcomeCompleted, NextState: job.Completed})
	f.mustReject(&command.Retry{Job: f.id}, "wrong_state")
	if r := f.mustApply(&command.RetryDeadLetters{Jobs: []job.ID{f.id}}); r.AffectedCount != 0 {
		t.Error("a completed job was retried")
	}
}
