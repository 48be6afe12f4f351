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
	"github.com/orrery-io/orrery/internal/connlimit"
	"github.com/orrery-io/orrery/internal/memory"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/scheduler"
	"github.com/orrery-io/orrery/scheduler/admission"
	"github.com/orrery-io/orrery/scheduler/runs"
	"github.com/orrery-io/orrery/server/internal/fdbudget"
	"github.com/orrery-io/orrery/server/internal/peers"
)

const mib = 1 << 20

// memoryShare is one part in so many of the node's memory, but at least and at most so many
// MiB. The most is what serves best, however much there is.
func memoryShare(b *memory.Budget, parts, least, most int64) int {
	return int(b.Share(parts, least*mib, most*mib))
}

// How the node's memory is divided. What may be in use at once adds up to about half of
// it (package memory says why). With 256 MiB, in MiB: rows 16, those that stay 32, rows not
// flushed 8 twice,
// events 8, lines 4; queue of the log 16, its cache 4; bodies 40, answers 16, streams 16;
// to agents 8, from agents 16, log lines of agents 4; links 8.

// fsmMemory bounds the state machine.
func fsmMemory(b *memory.Budget, cfg fsm.Config) fsm.Config {
	cfg.CachedBytes = memoryShare(b, 16, 8, 256)
	cfg.DirtyBytes = memoryShare(b, 32, 4, 64)
	cfg.RingBytes = memoryShare(b, 32, 4, 32)
	cfg.ChunkBytes = memoryShare(b, 64, 2, 32)
	cfg.ResidentBytes = memoryShare(b, 8, 16, 1024)
	cfg.TriggerBytes = triggerBytes(b)
	return cfg
}

// triggerBytes limits the parsed definitions of workflows with event triggers.
func triggerBytes(b *memory.Budget) int { return memoryShare(b, 32, 4, 128) }

// runsMemory sets the memory limits of the workflow run service.
func runsMemory(b *memory.Budget, cfg runs.Config) runs.Config {
	cfg.TriggerBytes = triggerBytes(b)
	cfg.ConditionBytes = memoryShare(b, 64, 2, 32)
	cfg.ListBytes = memoryShare(b, 64, 2, 64)
	cfg.MaxActions = memoryShare(b, 16, 8, 1024) / runs.ActionBytes
	cfg.Payloads = memory.NewPool("step_payloads", b.Share(32, 4*mib, 128*mib))
	return cfg
}

// openCaches creates the caches that the API and the leader's services share.
func (s *Server) openCaches() {
	s.admitter = admission.NewSized(s.machine, 3*memoryShare(s.memory, 128, 1, 32))
	s.definitions = runs.NewDefinitions(s.machine, workflow.Options{ParseSubmission: httpapi.DecodeStepTemplate}, memoryShare(s.memory, 32, 4, 128))
}

// pruneCaches periodically releases the cached data of deleted workflows and job types, until ctx ends.
func (s *Server) pruneCaches(ctx context.Context) error {
	tick := time.NewTicker(5 * time.Second)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
			s.definitions.Prune()
			s.admitter.Prune()
		}
	}
}

// clusterMemory bounds consensus.
func clusterMemory(b *memory.Budget, cfg cluster.Config) cluster.Config {
	cfg.MaxQueuedBytes = memoryShare(b, 16, 8, 64)
	// Entries are read before it is known how large they are: one may have 2 MiB, as a
	// rule.
	cfg.MaxAppendEntries = int(min(max(b.Limit()/32/(2*mib), 4), 64))
	cfg.MaxAppendBytes = memoryShare(b, 64, 2, 32)
	cfg.MaxCachedBytes = memoryShare(b, 64, 2, 32)
	cfg.MaxTouchedBytes = memoryShare(b, 64, 2, 32)
	cfg.MemoryFull = b.Full
	cfg.Memory = func() api.Memory { return api.Memory{Limit: b.Limit(), Used: b.LiveHeap(), Full: b.Full()} }
	if cfg.SnapshotThreshold == 0 {
		cfg.SnapshotThreshold = b.Share(8, 16*mib, 64*mib) // a follower may have all of it to apply
	}
	return cfg
}

// requestMemory bounds what clients need. The least of bodies lets a batch of the
// largest size in.
func requestMemory(b *memory.Budget) httpapi.MemoryBudget {
	return httpapi.MemoryBudget{
		Bodies:        b.Pool("bodies", b.Share(8, 40*mib, 1024*mib)),
		Responses:     b.Pool("answers", b.Share(16, 8*mib, 512*mib)),
		Streams:       b.Pool("streams", b.Share(16, 8*mib, 1024*mib)),
		HTTP2Requests: b.Pool("http2_requests", b.Share(8, 16*mib, 2048*mib)),
		Exhausted:     b.Full,
	}
}

// agentMemory bounds what agents need.
func agentMemory(b *memory.Budget, cfg agentconn.Config) agentconn.Config {
	cfg.InboundMemory = b.Pool("agents_in", b.Share(16, 8*mib, 256*mib))
	cfg.QueueBytes = memoryShare(b, 32, 4, 64)
	cfg.PayloadBytes = memoryShare(b, 16, 8, 256)
	cfg.OutputBytes = memoryShare(b, 16, 8, 64)
	cfg.ReplyBytes = memoryShare(b, 4, 16, 2048)
	return cfg
}

// connectionLimits bounds the connections and the unauthenticated traffic of the HTTP port.
func connectionLimits(b *memory.Budget, sockets fdbudget.Limits) connlimit.Config {
	return connlimit.Config{MaxConns: sockets.Clients, SpareConns: sockets.Spare, MaxAnonymous: sockets.Anonymous, MaxBytes: b.Share(16, 12*mib, 128*mib)}
}

// congested reports whether more results are on their way to the log than agents should
// add to at the moment.
func (s *Server) congested() bool {
	if most := s.memory.Share(32, 4*mib, 64*mib); s.net == nil || s.node.IsLeader() {
		return s.sched.Backlog() > most
	}
	return int64(s.net.Mesh().QueuedBytes(s.node.Leader())) > s.memory.Share(64, 2*mib, 32*mib)
}

// schedulerMemory bounds the leader's decisions.
func schedulerMemory(b *memory.Budget, cfg scheduler.Config) scheduler.Config {
	cfg.OutBytes = memoryShare(b, 32, 4, 64)
	cfg.LogBytes = memoryShare(b, 64, 2, 64)
	cfg.GroupBytes = cmp.Or(cfg.GroupBytes, memoryShare(b, 8, 16, 1024))
	return cfg
}

// linkMemory bounds what nodes say to each other.
func linkMemory(b *memory.Budget, cfg peers.Config) peers.Config {
	cfg.LinkQueueBytes = memoryShare(b, 32, 8, 64)
	cfg.LinkRequestBytes = memoryShare(b, 16, 16, 128)
	return cfg
}
