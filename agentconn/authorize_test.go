package agentconn

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// An agent can list any attempt in its hello, and can send messages before the leader has revoked
// those attempts.
func TestNoMessageReachesAnotherAgentsOutputOrLog(t *testing.T) {
	messages := append(messagesOfEveryKind(), wire.Message{Chunk: &wire.Chunk{Job: 1, Fence: 2, Bytes: []byte("forged")}})
	for _, m := range messages {
		if m.Result != nil {
			m.Result.Outcome = "completed"
		}
		s, _ := newDetachedSession(wire.Msgpack)
		reader, subscriber := s.hub.NewOutputReader(OutputOptions{Job: 1, Fence: 2}), s.hub.SubscribeLog(job.ID(1))
		s.welcomeSent, s.agentKey = false, "other"
		s.trackAttempts([]wire.Message{{Hello: &wire.Hello{AssignedAttempts: []wire.AssignedAttempt{{Job: 1, Fence: 2}}}}})
		s.handleMessages(t.Context(), []wire.Message{m})
		if o := reader.output; len(o.chunks) > 0 || o.attemptEnded || len(subscriber.C) > 0 {
			t.Errorf("a %s message reached the output or log of an attempt that the agent only claimed", m.Kind())
		}
	}
}
