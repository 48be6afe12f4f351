package relay

import (
	"bytes"
	"context"
	"encoding/gob"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

const (
	// agentLoadCacheTTL is how long the agents' load figures (api.AgentLoad) are cached. Without
	// the cache, listing agents would query the leader once per agent.
	agentLoadCacheTTL = 250 * time.Millisecond
	// leaderQueryTimeout is the timeout for a query to the leader.
	leaderQueryTimeout = 2 * time.Second
)

// agentLoadCache holds the load figures that the leader last returned for the agents.
type agentLoadCache struct {
	mu        sync.Mutex
	fetchedAt time.Time
	leaderID  string
	byAgent   map[model.Key]api.AgentLoad
}

// AgentLoad returns the leader's view of an agent's load, or false if it is unknown.
func (r *Relay) AgentLoad(key model.Key) (api.AgentLoad, bool) {
	leader := r.leadershipSnapshot.Load().leaderID
	if r.isLocal(leader) {
		return r.scheduler.AgentLoad(key)
	}

	cache := &r.agentLoadCache
	cache.mu.Lock()
	defer cache.mu.Unlock()
	if cache.leaderID != leader || time.Since(cache.fetchedAt) > agentLoadCacheTTL {
		cache.byAgent = r.fetchAgentLoads(leader)
		cache.leaderID = leader
		cache.fetchedAt = time.Now()
	}
	load, ok := cache.byAgent[key]
	return load, ok
}

// fetchAgentLoads queries the leader. It returns nil if the query fails.
func (r *Relay) fetchAgentLoads(leader string) map[model.Key]api.AgentLoad {
	ctx, cancel := context.WithTimeout(context.Background(), leaderQueryTimeout)
	defer cancel()

	body, err := r.mesh.Call(ctx, leader, methodAgentLoad, nil)
	var loads map[model.Key]api.AgentLoad
	if err == nil {
		err = gob.NewDecoder(bytes.NewReader(body)).Decode(&loads)
	}
	if err != nil {
		r.log.DebugContext(ctx, "failed to fetch agent loads from the leader", obs.Node(leader), obs.Err(err))
		return nil
	}
	return loads
}

// serveAgentLoads returns the load of all agents as a gob, because JSON is too slow for 10,000 agents.
// Gob also preserves the difference between nil gauges, which are not known, and empty gauges.
func (r *Relay) serveAgentLoads(context.Context, string, []byte) ([]byte, error) {
	loads, ok := r.scheduler.AgentLoads()
	if !ok {
		return nil, job.ErrNotLeader
	}
	var body bytes.Buffer
	err := gob.NewEncoder(&body).Encode(loads)
	return body.Bytes(), err
}
