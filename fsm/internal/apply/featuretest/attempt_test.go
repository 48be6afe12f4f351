package featuretest

import (
	"reflect"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/attempts"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// lastEvent returns a job's most recent event.
func lastEvent(ha *machinetest.Harness, id job.ID) model.Event {
	ha.T.Helper()
	events, err := ha.Machine.JobEvents(ha.T.Context(), id)
	if err != nil || len(events) == 0 {
		ha.T.Fatalf("JobEvents = %v, %v; want at least one event", events, err)
	}
	return events[len(events)-1]
}

func TestStaleFenceIsRejected(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	id := h.MustApply(machinetest.SubmitCommand(nil)).Job
	old := h.Dispatch(id)
	h.FinishAttempt(id, job.OutcomeLost, job.Pending, nil)
	if j := h.Job(id); j.Fence != old {
		t.Errorf("got fence %d after the attempt finished, want %d", j.Fence, old)
	}
	commands := func(f job.Fence) []command.Command {
		return []command.Command{
			&command.StartAttempt{Job: id, Fence: f},
			&command.SetProgress{Job: id, Fence: f},
			&command.SaveCheckpoint{Job: id, Fence: f, Seq: 1},
			&command.AppendLog{Job: id, Fence: f, Lines: []job.LogLine{{Seq: 1, Text: "x"}}},
			&command.FinishAttempt{Job: id, Fence: f, Outcome: job.OutcomeCompleted, NextState: job.Completed},
		}
	}
	for _, c := range commands(old) {
		h.MustReject(c, "stale_fence") // the attempt has ended
	}
	now := h.Dispatch(id)
	if now <= old {
		t.Errorf("got fence %d, want more than %d", now, old)
	}
	for _, c := range commands(old) {
		h.MustReject(c, "stale_fence") // a newer attempt has started
	}
	h.MustReject(&command.FinishAttempt{Job: 99, Fence: now, Outcome: job.OutcomeCompleted, NextState: job.Completed}, "job_not_found")
	h.FinishAttempt(id, job.OutcomeCompleted, job.Completed, nil)
	h.MustReject(&command.FinishAttempt{Job: id, Fence: now, Outcome: job.OutcomeCompleted, NextState: job.Completed}, "stale_fence")
}

func TestSaveCheckpoint(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	id := h.MustApply(machinetest.SubmitCommand(nil)).Job
	save := func(seq int64, data string) {
		t.Helper()
		h.MustApply(&command.SaveCheckpoint{Job: id, Fence: h.Job(id).Fence, Seq: seq, Data: []byte(data)})
	}
	h.Dispatch(id)
	before := h.Job(id).Rev
	save(1, "one")
	save(2, "two")
	save(1, "one") // late duplicate
	if j := h.Job(id); string(j.CheckpointData()) != "two" || j.Checkpoint.Bytes != 3 || j.Rev != before {
		t.Errorf("got checkpoint %+v at revision %d, want \"two\" at revision %d", j.Checkpoint, j.Rev, before)
	}
	h.FinishAttempt(id, job.OutcomeFailed, job.Pending, nil)
	h.Dispatch(id)
	if s := h.Job(id).CheckpointData(); string(s) != "two" {
		t.Errorf("next attempt has checkpoint %q, want \"two\"", s)
	}
	save(1, "three") // sequence numbers restart with each attempt
	h.FinishAttempt(id, job.OutcomeFailed, job.Failed, nil)
	if s := h.Job(id).CheckpointData(); string(s) != "three" {
		t.Errorf("failed job has checkpoint %q, want \"three\"", s)
	}
	h.MustApply(&command.Retry{Job: id})
	h.Dispatch(id)
	h.FinishAttempt(id, job.OutcomeCompleted, job.Completed, nil)
	if j := h.Job(id); j.Checkpoint != nil {
		t.Errorf("completed job still has checkpoint %+v", j.Checkpoint)
	}
}

func TestFinish(t *testing.T) {
	t.Parallel()
	failure := &job.Failure{Kind: "error", Message: "no route to host"}
	t.Run("a failure is counted and retried later", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		id := h.MustApply(machinetest.SubmitCommand(nil)).Job
		h.Dispatch(id)
		at := h.Now.Add(job.Minute)
		h.FinishAttempt(id, job.OutcomeFailed, job.Scheduled, func(c *command.FinishAttempt) { c.RunAt, c.Error = at, failure })
		j := h.Job(id)
		if j.State != job.Scheduled || j.ReadyAt != at || j.Failures != 1 || j.Lost != 0 || j.Error.Kind != "error" || j.FinishedAt != 0 {
			t.Errorf("got %+v", j)
		}
		a := j.Attempts[0]
		if a.Outcome != job.OutcomeFailed || a.FinishedAt != h.Now || a.Error.Message != failure.Message || a.Number != 1 {
			t.Errorf("attempt %+v", a)
		}
		if e := lastEvent(h, id); e.Type != job.JobRetrying || e.Detail != failure.Message || e.Attempt != 1 || e.Agent != "agent-1" {
			t.Errorf("event %+v", e)
		}
	})
	t.Run("a lost attempt is counted separately and keeps the queue position", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		id := h.MustApply(machinetest.SubmitCommand(nil)).Job
		ready := h.Job(id).ReadyAt
		h.Dispatch(id)
		h.FinishAttempt(id, job.OutcomeLost, job.Pending, nil)
		if j := h.Job(id); j.Lost != 1 || j.Failures != 0 || j.ReadyAt != ready {
			t.Errorf("got %+v", j)
		}
		if e := lastEvent(h, id); e.Type != job.JobLost {
			t.Errorf("got event %v, want JobLost", e.Type)
		}
	})
	t.Run("a revoked attempt is not counted", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		id := h.MustApply(machinetest.SubmitCommand(nil)).Job
		h.Dispatch(id)
		h.FinishAttempt(id, job.OutcomeRevoked, job.Pending, nil)
		if j := h.Job(id); j.Lost != 0 || j.Failures != 0 || j.EverStarted() {
			t.Errorf("got %+v", j)
		}
		if e := lastEvent(h, id); e.Type != job.JobRevoked {
			t.Errorf("got event %v, want JobRevoked", e.Type)
		}
	})
	t.Run("success after a failure clears the error", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		id := h.MustApply(machinetest.SubmitCommand(nil)).Job
		h.Dispatch(id)
		h.MustApply(&command.SetProgress{Job: id, Fence: h.Job(id).Fence, Progress: job.Progress{Percent: 10}})
		h.FinishAttempt(id, job.OutcomeFailed, job.Pending, func(c *command.FinishAttempt) { c.Error = failure })
		h.Dispatch(id)
		if j := h.Job(id); j.Progress != nil {
			t.Error("the previous attempt's progress was not cleared")
		}
		h.FinishAttempt(id, job.OutcomeCompleted, job.Completed, func(c *command.FinishAttempt) { c.ResultBytes = []byte{1} })
		if j := h.Job(id); j.Error != nil || len(j.ResultBytes) != 1 || j.Failures != 1 || j.LatestAttemptNumber() != 2 {
			t.Errorf("got %+v", j)
		}
	})
	t.Run("cancellation overrides the leader's decision to retry", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		id := h.MustApply(machinetest.SubmitCommand(nil)).Job
		h.Dispatch(id)
		h.MustApply(&command.Cancel{Job: id, Reason: "not needed"})
		h.FinishAttempt(id, job.OutcomeFailed, job.Scheduled, func(c *command.FinishAttempt) { c.RunAt = h.Now + 1000 })
		j := h.Job(id)
		if j.State != job.Cancelled || j.CancelRequested || j.CancelReason != "not needed" || j.Attempts[0].Outcome != job.OutcomeFailed {
			t.Errorf("got %+v", j)
		}
		if e := lastEvent(h, id); e.Type != job.JobCancelled {
			t.Errorf("got event %v, want JobCancelled", e.Type)
		}
	})
	t.Run("success overrides a cancellation request", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		id := h.MustApply(machinetest.SubmitCommand(nil)).Job
		h.Dispatch(id)
		h.MustApply(&command.Cancel{Job: id, Reason: "late"})
		h.FinishAttempt(id, job.OutcomeCompleted, job.Completed, nil)
		if j := h.Job(id); j.State != job.Completed || j.CancelRequested || j.CancelReason != "" {
			t.Errorf("got %+v", j)
		}
	})
	t.Run("an invalid outcome is rejected", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		id := h.MustApply(machinetest.SubmitCommand(nil)).Job
		f := h.Dispatch(id)
		for _, o := range []job.Outcome{0, 8, 255} {
			h.MustReject(&command.FinishAttempt{Job: id, Fence: f, Outcome: o, NextState: job.Completed}, "invalid_outcome")
		}
	})
	t.Run("a long message is truncated only in the event", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		id := h.MustApply(machinetest.SubmitCommand(nil)).Job
		h.Dispatch(id)
		long := strings.Repeat("é", 400)
		h.FinishAttempt(id, job.OutcomeFailed, job.Failed, func(c *command.FinishAttempt) { c.Error = &job.Failure{Kind: "error", Message: long} })
		if d := lastEvent(h, id).Detail; len(d) > record.MaxEventDetailBytes+3 || !strings.HasPrefix(long, strings.TrimSuffix(d, "…")) {
			t.Errorf("event detail (%d bytes) is not a truncated prefix of the message", len(d))
		}
		if h.Job(id).Error.Message != long {
			t.Error("the job's error message was truncated")
		}
	})
}

func TestAttemptsAreBounded(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	id := h.MustApply(machinetest.SubmitCommand(nil)).Job
	const more = 5
	for i := range job.MaxAttemptsKept + more {
		f := h.Dispatch(id)
		if i == 0 {
			h.MustApply(&command.AppendLog{Job: id, Fence: f, Lines: []job.LogLine{{Seq: 1, Text: "first"}}})
		}
		h.FinishAttempt(id, job.OutcomeRevoked, job.Pending, nil)
	}
	j := h.Job(id)
	if len(j.Attempts) != job.MaxAttemptsKept || j.AttemptsDropped != more || j.LatestAttemptNumber() != job.MaxAttemptsKept+more || j.Attempts[0].Number != more+1 {
		t.Errorf("wrong attempt history: %d kept, %d dropped, latest number %d", len(j.Attempts), j.AttemptsDropped, j.LatestAttemptNumber())
	}
	if len(j.EventIndexes) != job.MaxEventIndexes {
		t.Errorf("got %d event indexes, want job.MaxEventIndexes", len(j.EventIndexes))
	}
	h.Flush()
	var n int
	if err := h.Live().DB.ScanPool.QueryRowContext(t.Context(), "SELECT (SELECT count(*) FROM log_heads) + (SELECT count(*) FROM log_chunks)").Scan(&n); err != nil || n != 0 {
		t.Errorf("got %d log rows for the dropped attempt (error %v), want 0", n, err)
	}
}

func TestOnlyTheLatestErrorsAreKeptInFull(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	id := h.MustApply(machinetest.SubmitCommand(nil)).Job
	full := job.Failure{Kind: "panic", Message: strings.Repeat("m", 8000), Stack: strings.Repeat("s", 32000)}
	const shortened = 3
	for range attempts.MaxAttemptsWithFullError + shortened {
		h.MustApply(&command.FinishAttempt{Job: id, Fence: h.Dispatch(id), Outcome: job.OutcomeFailed, NextState: job.Pending, Error: new(full)})
	}
	for i, at := range h.Job(id).Attempts {
		want := full
		if i < shortened {
			want.Message, want.Stack = full.Message[:record.MaxEventDetailBytes]+"…", ""
		}
		if !reflect.DeepEqual(*at.Error, want) {
			t.Errorf("attempt %d has the wrong error: %d-byte message, %d-byte stack", at.Number, len(at.Error.Message), len(at.Error.Stack))
		}
	}
}
