package simulation

import (
	"context"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/server/simtest"
)

// node is a machine of the cluster.
type node struct {
	*simtest.Node
	process atomic.Pointer[nodeProcess] // nil while the node is down
	// crashing is set while Crash shuts down the server. A standalone node may still commit entries
	// then, but Crash discards them.
	crashing atomic.Bool
}

// nodeProcess gives access to the internals of a running server.
type nodeProcess struct {
	node    *node
	raft    *cluster.Node
	machine *fsm.Machine
}

func (n *node) url() string { return "http://" + n.Config.HTTP }

// startCluster starts a new cluster. A single node runs standalone, which costs far less CPU time for
// each virtual second.
func (e *episode) startCluster(size int) {
	var addrs []string
	for range size {
		addrs = append(addrs, e.addNode().Config.Cluster)
	}
	if size == 1 {
		e.nodes[0].Config.Cluster = ""
		e.heal()
		return
	}
	for _, n := range e.nodes {
		n.Config.BootstrapExpect, n.Config.Join = size, addrs
	}
	e.heal()
	e.cluster.AwaitVoters(e.cluster.Nodes...)
}

func (e *episode) addNode() *node {
	n := &node{Node: e.cluster.AddNode()}
	n.Config.BackupEvery, n.Config.Tracing, n.Config.NotifyAllow = -1, e.tracing, []string{receiverIP, "127.0.0.1"}
	n.Config.BackupTo = e.backupTo
	if e.adminToken != "" {
		n.Config.Token = e.adminToken
		n.Config.Insecure = true
		n.Overrides.IDsStartAtOne = false
	}
	n.Config.Log = slog.New(slog.NewMultiHandler(n.Config.Log.Handler(), failOnErrorHandler{e, n}))
	n.Overrides.SchedulerMaxGroupBytes = e.schedulerMaxGroupBytes
	retainedBytes := int64(len(e.nodes)%2) << 20
	if e.backupTo != "" {
		retainedBytes = 256 << 20
	}
	n.Overrides.NewNode = func(cfg cluster.Config) (*cluster.Node, error) {
		machine := cfg.Machine.(*fsm.Machine)
		if e.log != nil {
			cfg.Machine = recordingMachine{machine, e.log, n}
		}
		cfg.OnLeadership = e.suspendable(cfg.OnLeadership)
		cfg.TrailingLogs = 8 // a lagging follower soon needs retained entries or a snapshot
		cfg.MaxRetainedLogBytes = retainedBytes
		cfg.MigrateImmediately = true
		raft, err := cluster.New(cfg)
		n.process.Store(&nodeProcess{n, raft, machine})
		return raft, err
	}
	e.nodes = append(e.nodes, n)
	return n
}

func (e *episode) urls() (urls []string) {
	for _, n := range e.nodes {
		urls = append(urls, n.url())
	}
	return urls
}

// running returns the running nodes, starting with a leader if there is one.
func (e *episode) running() (all []*nodeProcess) {
	for _, n := range e.nodes {
		switch p := n.process.Load(); {
		case p == nil:
		case p.raft.IsLeader():
			all = slices.Insert(all, 0, p)
		default:
			all = append(all, p)
		}
	}
	return all
}

// selectNode resolves operation.Node.
func (e *episode) selectNode(i int) *nodeProcess {
	all := e.running()
	return all[i%len(all)]
}

// leader returns the leader of a healthy cluster.
func (e *episode) leader() *nodeProcess { return e.selectNode(0) }

// injectFault executes an operation whose effect lasts until the cluster heals.
func (e *episode) injectFault(o operation) {
	e.faulty = true
	n := e.selectNode(o.Node).node
	switch o.MethodOrAction {
	case doDelay:
		e.cluster.Net.SetDelay(0, o.Duration)
	case doIsolate:
		n.Isolate()
	case doCut:
		e.cluster.Net.Cut(n.IP(), e.selectNode(o.Node+1).node.IP())
	case doTransfer:
		_, _ = e.leader().raft.TransferLeadership(e.t.Context(), "") // another fault may prevent it
	case doStopNode:
		n.stop()
	case doCrash:
		n.process.Store(nil)
		synctest.Wait()
		n.crashing.Store(true)
		n.Crash()
		n.crashing.Store(false)
	}
	if len(e.running()) == 0 {
		e.heal()
	}
}

func (n *node) stop() {
	n.Stop()
	n.process.Store(nil)
}

func (e *episode) stopNodes() {
	e.faulty = true
	for _, p := range slices.Backward(e.running()) {
		p.node.stop()
	}
	e.client.CloseIdleConnections()
}

// endFaults repairs the network and starts the nodes that are down, without waiting for them.
func (e *episode) endFaults() {
	e.cluster.Net.Heal()
	e.cluster.Net.SetDelay(0, 0)
	for _, n := range e.nodes {
		if n.process.Load() != nil {
			continue
		}
		n.Config.SecretsKeyFile = e.writeSecretsKeyFile()
		if err := n.Launch(); err != nil {
			e.t.Fatalf("start node %s: %v", n.IP(), err)
		}
	}
}

// heal ends all faults, and waits until no request is in flight and every node has caught up with the
// leader. Requests then cannot fail for lack of a leader.
func (e *episode) heal() {
	e.endFaults()
	e.asyncRequestWG.Wait()
	if e.faulty && len(e.nodes) > 1 {
		time.Sleep(2 * time.Second) // delayed messages can still cause an election
	}
	e.faulty = false
	e.cluster.Eventually("the nodes to catch up", func() error {
		for _, p := range e.running() {
			if _, err := p.raft.ReadIndex(e.t.Context()); err != nil {
				return fmt.Errorf("node %s: %w", p.node.IP(), err)
			}
		}
		return nil
	})
	synctest.Wait()
}

// freeze waits until the leader of a healthy cluster has applied and flushed the whole recorded log.
// Applying takes virtual time and reading an applied log does not, so subsequent reads all see the same state.
func (e *episode) freeze() {
	machine := e.leader().machine
	for ; ; time.Sleep(commitLatency) {
		synctest.Wait()
		applied, _ := machine.AppliedPosition()
		if committed, _ := e.leader().raft.ReadIndex(e.t.Context()); applied >= max(committed, e.log.lastIndex()) {
			break
		}
	}
	if err := machine.Flush(e.t.Context()); err != nil {
		e.failf("flush the state machine: %v", err)
	}
}

// whileSuspended stops the leader's services, calls f, and starts them again without their soft state.
// This gives a standalone node the equivalent of an election with an exact duration.
func (e *episode) whileSuspended(f func()) {
	handover := make(chan struct{})
	e.suspensions <- handover
	<-handover
	defer synctest.Wait()
	defer close(handover)
	f()
}

// suspendable wraps cluster.Config.OnLeadership for whileSuspended.
func (e *episode) suspendable(lead func(context.Context, uint64) error) func(context.Context, uint64) error {
	return func(ctx context.Context, term uint64) error {
		for {
			ctx, stop := context.WithCancelCause(ctx)
			stopped := make(chan error)
			go func() { stopped <- lead(ctx, term) }()
			select {
			case err := <-stopped:
				stop(nil)
				return err
			case handover := <-e.suspensions:
				stop(job.ErrNotLeader)
				<-stopped
				time.Sleep(5 * commitLatency) // a new leader starts after all earlier entries are applied
				handover <- struct{}{}
				<-handover
			}
		}
	}
}

// failOnErrorHandler fails the test if a node logs an unexpected error. That includes
// panics in request handlers and failures of the leader's services.
type failOnErrorHandler struct {
	e    *episode
	node *node
}

func (failOnErrorHandler) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn
}

func (h failOnErrorHandler) Handle(_ context.Context, r slog.Record) error {
	if h.node.process.Load() == nil {
		return nil // the goroutines of a crashed node are still exiting
	}
	text := h.node.IP() + ": " + r.Message
	for a := range r.Attrs {
		text += " " + a.String()
	}
	if r.Level >= slog.LevelError && !isCausedByFault(text) {
		h.e.failf("the server logged an error: %s", text)
	} else if protocolErrorPattern.MatchString(text) && !strings.Contains(text, "agent="+rawAgent) {
		h.e.failf("the server rejected a message from the Go SDK: %s", text)
	} else if *flagTraceOps {
		fmt.Println("    logged:", text)
	}
	return nil
}

// isCausedByFault reports whether a message is about a proposal that failed as its term ended, or
// comes from the Raft library, which logs broken connections and lost elections as errors.
func isCausedByFault(text string) bool {
	return strings.Contains(text, ": raft: ") || strings.Contains(text, job.ErrOutcomeUnknown.Error()) || strings.Contains(text, job.ErrNotLeader.Error())
}

var protocolErrorPattern = regexp.MustCompile(`code=(invalid_message|malformed_frame|unexpected_message)`)

func (h failOnErrorHandler) WithAttrs([]slog.Attr) slog.Handler { return h }
func (h failOnErrorHandler) WithGroup(string) slog.Handler      { return h }
