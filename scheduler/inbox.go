package scheduler

import (
	"context"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

// inboxChunk is how many envelopes are handled before the mutex is let go.
const inboxChunk = 256

// inbox has what the agents have said and nobody has handled yet, in the order in which it
// came.
type inbox struct {
	mu        sync.Mutex
	envelopes []wire.Envelope
	kick      chan struct{}
}

func (x *inbox) put(envelopes []wire.Envelope) {
	x.mu.Lock()
	x.envelopes = append(x.envelopes, envelopes...)
	x.mu.Unlock()
	kick(x.kick)
}

// take returns what there is, and keeps the emptied slice free for the next.
func (x *inbox) take(free []wire.Envelope) []wire.Envelope {
	clear(free)
	x.mu.Lock()
	defer x.mu.Unlock()
	taken := x.envelopes
	x.envelopes = free[:0]
	return taken
}

// inboxLoop handles what the agents say, in the order in which it came.
func (t *term) inboxLoop(ctx context.Context) error {
	var taken []wire.Envelope
	for {
		taken = t.inbox.take(taken)
		if len(taken) == 0 {
			select {
			case <-ctx.Done():
				return nil
			case <-t.inbox.kick:
				continue
			}
		}
		for rest := taken; len(rest) > 0 && ctx.Err() == nil; {
			chunk := rest[:min(len(rest), inboxChunk)]
			rest = rest[len(chunk):]
			t.do(ctx, func(fx *effects) {
				now := t.now()
				for i := range chunk {
					t.receive(&chunk[i], now, fx)
				}
			})
		}
	}
}

// receive handles one envelope.
func (t *term) receive(env *wire.Envelope, now time.Duration, fx *effects) {
	if env.Up != nil {
		t.up(*env, now, fx)
	}
	for i := range env.Messages {
		if m := &env.Messages[i]; env.Down == nil || !env.Again || !t.doubtful(m.Reject) {
			t.message(env, m, now, fx)
		}
	}
	if env.Down != nil {
		a := t.agents[job.Key(env.Agent)]
		if a != nil && !env.Again {
			t.unreached(a, env, fx)
			t.unheld(a, env, fx)
		}
		if a != nil && a.connected && a.session == env.Session {
			t.down(a, job.AgentDisconnected, fx)
		}
	}
}

// doubtful reports whether a reject is of a dispatch that was sent twice: a node that knows
// nothing of the session any more may have given the first to the agent.
func (t *term) doubtful(m *wire.Reject) bool {
	if m == nil {
		return false
	}
	att := t.attempts[m.Job]
	return att != nil && att.fence == m.Fence && att.resent
}

// message handles one message of an agent. Reports about an attempt count from
// whichever of the agent's sessions they come: the fence tells whether they are
// still of interest. The rest is for the newest session.
func (t *term) message(env *wire.Envelope, m *wire.Message, now time.Duration, fx *effects) {
	switch {
	case m.Result != nil:
		t.result(*env, m.Result, now, fx)
		return
	case m.Heartbeat != nil:
		t.heartbeat(*env, m.Heartbeat, now, fx)
		return
	}
	a := t.agents[job.Key(env.Agent)]
	if a == nil {
		return
	}
	newest := a.connected && a.session == env.Session
	switch {
	case m.Ack != nil:
		t.ack(a, m.Ack)
	case m.Reject != nil:
		t.rejected(a, m.Reject, now, fx)
	case m.Start != nil:
		t.started(a, m.Start, now, fx)
	case m.Progress != nil:
		t.progressOf(a, m.Progress, now, fx)
	case m.Log != nil:
		t.logOf(a, m.Log, now, fx)
	case m.Checkpoint != nil:
		t.checkpointOf(a, m.Checkpoint, fx)
	case m.Step != nil:
		t.stepOf(a, m.Step, fx)
	case m.Twin != nil && newest:
		t.twinReported(a, m.Twin, fx)
	case m.TwinAck != nil && newest:
		a.twin.has, a.twin.late = m.TwinAck.Version, false
	case m.Schedules != nil && newest:
		a.local.wants, a.local.version = true, m.Schedules.Version
		t.sendSchedules(a)
	case m.Ticks != nil && newest:
		t.ticksReported(a, m.Ticks, fx)
	case m.Drain != nil && newest:
		t.drain(a, fx)
	case m.Bye != nil && newest:
		t.bye(a, fx)
	}
}
