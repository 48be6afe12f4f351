package relay

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// checkAndCountJobLogLines checks that each line of an attempt's log either appears exactly once
// and in order, or is reported as dropped. It returns the numbers of stored and dropped lines.
func (s *simCluster) checkAndCountJobLogLines(id job.ID, attempt int) (lines, missing int64) {
	s.t.Helper()
	rows, err := s.sharedStateMachine.Query().JobLog(s.t.Context(), id, query.LogQuery{AttemptNumber: attempt})
	if err != nil {
		s.t.Fatal(err)
	}
	last := int64(0)
	for _, r := range rows {
		if r.Seq != last+r.DroppedLines+1 || r.Text != fmt.Sprint("line ", r.Seq) {
			s.t.Errorf("unexpected line %d (%q) after line %d with %d lines dropped", r.Seq, r.Text, last, r.DroppedLines)
		}
		lines, missing, last = lines+1, missing+r.DroppedLines, r.Seq
	}
	return lines, missing
}

// mustFindNodeOfAgent returns the node that an agent is connected to.
func (s *simCluster) mustFindNodeOfAgent(id string) *simNode {
	for _, n := range s.nodes {
		if n.id == s.nodeIDOfAgent(id) {
			return n
		}
	}
	s.t.Fatalf("agent %s is not connected to any node", id)
	return nil
}

// newNumberedLogLinesHandler returns a handler that logs the given number of numbered lines at the
// given interval.
func newNumberedLogLinesHandler(count int, pace time.Duration) func(context.Context, *agent.Job[job.JSON]) error {
	return func(ctx context.Context, j *agent.Job[job.JSON]) error {
		for i := range count {
			j.Logf("line %d", i+1)
			select {
			case <-time.After(pace):
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		}
		return nil
	}
}

// No log line may be lost or duplicated when nodes fail or messages are dropped while a job is
// logging.
func TestLogsSurviveNodeAndMessageLoss(t *testing.T) {
	t.Parallel()
	const count, pace = 1000, 10 * time.Millisecond
	for _, tt := range []struct {
		name  string
		fault func(c *simCluster, random *rand.Rand)
	}{
		{"no faults", func(*simCluster, *rand.Rand) {}},
		{"the leader is killed", func(c *simCluster, _ *rand.Rand) {
			c.killNode(c.nodes[0])
			time.Sleep(2 * time.Second)
			c.setLeader(c.nodes[2])
		}},
		{"the agent's node is killed", func(c *simCluster, _ *rand.Rand) { c.killNode(c.mustFindNodeOfAgent("a")) }},
		{"the agent's node shuts down", func(c *simCluster, _ *rand.Rand) { c.stopHub(c.mustFindNodeOfAgent("a")) }},
		{"the leader changes", func(c *simCluster, _ *rand.Rand) { c.setLeader(c.nodes[1]) }},
		{"messages and links are lost", func(c *simCluster, random *rand.Rand) {
			for range 10 {
				c.nodes[random.IntN(3)].lossyMessagesLeft.Store(20)
				time.Sleep(100 * time.Millisecond)
				c.network.closeMatchingConns(func(f, t string) bool { return f[0] == 'n' && t[0] == 'n' })
				time.Sleep(time.Duration(random.IntN(400)) * time.Millisecond)
			}
			for _, n := range c.nodes {
				n.lossyMessagesLeft.Store(0)
			}
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			runSimCluster(t, 3, func(c *simCluster) {
				c.startAgent("a", 1, []string{"http://n2", "http://n3"}, newNumberedLogLinesHandler(count, pace))
				for c.nodeIDOfAgent("a") == "" {
					time.Sleep(10 * time.Millisecond)
				}
				id := c.submit(model.Spec{MaxAttempts: 1})
				time.Sleep(3*time.Second + 300*time.Millisecond)
				tt.fault(c, rand.New(rand.NewPCG(1, 2)))
				c.waitUntil("the job has finished", func() bool { return c.getJob(id).State.Terminal() })
				if j := c.getJob(id); j.State != job.Completed {
					t.Errorf("job is %s with error %+v, want completed", j.State, j.Error)
				}
				if lines, missing := c.checkAndCountJobLogLines(id, 1); lines != count || missing != 0 {
					t.Errorf("got %d lines and %d dropped, want all lines and none dropped", lines, missing)
				}
			})
		})
	}
}

// A job keeps logging while the cluster has no leader, and overflows the log buffer. The start and
// the end of the log must be kept. The lines in between must be reported as dropped.
func TestLogFloodWithoutLeaderIsTruncated(t *testing.T) {
	t.Parallel()
	runSimCluster(t, 3, func(c *simCluster) {
		const count = 50_000
		c.startAgent("a", 1, []string{"http://n2"}, func(_ context.Context, j *agent.Job[job.JSON]) error {
			time.Sleep(time.Second)
			for i := range count {
				j.Logf("line %d", i+1)
			}
			return errors.New("the end")
		})
		c.waitUntil("the agent is connected", func() bool { return c.nodeIDOfAgent("a") != "" })
		id := c.submit(model.Spec{MaxAttempts: 1})
		time.Sleep(500 * time.Millisecond)
		c.setLeader(nil)
		time.Sleep(5 * time.Second)
		c.setLeader(c.nodes[2])
		c.waitUntil("the job has finished", func() bool { return c.getJob(id).State.Terminal() })
		lines, missing := c.checkAndCountJobLogLines(id, 1)
		if lines+missing != count || lines < 5000 {
			t.Errorf("got %d lines and %d dropped, want at least 5000 lines and every line accounted for", lines, missing)
		}
		if rows, err := c.sharedStateMachine.Query().JobLog(t.Context(), id, query.LogQuery{TailLines: 1}); err != nil || rows[0].Seq != count {
			t.Errorf("got last line %+v, %v; want the job's final line", rows, err)
		}
	})
}

// An attempt loses its lease while its agent is isolated. When the agent reconnects, the lines that
// it logged in the meantime are added to the finished attempt.
func TestLateLogsReachFinishedAttempt(t *testing.T) {
	t.Parallel()
	runSimCluster(t, 3, func(c *simCluster) {
		c.startAgent("a", 1, []string{"http://n2"}, newNumberedLogLinesHandler(1000, 10*time.Millisecond))
		c.waitUntil("the agent is connected", func() bool { return c.nodeIDOfAgent("a") != "" })
		id := c.submit(model.Spec{MaxAttempts: 1, Lease: job.DurationOf(10 * time.Second)})
		time.Sleep(3 * time.Second)
		c.network.isolate("a")
		c.waitUntil("the job has finished", func() bool { return c.getJob(id).State.Terminal() })
		before, _ := c.checkAndCountJobLogLines(id, 1)
		c.network.rejoin("a")
		c.waitUntil("the agent has reconnected", func() bool { return c.nodeIDOfAgent("a") != "" })
		time.Sleep(5 * time.Second)
		if lines, missing := c.checkAndCountJobLogLines(id, 1); lines < before+200 || missing != 0 {
			t.Errorf("got %d lines and %d dropped, want at least 200 more than %d and none dropped", lines, missing, before)
		}
	})
}
