package simulation

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/task"
)

// fleetModel predicts a task's declaration. A release declares its number as the priority.
type fleetModel struct {
	*episode
	releases map[string]int // by agent
	declared int
	changes  int
	started  int
}

// settle waits until a killed agent's lease has ended, and updates the prediction.
func (m *fleetModel) settle() {
	time.Sleep(40 * time.Second)
	votes := map[int]int{}
	for _, release := range m.releases {
		votes[release]++
	}
	for release, n := range votes {
		isMost := true
		for other, k := range votes {
			isMost = isMost && (other == release || k < n)
		}
		if isMost && release != m.declared {
			m.declared = release
			m.changes++
		}
	}
}

func (m *fleetModel) start(release int) {
	m.started++
	id := fmt.Sprint("w", m.started)
	m.releases[id] = release
	m.startGoAgent(agent.Config{ID: id, Slots: 1}, func(a *agent.Agent) {
		agent.Handle(a, task.Definition[any, int]{Type: "mail", Priority: new(release)}, func(context.Context, *agent.Job[any]) (int, error) {
			return 0, nil
		})
	})
}

func (m *fleetModel) check(seed uint64, step string) {
	m.t.Helper()
	var run api.SubmissionDryRun
	w := m.send(operation{MethodOrAction: http.MethodPost, Path: "/v1/explain", Body: `{"type":"mail"}`, MustSucceed: true})
	if err := json.Unmarshal(w.Body.Bytes(), &run); err != nil || run.Submission.Priority != m.declared {
		m.t.Fatalf("seed %d, after %s: the agents %v lead to %s, want the priority %d", seed, step, m.releases, w.Body, m.declared)
	}
}

// TestDeclarationsFollowTheMajority deploys and rolls back releases, one agent at a time, between failovers. It also
// checks that the stored declaration never changes except when the majority does.
func TestDeclarationsFollowTheMajority(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testenv.NormalOrLong(1, 20)) {
		synctest.Test(t, func(t *testing.T) {
			e, r := newEpisode(t, seed), rand.New(rand.NewPCG(seed, 5))
			e.startCluster(3)
			defer e.stop()
			m := &fleetModel{episode: e, releases: map[string]int{}}
			for range 3 {
				m.start(1)
			}
			m.settle()

			for range testenv.NormalOrLong(8, 24) {
				step := pickOne(r, "start", "start", doStopAgent, doKillAgent, doDisconnect, doCrash, doTransfer)
				id := fmt.Sprint("w", 1+r.IntN(m.started))
				switch step {
				case "start":
					m.start(1 + r.IntN(3))
				case doCrash, doTransfer:
					e.execute(operation{MethodOrAction: step})
					time.Sleep(time.Duration(r.IntN(5000)) * time.Millisecond)
					e.heal()
				case doDisconnect:
					e.agents[id].injectFault(step)
				default:
					e.agents[id].injectFault(step)
					delete(m.releases, id)
				}
				m.settle()
				m.check(seed, step)
			}

			e.checkConvergence()
			if writes := countDeclarationWrites(t, e.log.records); writes != m.changes {
				t.Errorf("seed %d: the declaration was written %d times for %d changes", seed, writes, m.changes)
			}
		})
	}
}

func countDeclarationWrites(t *testing.T, log []*logRecord) (writes int) {
	t.Helper()
	for _, record := range log {
		if record.Data == nil {
			continue
		}
		entry, err := command.Decode(record.Data)
		if err != nil {
			t.Fatal(err)
		}
		for _, item := range entry.Items {
			if item.Command.Kind() == command.KindSetDeclarations {
				writes++
			}
		}
	}
	return writes
}
