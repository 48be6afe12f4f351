package runs

import (
	"context"
	"errors"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/ctxutil"
	"github.com/orrery-io/orrery/internal/disk"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
)

const (
	// maxLowDiskTransitionBytes is the largest transition that is proposed while disk space is low.
	maxLowDiskTransitionBytes = 32 << 10
)

// mustWaitForDisk reports whether the transition t must wait for disk space. Waiting is necessary
// because a single workflow run can write any amount of data. The result depends on the disk level:
//   - At disk.Low, only large transitions wait.
//   - At disk.Full, small transitions wait too.
//
// A transition that stops a run and stores no new data normally does not wait. It waits only if the
// disk is full and the Raft log would reject its command.
func mustWaitForDisk(t *transition, level disk.SpaceLevel) bool {
	c := t.command
	if level == disk.Full && !command.AllowedOnFullDisk(c) {
		return true
	}
	if level == disk.OK || level == disk.Low && c.Msgsize() <= maxLowDiskTransitionBytes || t.isAbort || t.isMinimalStop {
		return false
	}
	return !isStoppingOrCancelled(t.runBefore) || !command.AllowedOnFullDisk(c)
}

// isStoppingOrCancelled reports whether r is stopping or has a cancellation in its inbox. It
// ignores the inbox while r is executing compensation or "finally" steps, because those steps
// cannot be cancelled.
func isStoppingOrCancelled(r *model.Run) bool {
	return r.State == job.RunStopping || !r.Phase.IsCleanup() && r.HasMessage(model.RunCancel)
}

// minimalStopTransition returns a smaller transition for a run that is stopping. It is used when
// the full transition is too large to propose while disk space is low.
//
// The smaller transition starts no new steps or loop items. It must still record the step results
// that are in the inbox, because compensation and retries need those results. To save space, it
// refers to the inbox messages instead of copying the results.
func (t *leaderTerm) minimalStopTransition(ctx context.Context, d *workflow.Definition, e *runEnv, full *transition) (*transition, error) {
	x, err := t.computeWithStartLimit(ctx, d, e, 0)
	if _, ok := errors.AsType[*overBudgetError](err); ok {
		return nil, errTransitionTooLarge
	}
	if err != nil {
		return nil, err
	}
	if x == nil {
		return full, nil
	}
	x.isMinimalStop = true
	return x, nil
}

// replaceOutputsWithInboxRefs makes the command c smaller. An output in c may be identical to the
// payload of an inbox message that c consumes. That payload is already stored, so the output is
// replaced with a reference to the message.
func replaceOutputsWithInboxRefs(c *command.AdvanceRun, inbox []model.RunMessage) {
	messages := make(map[*byte]int) // maps the memory address of each payload to its inbox index, to recognize outputs that share a payload's bytes
	for i := range inbox[:c.Transition.ConsumedMessageCount] {
		if p := inbox[i].Payload; len(p) > 0 {
			messages[&p[0]] = i
		}
	}
	refer := func(output *job.JSON, ref command.InboxOutputRef) {
		if len(*output) == 0 {
			return
		}
		if i, ok := messages[&(*output)[0]]; ok && len(*output) == len(inbox[i].Payload) {
			ref.InboxIndex, *output = i, nil
			c.OutputRefs = append(c.OutputRefs, ref)
		}
	}
	for i := range c.Transition.ChangedSteps {
		refer(&c.Transition.ChangedSteps[i].Output, command.InboxOutputRef{TargetIndex: i})
	}
	for i := range c.Transition.ChangedItems {
		refer(&c.Transition.ChangedItems[i].Output, command.InboxOutputRef{TargetIndex: i, TargetIsItem: true})
	}
}

// parkForDisk sets aside a workflow run that is waiting for disk space. The run is queued again
// when it receives a message, or when the disk level improves on the given level.
//
// Parked runs are not polled. Polling many runs would keep the shard too busy to process a
// cancellation.
func (s *runShard) parkForDisk(r queuedRun, level disk.SpaceLevel) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.parkedRunsByDiskLevel[level] == nil {
		s.parkedRunsByDiskLevel[level] = make(map[queuedRun]struct{})
	}
	s.parkedRunsByDiskLevel[level][r] = struct{}{}
}

// resumeParkedLoop queues the parked workflow runs again when disk space becomes available. It
// returns when ctx is done.
func (t *leaderTerm) resumeParkedLoop(ctx context.Context, _ uint64) error {
	for ctxutil.Sleep(ctx, time.Second) {
		for level := t.DiskLevel() + 1; level <= disk.Full; level++ {
			for _, s := range t.shards {
				s.mu.Lock()
				parked := s.parkedRunsByDiskLevel[level]
				s.parkedRunsByDiskLevel[level] = nil
				s.mu.Unlock()
				for r := range parked {
					s.enqueue(r.namespace, r.id)
				}
			}
		}
	}
	return nil
}
