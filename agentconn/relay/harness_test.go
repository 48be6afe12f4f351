package relay

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/link"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/fsmtest"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/scheduler"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// simCluster simulates a cluster in a synctest bubble, with real hubs, relays, links, schedulers
// and agents. Instead of running Raft, the nodes share one state machine, and the test chooses the
// leader.
type simCluster struct {
	t                  *testing.T
	sharedStateMachine *fsm.Machine
	nodes              []*simNode
	network            simNetwork

	fakeRaftLogMu sync.Mutex
	fakeRaftLog   fsmtest.Sequencer
	leader        *simNode // guarded by fakeRaftLogMu; nil if there is no leader

	drainMu       sync.Mutex
	drainingNodes map[string]bool
	endTerm       func()
	welcomes      atomic.Int32 // sent by all leaders
}

type simNode struct {
	cluster   *simCluster
	id        string
	url       string
	relay     *Relay
	hub       *agentconn.Hub
	scheduler *scheduler.Scheduler
	mesh      *link.Mesh
	stop      func()
	// stopHub stops the hub, which is the first step of a node's shutdown.
	stopHub func()
	// lossyMessagesLeft simulates a lossy link. If a test sets it to n, the node drops every third
	// message among the next n that it sends.
	lossyMessagesLeft atomic.Int64
}

// runSimCluster runs f in a synctest bubble with n nodes. The first node is the leader.
func runSimCluster(t *testing.T, n int, f func(c *simCluster)) {
	t.Helper()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		c := &simCluster{t: t, endTerm: func() {}}
		c.network.listeners = make(map[string]*simListener)
		var stopMachine func()
		c.sharedStateMachine, stopMachine = fsmtest.StartMachine(t, dir)
		for i := range n {
			c.addNode(fmt.Sprintf("n%d", i+1))
		}
		defer func() {
			c.endTerm()
			for _, node := range c.nodes {
				node.stop()
			}
			time.Sleep(2 * time.Minute) // let abandoned dials time out
			stopMachine()
		}()
		c.mustApply(&command.Migrate{ToVersion: schema.NewestSupportedVersion}, &command.InitCluster{ClusterID: "sim"})
		for _, node := range c.nodes {
			node.run()
		}
		c.setLeader(c.nodes[0])
		f(c)
	})
}

func (s *simCluster) addNode(id string) {
	x := &simNode{cluster: s, id: id, url: "http://" + id, stop: func() {}}
	log := slog.New(slog.DiscardHandler)
	if os.Getenv("ORRERY_TEST_LOG") != "" {
		log = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug})).With("on", id)
	}
	x.mesh = link.New(link.Config{
		NodeID: id, Listener: s.network.listen(id + ":link"), Log: log,
		Dial: func(ctx context.Context, node string) (net.Conn, error) {
			return s.network.dial(ctx, id, node+":link")
		},
		PeerID: func(c net.Conn) string { return c.(*simConn).from },
	})
	others := func() (ids []string) {
		for _, y := range s.nodes {
			if y != x {
				ids = append(ids, y.id)
			}
		}
		return ids
	}
	x.relay = New(Config{NodeID: id, Mesh: lossyMesh{x.mesh, x}, PeerIDs: others, Log: log})
	x.scheduler = scheduler.New(scheduler.Config{Machine: s.sharedStateMachine, Propose: x.propose, SendToAgents: x.sendToAgents, Log: log})
	x.hub = agentconn.New(agentconn.Config{
		NodeID: id, SendToLeader: x.relay.SendToLeader, Log: log,
		NodeURLs: s.agentNodeURLs,
	})
	x.relay.Bind(x.hub, x.scheduler)
	s.nodes = append(s.nodes, x)
}

func (n *simNode) sendToAgents(envs []wire.Envelope) {
	for _, e := range envs {
		if slices.ContainsFunc(e.Messages, func(m wire.Message) bool { return m.Welcome != nil }) {
			n.cluster.welcomes.Add(1)
		}
	}
	n.relay.Deliver(envs)
}

// agentNodeURLs returns the URLs of the nodes that are not draining.
func (s *simCluster) agentNodeURLs() (urls []string) {
	s.drainMu.Lock()
	defer s.drainMu.Unlock()
	for _, n := range s.nodes {
		if !s.drainingNodes[n.id] {
			urls = append(urls, n.url)
		}
	}
	return urls
}

func (s *simCluster) setDraining(id string, on bool) {
	s.drainMu.Lock()
	defer s.drainMu.Unlock()
	if s.drainingNodes == nil {
		s.drainingNodes = make(map[string]bool)
	}
	s.drainingNodes[id] = on
}

// lossyMesh is a mesh that drops every third message while simNode.lossyMessagesLeft is positive.
type lossyMesh struct {
	*link.Mesh

	node *simNode
}

func (m lossyMesh) Send(node, method string, body []byte) bool {
	if left := m.node.lossyMessagesLeft.Add(-1); left >= 0 && left%3 == 1 {
		return false
	}
	return m.Mesh.Send(node, method, body)
}

// run starts the node, which runs until n.stop is called.
func (n *simNode) run() {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	start := func(ctx context.Context, f func(context.Context) error) {
		wg.Go(func() {
			if err := f(ctx); err != nil {
				n.cluster.t.Errorf("node %s: %v", n.id, err)
			}
		})
	}
	start(ctx, n.mesh.Run)
	start(ctx, n.relay.Run)
	hubCtx, stopHub := context.WithCancel(ctx)
	n.stopHub = stopHub
	start(hubCtx, n.hub.Run)
	mux := http.NewServeMux()
	mux.Handle("/", n.hub.Handler(agentconn.Authorization{}))
	mux.HandleFunc("/readyz", func(http.ResponseWriter, *http.Request) {})
	srv := &http.Server{Handler: mux, ReadHeaderTimeout: time.Minute}
	wg.Go(func() { _ = srv.Serve(n.cluster.network.listen(n.id)) })
	for _, node := range n.cluster.nodes {
		n.mesh.KeepConnected(node.id)
	}
	n.stop = sync.OnceFunc(func() {
		cancel()
		_ = srv.Close()
		wg.Wait()
	})
}

// stopHub stops a node's hub, which asks its agents to reconnect to another node.
func (s *simCluster) stopHub(n *simNode) {
	n.stopHub()
	synctest.Wait()
}

// killNode simulates a crash by isolating a node from the network.
func (s *simCluster) killNode(n *simNode) {
	s.network.isolate(n.id)
	if s.leader == n {
		s.setLeader(nil)
	}
}

// setLeader ends the current term and makes x the leader, or leaves the cluster leaderless if x is
// nil. Each node is notified after a random delay.
func (s *simCluster) setLeader(x *simNode) {
	s.endTerm()
	s.fakeRaftLogMu.Lock()
	s.leader = x
	s.fakeRaftLog.Term++
	term := s.fakeRaftLog.Term
	s.fakeRaftLogMu.Unlock()
	id := ""
	s.endTerm = func() {}
	if x != nil {
		id = x.id
		ctx, cancel := context.WithCancel(context.Background())
		done := make(chan struct{})
		go func() {
			defer close(done)
			defer x.relay.BeginTerm(term)()
			if err := x.scheduler.Lead(ctx, term); err != nil {
				s.t.Errorf("Lead: %v", err)
			}
		}()
		s.endTerm = func() {
			cancel()
			<-done
		}
	}
	var notified sync.WaitGroup
	for _, y := range s.nodes {
		notified.Go(func() {
			time.Sleep(rand.N(20 * time.Millisecond))
			y.relay.LeaderChanged(id)
		})
	}
	notified.Wait()
	synctest.Wait()
}

func (n *simNode) propose(ctx context.Context, items ...command.Item) ([]command.Result, error) {
	c := n.cluster
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	c.fakeRaftLogMu.Lock()
	defer c.fakeRaftLogMu.Unlock()
	if c.leader != n {
		return nil, job.ErrNotLeader
	}
	return c.fakeRaftLog.Apply(c.t, c.sharedStateMachine, n.scheduler.PrepareEntry, items)
}

// mustApply applies commands, whether or not there is a leader.
func (s *simCluster) mustApply(commands ...command.Command) []command.Result {
	s.t.Helper()
	return fsmtest.MustPropose(s.t, func(_ context.Context, items ...command.Item) ([]command.Result, error) {
		s.fakeRaftLogMu.Lock()
		defer s.fakeRaftLogMu.Unlock()
		var prepare fsmtest.PrepareFunc
		if s.leader != nil {
			prepare = s.leader.scheduler.PrepareEntry
		}
		return s.fakeRaftLog.Apply(s.t, s.sharedStateMachine, prepare, items)
	}, commands...)
}

func (s *simCluster) submit(spec model.Spec) job.ID {
	s.t.Helper()
	spec.Type = "work"
	spec.Priority = job.DefaultPriority
	model.NormalizeSpec(&spec)
	return s.mustApply(&command.Submit{Spec: spec})[0].Job
}

func (s *simCluster) getJob(id job.ID) *model.Job {
	s.t.Helper()
	j, err := s.sharedStateMachine.Job(s.t.Context(), id)
	if err != nil {
		s.t.Fatal(err)
	}
	return j
}

// waitUntil polls a condition for up to an hour of virtual time, and fails the test if it stays
// false.
func (s *simCluster) waitUntil(description string, is func() bool) {
	s.t.Helper()
	for range 36_000 {
		synctest.Wait()
		if is() {
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
	s.t.Fatalf("timed out waiting until %s", description)
}

// nodeIDOfAgent returns the node recorded for an agent in the state machine, or "" if the agent is
// not ready.
func (s *simCluster) nodeIDOfAgent(id string) string {
	row, err := s.sharedStateMachine.Agent(model.Key(id))
	if err != nil || row.Status != job.AgentReady {
		return ""
	}
	return row.Node
}

// startAgent runs a real agent until the cluster stops. The agent handles jobs of type "work" with
// the given function.
func (s *simCluster) startAgent(id string, slots int, addrs []string, do func(ctx context.Context, j *agent.Job[job.JSON]) error) {
	s.t.Helper()
	a, err := agent.New(agent.Config{
		ID: id, Slots: slots, Addrs: addrs, Log: slog.New(slog.DiscardHandler),
		HTTP: &http.Client{Transport: &http.Transport{
			DisableKeepAlives: true,
			DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
				return s.network.dial(ctx, id, strings.TrimSuffix(addr, ":80"))
			},
		}},
	})
	if err != nil {
		s.t.Fatal(err)
	}
	agent.Handle(a, "work", func(ctx context.Context, j *agent.Job[job.JSON]) (string, error) { return id, do(ctx, j) })
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := a.Run(ctx); err != nil {
			s.t.Errorf("agent %s: %v", id, err)
		}
	}()
	end := s.nodes[0].stop // wrap the first node's stop function, so that it stops the agent first
	s.nodes[0].stop = sync.OnceFunc(func() {
		cancel()
		go func() { _ = a.Close() }()
		<-done
		end()
	})
}

// simNetwork is an in-memory network between nodes and agents.
type simNetwork struct {
	mu        sync.Mutex
	listeners map[string]*simListener
	openConns []*simConn
	// isolated holds the hosts that can neither send nor receive.
	isolated map[string]bool
}

type simListener struct {
	conns chan net.Conn
	once  sync.Once
	done  chan struct{}
}

func (l *simListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

func (l *simListener) Close() error   { l.once.Do(func() { close(l.done) }); return nil }
func (l *simListener) Addr() net.Addr { return &net.UnixAddr{Name: "sim"} }

// simConn is one end of a connection.
type simConn struct {
	net.Conn

	from, to string
	network  *simNetwork
	closed   chan struct{}
	once     sync.Once
}

func (n *simNetwork) listen(name string) *simListener {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := &simListener{conns: make(chan net.Conn), done: make(chan struct{})}
	n.listeners[name] = l
	return l
}

func (n *simNetwork) dial(ctx context.Context, from, to string) (net.Conn, error) {
	n.mu.Lock()
	l := n.listeners[to]
	node := strings.TrimSuffix(to, ":link")
	blocked := n.isolated[from] || n.isolated[node]
	n.mu.Unlock()
	if blocked {
		select { // hang as if the packets were dropped
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-time.After(time.Minute):
			return nil, os.ErrDeadlineExceeded
		}
	}
	if l == nil {
		return nil, errors.New("connection refused")
	}
	a, b := net.Pipe()
	x, y := &simConn{Conn: a, from: from, to: node, network: n, closed: make(chan struct{})}, &simConn{Conn: b, from: from, to: node, network: n, closed: make(chan struct{})}
	select {
	case l.conns <- y:
	case <-l.done:
		return nil, errors.New("connection refused")
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.openConns = append(slices.DeleteFunc(n.openConns, func(c *simConn) bool {
		select {
		case <-c.closed:
			return true
		default:
			return false
		}
	}), x, y)
	return x, nil
}

// Close implements net.Conn. If either end is isolated, the peer does not observe the close.
func (c *simConn) Close() error {
	c.once.Do(func() { close(c.closed) })
	if c.network.isPartitioned(c) {
		return c.SetDeadline(time.Unix(1, 0))
	}
	return c.Conn.Close()
}

func (n *simNetwork) isPartitioned(c *simConn) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.isolated[c.from] || n.isolated[c.to]
}

// Read implements net.Conn.
func (c *simConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.network.isPartitioned(c) && !errors.Is(err, os.ErrDeadlineExceeded) {
		return 0, c.waitUntilClosed()
	}
	return n, err
}

// Write implements net.Conn.
func (c *simConn) Write(p []byte) (int, error) {
	if c.network.isPartitioned(c) {
		return len(p), nil // silently discard the data
	}
	return c.Conn.Write(p)
}

func (c *simConn) waitUntilClosed() error {
	<-c.closed
	return net.ErrClosed
}

// closeMatchingConns closes every connection whose endpoints satisfy the predicate.
func (n *simNetwork) closeMatchingConns(which func(from, to string) bool) {
	n.mu.Lock()
	open := slices.Clone(n.openConns)
	n.mu.Unlock()
	for _, c := range open {
		if which(c.from, c.to) {
			_ = c.Conn.Close()
		}
	}
}

// isolate silently drops all traffic to and from a host.
func (n *simNetwork) isolate(name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.isolated == nil {
		n.isolated = make(map[string]bool)
	}
	n.isolated[name] = true
}

// rejoin ends a host's isolation and closes its existing connections.
func (n *simNetwork) rejoin(name string) {
	n.mu.Lock()
	delete(n.isolated, name)
	n.mu.Unlock()
	n.closeMatchingConns(func(from, to string) bool { return from == name || to == name })
}
