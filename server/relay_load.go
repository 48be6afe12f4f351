package server

import (
	"bytes"
	"context"
	"encoding/gob"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/scheduler"
)

// caller asks other nodes; *link.Mesh does.
type caller interface {
	Call(ctx context.Context, node, method string, body []byte) ([]byte, error)
}

// How long the agents' load that the leader told counts as new, and how long to wait
// for it. A list of agents asks for each of them.
const (
	loadCacheTTL       = 250 * time.Millisecond
	leaderQueryTimeout = 2 * time.Second
)

// loadCache is what the leader told of the agents' load.
type loadCache struct {
	mu        sync.Mutex
	fetchedAt time.Time
	leader    string
	byAgent   map[job.Key]scheduler.AgentLoad
}

// AgentLoad implements httpapi.Scheduler on every node: the leader knows, the others
// ask it. false means that nobody knows.
func (r *relay) AgentLoad(key job.Key) (scheduler.AgentLoad, bool) {
	leader := r.leadership.Load().leader
	if leader == r.node || leader == "" || r.mesh == nil {
		return r.sched.AgentLoad(key)
	}
	r.loads.mu.Lock()
	defer r.loads.mu.Unlock()
	if r.loads.leader != leader || time.Since(r.loads.fetchedAt) > loadCacheTTL {
		r.loads.byAgent, r.loads.leader = r.fetchLoads(leader), leader
		r.loads.fetchedAt = time.Now()
	}
	load, ok := r.loads.byAgent[key]
	return load, ok
}

// fetchLoads asks the leader; nil when it does not answer.
func (r *relay) fetchLoads(leader string) map[job.Key]scheduler.AgentLoad {
	ctx, cancel := context.WithTimeout(context.Background(), leaderQueryTimeout)
	defer cancel()
	b, err := r.mesh.Call(ctx, leader, methodAgentLoad, nil)
	var all map[job.Key]scheduler.AgentLoad
	if err == nil {
		err = gob.NewDecoder(bytes.NewReader(b)).Decode(&all)
	}
	if err != nil {
		r.log.DebugContext(ctx, "load of agents not known", obs.Node(leader), obs.Err(err))
		return nil
	}
	return all
}

// serveLoad tells another node, as a gob: JSON is too slow for the loads of 10,000 agents.
func (r *relay) serveLoad(context.Context, string, []byte) ([]byte, error) {
	all, ok := r.sched.AgentLoads()
	if !ok {
		return nil, job.ErrNotLeader
	}
	var b bytes.Buffer
	err := gob.NewEncoder(&b).Encode(all)
	return b.Bytes(), err
}
