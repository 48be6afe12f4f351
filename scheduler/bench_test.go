package scheduler

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/workload"
)

// benchProposer is a single-node log without Raft or a disk. Like package cluster, it batches the
// proposals that arrive while it is busy into one entry.
type benchProposer struct {
	tb           testing.TB
	machine      *fsm.Machine
	scheduler    *Scheduler
	queue        chan benchProposal
	lastLogIndex uint64
}

type benchProposal struct {
	items   []command.Item
	results chan []command.Result
}

func (p *benchProposer) propose(ctx context.Context, items ...command.Item) ([]command.Result, error) {
	proposal := benchProposal{items, make(chan []command.Result, 1)}
	select {
	case p.queue <- proposal:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	select {
	case results := <-proposal.results:
		return results, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (p *benchProposer) run(ctx context.Context) {
	var items []command.Item
	var batch []benchProposal
	var buf []byte
	for {
		items, batch = items[:0], batch[:0]
		select {
		case proposal := <-p.queue:
			batch = append(batch, proposal)
		case <-ctx.Done():
			return
		}
		runtime.Gosched()
	more:
		for n := len(batch[0].items); n < 1000; {
			select {
			case proposal := <-p.queue:
				batch = append(batch, proposal)
				n += len(proposal.items)
			default:
				break more
			}
		}
		for _, proposal := range batch {
			items = append(items, proposal.items...)
		}
		done := p.scheduler.PrepareEntry(items)
		p.lastLogIndex++
		e := command.Entry{LeaderTime: job.TimeOf(time.Now()), WriterVersion: "bench", Items: items}
		var err error
		if buf, err = e.Append(buf[:0]); err != nil {
			p.tb.Error(err)
			return
		}
		results, err := p.machine.Apply([]fsm.Entry{{Index: p.lastLogIndex, Term: 1, Data: buf}})
		if err != nil {
			p.tb.Error(err)
			return
		}
		done(results[0], nil)
		rest := results[0]
		for _, proposal := range batch {
			proposal.results <- rest[:len(proposal.items):len(proposal.items)]
			rest = rest[len(proposal.items):]
		}
	}
}

// BenchmarkJobThroughput measures submission, dispatch and completion with the real state machine,
// an in-process log and agents that respond immediately. It excludes Raft, sockets and HTTP.
func BenchmarkJobThroughput(b *testing.B) {
	for _, bb := range []struct {
		name             string
		agents, slots    int
		callers, backlog int
	}{
		{"8 agents of 100 slots, 1024 jobs at a time", 8, 100, 1024, 0},
		{"100 agents of 2 slots, 1024 jobs at a time", 100, 2, 1024, 0},
		{"1 agent of 1 slot, 64 jobs at a time", 1, 1, 64, 0},
		{"1 agent of 1 slot, 1 job at a time", 1, 1, 1, 0},
		{"8 agents of 100 slots, all jobs submitted in advance", 8, 100, 0, 1},
	} {
		b.Run(bb.name, func(b *testing.B) {
			ctx, cancel := context.WithCancel(b.Context())
			m, err := fsm.Open(ctx, fsm.Config{Dir: b.TempDir()})
			if err != nil {
				b.Fatal(err)
			}
			p := &benchProposer{tb: b, machine: m, queue: make(chan benchProposal, 4096)}
			var wg sync.WaitGroup
			wg.Go(func() {
				if err := m.Run(ctx); err != nil {
					b.Error(err)
				}
			})
			finished := make(chan int, 1<<16)
			results := make(chan []wire.Envelope, 1<<12)
			p.scheduler = New(Config{Machine: m, Propose: p.propose, SendToAgents: func(envs []wire.Envelope) {
				var out []wire.Envelope
				acks := 0
				for _, env := range envs {
					reply := wire.Envelope{Session: env.Session, Node: env.Node, Agent: env.Agent}
					for _, msg := range env.Messages {
						switch {
						case msg.Dispatch != nil:
							d := msg.Dispatch
							reply.Messages = append(reply.Messages,
								wire.Message{Ack: &wire.Ack{Job: d.Job, Fence: d.Fence}},
								wire.Message{Result: &wire.Result{Job: d.Job, Fence: d.Fence, Outcome: "completed", RunMicros: 1}})
						case msg.ResultAck != nil:
							acks++
						}
					}
					if len(reply.Messages) > 0 {
						out = append(out, reply)
					}
				}
				if len(out) > 0 {
					results <- out
				}
				if acks > 0 {
					finished <- acks
				}
			}})
			wg.Go(func() { p.run(ctx) })
			wg.Go(func() {
				for {
					select {
					case out := <-results:
						p.scheduler.Deliver(out)
					case <-ctx.Done():
						return
					}
				}
			})
			if _, err := p.propose(ctx, command.Item{Command: &command.Migrate{ToVersion: schema.NewestSupportedVersion}}); err != nil {
				b.Fatal(err)
			}
			leaderDone := make(chan struct{})
			go func() {
				defer close(leaderDone)
				if err := p.scheduler.Lead(ctx, 1); err != nil {
					b.Error(err)
				}
			}()
			submit := func(n int) {
				items := make([]command.Item, n)
				for i := range items {
					items[i] = submitItem(model.Spec{Payload: workload.Payload()})
				}
				if _, err := p.propose(ctx, items...); err != nil && ctx.Err() == nil {
					b.Error(err)
				}
			}
			if bb.backlog > 0 {
				for rest := b.N; rest > 0; rest -= 500 {
					submit(min(rest, 500))
				}
			}
			b.ResetTimer()
			for i := range bb.agents {
				id := fmt.Sprint("agent-", i)
				p.scheduler.Deliver([]wire.Envelope{{Session: id, Node: "n", Agent: id, OpenSessionHello: &wire.Hello{
					ID: id, Slots: bb.slots, Queues: []string{"default"}, Capabilities: []job.Capability{{Type: "work"}},
				}}})
			}
			// Each caller submits another job whenever a job completes.
			tokens := make(chan struct{}, 1<<20)
			for range bb.callers {
				tokens <- struct{}{}
				go func() {
					for range tokens {
						submit(1)
					}
				}()
			}
			for done, submitted := 0, bb.callers; done < b.N; {
				n := <-finished
				done += n
				for ; n > 0 && bb.callers > 0 && submitted < b.N; n-- {
					submitted++
					tokens <- struct{}{}
				}
			}
			close(tokens)
			b.StopTimer()
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "jobs/s")
			cancel()
			wg.Wait()
			<-leaderDone
			if err := m.Close(); err != nil {
				b.Error(err)
			}
		})
	}
}
