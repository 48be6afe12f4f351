package gossip

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/orrery-io/orrery/cluster/port"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// maxJoinRetryInterval is the longest delay between attempts to join other nodes.
const maxJoinRetryInterval = 5 * time.Second

// joinLoop keeps trying to join every address that has no live peer, until ctx is done.
func (g *Gossip) joinLoop(ctx context.Context) {
	for pause := g.cfg.JoinRetryInterval; ctx.Err() == nil; pause = min(2*pause, maxJoinRetryInterval) {
		g.joinUnreached(ctx, func(addr string, err error) {
			// Nodes that start together are briefly unreachable, so do not warn about network errors until
			// the backoff has reached its maximum.
			_, isNetErr := errors.AsType[net.Error](err)
			expected := pause < maxJoinRetryInterval && (isNetErr || errors.Is(err, port.ErrUnreachable))
			if !expected && ctx.Err() == nil && g.repeats.Allow(addr+err.Error()) {
				g.log.WarnContext(ctx, "cannot reach another node yet; retrying", obs.Addr(addr), obs.Err(err))
			}
		})
		g.triedAllSeeds.Store(true)

		select {
		case <-ctx.Done():
		case addr := <-g.suggestedAddrs:
			_ = g.Join(ctx, addr) // no retry is needed, because the caller suggests the address again if this fails
		case <-time.After(pause):
		}
	}
}

// TriedAllSeeds reports whether every address in Config.SeedAddresses has been tried at least once.
func (g *Gossip) TriedAllSeeds() bool { return g.triedAllSeeds.Load() }

// JoinInBackground makes one attempt in the background to join the node at addr. It does not block.
// If the address from an earlier call is still queued, addr is ignored.
func (g *Gossip) JoinInBackground(addr string) {
	select {
	case g.suggestedAddrs <- addr:
	default:
	}
}

// join exchanges the full gossip state with the node at addr.
func (g *Gossip) join(ctx context.Context, addr netip.AddrPort) error {
	members := g.running.Load()
	if members == nil {
		return errors.New("gossip is not running")
	}

	// Try a connection first, because memberlist keeps only the text of a dial error.
	ctx, cancel := context.WithTimeout(ctx, streamTimeout)
	defer cancel()
	conn, err := g.cfg.Dial(ctx, addr.String(), "")
	if err != nil {
		return err
	}
	_ = conn.Close()

	_, err = (*members).Join([]string{addr.String()})
	return err
}

// Join makes one attempt to join the node at addr.
func (g *Gossip) Join(ctx context.Context, addr string) error {
	found, err := resolve(ctx, addr)
	for _, resolved := range found {
		err = g.join(ctx, resolved)
		if err == nil {
			return nil
		}
	}
	return fmt.Errorf("%s: %w", addr, err)
}

// resolve looks up host:port and returns at least one address, or an error.
func resolve(ctx context.Context, addr string) ([]netip.AddrPort, error) {
	host, portText, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	portNumber, err := strconv.ParseUint(portText, 10, 16)
	if err != nil || portNumber == 0 || host == "" {
		return nil, &net.AddrError{Err: "must be host:port with a port from 1 to 65535", Addr: addr}
	}

	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.AddrPort{netip.AddrPortFrom(ip.Unmap(), uint16(portNumber))}, nil
	}

	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return nil, err
	}
	addrs := make([]netip.AddrPort, len(ips))
	for i, ip := range ips {
		addrs[i] = netip.AddrPortFrom(ip.Unmap(), uint16(portNumber))
	}
	if len(addrs) == 0 {
		return nil, &net.DNSError{Err: "no addresses found", Name: host}
	}
	return addrs, nil
}

// joinUnreached tries the configured addresses and those of dead peers, except where this node or a
// live peer is listening. It calls onFailure for each configured address that fails.
func (g *Gossip) joinUnreached(ctx context.Context, onFailure func(addr string, err error)) {
	configured := g.cfg.SeedAddresses()
	alive := []string{g.cfg.AdvertiseAddress}
	var dead []string
	for _, peer := range g.Peers() {
		if peer.Alive {
			alive = append(alive, peer.Address)
		} else {
			dead = append(dead, peer.Address)
		}
	}

	var skip []netip.AddrPort
	for _, addr := range alive {
		found, _ := resolve(ctx, addr) // at worst, this node joins a peer that it already knows
		skip = append(skip, found...)
	}

	for _, addr := range slices.Concat(configured, dead) {
		found, err := resolve(ctx, addr)
		for _, resolved := range found {
			if slices.Contains(skip, resolved) {
				continue
			}
			skip = append(skip, resolved)
			joinErr := g.join(ctx, resolved)
			err = cmp.Or(err, joinErr)
		}
		if err != nil && slices.Contains(configured, addr) { // failing to reach a dead peer is normal: it may have been removed
			onFailure(addr, err)
		}
	}
}
