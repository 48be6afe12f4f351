package membership

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/cluster/internal/peers"
	"github.com/orrery-io/orrery/cluster/logstore"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
)

const (
	surveyInterval = time.Second
	// diskProbeTimeout is how long another node may take to prove that its disk works.
	diskProbeTimeout = 3 * time.Second
)

// RunSurvey exchanges sightings with the other members until ctx is done. A sighting records the last
// configuration in which a member responded, which tells the leader whether a new node has replaced a
// dead one. Every node stores the sightings, so that they survive restarts and leader changes.
//
// After each round, RunSurvey reports whether the other voters that responded form a quorum.
func (m *Manager) RunSurvey(ctx context.Context, r *raft.Raft, report func(othersHaveQuorum bool)) error {
	if err := m.loadSightings(); err != nil {
		return err
	}

	var confIndex uint64
	var conf []api.Server
	for ctxutil.Tick(ctx, surveyInterval) {
		// Use the configuration that the state machine has applied, because Raft's may be uncommitted.
		// Reading it has to wait for Apply, so do that only when Raft's configuration differs.
		if !slices.Equal(conf, RaftServers(r)) {
			var encoded []byte
			confIndex, encoded = m.cfg.Machine.Configuration()
			conf = DecodeServers(encoded)
		}

		replies := callOthers[sightings](ctx, m, conf, methodSightings, PollTimeout)
		responded := slices.Collect(maps.Keys(replies))
		report(isQuorum(conf, func(id string) bool { return slices.Contains(responded, id) }))

		next := maps.Clone(m.lastSightings())
		for _, reply := range replies {
			next.merge(reply)
		}
		next.record(m.cfg.ID, confIndex, conf, responded)
		if err := m.storeSightings(next); err != nil {
			return err
		}
	}
	return nil
}

// lastSightings returns a map that the caller must not modify.
func (m *Manager) lastSightings() sightings {
	if s := m.sightings.Load(); s != nil {
		return *s
	}
	return sightings{}
}

func (m *Manager) loadSightings() error {
	stored, err := m.cfg.LogStore.StringOrEmpty(logstore.KeySightings)
	if err != nil || stored == "" {
		return err
	}

	var loaded sightings
	if err := json.Unmarshal([]byte(stored), &loaded); err != nil {
		return fmt.Errorf("decode the log's key %s: %w", logstore.KeySightings, err)
	}
	m.sightings.Store(&loaded)
	return nil
}

func (m *Manager) storeSightings(s sightings) error {
	if maps.EqualFunc(s, m.lastSightings(), func(a, b sighting) bool { return a.compare(b) == 0 }) {
		return nil
	}

	encoded, err := json.Marshal(s)
	if err != nil {
		return err
	}
	m.sightings.Store(&s)
	return m.cfg.LogStore.SetSightings(encoded)
}

// OthersCanTakeOver reports whether the cluster would accept writes without this node. Each other voter
// must write to its disk to count: the nodes may share their storage, and another node may not have
// noticed the hang, because it is idle or started its write later.
func (m *Manager) OthersCanTakeOver(ctx context.Context) bool {
	r := m.node.Raft()
	if r == nil || m.cfg.Peers == nil {
		return false
	}

	conf := RaftServers(r)
	canWrite := callOthers[bool](ctx, m, conf, methodProbe, diskProbeTimeout)
	return isQuorum(conf, func(id string) bool { return canWrite[id] })
}

// handleProbe tells another node's OthersCanTakeOver whether this node could accept writes.
func (m *Manager) handleProbe(context.Context, string, struct{}) (canWrite bool, _ error) {
	report := m.node.StatusReport()
	canWrite = !report.Stopping && report.StallCause == "" && m.cfg.LogStore.Probe() == nil
	return canWrite, nil
}

// isQuorum reports whether a majority of the voters satisfies the condition.
func isQuorum(conf []api.Server, counts func(id string) bool) bool {
	voters, count := VoterIDs(conf), 0
	for _, id := range voters {
		if counts(id) {
			count++
		}
	}
	return count >= quorumSize(len(voters))
}

// callOthers calls the other servers concurrently, and returns the successful replies by ID.
func callOthers[A any](ctx context.Context, m *Manager, conf []api.Server, method string, timeout time.Duration) map[string]A {
	replies := map[string]A{}
	var mu sync.Mutex
	var calls sync.WaitGroup

	for _, server := range conf {
		if server.ID == m.cfg.ID {
			continue
		}
		calls.Go(func() {
			if reply, err := peers.CallJSONWithin[A](ctx, timeout, m.cfg.Peers, server.ID, method, nil); err == nil {
				mu.Lock()
				defer mu.Unlock()
				replies[server.ID] = reply
			}
		})
	}
	calls.Wait()
	return replies
}
