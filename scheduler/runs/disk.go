package runs

import (
	"context"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/overload/disk"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/workflow"
)

const (
	// maxLowDiskTransitionBytes is the largest transition that is proposed while disk space is low.
	maxLowDiskTransitionBytes = 32 << 10
)

// isStoppingOrCancelled reports whether r is stopping or has a cancellation in its inbox. It
// ignores the inbox while r is executing compensation or "finally" steps, because those steps
// cannot be cancelled.
func isStoppingOrCancelled(r *model.Run) bool {
	return r.State == job.RunStopping || !r.Phase.IsCleanup() && r.HasMessage(model.RunCancel)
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
			ref.InboxIndex = i
			*output = nil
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

// resumeParkedLoop queues the runs that wait for disk space when the level improves, until ctx is done. Polling
// the runs themselves would keep the shards too busy to process a cancellation.
func (t *leaderTerm) resumeParkedLoop(ctx context.Context, _ uint64) error {
	for ctxutil.Tick(ctx, time.Second) {
		level := t.DiskLevel()
		for key, parkedAt := range t.parkedRuns.Range {
			if run := key.(job.ID); level < parkedAt.(disk.SpaceLevel) {
				t.parkedRuns.Delete(run)
				t.enqueue(run)
			}
		}
	}
	return nil
}

// fitsOnDisk reports whether x may be proposed at the given disk level. A single run can write any amount of data,
// so large transitions wait at disk.Low, and all do at disk.Full. See planMinimalStop for the exception.
func fitsOnDisk(x *transition, level disk.SpaceLevel) bool {
	return level == disk.OK || level == disk.Low && x.command.Msgsize() <= maxLowDiskTransitionBytes
}

// logAccepts reports whether the Raft log would accept x at the given disk level.
func logAccepts(x *transition, level disk.SpaceLevel) bool {
	return level != disk.Full || command.AllowedOnFullDisk(x.command)
}

// planMinimalStop is called if a run's transition does not fit onto the disk. A run that is stopping still makes a
// transition, which starts nothing. It records the results in the inbox, which a rollback or retry needs, but refers
// to the messages instead of copying them.
func (t *leaderTerm) planMinimalStop(e *runEnv, d *workflow.Definition, r *model.Run) *transition {
	if isStoppingOrCancelled(e.run) && !e.isInline() {
		if x := t.advance(e, d, r, 0); x.outcome == ready {
			replaceOutputsWithInboxRefs(x.command, r.Inbox)
			if logAccepts(x, e.diskLevel) {
				return x
			}
		}
	}
	return &transition{outcome: awaitsDisk}
}
