package relay

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

type countingHub struct {
	*agentconn.Hub

	announcements atomic.Int32
}

func (h *countingHub) ReannounceSessions(context.Context) { h.announcements.Add(1) }

func TestNewLeaderReceivesOneAnnouncement(t *testing.T) {
	runSimCluster(t, 3, func(c *simCluster) {
		time.Sleep(time.Minute)
		synctest.Wait()
		follower := c.nodes[2]
		hub := &countingHub{Hub: follower.hub}
		follower.relay.hub = hub
		for i := range 10 {
			leader := c.nodes[1-i%2]
			if i%3 == 0 { // Raft reports the leader before the leader's request arrives
				follower.relay.LeaderChanged(leader.id)
				time.Sleep(time.Second)
			}
			c.setLeader(leader)
			time.Sleep(time.Minute)
			if n := hub.announcements.Swap(0); n != 1 {
				c.t.Errorf("election %d caused %d announcements, want 1", i, n)
			}
		}
	})
}

func TestElectionDoesNotInvolveQuietAgents(t *testing.T) {
	runSimCluster(t, 3, func(c *simCluster) {
		var running atomic.Int32
		for _, n := range c.nodes {
			c.startAgent("on-"+n.id, 1, []string{n.url}, func(ctx context.Context, _ *agent.Job[job.JSON]) error {
				running.Add(1)
				<-ctx.Done()
				running.Add(-100)
				return nil
			})
		}
		c.submit(model.Spec{})
		c.submit(model.Spec{})
		time.Sleep(time.Minute)
		c.welcomes.Store(0)
		for i := range 10 { // at each offset from the heartbeats
			time.Sleep(15 * time.Second)
			c.setLeader(nil)
			time.Sleep(4 * time.Second)
			c.setLeader(c.nodes[i%3])
		}
		c.submit(model.Spec{})
		time.Sleep(100 * time.Millisecond)
		if running.Load() != 3 || c.welcomes.Load() != 0 {
			c.t.Errorf("got %d uninterrupted jobs and %d welcomes, want 3 and 0", running.Load(), c.welcomes.Load())
		}
	})
}

// slowHub takes as long to announce its sessions as the hub of a large fleet.
type slowHub struct{ countingHub }

func (h *slowHub) ReannounceSessions(ctx context.Context) {
	h.announcements.Add(1)
	ctxutil.Sleep(ctx, 10*time.Second)
}

func TestElectionRestartsAnnouncement(t *testing.T) {
	runSimCluster(t, 3, func(c *simCluster) {
		time.Sleep(time.Minute)
		synctest.Wait()
		hub := &slowHub{countingHub{Hub: c.nodes[2].hub}}
		c.nodes[2].relay.hub = hub
		for _, leader := range []int{1, 2, 0} {
			c.setLeader(c.nodes[leader])
			time.Sleep(time.Second)
			if hub.announcements.Swap(0) == 0 {
				c.t.Errorf("node %d became the leader, but had to wait for the previous announcement", leader)
			}
		}
	})
}
