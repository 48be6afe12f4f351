package agentconn

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/orrery-io/orrery/internal/wire"
)

// What is of no use to anybody costs the node and the leader all the same: results of attempts that the
// agent was never given, answers to calls that are over, heartbeats without a pause. Any agent
// sends a few of them after a broken connection. One that goes on is read more slowly, over whichever of its
// connections, until others don't notice.
const (
	// noiseRate is how many such messages are taken from an agent per second, when it has sent
	// noiseBurst at once.
	noiseRate  = 500
	noiseBurst = 10_000
	// claimNoise is what something counts that the agent says of an attempt which it was not given: the
	// leader has to look into the database for the answer.
	claimNoise = 20
	// faultNoise is what a connection counts that ends because a rule was broken.
	faultNoise = 1000
	// noisePause bounds a pause, so that the agent is still heard now and then, and maxNoise for how long it
	// is remembered.
	noisePause = 2 * time.Second
	maxNoise   = time.Minute
	// manyNoisy is from how many agents on those are looked for that can be forgotten.
	manyNoisy = 1000
	// beatEvery is how often a heartbeat may be useful.
	beatEvery = 100 * time.Millisecond
)

// noise is how much agents have said that is of no use: for each the time at which it would be made
// up for at noiseRate.
type noise struct {
	mu sync.Mutex
	by map[string]time.Time
}

// add counts n messages, and returns for how long nothing more shall be read from the agent.
func (l *noise) add(now time.Time, agent string, n int) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	until, noisy := l.by[agent]
	if n == 0 && !noisy {
		return 0
	}
	if until.Before(now) {
		until = now
	}
	until = until.Add(time.Duration(n) * time.Second / noiseRate)
	if most := now.Add(maxNoise); until.After(most) {
		until = most
	}
	if len(l.by) >= manyNoisy {
		for other, at := range l.by {
			if at.Before(now) {
				delete(l.by, other)
			}
		}
	}
	if l.by == nil {
		l.by = make(map[string]time.Time)
	}
	l.by[agent] = until
	return min(max(until.Sub(now)-noiseBurst*time.Second/noiseRate, 0), noisePause)
}

// restrain counts what was of no use since the last time, and waits when that is too much.
func (s *session) restrain(ctx context.Context) {
	pause := s.hub.noise.add(time.Now(), s.agent, s.useless)
	s.useless = 0
	if pause == 0 {
		return
	}
	s.hub.metrics.noisy.Inc()
	if !s.restrained {
		s.restrained = true
		s.hub.log.LogAttrs(ctx, slog.LevelWarn, "an agent is read slowly, because most of what it says is of no use", s.logged()...)
		s.deliver([]wire.Message{{Error: &wire.Error{
			Code: "too_much_noise", Ignored: "result", Message: "the node reads slowly, because most of what this agent says is of no use: results of attempts that it was not given, answers to calls that are over, messages that an agent does not send",
		}}})
	}
	sleepUnless(s.written, pause)
}

// doorPause is how long a request to connect waits that comes from a machine whose agents keep breaking rules. Such
// an agent may take a new id each time, or not stay for the pause after its hello. It is short, because good agents
// may have the same address.
const doorPause = 250 * time.Millisecond

// machineOf is the name in noise of where a connection comes from; no agent has such an id.
func machineOf(remote string) string {
	host, _, _ := net.SplitHostPort(remote)
	return " " + host
}

// holdAtDoor waits before a connection is upgraded, when its machine has made much noise.
func (h *Hub) holdAtDoor(remote string) {
	if h.noise.add(time.Now(), machineOf(remote), 0) > 0 {
		h.metrics.noisy.Inc()
		time.Sleep(doorPause)
	}
}

// blame counts a connection that has ended with an error.
func (l *noise) blame(agent, remote string, e *wire.Error) {
	if agent != "" {
		l.add(time.Now(), agent, faultNoise)
	}
	if e.Fatal {
		l.add(time.Now(), machineOf(remote), faultNoise)
	}
}

// surplusRate is how many bytes of log lines that are not recorded are read from an agent per second. It is far above
// noiseRate because such an agent breaks no rule: its heartbeats wait behind some megabytes in the sockets, and must
// not come late.
const surplusRate = 16 << 20

// paceLogs waits for as long as the lines that were left out may take. Their handler waits in turn, as at a slow pipe.
func (h *heard) paceLogs(ended <-chan struct{}) {
	if pause := time.Duration(h.surplus) * time.Second / surplusRate; pause >= time.Millisecond {
		h.surplus = 0
		sleepUnless(ended, pause)
	}
}

func sleepUnless(ended <-chan struct{}, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ended:
	}
}
