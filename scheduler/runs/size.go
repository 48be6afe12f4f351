package runs

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// These constants are limits on the encoded size of transitions, in bytes.
const (
	// maxTransitionBytes is the hard limit. If a transition is larger and cannot be split, its run
	// is aborted.
	maxTransitionBytes = 32 << 20
	// maxStartBytesPerTransition limits the size of the jobs and child runs that one transition
	// starts. maxInboxBytesPerTransition limits the size of the messages that one transition
	// consumes. Anything that does not fit is left for the next transition.
	maxStartBytesPerTransition = 4 << 20
	maxInboxBytesPerTransition = 4 << 20
	// maxPreparedTransitionBytes limits the size of the transitions that Service.PrepareEntry adds to a
	// log entry. PrepareEntry runs after the proposer has checked the entry's size, so it must not
	// add much.
	maxPreparedTransitionBytes = 1 << 20
	// preparedBytesPerItem raises that limit for each command in the entry. Msgsize counts omitted
	// fields, so it estimates even the smallest transition at about this size.
	preparedBytesPerItem = 1 << 10
	// maxBatchBytes is the size at which a shard proposes the transitions that it has computed.
	maxBatchBytes = 1 << 20
	// maxBatchRunRowBytes limits the total row size of the workflow runs in one batch of
	// transitions. Row size matters for two reasons. Each row stays in memory until its transition
	// is applied. Also, even a small transition rewrites the whole row.
	maxBatchRunRowBytes = 4 << 20
)

// These constants limit how many jobs and child runs one log entry may stop. Up to
// maxCancelsPerEntry are allowed regardless of their size. A larger number is allowed if their rows
// total at most maxCancelledBytesPerEntry.
const (
	maxCancelsPerEntry        = 16
	maxCancelledBytesPerEntry = 8 << 20
)

// inboxMessageOverheadBytes estimates how many bytes each consumed message adds to a transition,
// not counting the message's payload.
const inboxMessageOverheadBytes = 512

// maxAdmissionCost limits the work that one transition spends on admitting new jobs and child runs,
// in budget steps (see budget.Budget). Admission evaluates schemas, keys and selectors. A
// transition that needs more work is split.
const maxAdmissionCost = 1_000_000

// withInboxPrefix returns run, or a copy of run, whose inbox holds only as many messages as fit into one
// transition. It also loads any message payloads that are stored in separate rows.
//
// A pending or finished run keeps its whole inbox. Such a run may need a RunAdmit message before it
// can start, and that message could be at the end of the inbox.
func (t *leaderTerm) withInboxPrefix(ctx context.Context, run *model.Run) (*model.Run, error) {
	needsNoCopy := len(run.Inbox) == 0 || (len(run.Inbox) == 1 && run.Inbox[0].SpilledPayloadRow == 0)
	if needsNoCopy {
		return run, nil
	}

	keepAll := run.State == job.RunPending || run.State.Ended()
	prefix, size := *run, 0
	prefix.Inbox = slices.Clone(run.Inbox)
	for i := range prefix.Inbox {
		if !keepAll && size > maxInboxBytesPerTransition {
			prefix.Inbox = prefix.Inbox[:i]
			break
		}

		message := &prefix.Inbox[i]
		if message.SpilledPayloadRow != 0 {
			row, err := t.Machine.RunItem(ctx, model.SpilledPayloadItemRef(run.ID, message.SpilledPayloadRow))
			if err != nil {
				return nil, err
			}
			if row == nil { // after run was read, a transition from an earlier leader consumed this message
				return nil, fmt.Errorf("the output of step %s is no longer in the inbox", message.Step)
			}
			message.Payload = row.Output
			message.SpilledPayloadRow = 0
		}
		size += len(message.Payload) + inboxMessageOverheadBytes
	}
	return &prefix, nil
}

// proposeLargeStops handles a transition that stops too many jobs and child runs for one log entry. Stopping one
// rewrites its row, so the size of the rows decides. proposeLargeStops removes the requests from the transition and
// proposes them in small entries. It returns false if a proposal fails or the log is overloaded.
//
// The leader may change after the requests are committed but before the transition is. This is harmless. The cause
// of the transition still precedes their results, so the new leader handles it first.
func (t *leaderTerm) proposeLargeStops(ctx context.Context, x *transition) bool {
	if x.stopCount() <= maxCancelsPerEntry {
		return true
	}
	chunks, rowBytes := t.stopRequestChunks(ctx, x)
	if rowBytes <= maxCancelledBytesPerEntry {
		return true
	}

	x.command.JobsToCancel = nil
	x.command.MessagesToRuns = slices.DeleteFunc(x.command.MessagesToRuns, isSafeToRepeat)
	for _, chunk := range chunks {
		// Any other rejection means that the job or child run has already ended.
		if results, err := t.Propose(ctx, chunk...); err != nil || slices.ContainsFunc(results, isTransientRejection) {
			return false
		}
	}
	return true
}

// stopCount returns an upper bound on the number of jobs and child runs that x stops.
func (x *transition) stopCount() int {
	return len(x.command.JobsToCancel) + len(x.command.MessagesToRuns)
}

func isSafeToRepeat(m command.MessageToRun) bool {
	return slices.Contains([]model.RunMessageKind{model.RunCancel, model.RunDrain, model.RunPause, model.RunResume}, m.Message.Kind)
}

// stopRequestChunks returns the stop requests of x as separate commands, and the size of the rows that they rewrite.
func (t *leaderTerm) stopRequestChunks(ctx context.Context, x *transition) (chunks [][]command.Item, totalBytes int) {
	var chunk []command.Item
	chunkBytes := 0
	add := func(c command.Command, rowBytes int) {
		isFull := len(chunk) == maxRunsPerBatch || (len(chunk) >= maxCancelsPerEntry && chunkBytes+rowBytes > maxBatchBytes)
		if isFull {
			chunks = append(chunks, chunk)
			chunk = nil
			chunkBytes = 0
		}
		chunk = append(chunk, command.Item{Namespace: x.runBefore.Namespace, Command: c})
		chunkBytes += rowBytes
		totalBytes += rowBytes
	}

	for _, id := range x.command.JobsToCancel {
		j, _ := t.Machine.Job(ctx, id) // a row that cannot be read counts as empty
		cancel := &command.Cancel{Job: id, Reason: fmt.Sprintf("run %d is stopping", x.command.Run)}
		add(cancel, cmp.Or(j, new(model.Job)).Msgsize())
	}
	for _, m := range x.command.MessagesToRuns {
		if isSafeToRepeat(m) {
			r, _ := t.Machine.WorkflowRun(ctx, m.Run)
			add(&command.SendRunMessage{Run: m.Run, Message: m.Message}, cmp.Or(r, new(model.Run)).Msgsize())
		}
	}
	return append(chunks, chunk), totalBytes
}
