package server

import (
	"cmp"
	"context"
	"time"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/internal/overload/connlimit"
	"github.com/orrery-io/orrery/internal/overload/memory"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/scheduler"
	"github.com/orrery-io/orrery/scheduler/admission"
	"github.com/orrery-io/orrery/scheduler/runs"
	"github.com/orrery-io/orrery/server/internal/fdbudget"
	"github.com/orrery-io/orrery/server/internal/peers"
)

const mib = 1 << 20

// watcherBytes is the heap and stack memory of an idle watcher that follows output.
const watcherBytes = 80 << 10

// memoryShareBytes returns a fraction of the node's memory budget, in bytes. For example, parts =
// 16 selects a sixteenth of the budget. The result is clamped between minMiB and maxMiB. Set maxMiB
// to the largest size that still benefits the component.
func memoryShareBytes(budget *memory.Budget, parts, minMiB, maxMiB int64) int {
	return int(budget.ClampedShare(parts, minMiB*mib, maxMiB*mib))
}

// The functions below size the node's caches and queues; see package memory. With a budget of
// 256 MiB, the semaphore has 64 MiB, and the main sizes in MiB are:
//
//   - State machine: job cache 16, resident rows 32, events 8, log lines 4, unflushed rows 8, and
//     another 8 for the rows that are being flushed. The key index takes up to 16.
//   - Raft: proposal queue 16, log cache 4, links between nodes 8.
//   - Agents: dispatches 8, large frames 16, job output 16, log lines 4.
//   - Workflows: call steps 16, notify steps 16.

// withFSMMemoryLimits sets the memory limits of the state machine.
func withFSMMemoryLimits(budget *memory.Budget, cfg fsm.Config) fsm.Config {
	cfg.MaxJobCacheBytes = memoryShareBytes(budget, 16, 8, 256)
	cfg.MaxDirtyBytes = memoryShareBytes(budget, 32, 4, 64)
	cfg.MaxEventRingBytes = memoryShareBytes(budget, 32, 4, 32)
	cfg.MaxLogCacheBytes = memoryShareBytes(budget, 64, 2, 32)
	cfg.MaxKeyIndexBytes = memoryShareBytes(budget, 16, 4, 512)
	cfg.MaxResidentBytes = memoryShareBytes(budget, 8, 16, 1024)
	return cfg
}

// withRunsMemoryLimits sets the memory limits of the workflow run service.
func withRunsMemoryLimits(budget *memory.Budget, cfg runs.Config) runs.Config {
	cfg.ConditionCacheBytes = memoryShareBytes(budget, 64, 2, 32)
	cfg.LoopListCacheBytes = memoryShareBytes(budget, 64, 2, 64)
	cfg.MaxCalls = memoryShareBytes(budget, 16, 8, 1024) / runs.BytesPerCall
	return cfg
}

// createCaches creates the caches that the API and the leader's services share.
func (s *Server) createCaches() {
	// The admitter gives two of these three shares to schemas, and one to key expressions and selectors.
	s.admitter = admission.NewWithCacheSize(s.stateMachine, 3*memoryShareBytes(s.memoryBudget, 128, 1, 32))

	parseOptions := workflow.ParseOptions{ParseSubmission: httpapi.DecodeStepTemplate}
	cacheBytes := memoryShareBytes(s.memoryBudget, 32, 4, 128)
	s.workflowDefinitionCache = runs.NewDefinitionCache(s.stateMachine, parseOptions, cacheBytes)
	s.workflowDefinitionCache.IsDataLost = func(err error) bool { return s.raftNode.IsDataLost(err) } // raftNode is created later
}

// pruneCaches periodically releases the cached data of deleted workflows and job types, until ctx ends.
func (s *Server) pruneCaches(ctx context.Context) error {
	for ctxutil.Sleep(ctx, 5*time.Second) {
		s.workflowDefinitionCache.Prune()
		s.admitter.PruneSchemaCache()
	}
	return nil
}

// withClusterMemoryLimits sets the memory limits of the Raft node.
func withClusterMemoryLimits(budget *memory.Budget, cfg cluster.Config) cluster.Config {
	cfg.MaxQueuedBytes = memoryShareBytes(budget, 16, 8, 64)
	// Raft limits a replication request by its number of entries. A full entry has about 1 MiB.
	cfg.MaxAppendEntries = memoryShareBytes(budget, 64, 4, 32) / mib
	// Keep the log cache small. An artifact upload fills it, and the heap grows to several times
	// its live size between garbage collections.
	cfg.MaxLogCacheBytes = memoryShareBytes(budget, 64, 2, 4)
	cfg.MaxEntryTouchedRowBytes = memoryShareBytes(budget, 64, 2, 32)

	cfg.HeapNearLimit = budget.NearLimit
	cfg.MemoryUsage = func() api.Memory {
		return api.Memory{Limit: budget.Limit(), Used: budget.LiveHeap(), Full: budget.NearLimit()}
	}
	// Keep the log small, because a follower may have to apply all of it.
	cfg.SnapshotThresholdBytes = budget.ClampedShare(8, 16*mib, 64*mib)
	return cfg
}

// withAgentMemoryLimits sets the memory limits of agent connections.
func withAgentMemoryLimits(budget *memory.Budget, cfg agentconn.Config) agentconn.Config {
	cfg.Memory = budget.InFlight
	// A large frame is in memory twice, in its raw and its decoded form.
	cfg.MaxLargeFrames = memoryShareBytes(budget, 16, 8, 256) / (2 * wire.MaxFrameSize)
	cfg.MaxSendQueueBytes = memoryShareBytes(budget, 32, 4, 64)
	cfg.MaxRetainedOutputBytes = memoryShareBytes(budget, 16, 8, 64)
	return cfg
}

// httpConnLimitConfig returns the HTTP port's limits on connections and on unauthenticated traffic.
func httpConnLimitConfig(sockets fdbudget.Limits) connlimit.Config {
	// Reserve about one in 32 connections for administrators, so that other clients cannot lock them out.
	// At least one is reserved, unless it is the node's only connection.
	return connlimit.Config{
		MaxAuthenticatedConns: sockets.MaxClientConns,
		AdminConns:            min(16, (sockets.MaxClientConns+30)/32),
		MaxAnonymousConns:     sockets.MaxAnonymousConns,
	}
}

// resultsCongested reports whether too many job results are waiting to be committed. While it
// returns true, agents should not send more results. On the leader, it checks the size of the
// scheduler's backlog. On a follower, it checks the size of the queue of messages to the leader.
func (s *Server) resultsCongested() bool {
	if s.peerNetwork == nil || s.raftNode.IsLeader() {
		return s.scheduler.ResultBacklogBytes() > s.memoryBudget.ClampedShare(32, 4*mib, 64*mib)
	}
	queuedBytes := s.peerNetwork.Mesh().QueuedBytes(s.raftNode.Leader())
	return int64(queuedBytes) > s.memoryBudget.ClampedShare(64, 2*mib, 32*mib)
}

// withSchedulerMemoryLimits sets the memory limits of the scheduler.
func withSchedulerMemoryLimits(budget *memory.Budget, cfg scheduler.Config) scheduler.Config {
	cfg.MaxInflightBytes = memoryShareBytes(budget, 32, 4, 64)
	cfg.MaxPendingLogBytes = memoryShareBytes(budget, 64, 2, 64)
	cfg.MaxGroupBytes = cmp.Or(cfg.MaxGroupBytes, memoryShareBytes(budget, 8, 16, 1024))
	return cfg
}

// withLinkMemoryLimits sets the memory limits of the links between nodes.
func withLinkMemoryLimits(budget *memory.Budget, cfg peers.Config) peers.Config {
	cfg.LinkQueueBytes = memoryShareBytes(budget, 32, 8, 64)
	cfg.LinkRequestBytes = memoryShareBytes(budget, 16, 16, 128)
	return cfg
}

// apiMemoryBudget returns the limits on requests in flight. Streams leave half of the connections
// for other requests.
func (s *Server) apiMemoryBudget() httpapi.MemoryBudget {
	conns := s.socketLimits.MaxClientConns
	return httpapi.MemoryBudget{
		InFlight:        s.memoryBudget.InFlight,
		HeapNearLimit:   s.memoryBudget.NearLimit,
		MaxRequests:     int64(conns),
		MaxStreams:      (conns + 1) / 2,
		MaxWatchers:     int(s.memoryBudget.HeapLimit() / 2 / watcherBytes),
		MaxPageBuilders: memoryShareBytes(s.memoryBudget, 16, 8, 512) / (4 * mib), // a page's rows and their encodings
	}
}
