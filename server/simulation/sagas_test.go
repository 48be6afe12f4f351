package simulation

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/task"
)

// sagaOrder is the payload of a job that charges, reserves, waits and ships in a saga block.
type sagaOrder struct {
	Declined bool          `json:"declined"` // the step ship fails
	Slow     bool          `json:"slow"`     // the first call of that step ships, but returns an error
	Wait     time.Duration `json:"wait"`
}

// ledgerEntry is an effect of an order, and the payload of the compensation that has that effect.
type ledgerEntry struct {
	Order  job.ID `json:"order"`
	Effect string `json:"effect"`
}

var undoTask = task.Definition[ledgerEntry, bool]{Type: "undo", MaxAttempts: 20}

// shop keeps a ledger of effects outside the cluster. Like a real service, it ignores a repeated request.
type shop struct {
	mu      sync.Mutex
	effects map[job.ID][]string
}

// record has its effect immediately, and then leaves time for a fault before it returns.
func (s *shop) record(entry ledgerEntry) (bool, error) {
	s.mu.Lock()
	if !slices.Contains(s.effects[entry.Order], entry.Effect) {
		s.effects[entry.Order] = append(s.effects[entry.Order], entry.Effect)
	}
	s.mu.Unlock()
	time.Sleep(500 * time.Millisecond)
	return true, nil
}

func (s *shop) ledger(order job.ID) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Join(s.effects[order], " ")
}

func (s *shop) handle(a *agent.Agent) {
	agent.Handle(a, undoTask, func(_ context.Context, j *agent.Job[ledgerEntry]) (bool, error) { return s.record(j.Args) })
	agent.Handle(a, "order", func(ctx context.Context, j *agent.Job[sagaOrder]) (bool, error) {
		return true, agent.Saga(ctx, "order", func(ctx context.Context) error { return s.order(ctx, j) })
	})
}

func (s *shop) order(ctx context.Context, j *agent.Job[sagaOrder]) error {
	step := func(effect string, options ...agent.RetryOption) error {
		_, err := agent.Step(ctx, effect, func(context.Context) (bool, error) {
			switch {
			case effect != "ship":
			case j.Args.Declined:
				return false, agent.Permanent(errPlanned)
			case j.Args.Slow && !strings.Contains(s.ledger(j.ID), effect):
				_, _ = s.record(ledgerEntry{j.ID, effect})
				return false, errPlanned
			}
			return s.record(ledgerEntry{j.ID, effect})
		}, options...)
		return err
	}
	undo := func(effect string) agent.RetryOption {
		return agent.Compensate(func(bool) task.Child[bool] { return undoTask.With(ledgerEntry{j.ID, effect}) })
	}

	if err := step("charge", undo("refund")); err != nil {
		return err
	}
	if err := step("reserve", undo("release"), agent.Always()); err != nil {
		return err
	}
	if err := agent.Sleep(ctx, "packing", j.Args.Wait); err != nil {
		return err
	}
	return step("ship", agent.MaxAttempts(1))
}

// settledLedgers lists the ledgers that an order may leave, by its final state. A cancellation during the last step
// undoes nothing, and the reservation is released even if its step was lost before its effect.
var settledLedgers = map[job.State][]string{
	job.Completed: {"charge reserve ship"},
	job.Failed:    {"charge reserve release refund"},
	job.Cancelled: {"", "charge refund", "charge release refund", "charge reserve release refund", "charge reserve ship"},
}

// TestSagasMatchLedger runs orders while they are cancelled, leaders crash and agents restart.
func TestSagasMatchLedger(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testenv.NormalOrLong(2, 20)) {
		synctest.Test(t, func(t *testing.T) {
			e, r := newEpisode(t, seed), rand.New(rand.NewPCG(seed, 3))
			s := &shop{effects: map[job.ID][]string{}}
			e.addHandlers = s.handle
			e.startCluster(3)
			defer e.stop()

			for range 12 {
				e.startAgent(mainAgent)
				e.startAgent(jsonAgent)
				for range 3 {
					order := sagaOrder{Declined: r.IntN(3) == 0, Slow: r.IntN(4) == 0, Wait: pickOne(r, 0, 3*time.Second)}
					body := encodeJSON(jsonObject{"type": "order", "payload": order, "max_attempts": 20})
					e.execute(operation{MethodOrAction: http.MethodPost, Path: "/v1/jobs", Body: body})
				}
				time.Sleep(time.Duration(r.IntN(900)) * time.Millisecond)
				for _, j := range listAll[*job.Job](e, "", "/v1/jobs?type=order&state=scheduled,pending,dispatched,running", "jobs") {
					if r.IntN(4) == 0 {
						e.execute(operation{MethodOrAction: http.MethodPost, Path: fmt.Sprintf("/v1/jobs/%d/cancel", j.ID), Async: true})
					}
				}
				time.Sleep(time.Duration(r.IntN(6)) * commitLatency)
				e.execute(operation{MethodOrAction: pickOne(r, doCrash, doTransfer, doKillAgent, doDisconnect), Agent: pickOne(r, mainAgent, jsonAgent)})
				time.Sleep(time.Duration(r.IntN(1500)) * time.Millisecond)
				e.heal()
			}

			e.startAgent(mainAgent)
			e.startAgent(jsonAgent)
			outcomes := map[string]int{}
			for _, j := range listAll[*job.Job](e, "", "/v1/jobs?type=order&limit=500", "jobs") {
				j = s.settle(e, j.ID, outcomes)
				ledger := s.ledger(j.ID)
				outcomes[j.State.String()+": "+ledger]++
				if j.OwesRollback() || !slices.Contains(settledLedgers[j.State], ledger) {
					t.Errorf("seed %d: job %d is %s with the error %+v, and its ledger is %q", seed, j.ID, j.State, j.Error, ledger)
				}
				if err := checkOutcome(j, ledger); err != nil {
					t.Errorf("seed %d: job %d: %v", seed, j.ID, err)
				}
			}
			t.Logf("seed %d: %v", seed, outcomes)
			e.checkConvergence()
			e.checkState()
		})
	}
}

// checkOutcome checks that the ending of an order names each effect in its ledger, and claims no other.
func checkOutcome(j *job.Job, ledger string) error {
	outcome := cmp.Or(j.Steps.SagaState().Outcome, &job.SagaOutcome{})
	effects := strings.Fields(ledger)
	for step, undo := range map[string]string{"charge": "refund", "reserve": "release", "ship": ""} {
		isUndone := slices.Contains(effects, undo)
		stands := slices.Contains(effects, step) && !isUndone
		isListedRight := slices.Contains(outcome.Undone, step) == isUndone && slices.Contains(outcome.Standing, step) == stands
		if !isListedRight && !slices.Contains(outcome.Unknown, step) {
			return fmt.Errorf("the outcome %+v misreports %s, and the ledger is %q", outcome, step, ledger)
		}
	}
	return nil
}

// settle waits for an order, and acts as its operator. It continues an undecided saga, and rolls it back if it is
// still undecided then, which only a declined shipment that was once interrupted can cause.
func (s *shop) settle(e *episode, id job.ID, outcomes map[string]int) *job.Job {
	wait := func() (j *job.Job) {
		for try := 0; try < 10 && (j == nil || !j.State.Terminal()); try++ {
			j = new(job.Job)
			e.get("", fmt.Sprint("/v1/jobs/", id, "?wait=1m"), j)
		}
		return j
	}

	for _, action := range []string{"retry", "rollback"} {
		j := wait()
		if !j.OwesRollback() {
			return j
		}

		outcomes["needed a "+action]++
		ledger, owed := s.ledger(id), strings.Join(j.Steps.SagaState().Owed(), ", ")
		hasUndone := strings.Contains(ledger, "release") || strings.Contains(ledger, "refund")
		if j.Error.Kind != job.SagaUndecidedKind || hasUndone || !strings.Contains(j.Error.Message, owed) {
			e.failf("job %d has the error %+v and owes %q, and its ledger is %q", id, j.Error, owed, ledger)
		}
		e.execute(operation{MethodOrAction: http.MethodPost, Path: fmt.Sprintf("/v1/jobs/%d/%s", id, action)})
	}
	return wait()
}
