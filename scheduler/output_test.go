package scheduler

import (
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

func storeOutputMessage(d *wire.Dispatch) wire.Message {
	var batch model.OutputBatch
	batch.Append(model.OutputValue{Data: job.JSON(`"token"`)})
	return wire.Message{StoreOutput: &wire.StoreOutput{Job: d.Job, Fence: d.Fence, Batches: []wire.OutputBatch{wire.OutputBatch(batch)}}}
}

func TestReportsWaitForDroppedOutput(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{MaxPendingLogBytes: 300}, func(h *harness) {
		a := h.connectAgent("a", 1)
		id := h.submitJob(model.Spec{})
		d := a.acceptOnlyDispatch()
		output := storeOutputMessage(d)
		checkpoint := wire.Message{Checkpoint: &wire.Checkpoint{Job: d.Job, Fence: d.Fence, Seq: 1, OutputBytes: new(int64(8))}}
		result := wire.Message{Result: &wire.Result{Job: d.Job, Fence: d.Fence, Outcome: "completed"}}

		// The log line takes the memory that the output needs.
		line := wire.LogLine{Seq: 1, Text: string(make([]byte, 250))}
		a.sendMessages(wire.Message{Log: &wire.Log{Job: d.Job, Fence: d.Fence, Lines: []wire.LogLine{line}}}, output, checkpoint, result)
		if j := h.getJob(id); j.HasStoredOutput || j.Checkpoint != nil || !j.State.Active() {
			t.Fatalf("got the state %s, output %t and the checkpoint %v; want nothing recorded", j.State, j.HasStoredOutput, j.Checkpoint)
		}

		a.sendMessages(output, checkpoint, result)
		if j := h.wantJobState(id, job.Completed); !j.HasStoredOutput || j.Attempts[0].KeptOutputBytes != 8 {
			t.Errorf("got output %t and %d kept bytes after the resend, want 8 stored and kept", j.HasStoredOutput, j.Attempts[0].KeptOutputBytes)
		}
	})
}

// If the leader drops a second copy of output that it is already storing, the node has nothing left to resend.
func TestCheckpointDoesNotWaitForeverForDroppedOutput(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{MaxPendingLogBytes: 300}, func(h *harness) {
		a := h.connectAgent("a", 1)
		id := h.submitJob(model.Spec{})
		d := a.acceptOnlyDispatch()
		output := storeOutputMessage(d)
		checkpoint := wire.Message{Checkpoint: &wire.Checkpoint{Job: d.Job, Fence: d.Fence, Seq: 1}}

		a.sendMessages(append(slices.Repeat([]wire.Message{output}, 10), checkpoint)...)
		if j := h.getJob(id); !j.HasStoredOutput || j.Checkpoint != nil {
			t.Fatalf("got output %t and the checkpoint %v, want the first copy stored and the checkpoint dropped", j.HasStoredOutput, j.Checkpoint)
		}

		h.advanceClock(droppedOutputWait)
		a.sendMessages(checkpoint)
		if h.getJob(id).Checkpoint == nil {
			t.Error("the resent checkpoint was dropped too")
		}
	})
}

// An agent would otherwise resend the result only after two heartbeat intervals.
func TestDroppedResultIsRequestedOnceOutputIsStored(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{MaxPendingLogBytes: 300}, func(h *harness) {
		a := h.connectAgent("a", 1)
		id := h.submitJob(model.Spec{})
		d := a.acceptOnlyDispatch()
		result := wire.Message{Result: &wire.Result{Job: d.Job, Fence: d.Fence, Outcome: "completed"}}
		a.sendMessages(append(slices.Repeat([]wire.Message{storeOutputMessage(d)}, 10), result)...)

		h.mu.Lock()
		isRequested := slices.ContainsFunc(a.inbox, func(m wire.Message) bool { return m.LogAck != nil && m.LogAck.Resend })
		h.mu.Unlock()
		if !isRequested {
			t.Fatal("the leader did not request the result again")
		}
		a.sendMessages(result)
		h.wantJobState(id, job.Completed)
	})
}

// A retry within the attempt would start from the checkpoint of the dispatch, and repeat the output since then.
func TestStepThatCheckpointedItsOutputRetriesInNewAttempt(t *testing.T) {
	t.Parallel()
	for size, wantReplay := range map[int64]bool{0: false, 8: true} {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 1)
			h.submitJob(model.Spec{MaxAttempts: 2})
			d := a.acceptOnlyDispatch()
			a.sendMessages(wire.Message{Checkpoint: &wire.Checkpoint{Job: d.Job, Fence: d.Fence, Seq: 1, OutputBytes: &size}})
			failure := &wire.Failure{Kind: "error"}
			a.sendMessages(wire.Message{Step: &wire.Step{Job: d.Job, Fence: d.Fence, Name: "rows", Attempt: 1, Error: failure, OutputBytes: size}})

			h.mu.Lock()
			defer h.mu.Unlock()
			i := slices.IndexFunc(a.inbox, func(m wire.Message) bool { return m.StepAck != nil })
			if ack := a.inbox[i].StepAck; ack.Replay != wantReplay {
				t.Errorf("after %d bytes of output: got replay %t, want %t", size, ack.Replay, wantReplay)
			}
		})
	}
}

func TestOnlyTheOwnerStoresOutput(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		owner := h.connectAgent("owner", 1)
		id := h.submitJob(model.Spec{})
		d := owner.acceptOnlyDispatch()
		h.connectAgent("other", 1).sendMessages(storeOutputMessage(d))
		if h.getJob(id).HasStoredOutput {
			t.Fatal("another agent stored output")
		}

		h.mustApply(&command.FinishAttempt{Job: id, Fence: d.Fence, Outcome: job.OutcomeCompleted, NextState: job.Completed})
		owner.sendMessages(storeOutputMessage(d))
		if !h.getJob(id).HasStoredOutput {
			t.Error("the owner's output was not stored just after its attempt had ended")
		}
	})
}

// Readers report a gap only up to the attempt's output size.
func TestCancellationOnAFullDiskRecordsTheOutputSize(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		a := h.connectAgent("a", 1)
		id := h.submitJob(model.Spec{})
		d := a.acceptOnlyDispatch()
		h.setProposeHook(func(items []command.Item) error {
			if slices.ContainsFunc(items, func(it command.Item) bool { return !command.AllowedOnFullDisk(it.Command) }) {
				return command.ErrDiskFull
			}
			return nil
		})

		result := &wire.Result{Job: d.Job, Fence: d.Fence, Outcome: "completed", TotalOutputBytes: 8}
		result.ResultBytes = make([]byte, 2<<10)
		a.sendMessages(storeOutputMessage(d), wire.Message{Result: result})
		h.mustApply(&command.Cancel{Job: id})

		if j := h.wantJobState(id, job.Cancelled); j.HasStoredOutput || j.Attempts[0].OutputBytes != 8 {
			t.Errorf("got output %t and the size %d, want no output and the size 8", j.HasStoredOutput, j.Attempts[0].OutputBytes)
		}
	})
}
