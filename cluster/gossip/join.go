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
	"github.com/orrery-io/orrery/internal/obs"
)

// How the pauses between tries relate to Config.JoinRetryInterval.
const (
	isolatedMaxRetryFactor     = 10 // while nobody answers
	partiallyJoinedRetryFactor = 60 // while some answer
)

// How often the same line is logged, while nobody answers and while some do.
const (
	isolatedLogInterval        = time.Minute
	partiallyJoinedLogInterval = 10 * time.Minute
)

// joinLoop tries to reach everybody who is not alive, until ctx ends.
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
			// New nodes must find each other before they can do anything.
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

// JoinInBackground makes one attempt in the background to join the node at addr. It does not block, and does
// nothing if another address is already waiting.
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

// waitForRetry waits, less long when the last peer goes. It reports false when ctx has ended.
func (g *Gossip) waitForRetry(ctx context.Context, wait time.Duration) bool {
	hadPeers := g.alivePeerCount() > 0
	end := time.Now().Add(wait)
	for {
		left := min(time.Until(end), isolatedMaxRetryFactor*g.cfg.JoinRetryInterval)
		if left <= 0 || hadPeers && g.alivePeerCount() == 0 {
			return ctx.Err() == nil
		}
		select {
		case <-ctx.Done():
			return false
		case <-time.After(left):
		}
	}
}

// joinTarget is an address to try, and how it was given.
type joinTarget struct {
	configuredAddr string
	addr           netip.AddrPort
	fromDeadPeer   bool // known only from a node that has gone; it may have been removed
}

// unreachedTargets returns the addresses at which nobody is known to live, resolved anew.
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
		addrs, _ := resolve(ctx, addr) // a name that is unknown now is joined twice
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

// join exchanges everything with the node at addr.
func (g *Gossip) join(s *memberlistSession, addr netip.AddrPort) error {
	s.transport.trackDialErrors(addr.String())
	_, err := s.memberlist.Join([]string{addr.String()})
	if cause := s.transport.takeDialError(addr.String()); err != nil && cause != nil {
		err = cause // memberlist has only kept its text
	}
	if err != nil {
		g.metrics.joinAttempts.WithLabelValues(joinFailed).Inc()
		return err
	}
	g.metrics.joinAttempts.WithLabelValues(joinOK).Inc()
	return nil
}

// Join tries the addresses immediately and adds them to the seed addresses for later retries. It
// returns nil if one of them responds, and otherwise an error for each.
func (g *Gossip) Join(ctx context.Context, addrs ...string) error {
	s := g.runningSession.Load()
	if s == nil {
		return errNotRunning
	}
	var errs []error
	ok := false
	for _, addr := range addrs {
		found, err := resolve(ctx, addr)
		if err == nil {
			g.addSeed(addr)
		}
		for _, a := range found {
			if err = g.join(s, a); err == nil {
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

// maxExtraSeeds bounds what Join adds.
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

// resolve returns the addresses that stand for host:port, at least one.
func resolve(ctx context.Context, addr string) ([]netip.AddrPort, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil || n == 0 || host == "" {
		return nil, &net.AddrError{Err: "not host:port with a port from 1 to 65535", Addr: addr}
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
		return nil, &net.DNSError{Err: "no address", Name: host}
	}
	return addrs, nil
}

// jitter varies a pause by a quarter, so that nodes that were started together don't
// stay in step.
func jitter(d time.Duration) time.Duration {
	return d*3/4 + rand.N(d/2+1)
}

// logThrottleState is what may have been logged about something.
type logThrottleState struct {
	text        string
	firstSeenAt time.Time // when it was first true
	loggedAt    time.Time // when it was last logged; zero for never
}

// shouldLog reports whether text about something is worth a line: it has been true for at
// least as long as after, and was not logged within the last interval.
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

// logJoinFailure logs why an address was not joined: at once, but when nobody answers there
// only after a while, because nodes that start together miss each other for a moment.
func (g *Gossip) logJoinFailure(ctx context.Context, addr string, err error) {
	after, interval := time.Duration(0), partiallyJoinedLogInterval
	if g.alivePeerCount() == 0 {
		interval = isolatedLogInterval
	}
	if _, isNetErr := errors.AsType[net.Error](err); isNetErr || errors.Is(err, port.ErrUnreachable) {
		after = isolatedMaxRetryFactor * g.cfg.JoinRetryInterval
	}
	if g.shouldLog(addr, err.Error(), after, interval) {
		g.log.WarnContext(ctx, "another node cannot be reached yet; this one goes on trying", obs.Addr(addr), obs.Err(err))
	}
}
