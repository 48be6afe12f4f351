package agentconn

import (
	"context"
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/overload/memory"
	"github.com/orrery-io/orrery/internal/text/jsonscan"
	"github.com/orrery-io/orrery/internal/wire"
)

// The agent's node serves the steps that create children or read outcomes, because admission and
// queries must not run in the leader's scheduler. A request that cannot be served now is dropped, and the
// agent resends it.
const (
	stepRequestTimeout = 30 * time.Second
	// stepRequestBytes is the memory charge for a request's goroutine. The decoded children of a page are
	// about childExpansion times as large as their JSON.
	stepRequestBytes = memory.FreeBytes + 1
	childExpansion   = 8
)

const maxDigestBytes = 64

type stepKey struct {
	attemptKey
	name   string
	isRead bool
}

func isServedByNode(m *wire.Step) bool { return m != nil && (m.Read != nil || m.Children != nil) }

// serveStep answers m in the background, unless an earlier request for the same step is in progress.
func (s *session) serveStep(ctx context.Context, m *wire.Step) {
	key := stepKey{attemptKey{m.Job, m.Fence}, m.Name, m.Read != nil}
	if _, held := s.heldAttemptMask(key.attemptKey); !held || s.authorization.ServeStep == nil {
		return
	}
	size, charge := stepRequestBytes, s.hub.cfg.Memory.NewCharge()
	if m.Children != nil {
		size += childExpansion * len(m.Children.Jobs)
	}
	if !charge.Grow(memory.Output, int64(size)) {
		return
	}
	if _, busy := s.stepsInProgress.LoadOrStore(key, nil); busy {
		charge.Release()
		return
	}
	s.hub.readLoopWG.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, stepRequestTimeout)
		ack := s.authorization.ServeStep(ctx, m)
		cancel() // sendPayload must not wait for memory, because the response would be held without a charge
		s.stepsInProgress.Delete(key)
		charge.Release()
		if ack != nil {
			_ = s.sendPayload(ctx, wire.Message{StepAck: ack})
		}
	})
}

// describeChildrenError normalizes a page of children and describes its problem, or returns "".
func describeChildrenError(c *wire.StepChildren) string {
	c.TimeoutMillis = min(max(c.TimeoutMillis, 0), int64(job.MaxDuration))
	switch c.Kind {
	case job.StepMap:
	case job.StepRace:
		c.Digest = ""
		if c.Count == 0 {
			return "a race needs at least one child"
		}
	case job.StepInvoke, job.StepDetach:
		c.Count, c.Digest = 1, ""
	default:
		return "step.children.kind must be invoke, map, race or detach"
	}
	switch {
	case c.Count > job.MaxChildren:
		return fmt.Sprintf("%d children exceed the children limit of %d; give each child a chunk of the items", c.Count, job.MaxChildren)
	case c.Offset < 0 || c.Offset > c.Count:
		return "step.children.offset must be between 0 and count"
	case len(c.Digest) > maxDigestBytes || !utf8.ValidString(c.Digest):
		return fmt.Sprintf("step.children.digest must be a string of at most %d bytes", maxDigestBytes)
	case len(c.Jobs) > 0 && (!c.Jobs.Valid() || jsonscan.Trim(c.Jobs)[0] != '['):
		return "step.children.jobs must be a JSON array"
	}
	return ""
}
