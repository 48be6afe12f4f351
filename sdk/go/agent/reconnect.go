package agent

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/orrery-io/orrery/internal/shared/ctxutil"
)

const (
	// minReconnectBackoff and maxReconnectBackoff bound the delay before reconnecting.
	minReconnectBackoff = 100 * time.Millisecond
	maxReconnectBackoff = 10 * time.Second
	// maxBackoffDuringLease applies instead while the lease is valid, so that the agent does not lose
	// its jobs by sleeping after a node has become reachable.
	maxBackoffDuringLease = time.Second
	// stableSessionDuration is how long a session must last to reset the reconnect backoff.
	stableSessionDuration = 5 * time.Second
)

// tryOtherNodeError wraps an error to indicate that the agent should try another node. It is used
// when a node is shutting down, draining or full.
type tryOtherNodeError struct{ error }

func (e tryOtherNodeError) Unwrap() error { return e.error }

// reconnectLoop keeps the agent connected. It returns when ctx is done or a node rejects the agent
// permanently.
//
// It waits after all addresses have failed, and after a short session, unless the node asked the agent
// to try another node.
func (a *Agent) reconnectLoop(ctx context.Context) error {
	pause := minReconnectBackoff
	wasEverWelcomed := false // whether any node has accepted this agent
	redirects := 0           // number of consecutive tryOtherNodeError failures
	var round addrRound

	for {
		addr, ok := a.nextAddr(ctx, &round)
		if !ok {
			pause = a.nextReconnectBackoff(pause)
			if !ctxutil.Sleep(ctx, pause) {
				return nil
			}
			continue
		}

		start := time.Now()
		welcomed, err := a.dialAndRunSession(ctx, addr)
		if ctx.Err() != nil || a.byeSent.Load() {
			return nil //nolint:nilerr // err is a side effect of the requested shutdown
		}
		wasEverWelcomed = wasEverWelcomed || welcomed
		if welcomed {
			round = addrRound{}
			a.nodeAddrs.moveToEnd(addr)
		}

		// Give up after a rejection in three cases:
		//   - No node has accepted the agent yet. Giving up makes invalid credentials visible at
		//     startup.
		//   - The node accepted this connection and rejected the agent later in the session.
		//   - The agent's key was revoked, which is permanent.
		//
		// Otherwise, a node has rejected the handshake of an agent that was accepted before. That
		// node is probably being reinstalled, so keep retrying and let the running jobs continue.
		mayBeTemporary := wasEverWelcomed && !welcomed
		if rejected, ok := errors.AsType[*RejectedError](err); ok && (!mayBeTemporary || rejected.Code == "enrollment_revoked") {
			return rejected
		}

		stable := welcomed && time.Since(start) >= stableSessionDuration
		if stable {
			pause = minReconnectBackoff
		}
		_, redirected := errors.AsType[tryOtherNodeError](err)
		redirects++
		if stable || !redirected {
			redirects = 0
		}

		triesNextNode := welcomed && redirected && redirects < a.nodeAddrs.count()
		if stable || triesNextNode {
			a.log.Info("reconnecting", "addr", addr, "error", err)
			continue
		}

		a.log.Warn("not connected", "addr", addr, "error", err)
		if welcomed {
			round = addrRound{started: true, probed: true} // an exhausted round, which causes a wait
		}
	}
}

// An addrRound is one pass over the addresses. The zero value starts a new pass.
type addrRound struct {
	remaining []string
	// started is set once the configured addresses have been added to remaining, and probed once the
	// advertised ones have.
	started, probed bool
}

// nextAddr returns the next address of a round, or false if none is left. The configured addresses come
// first. The advertised ones follow, but only if a probe finds them ready. An advertised address may be behind
// a firewall, where each connection would take seconds to fail.
func (a *Agent) nextAddr(ctx context.Context, round *addrRound) (addr string, ok bool) {
	if !round.started {
		round.started = true
		round.remaining = a.nodeAddrs.takeFirstChoices()
	}
	if len(round.remaining) == 0 && !round.probed {
		round.probed = true
		round.remaining, _ = a.probeAll(ctx, a.nodeAddrs.advertisedAddrs())
	}

	if len(round.remaining) == 0 {
		*round = addrRound{}
		return "", false
	}
	addr = round.remaining[0]
	round.remaining = round.remaining[1:]
	return addr, true
}

func (a *Agent) dialAndRunSession(ctx context.Context, addr string) (welcomed bool, err error) {
	c, err := a.dial(ctx, addr)
	if err != nil {
		return false, err
	}
	defer c.closeNow()
	return a.runSession(ctx, addr, c)
}

// nextReconnectBackoff returns the next reconnect delay, given the previous one. It uses
// decorrelated jitter, so that agents that lost the same node do not reconnect simultaneously. See
// Marc Brooker, "Exponential Backoff And Jitter", AWS Architecture Blog, 2015.
func (a *Agent) nextReconnectBackoff(last time.Duration) time.Duration {
	limit := maxReconnectBackoff
	if a.executor.hasValidLease() {
		limit = maxBackoffDuringLease
	}
	return min(limit, minReconnectBackoff+rand.N(3*last-minReconnectBackoff))
}

// learnNodeAddrs stores the node addresses that a node advertised. It skips any address that
// Config.trustsAdvertisedAddr rejects. The "via" parameter is the address of the advertising node.
func (a *Agent) learnNodeAddrs(addrs []string, via string) {
	trusted := make([]string, 0, len(addrs))
	for _, raw := range addrs {
		addr, err := normalizeAddr(raw)
		switch {
		case err != nil: // skip a malformed address
		case a.cfg.trustsAdvertisedAddr(addr, via):
			trusted = append(trusted, addr)
		default:
			a.log.Debug("ignoring an advertised node address that is less secure than the configured addresses",
				"addr", addr, "advertised_by", via)
		}
	}
	if len(addrs) > 0 {
		a.nodeAddrs.setAdvertised(trusted)
	}
}
