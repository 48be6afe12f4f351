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

// replaceOutputsWithInboxRefs makes cmd smaller. An output in cmd may be identical to the
// payload of an inbox message that cmd consumes. That payload is already stored, so the output is
// replaced with a reference to the message.
func replaceOutputsWithInboxRefs(cmd *command.AdvanceRun, inbox []model.RunMessage) {
	// An output that shares a payload's bytes is recognized by the address of its first byte.
	indexByPayload := make(map[*byte]int)
	for i := range inbox[:cmd.Transition.ConsumedMessageCount] {
		if p := inbox[i].Payload; len(p) > 0 {
			indexByPayload[&p[0]] = i
		}
	}

	refer := func(output *job.JSON, ref command.InboxOutputRef) {
		if len(*output) == 0 {
			return
		}
		if i, ok := indexByPayload[&(*output)[0]]; ok && len(*output) == len(inbox[i].Payload) {
			ref.InboxIndex = i
			*output = nil
			cmd.OutputRefs = append(cmd.OutputRefs, ref)
		}
	}

	for i := range cmd.Transition.ChangedSteps {
		refer(&cmd.Transition.ChangedSteps[i].Output, command.InboxOutputRef{TargetIndex: i})
	}
	for i := range cmd.Transition.ChangedItems {
		refer(&cmd.Transition.ChangedItems[i].Output, command.InboxOutputRef{TargetIndex: i, TargetIsItem: true})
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
	return level == disk.OK || (level == disk.Low && x.command.Msgsize() <= maxLowDiskTransitionBytes)
}

// logAccepts reports whether the Raft log would accept x at the given disk level.
func logAccepts(x *transition, level disk.SpaceLevel) bool {
	return level != disk.Full || command.AllowedOnFullDisk(x.command)
}

// planMinimalStop is called if a run's transition does not fit onto the disk. A run that is stopping still makes a
// transition, which starts nothing. It records the results in the inbox, which a rollback or retry needs, but refers
// to the messages instead of copying them.
func (t *leaderTerm) planMinimalStop(env *runEnv, def *workflow.Definition, run *model.Run) *transition {
	if isStoppingOrCancelled(env.run) && !env.isInline() {
		if x := t.advance(env, def, run, 0); x.outcome == ready {
			replaceOutputsWithInboxRefs(x.command, run.Inbox)
			if logAccepts(x, env.diskLevel) {
				return x
			}
		}
	}
	return &transition{outcome: awaitsDisk}
}
