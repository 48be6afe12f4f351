package clustertest

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/cluster/internal/machinetest"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// Config configures a test cluster.
type Config struct {
	// NodeCount is the number of nodes. The default is 3.
	NodeCount int
	// NetworkSeed seeds the network's random faults.
	NetworkSeed uint64
	// RealFSM gives each node an on-disk state machine from package fsm.
	RealFSM bool
	// Configure, if not nil, can modify the configuration of node i before each start.
	Configure func(i int, cfg *cluster.Config)
	// BeforeRun, if not nil, is called before each call to a node's Run method.
	BeforeRun func(n *Node)
	// Log receives the nodes' log messages. The default writes to the test's output.
	Log *slog.Logger
}

// Cluster is a set of nodes connected by an in-memory Network.
type Cluster struct {
	Net   *Network
	Nodes []*Node

	t             testing.TB
	cfg           Config
	initialVoters []raft.Server
}

// Node is a member of a Cluster. The embedded *cluster.Node is nil while the node is stopped. That
// field is not synchronized, so only the goroutine that starts and stops nodes may use it. Other
// goroutines must call NodeIfRunning.
type Node struct {
	*cluster.Node
	ID string
	// FakeMachine is the node's state machine by default. If Config.RealFSM is set, RealMachine is
	// used instead.
	FakeMachine *machinetest.Machine
	RealMachine *fsm.Machine

	c                 *Cluster
	runningNode       atomic.Pointer[cluster.Node]
	atomicFakeMachine atomic.Pointer[machinetest.Machine] // same as FakeMachine
	dir               string
	fakeDisk          *machinetest.DurableState
	done              chan struct{} // closed when Run has returned
	runErr            error
	stop              context.CancelFunc
	kill              context.CancelFunc
	stopping          atomic.Bool // set by Stop
	closeMachine      func() error
}

// Start bootstraps a cluster and stops it when the test ends. If a node's Run method returns an
// error, the test fails. To expect such an error, collect it with Stop or Wait before the test
// ends.
func Start(t testing.TB, cfg Config) *Cluster {
	t.Helper()
	if cfg.NodeCount == 0 {
		cfg.NodeCount = 3
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelInfo}))
	}

	c := &Cluster{t: t, cfg: cfg, Net: NewNetwork(cfg.NetworkSeed)}
	for i := range cfg.NodeCount {
		n := &Node{ID: "n" + strconv.Itoa(i+1), c: c, dir: t.TempDir(), fakeDisk: &machinetest.DurableState{}}
		c.Nodes = append(c.Nodes, n)
		c.initialVoters = append(c.initialVoters, raft.Server{ID: raft.ServerID(n.ID), Address: raft.ServerAddress(n.ID)})
	}
	for i := range c.Nodes {
		c.StartNode(i)
	}

	t.Cleanup(func() {
		var stopping sync.WaitGroup
		for _, n := range c.Nodes {
			if n.Node == nil {
				continue
			}
			stopping.Go(func() {
				if err := n.Stop(); err != nil {
					t.Errorf("node %s: %v", n.ID, err)
				}
			})
		}
		stopping.Wait()
	})
	return c
}

// StartNode starts node i with the data from its previous run, if any.
func (c *Cluster) StartNode(i int) {
	c.t.Helper()
	n := c.Nodes[i]
	nodeCtx, kill := context.WithCancel(context.WithoutCancel(c.t.Context()))
	attachment := &endpoint{processCtx: nodeCtx}
	attachment.transport = &transport{net: c.Net, id: n.ID, incoming: make(chan raft.RPC, 16), ctx: nodeCtx}

	cfg := cluster.Config{
		ID:            n.ID,
		LogDir:        filepath.Join(n.dir, "raft"),
		Version:       "test",
		Log:           c.cfg.Log,
		Transport:     attachment.transport,
		InitialVoters: c.initialVoters,
		RaftAddress:   n.ID,
		Peers:         &peerClient{net: c.Net, id: n.ID, processCtx: nodeCtx},
	}

	n.closeMachine = func() error { return nil }
	if c.cfg.RealFSM {
		n.openRealFSM(nodeCtx, &cfg)
	} else {
		n.FakeMachine = machinetest.New(n.fakeDisk)
		n.atomicFakeMachine.Store(n.FakeMachine)
		cfg.Machine = n.FakeMachine
	}
	if c.cfg.Configure != nil {
		c.cfg.Configure(i, &cfg)
	}

	node, err := cluster.New(cfg)
	if err != nil {
		kill()
		c.t.Fatal(errors.Join(err, n.closeMachine()))
	}

	attachment.handlers = node.Handlers()
	c.Net.mu.Lock()
	c.Net.endpoints[n.ID] = attachment
	c.Net.mu.Unlock()

	runCtx, stop := context.WithCancel(nodeCtx)
	n.Node = node
	n.done = make(chan struct{})
	n.stop = stop
	n.kill = kill
	if c.cfg.BeforeRun != nil {
		c.cfg.BeforeRun(n)
	}

	n.stopping.Store(false)
	n.runningNode.Store(node)
	go func() {
		defer close(n.done)
		n.runErr = node.Run(runCtx)
		kill() // disconnect the stopped node from the network
	}()
}

// openRealFSM opens and runs an on-disk state machine for the node.
func (n *Node) openRealFSM(nodeCtx context.Context, cfg *cluster.Config) {
	machine, err := fsm.Open(nodeCtx, fsm.Config{Dir: filepath.Join(n.dir, "db"), Log: cfg.Log})
	if err != nil {
		n.c.t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(context.WithoutCancel(nodeCtx))
	done := make(chan error, 1)
	go func() { done <- machine.Run(ctx) }()

	n.RealMachine = machine
	cfg.Machine = machine
	n.closeMachine = func() error {
		cancel()
		return errors.Join(<-done, machine.Close())
	}
}

// Stop shuts the node down gracefully and returns the error from its Run method. It does nothing if
// the node is already stopped.
func (n *Node) Stop() error {
	if n.Node == nil {
		return nil
	}
	n.stopping.Store(true)
	n.stop()
	return n.Wait()
}

// Wait waits until the node has stopped, and returns the error from its Run method.
func (n *Node) Wait() error {
	<-n.done
	n.Node = nil
	n.runningNode.Store(nil)
	return errors.Join(n.runErr, n.closeMachine())
}

// Crash simulates a crash. It disconnects the node before stopping it, so the node cannot transfer
// leadership. A fake state machine loses its unflushed changes.
func (n *Node) Crash() {
	n.kill()
	n.stop()
	_ = n.Wait() // errors are expected after a crash
}

// NodeIfRunning returns the node if it is running, and nil otherwise. It is safe for concurrent
// use.
func (n *Node) NodeIfRunning() *cluster.Node { return n.runningNode.Load() }

// loadFakeMachine returns FakeMachine. It is safe to call while another goroutine restarts the
// node.
func (n *Node) loadFakeMachine() *machinetest.Machine { return n.atomicFakeMachine.Load() }

// currentLeader returns a node that is currently a leader, or nil.
func (c *Cluster) currentLeader() *Node {
	for _, n := range c.Nodes {
		if n.Node != nil && n.IsLeader() {
			return n
		}
	}
	return nil
}

// NodeIndex returns the index of n in c.Nodes.
func (c *Cluster) NodeIndex(n *Node) int { return slices.Index(c.Nodes, n) }

// await polls condition until it returns true.
func (c *Cluster) await(description string, condition func() bool) {
	c.t.Helper()
	for !condition() {
		if c.t.Context().Err() != nil {
			c.t.Fatalf("the test ended before %s", description)
		}
		time.Sleep(2 * time.Millisecond)
	}
}

// AwaitLeader waits for a leader that is not listed in except, and returns it.
func (c *Cluster) AwaitLeader(except ...*Node) (leader *Node) {
	c.t.Helper()
	c.await("a leader was elected", func() bool {
		for _, n := range c.Nodes {
			if n.Node == nil || slices.Contains(except, n) || !n.IsLeader() {
				continue
			}
			if leader == nil || n.Status().Term > leader.Status().Term {
				leader = n // a replaced leader may not have stepped down yet
			}
		}
		return leader != nil
	})
	return leader
}

// AwaitFollowers waits until all running nodes agree on the leader, and returns the followers.
func (c *Cluster) AwaitFollowers() (followers []*Node) {
	c.t.Helper()
	leader := c.AwaitLeader()
	c.await("all nodes agreed on the leader", func() bool {
		followers = followers[:0]
		for _, n := range c.Nodes {
			if n.Node == nil || n == leader {
				continue
			}
			if n.Node.Leader() != leader.ID {
				return false
			}
			followers = append(followers, n)
		}
		return true
	})
	return followers
}

// CallCount returns the number of RPCs with the given method that have been delivered to any node.
func (c *Cluster) CallCount(method string) int {
	c.Net.mu.Lock()
	defer c.Net.mu.Unlock()
	return c.Net.callCountByMethod[method]
}

// NewSubmitItem returns a command that submits a job with the given payload. The request ID may be
// empty.
func NewSubmitItem(payload, requestID string) command.Item {
	item := command.Item{Command: &command.Submit{
		Spec: model.Spec{Type: "noop", Queue: "default", Payload: job.JSON(payload), Priority: 4, MaxAttempts: 5},
	}}
	if requestID != "" {
		item.Request = command.NewIdempotentRequest(requestID, []byte(payload))
	}
	return item
}

// MustProposeWithRetry proposes items on a node and retries as a client would. It retries after an
// error that means nothing was committed. After an unknown outcome, it retries only if every item
// has a request ID.
func (c *Cluster) MustProposeWithRetry(n *Node, items ...command.Item) []command.Result {
	c.t.Helper()
	idempotent := !slices.ContainsFunc(items, func(it command.Item) bool { return it.Request == nil })
	for {
		results, err := n.Propose(c.t.Context(), items...)
		if err == nil {
			return results
		}
		canRetry := job.KindOf(err) == job.Unavailable || (idempotent && errors.Is(err, job.ErrOutcomeUnknown))
		if !canRetry {
			c.t.Fatalf("propose on %s: %v", n.ID, err)
		}
	}
}

// AwaitConvergence waits until all running nodes have applied the same entries, and checks that
// their states are equal.
func (c *Cluster) AwaitConvergence() {
	c.t.Helper()
	nodeIDsByHash := map[string]string{}
	// Each node hashes its state at this entry, so the hashes are comparable even if more entries follow.
	results := c.MustProposeWithRetry(c.AwaitLeader(), command.Item{Command: &command.VerifyState{}})
	index := results[0].Index

	for _, n := range c.Nodes {
		if n.Node == nil {
			continue
		}
		machine := n.machine()
		if err := machine.WaitApplied(c.t.Context(), index); err != nil {
			c.t.Fatalf("node %s did not apply entry %d: %v", n.ID, index, err)
		}

		if n.FakeMachine != nil {
			nodeIDsByHash[n.FakeMachine.JobsChecksum()] += " " + n.ID
			continue
		}
		hash, err := n.RealMachine.WaitForStateHash(c.t.Context(), index)
		if err != nil {
			c.t.Fatalf("hash of node %s: %v", n.ID, err)
		}
		if anomalies := n.RealMachine.Anomalies(index); anomalies.Count > 0 {
			c.t.Errorf("node %s has anomalies: %+v", n.ID, anomalies)
		}
		nodeIDsByHash[hex.EncodeToString(hash)] += " " + n.ID
	}

	if len(nodeIDsByHash) > 1 {
		c.t.Errorf("the replicas differ: %s", fmt.Sprint(nodeIDsByHash))
	}
}

func (n *Node) machine() cluster.Machine {
	if n.FakeMachine != nil {
		return n.FakeMachine
	}
	return n.RealMachine
}
