package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/cluster/gossip"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// simulation models a set of nodes, their gossip and their RPCs in virtual time.
type simulation struct {
	t                  *testing.T
	rng                *rand.Rand
	lossRate           float64                       // probability of losing each request and each response
	tornWriteRate      float64                       // probability of a crash during a save
	maxDelay           time.Duration                 // maximum delay of a message
	maxGossipStaleness time.Duration                 // maximum age of a node's view of a peer
	onRequest          func(from, to, method string) // called when a request arrives; may be nil
	forceReadyReplies  bool                          // makes every ready check succeed, to test that the protocol is safe without those checks
	runWG              sync.WaitGroup

	mu                          sync.Mutex
	nodes                       map[string]*simNode
	partitionedPairs            map[[2]string]bool
	cachedPeerViews             map[[2]string]cachedPeer
	votersByBootstrappedCluster map[string][]string // initial voters by cluster ID
}

// simNode is a simulated node. It persists across restarts.
type simNode struct {
	sim           *simulation
	id            string
	expectedNodes int
	disk          *fakeStore

	// These fields describe the node since its latest start. They are guarded by simulation.mu.
	incarnation  int
	bootstrapper *Bootstrapper
	handlers     map[string]func(context.Context, string, []byte) ([]byte, error)
	stop         context.CancelFunc
	clusterID    string // set once the node is a cluster member
	runResult    string // result of Run, or "" until Run returns
	err          error
	logs         *testenv.LogBuffer
}

// fakeStore is an in-memory stateStore that survives simulated crashes.
type fakeStore struct {
	mu    sync.Mutex
	state durableState
	// drawTornWrite is called before each save to decide whether the save crashes.
	drawTornWrite func() (crash, written bool)
	saveErr       error
}

var errCrashed = errors.New("simulated crash")

func (s *fakeStore) load() (durableState, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state, nil
}

func (s *fakeStore) save(state durableState) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.saveErr != nil {
		return s.saveErr
	}
	crash, written := s.drawTornWrite()
	if !crash || written {
		s.state = state
	}
	if crash {
		return errCrashed
	}
	return nil
}

func newSimulation(t *testing.T, seed uint64) *simulation {
	s := &simulation{
		t: t, rng: rand.New(rand.NewPCG(seed, 1)), nodes: make(map[string]*simNode), maxDelay: 5 * time.Millisecond,
		partitionedPairs: make(map[[2]string]bool), cachedPeerViews: make(map[[2]string]cachedPeer), votersByBootstrappedCluster: make(map[string][]string),
	}
	t.Cleanup(func() {
		for _, id := range s.ids() {
			s.kill(id)
		}
		s.runWG.Wait()
	})
	return s
}

func (si *simulation) ids() []string {
	si.mu.Lock()
	defer si.mu.Unlock()
	return slices.Sorted(maps.Keys(si.nodes))
}

// drawTornWrite randomly decides whether a save crashes and, if so, whether the new state was
// written first.
func (si *simulation) drawTornWrite() (crash, written bool) {
	si.mu.Lock()
	defer si.mu.Unlock()
	return si.rng.Float64() < si.tornWriteRate, si.rng.IntN(2) == 0
}

func (si *simulation) randomDelay() time.Duration {
	si.mu.Lock()
	defer si.mu.Unlock()
	return time.Duration(si.rng.Int64N(int64(si.maxDelay) + 1))
}

// start starts or restarts a node.
func (si *simulation) start(id string, expect int) *simNode {
	si.t.Helper()
	si.mu.Lock()
	n := si.nodes[id]
	if n == nil {
		n = &simNode{sim: si, id: id, disk: &fakeStore{}}
		si.nodes[id] = n
	}
	n.incarnation++
	generation := n.incarnation
	n.expectedNodes, n.runResult, n.err, n.logs = expect, "", nil, &testenv.LogBuffer{}
	si.mu.Unlock()
	n.disk.mu.Lock()
	n.disk.drawTornWrite = si.drawTornWrite
	n.disk.mu.Unlock()

	b, err := newBootstrapper(Config{
		NodeID: id, Address: id + ":7701", StateFile: "unused", ExpectedNodes: expect,
		ClusterID: func() string { si.mu.Lock(); defer si.mu.Unlock(); return n.clusterID },
		Peers:     func() []gossip.Peer { return si.gossipView(id) },
		Call: func(ctx context.Context, node, method string, body []byte) ([]byte, error) {
			return si.call(ctx, id, generation, node, method, body)
		},
		Log: slog.New(slog.NewTextHandler(n.logs, nil)),
	}, n.disk)
	if err != nil {
		si.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background()) //nolint:usetesting // cancelled when the node is killed
	si.mu.Lock()
	n.bootstrapper, n.handlers, n.stop = b, b.Handlers(), cancel
	member := n.clusterID != ""
	si.mu.Unlock()
	if member {
		return n
	}
	si.runWG.Go(func() {
		initialVoters, cluster, err := b.Run(ctx)
		si.mu.Lock()
		defer si.mu.Unlock()
		if n.incarnation != generation {
			return // the node was killed before it could use the result
		}
		if n.err = err; err != nil {
			return
		}
		n.runResult = "joins " + cluster
		if initialVoters != nil {
			n.runResult = "begins " + cluster
			si.checkAndRecordBootstrap(cluster, initialVoters)
		}
	})
	return n
}

// checkAndRecordBootstrap records a bootstrap and checks that no node is an initial voter of two
// clusters. The caller must hold si.mu.
func (si *simulation) checkAndRecordBootstrap(cluster string, initialVoters []raft.Server) {
	var list []string
	for _, s := range initialVoters {
		list = append(list, string(s.ID))
		if string(s.Address) != string(s.ID)+":7701" || s.Suffrage != raft.Voter {
			si.t.Errorf("invalid initial voter %+v", s)
		}
	}
	if old, ok := si.votersByBootstrappedCluster[cluster]; ok && !slices.Equal(old, list) {
		si.t.Errorf("cluster %s was bootstrapped with both %v and %v", cluster, old, list)
	}
	for other, members := range si.votersByBootstrappedCluster {
		if other != cluster && slices.ContainsFunc(members, func(id string) bool { return slices.Contains(list, id) }) {
			si.t.Errorf("two bootstrapped clusters share a node: %v and %v", members, list)
		}
	}
	si.votersByBootstrappedCluster[cluster] = list
}

// markMemberIfDecided simulates the node writing its Raft log, which makes it a cluster member. It
// does nothing if the node's Run method has not returned yet.
func (si *simulation) markMemberIfDecided(id string) {
	si.mu.Lock()
	defer si.mu.Unlock()
	if n := si.nodes[id]; n.runResult != "" {
		_, n.clusterID, _ = strings.Cut(n.runResult, " ")
	}
}

// kill simulates a crash of the node.
func (si *simulation) kill(id string) {
	si.mu.Lock()
	n := si.nodes[id]
	n.incarnation++
	stop := n.stop
	n.bootstrapper, n.handlers, n.stop = nil, nil, nil
	n.runResult = ""
	si.mu.Unlock()
	if stop != nil {
		stop()
	}
}

func (si *simulation) connected(a, b string) bool {
	return !si.partitionedPairs[[2]string{a, b}] && !si.partitionedPairs[[2]string{b, a}]
}

// gossipView returns the peers as seen by node id. The view may be stale.
func (si *simulation) gossipView(id string) []gossip.Peer {
	si.mu.Lock()
	defer si.mu.Unlock()
	var peers []gossip.Peer
	for other, n := range si.nodes {
		if other == id {
			continue
		}
		if s := si.cachedPeerViews[[2]string{id, other}]; time.Now().Before(s.expiresAt) {
			peers = append(peers, s.peer)
			continue
		}
		peer := gossip.Peer{NodeID: other, Address: other + ":7701", Alive: n.bootstrapper != nil && si.connected(id, other)}
		if peer.Alive {
			peer.BootstrapUndecided, peer.BootstrapExpect, peer.ClusterID = n.bootstrapper.Undecided(), n.expectedNodes, n.clusterID
			if peer.ClusterID == "" {
				peer.ClusterID = n.bootstrapper.ClusterID()
			}
		}
		si.cachedPeerViews[[2]string{id, other}] = cachedPeer{peer, time.Now().Add(time.Duration(si.rng.Int64N(int64(si.maxGossipStaleness) + 1)))}
		peers = append(peers, peer)
	}
	return peers
}

// cachedPeer is one node's view of a peer, valid until expiresAt.
type cachedPeer struct {
	peer      gossip.Peer
	expiresAt time.Time
}

var errMessageLost = errors.New("message lost")

// call simulates an RPC. The request or the response may be lost.
func (si *simulation) call(ctx context.Context, from string, generation int, to, method string, body []byte) ([]byte, error) {
	simulateNetwork := func() error {
		time.Sleep(si.randomDelay())
		si.mu.Lock()
		lost := !si.connected(from, to) || si.rng.Float64() < si.lossRate || si.nodes[from] == nil || si.nodes[from].incarnation != generation
		si.mu.Unlock()
		if lost {
			<-ctx.Done()
			return errMessageLost
		}
		return nil
	}
	if err := simulateNetwork(); err != nil {
		return nil, err
	}
	si.mu.Lock()
	onRequest := si.onRequest
	si.mu.Unlock()
	if onRequest != nil {
		onRequest(from, to, method)
	}
	si.mu.Lock()
	n, alwaysReady := si.nodes[to], si.forceReadyReplies
	var h func(context.Context, string, []byte) ([]byte, error)
	if n != nil {
		h = n.handlers[method]
	}
	si.mu.Unlock()
	if h == nil {
		return nil, errMessageLost
	}
	resp, err := h(ctx, from, body)
	if alwaysReady && method == methodCheckReady {
		resp, err = []byte(`{"ok":true}`), nil
	}
	if lost := simulateNetwork(); lost != nil {
		return nil, lost
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return resp, err
}

// runUntil advances virtual time until ok returns true. It fails the test if that takes more than
// an hour.
func (si *simulation) runUntil(description string, ok func() bool) {
	si.t.Helper()
	for range 36000 {
		si.mu.Lock()
		done := ok()
		si.mu.Unlock()
		if done {
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
	si.mu.Lock()
	defer si.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(si.nodes)) {
		n := si.nodes[id]
		logLines := strings.Split(strings.TrimSpace(n.logs.String()), "\n")
		si.t.Logf("%s: result %q, error %v, state %+v; last log line:\n%s", id, n.runResult, n.err, n.disk.state, logLines[len(logLines)-1])
	}
	si.t.Fatalf("not %s after an hour; bootstrapped clusters: %v", description, si.votersByBootstrappedCluster)
}

// allDecided reports whether each of the nodes has bootstrapped or joined a cluster. The caller
// must hold si.mu.
func (si *simulation) allDecided(ids ...string) bool {
	for _, id := range ids {
		if n := si.nodes[id]; n.runResult == "" && n.clusterID == "" {
			return false
		}
	}
	return true
}

// runSynctest runs a test in virtual time.
func runSynctest(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	synctest.Test(t, f)
}

func nodeID(i int) string { return fmt.Sprintf("n-%c", 'a'+i) }
