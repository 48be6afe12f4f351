package featuretest

import (
	"reflect"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
)

// The tests in this file check the table "Steps and job policies" in docs/reference/step-cases.md.
// The rows about limits and placement are checked in the scheduler package.

// halfFinishedCase is one way for a job to save progress and then end its attempt.
type halfFinishedCase struct {
	name    string
	save    string // "step", "wait" or "checkpoint"
	outcome job.Outcome
	next    job.State
}

var halfFinishedCases = []halfFinishedCase{
	{"suspended", "wait", job.OutcomeSuspended, job.Scheduled},
	{"in backoff", "step", job.OutcomeFailed, job.Scheduled},
	{"lost", "checkpoint", job.OutcomeLost, job.Pending},
	{"revoked", "step", job.OutcomeRevoked, job.Pending},
	{"dead with a step", "step", job.OutcomeFailed, job.Failed},
	{"dead with a checkpoint", "checkpoint", job.OutcomeTimedOut, job.TimedOut},
}

// halfFinish runs the first attempt of a job as described by c, and returns the job.
func halfFinish(ha *machinetest.Harness, id job.ID, c halfFinishedCase) *model.Job {
	ha.T.Helper()
	if ha.Job(id).State == job.Scheduled {
		ha.MustApply(&command.Promote{Job: id})
	}
	end := &command.FinishAttempt{Job: id, Fence: ha.Dispatch(id), Outcome: c.outcome, NextState: c.next}
	switch c.save {
	case "step":
		ha.MustApply(&command.SaveStep{Job: id, Fence: end.Fence, Name: "charge", Result: job.JSON(`1`)})
	case "wait":
		ha.MustApply(&command.StartWait{Job: id, Fence: end.Fence, Name: "nap", Wait: command.Wait{Timeout: job.Day}})
		end.Waits = []string{"nap"}
	case "checkpoint":
		ha.MustApply(&command.SaveCheckpoint{Job: id, Fence: end.Fence, Seq: 1, Data: []byte("row 10")})
	}
	if c.next == job.Scheduled && end.Waits == nil {
		end.RunAt = ha.Now.Add(job.Day)
	}
	ha.MustApply(end)
	return ha.Job(id)
}

func runBulkOperation(ha *machinetest.Harness, action job.BulkAction, change job.JobChange, id job.ID) *model.Operation {
	ha.T.Helper()
	op := ha.MustApply(&command.StartOperation{Action: action, JobChange: change}).Job
	ha.MustApply(advanceOperationCommand(ha, op, id))
	return operationRow(ha, op)
}

func TestPoliciesKeepSavedProgress(t *testing.T) {
	t.Parallel()
	newPayload := job.JSON(`"other"`)
	submit := func(c *command.Submit) func(*machinetest.Harness) job.ID {
		return func(h *machinetest.Harness) job.ID { return h.MustApply(c).Job }
	}
	wantState := func(h *machinetest.Harness, id job.ID, want job.State) {
		h.T.Helper()
		if got := h.Job(id).State; got != want {
			h.T.Errorf("job %d is %s, want %s", id, got, want)
		}
	}
	wantNewJob := func(h *machinetest.Harness, c *command.Submit) *model.Job {
		h.T.Helper()
		r := h.MustApply(c)
		j := h.Job(r.Job)
		if r.Existing || j.Steps != nil || j.Checkpoint != nil {
			h.T.Errorf("got job %d (%s), want a new job without progress", r.Job, r.DedupOutcome)
		}
		return j
	}
	// wantSuccessor checks that a submission creates a job that waits for j.
	wantSuccessor := func(h *machinetest.Harness, j *model.Job, c *command.Submit) job.ID {
		h.T.Helper()
		next := wantNewJob(h, c)
		if !slices.Equal(next.WaitingFor, []job.ID{j.ID}) {
			h.T.Fatalf("job %d waits for %v, want job %d", next.ID, next.WaitingFor, j.ID)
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
		isDead bool                              // selects the halfFinishedCases
		create func(*machinetest.Harness) job.ID // nil submits a plain job
		check  func(h *machinetest.Harness, j *model.Job)
	}{
		{"unique return and reject", waiting, submit(uniqueSubmit("a", nil)), func(h *machinetest.Harness, j *model.Job) {
			if r := h.MustApply(uniqueSubmit("a", nil)); r.Job != j.ID {
				h.T.Errorf("got job %d, want the existing job", r.Job)
			}
			h.MustReject(uniqueSubmit("a", withConflictPolicy(job.ConflictReject)), "not_unique")
		}},
		{"unique replace", waiting, submit(uniqueSubmit("a", nil)), func(h *machinetest.Harness, j *model.Job) {
			c := replacement(func(s *model.Spec) { s.Payload = newPayload })
			if r, err := h.Machine.DryRunSubmit(h.T.Context(), "", c, h.Now); err != nil || r.ExistingJob != 0 {
				h.T.Errorf("the dry run returned %+v, %v; want a new job", r, err)
			}
			next := wantSuccessor(h, j, c)
			if r := h.MustApply(c); r.Job != next {
				h.T.Errorf("a further submission replaced job %d, want job %d", r.Job, next)
			}
			h.MustApply(&command.Cancel{Job: next}) // returns the key to j
			next = wantSuccessor(h, j, c)
			h.MustApply(&command.Cancel{Job: j.ID})
			wantState(h, next, job.Pending)
		}},
		{"unique replace with other limits", waiting, submit(uniqueSubmit("a", nil)), func(h *machinetest.Harness, j *model.Job) {
			wantSuccessor(h, j, replacement(func(s *model.Spec) { s.FairnessKey = "tenant" }))
		}},
		{"unique while waiting", waiting, submit(inStates(job.Scheduled, job.Pending)), func(h *machinetest.Harness, _ *model.Job) {
			wantNewJob(h, inStates(job.Scheduled, job.Pending))
		}},
		{"unique while running", waiting, submit(inStates(job.Running)), func(h *machinetest.Harness, j *model.Job) {
			if r := h.MustApply(inStates(job.Running)); r.Job != j.ID {
				h.T.Errorf("got job %d, want the existing job", r.Job)
			}
		}},
		{"unique period", dead, submit(uniqueSubmit("a", func(u *model.Unique) { u.Period = job.Day })), func(h *machinetest.Harness, _ *model.Job) {
			h.MustReject(replacement(func(s *model.Spec) { s.Payload = newPayload }), "not_unique")
		}},
		{"resubmit", dead, submit(uniqueSubmit("a", nil)), func(h *machinetest.Harness, _ *model.Job) { wantNewJob(h, uniqueSubmit("a", nil)) }},
		{"debounce", waiting, submit(debouncedSubmit("1")), func(h *machinetest.Harness, _ *model.Job) { wantNewJob(h, debouncedSubmit("2")) }},
		{"collect", waiting, submit(collectingSubmit("1", 5)), func(h *machinetest.Harness, _ *model.Job) { wantNewJob(h, collectingSubmit("2", 5)) }},
		{"payload edit", waiting, nil, func(h *machinetest.Harness, j *model.Job) {
			for _, change := range []job.JobChange{{Payload: newPayload}, {PayloadBytes: []byte{1}}} {
				h.MustReject(&command.EditJob{Job: j.ID, Change: change}, "job_has_progress")
				if o := runBulkOperation(h, job.BulkSet, change, j.ID); o.Failed != 1 {
					h.T.Errorf("got operation %+v, want one failure", o)
				}
			}
		}},
		{"other edits", waiting, nil, func(h *machinetest.Harness, j *model.Job) {
			h.MustApply(&command.EditJob{Job: j.ID, Change: job.JobChange{Queue: "other", Priority: new(9), Delay: job.Hour}})
			runBulkOperation(h, job.BulkSet, job.JobChange{RunAt: 1}, j.ID)
			wantState(h, j.ID, job.Pending)
		}},
		{"retry with a payload", dead, nil, func(h *machinetest.Harness, j *model.Job) {
			plain := h.MustApply(machinetest.SubmitCommand(nil)).Job
			failJob(h, plain)
			h.MustReject(&command.RetryDeadLetters{Jobs: []job.ID{plain, j.ID}, NewPayload: newPayload}, "job_has_progress")
			wantState(h, plain, job.Failed)
			if o := runBulkOperation(h, job.BulkRetry, job.JobChange{Payload: newPayload}, j.ID); o.Failed != 1 {
				h.T.Errorf("got operation %+v, want one failure", o)
			}
		}},
		{"retry dead letters", dead, nil, func(h *machinetest.Harness, j *model.Job) {
			h.MustApply(&command.RetryDeadLetters{Jobs: []job.ID{j.ID}, NewQueue: "other"})
			wantState(h, j.ID, job.Pending)
		}},
		{"retry", dead, nil, func(h *machinetest.Harness, j *model.Job) {
			h.MustApply(&command.Retry{Job: j.ID})
			wantState(h, j.ID, job.Pending)
		}},
		{"cancel and retry", waiting, nil, func(h *machinetest.Harness, j *model.Job) {
			h.MustApply(&command.Cancel{Job: j.ID})
			runBulkOperation(h, job.BulkRetry, job.JobChange{}, j.ID)
			wantState(h, j.ID, job.Pending)
		}},
		{"pause", waiting, nil, func(h *machinetest.Harness, j *model.Job) {
			h.MustApply(&command.PauseJob{Job: j.ID, Paused: true})
			h.MustReject(&command.Promote{Job: j.ID}, "job_paused")
			h.MustApply(&command.PauseJob{Job: j.ID})
			if got := h.Job(j.ID); got.State != j.State || got.ReadyAt != j.ReadyAt {
				h.T.Errorf("the job is %s and ready at %s, want %s and %s", got.State, got.ReadyAt, j.State, j.ReadyAt)
			}
		}},
		{"expiry", waiting, func(h *machinetest.Harness) job.ID {
			return h.MustApply(machinetest.SubmitCommand(func(s *model.Spec) { s.ExpiresAt = h.Now.Add(job.Minute) })).Job
		}, func(h *machinetest.Harness, j *model.Job) {
			h.Now = h.Now.Add(job.Hour)
			h.MustReject(&command.Expire{Job: j.ID}, "not_expired")
		}},
		{"retention", waiting, nil, func(h *machinetest.Harness, j *model.Job) { h.MustApply(&command.Delete{Jobs: []job.ID{j.ID}}) }},
		{"schema change", dead, nil, func(h *machinetest.Harness, j *model.Job) {
			h.MustApply(&command.SetJobType{Name: j.Type, Spec: job.TypeSpec{Schema: job.JSON(`{"type":"number"}`)}})
			h.MustApply(&command.Retry{Job: j.ID})
			h.Dispatch(j.ID)
		}},
		{"dependency", waiting, nil, func(h *machinetest.Harness, j *model.Job) {
			wantSuccessor(h, j, machinetest.SubmitCommand(func(s *model.Spec) { s.DependsOn = &job.DependsOn{Jobs: []job.ID{j.ID}} }))
		}},
		{"batch", waiting, func(h *machinetest.Harness) job.ID { return h.MustApply(machinetest.CreateBatchCommand(1)).Jobs[0] }, func(h *machinetest.Harness, j *model.Job) {
			if b := batchRow(h, j.Batch); b.State != job.BatchRunning {
				h.T.Errorf("the batch is %s, want running", b.State)
			}
		}},
		{"schedule overlap", waiting, func(h *machinetest.Harness) job.ID {
			setSchedule(h, "s", job.OverlapQueueOne)
			return h.MustApply(tickCommand(h, "s", 1, job.TickFired)).Job
		}, func(h *machinetest.Harness, j *model.Job) {
			h.MustReject(tickCommand(h, "s", 1, job.TickFired), "jobs_open")
			h.MustApply(tickCommand(h, "s", 1, job.TickQueued))
			h.MustApply(&command.Cancel{Job: j.ID}) // as cancel_running does
			if s := scheduleRow(h, "s"); s.Ticks.Fired != 2 {
				h.T.Errorf("%d ticks have fired, want 2", s.Ticks.Fired)
			}
		}},
		{"workflow step", dead, func(h *machinetest.Harness) job.ID {
			c := machinetest.SubmitCommand(nil)
			c.RunStep = &job.StepRef{Run: 1 << 20, Step: "pay"}
			return h.MustApply(c).Job
		}, func(h *machinetest.Harness, j *model.Job) {
			h.MustReject(&command.Retry{Job: j.ID}, "job_owned_by_run")
			h.MustApply(&command.RetryDeadLetters{Jobs: []job.ID{j.ID}, NewPayload: newPayload}) // skips the job
			wantState(h, j.ID, j.State)
		}},
	}
	// The cases share one state machine, because opening one is slow. Each case uses its own
	// deduplication keys, which it frees by deleting its jobs.
	h := machinetest.New(t, fsm.Config{})
	for _, tt := range tests {
		for _, c := range halfFinishedCases {
			if c.next.Terminal() != tt.isDead {
				continue
			}
			t.Run(tt.name+"/"+c.name, func(sub *testing.T) {
				h.T = sub
				defer func() { h.T = t }()
				create := tt.create
				if create == nil {
					create = submit(machinetest.SubmitCommand(nil))
				}
				before := halfFinish(h, create(h), c)
				defer deleteJobsFrom(h, before.ID)
				tt.check(h, before)
				after := h.Job(before.ID)
				if !reflect.DeepEqual([]any{after.Payload, after.Steps, after.Checkpoint}, []any{before.Payload, before.Steps, before.Checkpoint}) {
					sub.Errorf("the job has payload %s, steps %+v and checkpoint %+v; want them unchanged", after.Payload, after.Steps, after.Checkpoint)
				}
			})
		}
	}
	h.CheckConsistency()
}

// deleteJobsFrom cancels and deletes the job with the given ID and all newer jobs. It also deletes
// the schedule "s".
func deleteJobsFrom(ha *machinetest.Harness, first job.ID) {
	commands := []command.Command{&command.DeleteSchedule{Name: "s"}}
	for id := ha.MustApply(machinetest.SubmitCommand(nil)).Job; id >= first; id-- {
		commands = append(commands, &command.Cancel{Job: id}, &command.Delete{Jobs: []job.ID{id}})
	}
	ha.Apply(commands...)
}

func TestStoredSignalsStayWithTheJob(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	f := stepsFixture{h, h.MustApply(uniqueSubmit("a", nil)).Job}
	replace := uniqueSubmit("a", withConflictPolicy(job.ConflictReplace))
	f.signal("go", "1")
	f.signal("go", "2")
	if r := f.MustApply(replace); r.Job != f.id {
		t.Fatalf("got job %d, want job %d replaced, because a stored signal is not progress", r.Job, f.id)
	}
	f.dispatch()
	f.wantWait("first", "go", 0, "1")
	f.wantWait("nap", "", job.Hour, "pending")
	f.suspend("nap")
	successor := f.MustApply(replace).Job
	if s := f.Job(successor).Steps; s != nil {
		t.Errorf("the replacement has steps %+v, want none", s)
	}
	f.Apply(&command.Cancel{Job: successor}, &command.Cancel{Job: f.id})
	f.MustApply(&command.Retry{Job: f.id})
	f.dispatch()
	f.wantWait("second", "go", 0, "2")
}

func TestSignalOverridesNeitherPauseNorBackoff(t *testing.T) {
	f := newStepsFixture(t)
	wantStillScheduled := func(cause string) {
		t.Helper()
		if f.MustApply(&command.MarkPending{Jobs: []job.ID{f.id}}); f.Job(f.id).State != job.Scheduled {
			t.Fatalf("a signal ended the %s", cause)
		}
	}
	f.wantWait("first", "go", 0, "pending")
	f.suspend("first")
	f.MustApply(&command.PauseJob{Job: f.id, Paused: true})
	f.signal("go", "1")
	wantStillScheduled("pause")
	f.MustApply(&command.PauseJob{Job: f.id})
	f.dispatch()
	f.wantWait("first", "go", 0, "1")

	f.wantWait("second", "go", 0, "pending")
	f.wantWait("nap", "", job.Day, "pending")
	f.MustApply(&command.FinishAttempt{Job: f.id, Fence: f.Job(f.id).Fence, Outcome: job.OutcomeFailed, NextState: job.Scheduled, RunAt: f.Now.Add(job.Hour)})
	f.signal("go", "2")
	wantStillScheduled("backoff")
	f.MustApply(&command.Promote{Job: f.id}) // skips only the backoff
	f.dispatch()
	f.wantWait("second", "go", 0, "2")
	f.wantWait("nap", "", job.Day, "pending")
}

func TestStepsOutliveAttemptHistory(t *testing.T) {
	f := newStepsFixture(t)
	f.wantWait("nap", "", job.Day, "pending")
	for range job.MaxAttemptsKept {
		f.Apply(
			&command.FinishAttempt{Job: f.id, Fence: f.Job(f.id).Fence, Outcome: job.OutcomeSuspended, NextState: job.Scheduled, Waits: []string{"nap"}},
			&command.Retry{Job: f.id},
			&command.Dispatch{Job: f.id, Assign: machinetest.Assignment()},
		)
	}
	j := f.Job(f.id)
	if len(j.Attempts) != job.MaxAttemptsKept || j.AttemptsDropped != 1 || j.Failures+j.Lost+j.Snoozed != 0 || len(j.Steps.Waits) != 1 {
		t.Errorf("got %d attempts, %d dropped, %d counted and steps %+v; want a full history, 1 dropped, none counted and the sleep",
			len(j.Attempts), j.AttemptsDropped, j.Failures+j.Lost+j.Snoozed, j.Steps)
	}

	// A completed job has lost its step results, so it must not run again.
	f.MustApply(&command.FinishAttempt{Job: f.id, Fence: j.Fence, Outcome: job.OutcomeCompleted, NextState: job.Completed})
	f.MustReject(&command.Retry{Job: f.id}, "wrong_state")
	if r := f.MustApply(&command.RetryDeadLetters{Jobs: []job.ID{f.id}}); r.AffectedCount != 0 {
		t.Error("a completed job was retried")
	}
}
