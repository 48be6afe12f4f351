package scheduler

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

func TestExplain(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		wantExplanation := func(id job.ID, want ...string) {
			t.Helper()
			reasons, err := h.scheduler.Explain(h.t.Context(), id)
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, r := range reasons {
				got = append(got, string(r.Kind)+": "+r.Text)
			}
			if !slices.Equal(got, want) {
				t.Errorf("got\n\t%s\nwant\n\t%s", strings.Join(got, "\n\t"), strings.Join(want, "\n\t"))
			}
		}
		id := h.submitJob(model.Spec{})
		wantExplanation(id, "no_agent: no agent is connected")

		a := h.connectAgent("x", 1)
		d := a.acceptOnlyDispatch()
		wantExplanation(id) // already dispatched
		wantExplanation(h.submitJob(model.Spec{Type: "walk"}), "no_agent: no connected agent handles jobs of type walk")
		wantExplanation(h.submitJob(model.Spec{Type: "exec"}), "no_agent: no connected agent handles jobs of type exec; start an agent, or orrery dev, with --exec")
		wantExplanation(h.submitJob(model.Spec{Type: "http"}), "no_agent: no connected agent handles jobs of type http; start an agent with --http-requests")
		wantExplanation(h.submitJob(model.Spec{Type: "wrok"}), `no_agent: no connected agent handles jobs of type wrok; did you mean "work"?`)
		wantExplanation(h.submitJob(model.Spec{Queue: "mail"}), "no_agent: connected agents handle job type work, but none of them serves queue mail")

		id = h.submitJob(model.Spec{})
		wantExplanation(id, "agent_busy: agent x is busy: it has 1 job and 1 slot")

		h.propose(t.Context(), command.Item{Actor: "ci", Command: &command.PauseQueue{Queue: "default", Paused: true, Reason: "moving"}})
		h.advanceClock(time.Second)
		since := h.getQueue("default").PausedAt.String()
		wantExplanation(id, "queue_paused: queue default has been paused since "+since+" by ci: moving", "agent_busy: agent x is busy: it has 1 job and 1 slot")
		a.completeAttempt(d)
		wantExplanation(id, "queue_paused: queue default has been paused since "+since+" by ci: moving")

		h.mustApply(&command.PauseQueue{Queue: "default"})
		d = a.takeDispatches()[0]
		a.sendMessages(wire.Message{Reject: &wire.Reject{Job: d.Job, Fence: d.Fence, Reason: "no disk"}})
		wantExplanation(id, "agent_rejected: agent x did not accept the job: no disk; the job can be offered to this agent again in 1s")

		a.sendMessages(wire.Message{Drain: &wire.Drain{}})
		wantExplanation(id, "agent_draining: agent x is draining and does not accept new jobs")

		h.stopTerm()
		if _, err := h.scheduler.Explain(h.t.Context(), id); !errors.Is(err, job.ErrNotLeader) {
			t.Errorf("without a leader: got %v, want ErrNotLeader", err)
		}
	})
}

func (h *harness) getQueue(name string) model.Queue {
	h.t.Helper()
	q, err := h.machine.Queue(model.Key(name))
	if err != nil {
		h.t.Fatal(err)
	}
	return q.Queue
}

// slowFeedMachine delivers the event feed late.
type slowFeedMachine struct{ stateMachine }

func (m slowFeedMachine) Subscribe(after job.EventID) feedSubscription {
	return slowSubscription{m.stateMachine.Subscribe(after)}
}

type slowSubscription struct{ feedSubscription }

func (s slowSubscription) Next(ctx context.Context) ([]model.Event, error) {
	defer time.Sleep(100 * time.Millisecond)
	return s.feedSubscription.Next(ctx)
}

func TestExplainSeesEarlierWrites(t *testing.T) {
	t.Parallel()
	runWithWrappedMachine(t, Config{}, func(m stateMachine) stateMachine { return slowFeedMachine{m} }, func(h *harness) {
		h.connectAgent("a", 1)
		h.advanceClock(time.Second)
		h.mustApply(&command.PauseQueue{Queue: "default", Paused: true})
		reasons, err := h.scheduler.Explain(h.t.Context(), h.submitJob(model.Spec{}))
		if err != nil || len(reasons) != 1 || reasons[0].Kind != api.ReasonQueuePaused {
			t.Errorf("got %v, %v; want the pause as the only reason", reasons, err)
		}
	})
}

func TestDryRunSeesEarlierWrites(t *testing.T) {
	t.Parallel()
	runWithWrappedMachine(t, Config{}, func(m stateMachine) stateMachine { return slowFeedMachine{m} }, func(h *harness) {
		h.connectAgent("a", 1)
		h.advanceClock(time.Second)
		h.mustApply(&command.PauseQueue{Queue: "default", Paused: true})
		got, err := h.scheduler.DryRun(h.t.Context(), "", new(specWithTestDefaults(model.Spec{})))
		if err != nil || len(got.Reasons) != 1 || got.Reasons[0].Kind != api.ReasonQueuePaused {
			t.Errorf("got %+v, %v; want the pause as the only reason", got, err)
		}
	})
}
