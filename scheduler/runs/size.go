package runs

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/budget"
	"github.com/orrery-io/orrery/internal/ctxutil"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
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

// transitionBudget tracks the size of one transition.
type transitionBudget struct {
	maxCommandBytes     int // maximum encoded size of the whole command
	remainingStartBytes int // bytes left for starting jobs and child runs
	admittedStarts      int
	// admissionWork measures the work of admitting the transition's jobs and child runs. The limit
	// is maxAdmissionWork budget steps.
	admissionWork    *budget.Budget
	maxAdmissionWork int
}

func transitionBudgetFor(e *runEnv, starts int) transitionBudget {
	limit := transitionBudget{maxCommandBytes: maxTransitionBytes, remainingStartBytes: maxStartBytesPerTransition, admissionWork: budget.Unlimited(), maxAdmissionWork: maxAdmissionCost}
	switch {
	case e.memoryOnly:
		limit.maxCommandBytes, limit.remainingStartBytes = maxPreparedTransitionBytes, maxPreparedTransitionBytes
	case starts <= 1: // the transition cannot be split further
		limit.remainingStartBytes, limit.maxAdmissionWork = maxTransitionBytes, math.MaxInt
	}
	return limit
}

// chargeStart charges the budget for starting one job or child run of the given size. It returns an
// error if the budget is exceeded.
func (b *transitionBudget) chargeStart(size int) error {
	if b.remainingStartBytes -= size; b.remainingStartBytes < 0 {
		return &overBudgetError{admittedStarts: b.admittedStarts}
	}
	b.admittedStarts++
	return nil
}

// checkAdmissionWork returns an error if admitting jobs and child runs has cost more than
// maxAdmissionWork. n is the number admitted so far, which the error reports.
func (b *transitionBudget) checkAdmissionWork(n int) error {
	if b.admissionWork.Used() > b.maxAdmissionWork {
		return &overBudgetError{admittedStarts: n}
	}
	return nil
}

// overBudgetError reports that a transition exceeded its budget. admittedStarts is the number of
// jobs and child runs that were admitted before that happened.
type overBudgetError struct{ admittedStarts int }

// Error implements error.
func (*overBudgetError) Error() string { return "the transition exceeds its size budget" }

// maxStartsPerTransition returns how many jobs and child runs the next transition of r may start.
//
// The result is 1 if r's chain has reached its size limit. A chain is a root run plus all the runs
// that the root caused. The state machine rejects new runs in a full chain, and one rejection is
// enough to end a loop. If the loop tried to start a thousand items, it would only store a thousand
// rejections.
func (t *leaderTerm) maxStartsPerTransition(r *model.Run) int {
	if r.Chain != nil && r.Chain.Root != 0 {
		if root := t.Machine.RunInMemory(r.Chain.Root); root != nil && root.ChainTotals != nil &&
			(root.ChainTotals.OpenRuns >= job.MaxChainOpenRuns || root.ChainTotals.OpenSteps+workflow.MaxSteps > job.MaxChainOpenSteps) {
			return 1
		}
	}
	return workflow.MaxStartsPerTransition
}

// withInboxPrefix returns r, or a copy of r, whose inbox holds only as many messages as fit into one
// transition. It also loads any message payloads that are stored in separate rows.
//
// A pending or finished run keeps its whole inbox. Such a run may need a RunAdmit message before it
// can start, and that message could be at the end of the inbox.
func (t *leaderTerm) withInboxPrefix(ctx context.Context, r *model.Run) (*model.Run, error) {
	if len(r.Inbox) == 0 || len(r.Inbox) == 1 && r.Inbox[0].SpilledPayloadRow == 0 {
		return r, nil // the usual case needs no copy
	}
	keepAll := r.State == job.RunPending || r.State.Ended()
	prefix, size := *r, 0
	prefix.Inbox = slices.Clone(r.Inbox)
	for i := range prefix.Inbox {
		if !keepAll && size > maxInboxBytesPerTransition {
			prefix.Inbox = prefix.Inbox[:i]
			break
		}
		m := &prefix.Inbox[i]
		if m.SpilledPayloadRow != 0 {
			row, err := t.Machine.RunItem(ctx, model.SpilledPayloadItemRef(r.ID, m.SpilledPayloadRow))
			if err != nil {
				return nil, err
			}
			if row == nil { // after r was read, a transition from an earlier leader consumed this message
				return nil, fmt.Errorf("the output of step %s is no longer in the inbox", m.Step)
			}
			m.Payload, m.SpilledPayloadRow = row.Output, 0
		}
		size += len(m.Payload) + inboxMessageOverheadBytes
	}
	return &prefix, nil
}

// cancelsTooLargeForEntry reports whether x stops too many jobs and child runs for one log entry.
// Stopping a job or run rewrites its row, so the check considers the total size of those rows as
// well as their number.
func (t *leaderTerm) cancelsTooLargeForEntry(ctx context.Context, x *transition) bool {
	c := x.command
	if len(c.JobsToCancel)+len(c.MessagesToRuns) <= maxCancelsPerEntry {
		return false
	}
	size := 0
	for i := 0; i < len(c.JobsToCancel) && size <= maxCancelledBytesPerEntry; i++ {
		size += t.jobRowBytes(ctx, c.JobsToCancel[i])
	}
	for i := 0; i < len(c.MessagesToRuns) && size <= maxCancelledBytesPerEntry; i++ {
		size += t.runRowBytes(ctx, c.MessagesToRuns[i].Run)
	}
	return size > maxCancelledBytesPerEntry
}

// jobRowBytes returns the size of a job's row, or zero if the job cannot be read.
func (t *leaderTerm) jobRowBytes(ctx context.Context, id job.ID) int {
	if j, err := t.Machine.Job(ctx, id); err == nil {
		return j.Msgsize()
	}
	return 0
}

// runRowBytes returns the size of a run's row, or zero if the run cannot be read.
func (t *leaderTerm) runRowBytes(ctx context.Context, id job.ID) int {
	if r, err := t.Machine.WorkflowRun(ctx, id); err == nil {
		return r.Msgsize()
	}
	return 0
}

// maxSplitsPerShard limits how many transitions of one shard are committed in the background, and
// therefore the memory that they hold. Further such transitions are computed again after
// splitRetryDelay, as are those that could not be committed.
const (
	maxSplitsPerShard = 2
	splitRetryDelay   = time.Second
)

// commitInBackground commits a transition that stops too many jobs and child runs for one log entry.
// That takes many proposals, so it happens in a new goroutine while the shard advances other runs.
func (t *leaderTerm) commitInBackground(ctx context.Context, s *runShard, x *transition) {
	namespace, id := x.runBefore.Namespace, x.runBefore.ID
	if !s.startSplitting(id) {
		time.AfterFunc(splitRetryDelay, func() { s.enqueue(namespace, id) })
		return
	}
	s.splitWorkers.Go(func() {
		if !t.proposeCancelsInChunks(ctx, x) || !t.commitTransitions(ctx, s, []*transition{x}) {
			ctxutil.Sleep(ctx, splitRetryDelay)
		}
		s.finishSplitting(id)
		s.enqueue(namespace, id) // the shard has skipped any messages that arrived in the meantime
	})
}

// startSplitting adds a run to splittingRuns. It returns false if that set is full.
func (s *runShard) startSplitting(id job.ID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.splittingRuns) >= maxSplitsPerShard {
		return false
	}
	s.splittingRuns[id] = struct{}{}
	return true
}

func (s *runShard) finishSplitting(id job.ID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.splittingRuns, id)
}

func (s *runShard) isSplitting(id job.ID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, is := s.splittingRuns[id]
	return is
}

// proposeCancelsInChunks splits a transition that stops too many jobs and child runs for one log
// entry. It removes the cancellations from the transition and proposes them first, in small
// entries. It returns false if a proposal fails or the log is overloaded.
//
// The leader may change after the cancellations are committed but before the transition is. This is
// harmless. The message that caused the transition is still in the run's inbox, ahead of the
// results of the cancellations. The new leader therefore processes that message first.
func (t *leaderTerm) proposeCancelsInChunks(ctx context.Context, x *transition) bool {
	c := x.command
	var chunks [][]command.Item
	chunkBytes := 0
	add := func(c command.Command, rowBytes int) {
		if n := len(chunks); n == 0 || len(chunks[n-1]) >= maxCancelsPerEntry && chunkBytes+rowBytes > maxBatchBytes {
			chunks, chunkBytes = append(chunks, nil), 0
		}
		last := &chunks[len(chunks)-1]
		*last = append(*last, command.Item{Namespace: x.runBefore.Namespace, Command: c})
		chunkBytes += max(rowBytes, maxBatchBytes/maxRunsPerBatch) // the minimum limits the number of items
	}
	for _, id := range c.JobsToCancel {
		add(&command.Cancel{Job: id, Reason: fmt.Sprintf("run %d is stopping", c.Run)}, t.jobRowBytes(ctx, id))
	}
	c.JobsToCancel = nil
	c.MessagesToRuns = slices.DeleteFunc(c.MessagesToRuns, func(s command.MessageToRun) bool {
		// Move a message out of the transition and propose it early only if it is safe to send
		// twice. Messages of the other kinds stay in the transition.
		repeatable := slices.Contains([]model.RunMessageKind{model.RunCancel, model.RunDrain, model.RunPause, model.RunResume}, s.Message.Kind)
		if repeatable {
			add(&command.SendRunMessage{Run: s.Run, Message: s.Message}, t.runRowBytes(ctx, s.Run))
		}
		return repeatable
	})
	for _, chunk := range chunks {
		for part := range slices.Chunk(chunk, maxRunsPerBatch) {
			results, err := t.Propose(ctx, part...)
			// Give up only if the proposal failed or the log is overloaded. Ignore any other rejection,
			// because it means that the job or child run has already ended.
			if err != nil || slices.ContainsFunc(results, func(r command.Result) bool { return r.Err != nil && r.Err.Kind == job.Overloaded }) {
				return false
			}
		}
	}
	return true
}
