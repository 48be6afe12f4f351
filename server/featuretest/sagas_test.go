package featuretest_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/secret"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/sdk/go/task"
	"github.com/orrery-io/orrery/server/simtest"
)

// sagaShop runs orders that charge and reserve in a saga block, and then call ship.
type sagaShop struct {
	ship        func(context.Context, *agent.Job[any]) error
	undoSecrets []string

	mu      sync.Mutex
	effects []string
}

func awaitPacking(ctx context.Context, _ *agent.Job[any]) error {
	_, err := agent.WaitFor(ctx, "packing", "packed")
	return err
}

func (s *sagaShop) record(effect string) (string, error) {
	time.Sleep(5 * time.Second)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.effects = append(s.effects, effect)
	return effect, nil
}

func (s *sagaShop) handle(a *agent.Agent) {
	undo := func(effect string) task.Child[string] {
		return task.Child[string]{Name: "undo", Input: effect, Options: &api.Submission{Type: "undo", Secrets: s.undoSecrets}}
	}
	agent.Handle(a, "undo", func(_ context.Context, j *agent.Job[string]) (string, error) {
		_, err := s.record(strings.TrimSpace("undo " + j.Args + " " + j.Secret("key")))
		return "", err
	})
	agent.Handle(a, "order", func(ctx context.Context, j *agent.Job[any]) (bool, error) {
		return true, agent.Saga(ctx, "order", func(ctx context.Context) error {
			for _, name := range []string{"charge", "reserve"} {
				effect := func(context.Context) (string, error) { return s.record(name) }
				if _, err := agent.Step(ctx, name, effect, agent.Compensate(undo)); err != nil {
					return err
				}
			}
			return s.ship(ctx, j)
		})
	})
}

// wantEffects waits for the work in progress, and checks all effects so far.
func (s *sagaShop) wantEffects(t *testing.T, want string) {
	t.Helper()
	time.Sleep(time.Minute)
	s.mu.Lock()
	defer s.mu.Unlock()
	equal(t, strings.Join(s.effects, ", "), want)
}

func submitOrder(t *testing.T, c *client.Client) job.ID {
	t.Helper()
	return succeeds(c.Submit(t.Context(), api.Submission{Type: "order"}))(t).ID
}

func TestWatchReportsRollback(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		sim.Start(3)
		shop := &sagaShop{ship: awaitPacking}
		sim.StartAgent(agent.Config{}, shop.handle)
		id := submitOrder(t, sim.Client())
		shop.wantEffects(t, "charge, reserve")

		p := newWatchPage(t, sim, api.WatchTokenRequest{Job: id})
		p.request(http.MethodGet, sim.Followers()[0], http.StatusOK)
		succeeds(sim.Client().Jobs.Cancel(t.Context(), id, ""))(t)
		p.expect(
			`rollback {"undone":[],"remaining":2}`,
			`rollback {"undone":["reserve"],"remaining":1}`,
			`rollback {"undone":["reserve","charge"],"remaining":0}`,
			`end {"state":"cancelled"`,
		)
	})
}

func TestDeletionAfterForcedCancellationNamesOwedSteps(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		raw, c := newRawClient(t, sim, sim.Start(1)[0]), sim.Client()
		shop := &sagaShop{ship: awaitPacking}
		sim.StartAgent(agent.Config{}, shop.handle)
		id := submitOrder(t, c)
		shop.wantEffects(t, "charge, reserve")
		succeeds(c.Jobs.ForceCancel(t.Context(), id, ""))(t)

		bulk := succeeds(c.Operations.Start(t.Context(), client.Bulk{Action: job.BulkDelete, Filter: client.Filter{Types: []string{"order"}}}))(t)
		equal(t, succeeds(c.Operations.Get(t.Context(), bulk.ID, time.Minute))(t).Failed, 1)
		raw.want(http.MethodDelete, fmt.Sprint("/v1/jobs/", id), "", http.StatusConflict, "reserve, charge")
		mustSucceed(t, c.Jobs.ForceDelete(t.Context(), id))
	})
}

func TestCompensationReceivesItsSecrets(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		c := sim.StartStandalone(withSecretsKey(tempFile(t, secret.GenerateKey()))).Client
		succeeds(c.Secrets.Put(t.Context(), "key", "old-value"))(t)
		shop := &sagaShop{ship: awaitPacking, undoSecrets: []string{"key"}}
		sim.StartAgent(agent.Config{}, shop.handle)
		id := submitOrder(t, c)
		shop.wantEffects(t, "charge, reserve")

		succeeds(c.Secrets.Put(t.Context(), "key", "new-value"))(t)
		succeeds(c.Jobs.Cancel(t.Context(), id, ""))(t)
		shop.wantEffects(t, "charge, reserve, undo reserve new-value, undo charge new-value")
	})
}

func TestRetryStoresCompensationOnceRoleAllowsIt(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		c := sim.StartStandalone(withToken).Client
		roles := []job.RoleBinding{{Role: "agent", Namespace: "default"}, {Role: "submitter", Namespace: "default", Types: []string{"other"}}}
		shop := &sagaShop{ship: awaitPacking}
		sim.StartAgent(agent.Config{Token: createToken(t, c, "worker", roles...).Secret}, shop.handle)
		id := submitOrder(t, c)
		shop.wantEffects(t, "charge")
		equal(t, succeeds(c.Jobs.Get(t.Context(), id))(t).Error.Kind, job.SagaUndecidedKind)

		roles[1].Types = nil
		succeeds(c.Identities.Put(t.Context(), "worker", api.IdentityRequest{Roles: roles}))(t)
		succeeds(c.Jobs.Retry(t.Context(), id))(t)
		shop.wantEffects(t, "charge, reserve")
		succeeds(c.Jobs.Cancel(t.Context(), id, ""))(t)
		shop.wantEffects(t, "charge, reserve, undo reserve, undo charge")
	})
}

func TestSagaCannotContinueAsNew(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		c := sim.StartStandalone().Client
		shop := &sagaShop{ship: func(ctx context.Context, j *agent.Job[any]) error { return j.ContinueAsNew(ctx, 1) }}
		sim.StartAgent(agent.Config{}, shop.handle)
		id := submitOrder(t, c)
		shop.wantEffects(t, "charge, reserve")

		j := succeeds(c.Jobs.Get(t.Context(), id))(t)
		if !j.OwesRollback() || !strings.Contains(j.Error.Message, "continue after the block") {
			t.Errorf("the job is %s with the error %+v", j.State, j.Error)
		}
	})
}

func TestUndecidedSagaOfWorkflowStepStartsAgainAfterRollback(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		raw, c := newRawClient(t, sim, sim.Start(1)[0]), sim.Client()
		succeeds(c.Workflows.Put(t.Context(), "shop", []byte("workflow: shop\nsteps: [{id: order, job: order}]"), client.Precondition{}))(t)
		shop := &sagaShop{ship: func(ctx context.Context, _ *agent.Job[any]) error {
			_, err := agent.Step(ctx, "ship", func(ctx context.Context) (bool, error) {
				<-ctx.Done()
				return false, errors.New("no response")
			}, agent.Timeout(time.Second), agent.MaxAttempts(1))
			return err
		}}
		sim.StartAgent(agent.Config{}, shop.handle)
		raw.do(http.MethodPost, "/v1/workflows/shop/runs", "{}")
		shop.wantEffects(t, "charge, reserve")

		var order *job.Job
		for j, err := range c.Jobs.List(t.Context(), client.ListOptions{}) {
			order = succeeds(j, err)(t)
		}
		succeeds(c.Jobs.RollBack(t.Context(), order.ID))(t)
		shop.wantEffects(t, "charge, reserve, undo reserve, undo charge")
		raw.want(http.MethodPost, fmt.Sprintf("/v1/runs/%d/retry", order.RunStep.Run), `{"force":true}`, http.StatusOK, "")
		shop.wantEffects(t, "charge, reserve, undo reserve, undo charge, charge, reserve")
	})
}
