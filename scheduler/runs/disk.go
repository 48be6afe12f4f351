package runs

import (
	"context"
	"errors"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/ctxutil"
	"github.com/orrery-io/orrery/internal/disk"
	"github.com/orrery-io/orrery/internal/workflow"
)

const (
	// lowDiskBytes is the largest transition that is proposed while disk space is low.
	lowDiskBytes = 32 << 10
	// A transition that stops a run stores no new data if it needs at most stopBytes, plus
	// stopBytesPerRow for each step, item, job or run that it changes.
	stopBytes       = 8 << 10
	stopBytesPerRow = 1 << 10
)

// waitsForDisk reports whether x must wait until the cluster has disk space again. Large
// transitions wait at the low level and all others at the critical level, because one run can
// write any amount of data. Transitions that stop a run and store no new data wait only
// at the full level, and only if the log would reject them.
func waitsForDisk(x *transition, level disk.Level) bool {
	c := x.command
	if level == disk.Full && !command.AllowedWhenFull(c, command.Origin{Service: true}) {
		return true
	}
	if level == disk.OK || level == disk.Low && c.Msgsize() <= lowDiskBytes || x.aborts || x.minimal {
		return false
	}
	rows := len(c.Change.Steps) + len(c.Change.Items) + len(c.StopJobs) + len(c.StopRuns)
	return !isStopping(x.run) || len(c.Jobs)+len(c.Runs) > 0 || c.Msgsize() > stopBytes+rows*stopBytesPerRow
}

// isStopping reports whether r is stopping or has a cancellation in its inbox. Compensation and finally
// steps cannot be cancelled.
func isStopping(r *job.Run) bool {
	return r.State == job.RunStopping || r.State != job.RunCompensating && r.State != job.RunFinishing && r.HasMessage(job.RunCancel)
}

// minimalStop replaces full, a transition of a stopping run that would wait for disk space, with
// one that never waits. It starts no new steps or items, and it records the results in the inbox
// by reference, because compensation and retries need them.
func (t *term) minimalStop(ctx context.Context, d *workflow.Definition, w *runEnv, full *transition) (*transition, error) {
	x, err := t.computeTransition(ctx, d, w, 0)
	if _, ok := errors.AsType[*overBudget](err); ok {
		return nil, errTooLarge
	}
	if err != nil {
		return nil, err
	}
	if x == nil {
		return full, nil
	}
	x.minimal = true
	return x, nil
}

// referToInbox replaces each output in c that is the payload of a consumed message with a reference
// to that message.
func referToInbox(c *command.AdvanceRun, inbox []job.RunMessage) {
	messages := make(map[*byte]int) // a transition passes payloads on without copying them
	for i := range inbox[:c.Change.Consumed] {
		if p := inbox[i].Payload; len(p) > 0 {
			messages[&p[0]] = i
		}
	}
	refer := func(output *job.JSON, ref command.InboxOutput) {
		if len(*output) == 0 {
			return
		}
		if i, ok := messages[&(*output)[0]]; ok && len(*output) == len(inbox[i].Payload) {
			ref.Message, *output = i, nil
			c.Outputs = append(c.Outputs, ref)
		}
	}
	for i := range c.Change.Steps {
		refer(&c.Change.Steps[i].Output, command.InboxOutput{Index: i})
	}
	for i := range c.Change.Items {
		refer(&c.Change.Items[i].Output, command.InboxOutput{Index: i, Item: true})
	}
}

// park sets a run aside until the disk level is better than level, or the run receives a message.
// Polling such runs instead would keep a shard too busy to process a cancellation.
func (s *shard) park(id job.ID, level disk.Level) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.parked[level] == nil {
		s.parked[level] = make(map[job.ID]struct{})
	}
	s.parked[level][id] = struct{}{}
}

// resumeParked queues parked runs again when disk space returns, until ctx ends.
func (t *term) resumeParked(ctx context.Context, _ uint64) error {
	for ctxutil.Sleep(ctx, time.Second) {
		for level := t.DiskLevel() + 1; level <= disk.Full; level++ {
			for _, s := range t.shards {
				s.mu.Lock()
				parked := s.parked[level]
				s.parked[level] = nil
				s.mu.Unlock()
				for id := range parked {
					t.enqueue(id)
				}
			}
		}
	}
	return nil
}
