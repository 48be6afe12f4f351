package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/task"
)

// The jobs come over HTTP without options, so only the hand-back gives them their locks.
var depositTask = task.Definition[deposit, bool]{
	Type:        "deposit",
	MaxAttempts: 20,
	Concurrency: []job.Concurrency{{KeyFrom: "payload.account", Limit: 1}},
}

type deposit struct {
	Account string `json:"account"`
	// Nested is the number of children that make deposits to the same account, before the job's own.
	Nested int `json:"nested"`
}

// bank loses a deposit if two jobs interleave between reading and writing an account.
type bank struct {
	mu       sync.Mutex
	balances map[string]int
	deposits map[string]map[job.ID]bool
}

func (b *bank) deposit(ctx context.Context, j *agent.Job[deposit]) (bool, error) {
	account := j.Args.Account
	nested := make([]deposit, j.Args.Nested)
	for i := range nested {
		nested[i].Account = account
	}
	if _, err := agent.Map(ctx, "nested", task.Definition[deposit, bool]{Type: depositTask.Type}.Each(nested)); err != nil {
		return false, err
	}

	before, err := agent.Step(ctx, "read", func(context.Context) (int, error) {
		b.mu.Lock()
		defer b.mu.Unlock()
		return b.balances[account], nil
	})
	if err != nil {
		return false, err
	}
	if _, err := agent.Invoke(ctx, "screen", task.Definition[jobScript, any]{Type: "work"}.With(jobScript{RunMillis: 1500})); err != nil {
		return false, err
	}

	return agent.Step(ctx, "write", func(context.Context) (bool, error) {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.balances[account] = before + 1
		b.deposits[account][j.ID] = true
		return true, nil
	})
}

// TestDeclaredLocksSurviveFailovers makes deposits while leaders crash and agents restart.
func TestDeclaredLocksSurviveFailovers(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testenv.NormalOrLong(1, 20)) {
		synctest.Test(t, func(t *testing.T) {
			e, r := newEpisode(t, seed), rand.New(rand.NewPCG(seed, 3))
			b := &bank{balances: map[string]int{}, deposits: map[string]map[job.ID]bool{"x": {}, "y": {}}}
			e.addHandlers = func(a *agent.Agent) { agent.Handle(a, depositTask, b.deposit) }
			e.startCluster(3)
			defer e.stop()

			for range testenv.NormalOrLong(8, 14) {
				e.startAgent(mainAgent)
				e.startAgent(jsonAgent)
				body := encodeJSON(jsonObject{"type": depositTask.Type, "payload": deposit{pickOne(r, "x", "y"), r.IntN(3)}})
				e.execute(operation{MethodOrAction: http.MethodPost, Path: "/v1/jobs", Body: body, Async: true})
				time.Sleep(time.Duration(r.IntN(6)) * commitLatency)
				e.execute(operation{MethodOrAction: pickOne(r, doCrash, doTransfer, doKillAgent, doDisconnect), Agent: pickOne(r, mainAgent, jsonAgent)})
				time.Sleep(time.Duration(r.IntN(1500)) * time.Millisecond)
				e.heal()
			}

			e.startAgent(mainAgent)
			e.startAgent(jsonAgent)
			for _, j := range listAll[*job.Job](e, "", "/v1/jobs?type=deposit&limit=500", "jobs") {
				for try := 0; try < 10 && j.State != job.Completed; try++ {
					e.get("", fmt.Sprint("/v1/jobs/", j.ID, "?wait=1m"), j)
				}
				if j.State != job.Completed || j.MaxAttempts != depositTask.MaxAttempts {
					t.Errorf("seed %d: job %d is %s, with max_attempts %d", seed, j.ID, j.State, j.MaxAttempts)
				}
			}
			for account, deposits := range b.deposits {
				if b.balances[account] != len(deposits) {
					t.Errorf("seed %d: %d deposits to account %s left a balance of %d", seed, len(deposits), account, b.balances[account])
				}
			}
			e.checkConvergence()
		})
	}
}
