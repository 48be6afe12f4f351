package featuretest_test

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

func TestJobOfLostAgentMovesToAnotherAgent(t *testing.T) {
	runClusterTest(t, func(t *testing.T, c clusterTest) {
		n, release := c.StartStandalone(), make(chan struct{})
		first := c.startHoldingAgent(agent.Config{ID: "first"}, nil)
		id := succeeds(n.Client.Submit(t.Context(), api.Submission{Type: "hold"}))(t).ID
		c.awaitJobState(n, id, job.Running)
		first.Crash()
		close(release)
		c.startHoldingAgent(agent.Config{ID: "second"}, release)

		j := c.awaitJobState(n, id, job.Completed)
		equal(t, string(j.Result), `"second"`)
		if j.Lost != 1 || j.Failures != 0 || len(j.Attempts) != 2 {
			t.Errorf("got %d lost, %d failed and the attempts %+v; want one lost attempt and one success", j.Lost, j.Failures, j.Attempts)
		}
	})
}

func TestRunningJobSurvivesLeaderPartition(t *testing.T) {
	runClusterTest(t, func(t *testing.T, c clusterTest) {
		c.Start(3)
		leader, release := c.Leader(), make(chan struct{})
		c.startHoldingAgent(agent.Config{Addrs: []string{leader.URL()}}, release)
		id := succeeds(leader.Client.Submit(t.Context(), api.Submission{Type: "hold"}))(t).ID
		c.awaitJobState(leader, id, job.Running)
		leader.Isolate()
		next := c.Leader(leader.Others()...)
		time.Sleep(20 * time.Second) // longer than the lease
		close(release)
		equal(t, len(c.awaitJobState(next, id, job.Completed).Attempts), 1)
	})
}
