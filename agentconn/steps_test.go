package agentconn

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/overload/memory"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// Requests are small, so many are admitted before the first of their large pages fills the memory.
func TestPagesThatDoNotFitAreDropped(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, _ := newDetachedSession(wire.Msgpack)
		s.hub.cfg.Memory, s.welcomeSent = memory.NewSemaphore(job.MaxStepResultBytes), true
		s.attempts.states = map[attemptKey]attemptState{{1, 1}: attemptRunning}
		built := make(chan struct{})
		s.authorization.ServeStep = func(context.Context, *wire.Step) *wire.StepAck {
			<-built
			return &wire.StepAck{Page: &wire.StepPage{Outcomes: []wire.CompletedStep{{Result: make(job.JSON, job.MaxStepResultBytes)}}}}
		}
		for _, name := range []string{"a", "b"} {
			s.serveStep(t.Context(), &wire.Step{Job: 1, Fence: 1, Name: name, Read: &wire.StepRead{}})
		}
		close(built)
		if synctest.Wait(); len(s.queuedPayloads) != 1 {
			t.Fatalf("%d pages are queued, want 1", len(s.queuedPayloads))
		}
		s.takeSendQueue()
		s.takeSendQueue()
		if synctest.Wait(); len(s.queuedPayloads) != 0 {
			t.Error("the second page was kept in memory without a charge")
		}
	})
}

// The leader revokes false claims only in the assigned list. An agent must not be able to hide a claim in the
// outbox, and then read the steps of another agent's job.
func TestUncheckedClaimGivesNoAccess(t *testing.T) {
	t.Parallel()
	claim := []wire.AssignedAttempt{{Job: 1, Fence: 1}}
	hello := wire.Message{Hello: &wire.Hello{AssignedAttempts: claim}}
	for name, msgs := range map[string][]wire.Message{
		"hello":     {{Hello: &wire.Hello{AssignedAttempts: claim, UnackedResults: claim}}},
		"heartbeat": {hello, {Heartbeat: &wire.Heartbeat{UnackedResults: claim}}},
		"result":    {hello, {Result: &wire.Result{Job: 1, Fence: 1}}},
	} {
		s, _ := newDetachedSession(wire.Msgpack)
		s.welcomeSent = false
		s.trackAttempts(msgs)
		s.attempts.untrack(s.snapshotAttempts().queuedOrRunningAttempts...)
		s.welcomeSent = true
		if _, assigned := s.assignedAttemptMask(attemptKey{1, 1}); assigned {
			t.Errorf("%s: the claim was accepted", name)
		}
	}
}
