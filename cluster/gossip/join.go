package gossip

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/orrery-io/orrery/cluster/port"
	"github.com/orrery-io/orrery/internal/ctxutil"
	"github.com/orrery-io/orrery/internal/obs"
)

// Retry delays, as multiples of Config.JoinRetryInterval.
const (
	isolatedMaxRetryFactor     = 10 // upper bound while no peer is alive
	partiallyJoinedRetryFactor = 60 // delay while at least one peer is alive
)

// These constants set the minimum time between repeats of a log message:
//   - isolatedLogInterval applies to failed joins while this node has no live peers.
//   - partiallyJoinedLogInterval applies to other failed joins, and to rejections of nodes from
//     another cluster.
const (
	isolatedLogInterval        = time.Minute
	partiallyJoinedLogInterval = 10 * time.Minute
)

// joinLoop keeps trying to join every address that has no live peer, until ctx is done.
func (g *Gossip) joinLoop(ctx context.Context, s *memberlistSession) {
	pause := g.cfg.JoinRetryInterval
	for {
		missing := g.unreachedTargets(ctx)
		for _, at := range missing {
			if ctx.Err() != nil {
				return
			}
			if err := g.join(s, at.addr); err != nil && ctx.Err() == nil && !at.fromDeadPeer {
				g.logJoinFailure(ctx, at.configuredAddr, err)
			}
		}
		g.triedAllSeeds.Store(true)
		wait := pause
		switch {
		case g.alivePeerCount() == 0:
			pause = min(2*pause, isolatedMaxRetryFactor*g.cfg.JoinRetryInterval)
		case g.ownMeta.Load().BootstrapUndecided:
			// Retry sooner than in the default case. This node has found a peer, but new nodes
			// cannot bootstrap a cluster until they have found each other.
			pause, wait = g.cfg.JoinRetryInterval, isolatedMaxRetryFactor/2*g.cfg.JoinRetryInterval
		default:
			pause, wait = g.cfg.JoinRetryInterval, partiallyJoinedRetryFactor*g.cfg.JoinRetryInterval
		}
		if !g.waitForRetry(ctx, jitter(wait)) {
			return
		}
	}
}

// TriedAllSeeds reports whether every address in Config.SeedAddresses and Config.KnownAddresses has
// been tried at least once.
func (g *Gossip) TriedAllSeeds() bool { return g.triedAllSeeds.Load() }

// JoinInBackground makes one attempt in the background to join the node at addr. It does not block.
// If the address from an earlier call is still queued, addr is ignored.
func (g *Gossip) JoinInBackground(addr string) {
	select {
	case g.backgroundJoinAddrs <- addr:
	default:
	}
}

// backgroundJoinLoop joins the addresses passed to JoinInBackground, until ctx ends.
func (g *Gossip) backgroundJoinLoop(ctx context.Context, s *memberlistSession) {
	for {
		select {
		case <-ctx.Done():
			return
		case addr := <-g.backgroundJoinAddrs:
			found, err := resolve(ctx, addr)
			for _, a := range found {
				if err = g.join(s, a); err == nil {
					break
				}
			}
			if err != nil && ctx.Err() == nil {
				g.logJoinFailure(ctx, addr, err)
			}
		}
	}
}

// waitForRetry sleeps for wait, but returns early if the last live peer is lost. It returns false
// if ctx is done.
func (g *Gossip) waitForRetry(ctx context.Context, wait time.Duration) bool {
	hadPeers := g.alivePeerCount() > 0
	end := time.Now().Add(wait)
	for {
		left := min(time.Until(end), isolatedMaxRetryFactor*g.cfg.JoinRetryInterval)
		if left <= 0 || hadPeers && g.alivePeerCount() == 0 {
			return ctx.Err() == nil
		}
		if !ctxutil.Sleep(ctx, left) {
			return false
		}
	}
}

// joinTarget is a resolved address to join and the configured address that it came from.
type joinTarget struct {
	configuredAddr string
	addr           netip.AddrPort
	fromDeadPeer   bool // addr belongs to a dead peer; join failures are not logged, because the peer may have been removed
}

// unreachedTargets returns the addresses that this node still needs to join. The candidates are the
// seed addresses, the known addresses and the addresses of dead peers. It resolves them, and skips
// this node's own address and the addresses of live peers.
func (g *Gossip) unreachedTargets(ctx context.Context) []joinTarget {
	g.mu.Lock()
	candidates := slices.Concat(g.cfg.SeedAddresses, g.extraSeeds)
	g.mu.Unlock()
	candidates = append(candidates, g.cfg.KnownAddresses()...)
	configuredCount := len(candidates)
	var alive []string
	for _, p := range g.Peers() {
		if p.Alive {
			alive = append(alive, p.Address)
		} else {
			candidates = append(candidates, p.Address)
		}
	}
	skip := make(map[netip.AddrPort]bool)
	for _, addr := range append(alive, g.cfg.AdvertiseAddress) {
		addrs, _ := resolve(ctx, addr) // ignore errors: at worst, this node tries to join a peer that it already knows
		for _, a := range addrs {
			skip[a] = true
		}
	}
	var targets []joinTarget
	for i, addr := range candidates {
		fromDeadPeer := i >= configuredCount
		if addr == g.cfg.AdvertiseAddress || slices.Contains(alive, addr) {
			continue
		}
		addrs, err := resolve(ctx, addr)
		if err != nil && ctx.Err() == nil && !fromDeadPeer {
			g.logJoinFailure(ctx, addr, err)
		}
		for _, a := range addrs {
			if !skip[a] {
				skip[a] = true
				targets = append(targets, joinTarget{configuredAddr: addr, addr: a, fromDeadPeer: fromDeadPeer})
			}
		}
	}
	return targets
}

// join exchanges the full gossip state with the node at addr.
func (g *Gossip) join(s *memberlistSession, addr netip.AddrPort) error {
	s.transport.trackDialErrors(addr.String())
	_, err := s.memberlist.Join([]string{addr.String()})
	if cause := s.transport.takeDialError(addr.String()); err != nil && cause != nil {
		err = cause // use the original dial error, because memberlist's error contains only its text
	}
	if err != nil {
		g.metrics.joinAttempts.WithLabelValues(joinFailed).Inc()
		return err
	}
	g.metrics.joinAttempts.WithLabelValues(joinOK).Inc()
	return nil
}

// Join tries to join the nodes at addrs immediately. Each address that responds is also added to
// the seed addresses for later retries. If at least one node responds, Join returns nil. Otherwise
// the returned error lists the failure for each address.
func (g *Gossip) Join(ctx context.Context, addrs ...string) error {
	s := g.runningSession.Load()
	if s == nil {
		return errNotRunning
	}
	var errs []error
	ok := false
	for _, addr := range addrs {
		found, err := resolve(ctx, addr)
		for _, a := range found {
			if err = g.join(s, a); err == nil {
				g.addSeed(addr)
				ok = true
				break
			}
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", addr, err))
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
	if ok {
		return nil
	}
	return errors.Join(errs...)
}

// maxExtraSeeds is the maximum number of addresses that Join retains for retries.
const maxExtraSeeds = 64

func (g *Gossip) addSeed(addr string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if slices.Contains(g.extraSeeds, addr) || slices.Contains(g.cfg.SeedAddresses, addr) {
		return
	}
	g.extraSeeds = append(g.extraSeeds, addr)
	if len(g.extraSeeds) > maxExtraSeeds {
		g.extraSeeds = g.extraSeeds[1:]
	}
}

// resolve looks up host:port and returns at least one address, or an error.
func resolve(ctx context.Context, addr string) ([]netip.AddrPort, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil || n == 0 || host == "" {
		return nil, &net.AddrError{Err: "must be host:port with a port from 1 to 65535", Addr: addr}
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.AddrPort{netip.AddrPortFrom(ip.Unmap(), uint16(n))}, nil
	}
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return nil, err
	}
	addrs := make([]netip.AddrPort, len(ips))
	for i, ip := range ips {
		addrs[i] = netip.AddrPortFrom(ip.Unmap(), uint16(n))
	}
	if len(addrs) == 0 {
		return nil, &net.DNSError{Err: "no addresses found", Name: host}
	}
	return addrs, nil
}

// jitter randomizes d by up to 25% in either direction, so that nodes that start together do not
// retry in lockstep.
func jitter(d time.Duration) time.Duration {
	return d*3/4 + rand.N(d/2+1)
}

// logThrottleState tracks one log message for rate limiting.
type logThrottleState struct {
	text        string
	firstSeenAt time.Time // when this text first occurred
	loggedAt    time.Time // when it was last logged, or zero
}

// shouldLog reports whether a recurring message should be logged now. The key identifies the
// subject of the message, such as an address.
//
// The "after" argument is how long a message must keep recurring before it is first logged. From
// then on, the message is logged at most once per interval. If the text for a key changes, it
// counts as a new message.
func (g *Gossip) shouldLog(key, text string, after, interval time.Duration) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	last := g.logThrottleByKey[key]
	if last.text != text {
		if len(g.logThrottleByKey) > maxDeadPeers {
			clear(g.logThrottleByKey)
		}
		last = logThrottleState{text: text, firstSeenAt: time.Now()}
	}
	due := time.Since(last.firstSeenAt) >= after && (last.loggedAt.IsZero() || time.Since(last.loggedAt) >= interval)
	if due {
		last.loggedAt = time.Now()
	}
	g.logThrottleByKey[key] = last
	return due
}

// logJoinFailure logs a failed join. Network errors are logged only if they persist, because nodes
// that start together are briefly unreachable. Other errors are logged immediately.
func (g *Gossip) logJoinFailure(ctx context.Context, addr string, err error) {
	after, interval := time.Duration(0), partiallyJoinedLogInterval
	if g.alivePeerCount() == 0 {
		interval = isolatedLogInterval
	}
	if _, isNetErr := errors.AsType[net.Error](err); isNetErr || errors.Is(err, port.ErrUnreachable) {
		after = isolatedMaxRetryFactor * g.cfg.JoinRetryInterval
	}
	if g.shouldLog(addr, err.Error(), after, interval) {
		g.log.WarnContext(ctx, "cannot reach another node yet; retrying", obs.Addr(addr), obs.Err(err))
	}
}
