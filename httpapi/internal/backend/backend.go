package backend

import (
	"context"
	"log/slog"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/telemetry/tracing"
)

// Backend connects request handlers to the replicated state. It is safe for concurrent use.
type Backend struct {
	// Tracer is nil if tracing is off.
	Tracer *tracing.Tracer

	Machine *fsm.Machine
	Node    Node
	// Members returns the leader's view of the cluster's nodes. It may be nil.
	Members func(context.Context) ([]api.Member, error)

	watchers  *watcherSet
	staleness stalenessMonitor
	log       *slog.Logger

	denials        windowCounter[string] // by identity
	remoteCommands windowCounter[remoteCommandKey]
}

// New returns a Backend that reads from machine and proposes commands through node.
func New(machine *fsm.Machine, node Node, tracer *tracing.Tracer, log *slog.Logger) *Backend {
	subscribe := func() EventSubscription { return machine.Feed().Subscribe(machine.Feed().LastEvent()) }
	b := &Backend{
		Tracer:   tracer,
		Machine:  machine,
		Node:     node,
		log:      log,
		watchers: &watcherSet{subscribeToFeed: subscribe, log: log},
	}
	b.staleness.tryCatchUp = b.TryCatchUp
	return b
}

// Close stops the goroutine that notifies watchers. It is idempotent.
func (b *Backend) Close() { b.watchers.close() }

// Node is the subset of *cluster.Node that the API uses.
type Node interface {
	// Propose commits the items to the Raft log and returns one result for each.
	Propose(ctx context.Context, items ...command.Item) ([]command.Result, error)
	// ReadIndex waits until this node has applied every write that any node acknowledged before the
	// call. It returns a log index that includes those writes.
	ReadIndex(ctx context.Context) (uint64, error)
	// LeaderlessFor returns how long this node has been without a leader, or zero if it has one.
	LeaderlessFor() time.Duration
	Status() cluster.Status
}
