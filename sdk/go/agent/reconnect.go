package agent

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/orrery-io/orrery/internal/sys/ctxutil"
)

const (
	// minReconnectBackoff and maxReconnectBackoff bound the delay before reconnecting.
	minReconnectBackoff = 100 * time.Millisecond
	maxReconnectBackoff = 10 * time.Second
	// maxBackoffDuringLease applies instead while the lease is valid, so that the agent does not lose
	// its jobs by sleeping after a node has become reachable.
	maxBackoffDuringLease = time.Second
	// These constants apply when two processes use the same agent ID. Each time one process
	// connects, the node disconnects the other process. To slow this cycle down, the disconnected
	// agent backs off exponentially, from duplicateIDMinBackoff to duplicateIDMaxBackoff. The
	// backoff is reset when a session lasts for duplicateIDResetAfter.
	duplicateIDMinBackoff = time.Second
	duplicateIDMaxBackoff = time.Minute
	duplicateIDResetAfter = 3 * duplicateIDMaxBackoff
	// stableSessionDuration is how long a session must last to reset the reconnect backoff.
	stableSessionDuration = 5 * time.Second
)

// tryOtherNodeError wraps an error to indicate that the agent should try another node. It is used
// when a node is shutting down, draining or full.
type tryOtherNodeError struct{ error }

func (e tryOtherNodeError) Unwrap() error { return e.error }

// duplicateIDError wraps the error of a connection that the node closed because another process
// connected with the same agent ID.
type duplicateIDError struct{ error }

func (e duplicateIDError) Unwrap() error { return e.error }

// reconnectLoop keeps the agent connected by trying each node in turn. It returns when ctx is done
// or a node rejects the agent permanently.
//
// It normally waits between connection attempts. It skips the wait if a stable connection was lost,
// or if a node asked the agent to try another node.
func (a *Agent) reconnectLoop(ctx context.Context) error {
	pause := minReconnectBackoff
	known := false  // whether any node has accepted this agent
	rejections := 0 // number of consecutive tryOtherNodeError failures
	duplicates := 0 // number of consecutive duplicateIDError failures
	for {
		addr := a.nodeAddrs.nextAddr()
		start := time.Now()
		welcomed, err := a.dialAndRunSession(ctx, addr)
		if ctx.Err() != nil || a.byeSent.Load() {
			return nil //nolint:nilerr // err is a side effect of the requested shutdown
		}
		known = known || welcomed
		// Give up after a rejection in three cases:
		//   - No node has accepted the agent yet. Giving up makes invalid credentials visible at
		//     startup.
		//   - The node accepted this connection and rejected the agent later in the session.
		//   - The agent's key was revoked, which is permanent. Its local schedules must stop too.
		//
		// Otherwise, a node has rejected the handshake of an agent that was accepted before. That
		// node is probably being reinstalled, so keep retrying and let the running jobs continue.
		mayBeTemporary := known && !welcomed
		if rejected, ok := errors.AsType[*RejectedError](err); ok && (!mayBeTemporary || rejected.Code == "enrollment_revoked") {
			return rejected
		}
		if time.Since(start) >= duplicateIDResetAfter {
			duplicates = 0
		}
		if _, ok := errors.AsType[duplicateIDError](err); ok {
			wait := min(duplicateIDMinBackoff<<min(duplicates, 10), duplicateIDMaxBackoff)
			wait = wait/2 + rand.N(wait)
			duplicates++
			a.log.Warn("another process is using this agent's ID, and the two keep disconnecting each other; "+
				"give each process a unique ID",
				"addr", addr, "count", duplicates, "retry_in", wait)
			if !ctxutil.Sleep(ctx, wait) {
				return nil
			}
			continue
		}
		stable := welcomed && time.Since(start) >= stableSessionDuration
		if stable {
			pause = minReconnectBackoff
		}
		_, redirected := errors.AsType[tryOtherNodeError](err)
		if rejections++; welcomed || !redirected {
			rejections = 0
		}
		// Try the next node without waiting if the session was stable, or if this node redirected
		// the agent. If all nodes have redirected the agent one after another, back off instead, to
		// avoid a busy loop.
		others := a.nodeAddrs.count() - 1
		untriedNodeLeft := redirected && rejections <= others
		if others > 0 && (stable || untriedNodeLeft) {
			a.log.Info("connecting to another node", "addr", addr, "error", err)
			continue
		}
		pause = a.nextReconnectBackoff(pause)
		a.log.Warn("not connected", "addr", addr, "error", err, "retry_in", pause)
		if !ctxutil.Sleep(ctx, pause) {
			return nil
		}
	}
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
		case err != nil:
		case a.cfg.trustsAdvertisedAddr(addr, via):
			trusted = append(trusted, addr)
		default:
			a.log.Debug("ignoring an advertised node address that is less secure than the configured addresses", "addr", addr, "advertised_by", via)
		}
	}
	if len(addrs) > 0 {
		a.nodeAddrs.replaceLearnedAddrs(trusted)
	}
}

// nodeList holds the node addresses that the agent tries in round-robin order.
type nodeList struct {
	mu              sync.Mutex
	configuredAddrs []string
	// shuffledAddrs holds the addresses in random order. Each agent has its own order, so the
	// agents of a failed node spread over the remaining nodes instead of all choosing the same one.
	shuffledAddrs []string
	nextIndex     int
}

func newNodeList(addrs []string) *nodeList {
	n := &nodeList{configuredAddrs: addrs, shuffledAddrs: slices.Clone(addrs)}
	n.shuffle()
	return n
}

// shuffle randomizes the order of the addresses. The caller must hold n.mu, except while the list
// is being constructed.
func (n *nodeList) shuffle() {
	rand.Shuffle(len(n.shuffledAddrs), func(i, j int) { n.shuffledAddrs[i], n.shuffledAddrs[j] = n.shuffledAddrs[j], n.shuffledAddrs[i] })
	n.nextIndex = 0
}

func (n *nodeList) nextAddr() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.nextIndex %= len(n.shuffledAddrs)
	addr := n.shuffledAddrs[n.nextIndex]
	n.nextIndex++
	return addr
}

// tryNext makes addr the next address to try, unless it is the current one.
func (n *nodeList) tryNext(addr string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	list := n.shuffledAddrs
	i, next := slices.Index(list, addr), n.nextIndex%len(list)
	if isCurrent := (i+1)%len(list) == next; i >= 0 && !isCurrent {
		list[i], list[next] = list[next], list[i]
	}
}

func (n *nodeList) list() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.shuffledAddrs)
}

func (n *nodeList) count() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.shuffledAddrs)
}

// maxNodeAddrs limits the number of addresses in a nodeList. It is far above the size of a real
// cluster.
const maxNodeAddrs = 100

// replaceLearnedAddrs replaces the addresses that were learned from nodes, and keeps the configured
// addresses. It skips invalid addresses.
//
// If the set of addresses changes, the list is shuffled again. The current node goes at the end, so
// that the agent tries the other nodes first after a disconnect.
func (n *nodeList) replaceLearnedAddrs(addrs []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	all := slices.Clone(n.configuredAddrs)
	for _, raw := range addrs {
		addr, err := normalizeAddr(raw)
		if err == nil && !slices.Contains(all, addr) && len(all) < maxNodeAddrs {
			all = append(all, addr)
		}
	}
	if len(all) == len(n.shuffledAddrs) && !slices.ContainsFunc(all, func(addr string) bool { return !slices.Contains(n.shuffledAddrs, addr) }) {
		return // unchanged, so keep the current order
	}
	current := n.shuffledAddrs[(n.nextIndex+len(n.shuffledAddrs)-1)%len(n.shuffledAddrs)]
	n.shuffledAddrs = all
	n.shuffle()
	if i := slices.Index(n.shuffledAddrs, current); i >= 0 {
		n.shuffledAddrs = append(slices.Delete(n.shuffledAddrs, i, i+1), current)
	}
}
