package clustertest

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// TestConcurrentUniqueSubmissions has 64 clients on three nodes submit the same unique jobs, with
// leader changes between rounds. In each round, exactly one client per uniqueness key must create a
// job. The jobs are cancelled before the next round.
func TestConcurrentUniqueSubmissions(t *testing.T) {
	t.Parallel()
	synctest.Test(t, testConcurrentUniqueSubmissions)
}

func testConcurrentUniqueSubmissions(t *testing.T) {
	const clients, digests = 64, 5
	c := Start(t, Config{RealFSM: true})
	c.MustProposeWithRetry(c.AwaitLeader(), command.Item{Command: &command.Migrate{ToVersion: schema.NewestSupportedVersion}})
	created := make([]map[job.ID]int, digests) // created[key][id] counts the responses that reported job id as newly created
	for i := range created {
		created[i] = map[job.ID]int{}
	}
	var mu sync.Mutex
	for round := range testenv.NormalOrLong(5, 12) {
		var all sync.WaitGroup
		for client := range clients {
			all.Go(func() {
				digest := client % digests
				it := command.Item{
					Request: command.NewIdempotentRequest(fmt.Sprintf("%d of %d", round, client)),
					Command: &command.Submit{Spec: model.Spec{
						Type: "noop", Queue: "default", Priority: 4, MaxAttempts: 5,
						Unique: &model.Unique{Digest: fmt.Sprint(digest), OnConflict: job.OnConflict(client % 2)}, // alternate between returning the existing job and rejecting the duplicate
					}},
				}
				r := c.MustProposeWithRetry(c.Nodes[client%len(c.Nodes)], it)[0]
				mu.Lock()
				defer mu.Unlock()
				switch {
				case r.Err == nil && !r.Existing:
					created[digest][r.Job]++
				case r.Err != nil && (r.Err.Code != "not_unique" || r.Err.Job == 0):
					t.Errorf("got error %+v, want not_unique with a job ID", r.Err)
				}
			})
		}
		all.Wait()
		for digest, ids := range created {
			if len(ids) != round+1 {
				t.Fatalf("round %d: digest %d has jobs %v, want one per round", round, digest, ids)
			}
			for id, winners := range ids {
				if winners != 1 {
					t.Errorf("job %d was reported as created to %d clients, want 1", id, winners)
				}
				c.MustProposeWithRetry(c.AwaitLeader(), command.Item{Request: command.NewIdempotentRequest(fmt.Sprint("cancel ", id)), Command: &command.Cancel{Job: id}})
			}
		}
		if round%4 == 3 {
			n := c.AwaitLeader()
			c.Net.Isolate(n.ID)
			c.AwaitLeader(n)
			c.Net.Heal()
		}
	}
	c.AwaitConvergence()
}
