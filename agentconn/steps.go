package agentconn

import (
	"context"
	"time"

	"github.com/orrery-io/orrery/internal/overload/memory"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// The agent's node serves all requests about steps except the end of a function, because admission and
// queries must not run in the leader's scheduler. A request that cannot be served now is dropped, and the
// agent resends it.
const (
	stepRequestTimeout = 30 * time.Second
	// stepRequestBytes is the memory charge for a request's goroutine. The decoded children of a page are
	// about childExpansion times as large as their JSON.
	stepRequestBytes = memory.FreeBytes + 1
	childExpansion   = 8
)

type stepKey struct {
	attemptKey
	name   string
	isRead bool
	isSaga bool
}

func isServedByNode(step *wire.Step) bool {
	return step != nil && step.Error == nil && step.Result == nil
}

// serveStep answers step in the background, unless an earlier request for the same step is in progress.
func (s *session) serveStep(ctx context.Context, step *wire.Step) {
	key := stepKey{attemptKey: attemptKey{step.Job, step.Fence}, name: step.Name, isRead: step.Read != nil, isSaga: step.Saga != nil}
	if _, assigned := s.assignedAttemptMask(key.attemptKey); !assigned || s.authorization.ServeStep == nil {
		return
	}

	size := stepRequestBytes
	if step.Children != nil {
		size += childExpansion * len(step.Children.Jobs)
	}
	if step.Continue != nil {
		size += childExpansion * (len(step.Continue.Payload) + len(step.Continue.PayloadBytes))
	}
	if step.Saga != nil {
		size += childExpansion * len(step.Saga.Job)
	}
	if step.Poll != nil {
		size += step.Poll.Msgsize()
	}

	charge := s.hub.cfg.Memory.NewCharge()
	if !charge.Grow(memory.Output, int64(size)) {
		return
	}
	if _, busy := s.stepsInProgress.LoadOrStore(key, nil); busy {
		charge.Release()
		return
	}

	s.hub.readLoopWG.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, stepRequestTimeout)
		ack := s.authorization.ServeStep(ctx, step)
		cancel() // sendPayload must not wait for memory, because the response would be held without a charge
		s.stepsInProgress.Delete(key)
		charge.Release()
		if ack != nil {
			_ = s.sendPayload(ctx, wire.Message{StepAck: ack})
		}
	})
}
