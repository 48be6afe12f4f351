package scheduler

import (
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// A result counts toward the backlog from the time it arrives until it is committed. While the
// backlog is large, nodes apply backpressure to their agents.

// ResultBacklogBytes returns the size of the results that are waiting to be committed. It returns 0
// if this node is not the leader.
func (s *Scheduler) ResultBacklogBytes() int64 {
	if t := s.activeTerm.Load(); t != nil {
		return t.resultBacklogBytes.Load()
	}
	return 0
}

// wireResultBytes returns the size of the parts of a result that can be large.
func wireResultBytes(res *wire.Result) int64 {
	n := len(res.Result) + len(res.ResultBytes)
	if res.Error != nil {
		n += len(res.Error.Message) + len(res.Error.Stack)
	}
	return int64(n)
}

// finishCommandBytes is like wireResultBytes, but measures the FinishAttempt command that records a
// result.
func finishCommandBytes(fin *command.FinishAttempt) int64 {
	n := len(fin.Result) + len(fin.ResultBytes)
	if fin.Error != nil {
		n += len(fin.Error.Message) + len(fin.Error.Stack)
	}
	return int64(n)
}

// envelopeResultBytes returns the sum of wireResultBytes over all results in env.
func envelopeResultBytes(env *wire.Envelope) (n int64) {
	for i := range env.Messages {
		if res := env.Messages[i].Result; res != nil {
			n += wireResultBytes(res)
		}
	}
	return n
}
