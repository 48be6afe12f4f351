package httpserver

import (
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/server/internal/configerr"
)

// TrustedProxies lists the networks of the proxies whose X-Forwarded-For header is trusted.
type TrustedProxies []netip.Prefix

// ParseTrustedProxies parses CIDRs and IP addresses. It rejects any proxy for a node without a token.
func ParseTrustedProxies(entries []string, security Security) (TrustedProxies, error) {
	var proxies TrustedProxies
	for _, text := range entries {
		text = strings.TrimSpace(text)
		network, err := netip.ParsePrefix(text)
		if addr, ok := parseAddr(text); ok {
			network, err = addr.Prefix(addr.BitLen())
		}

		switch {
		case err != nil:
			return nil, configerr.Errorf("--trusted-proxies %q is not valid; use a CIDR such as 10.0.0.0/24, or an IP address", text)
		case network.Bits() == 0:
			return nil, configerr.Errorf("--trusted-proxies %s would let every client choose its own address; list only the networks of your proxies", text)
		case !security.RequiresToken:
			return nil, configerr.Errorf("--trusted-proxies is set and no token is set, so anyone who can reach the proxy could run jobs; start the node with --token-file")
		}
		proxies = append(proxies, network)
	}
	return proxies, nil
}

// Handler returns a handler that sets the RemoteAddr of a request from a trusted proxy to the client's
// address, with the port 0, and then calls next. That address is for records only, and must never grant access.
func (p TrustedProxies) Handler(next http.Handler) http.Handler {
	if len(p) == 0 {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if peer, ok := parseAddr(r.RemoteAddr); ok {
			if client := p.clientAddr(peer, r.Header.Values("X-Forwarded-For")); client != peer {
				r = r.WithContext(r.Context())
				r.RemoteAddr = netip.AddrPortFrom(client, 0).String()
			}
		}
		next.ServeHTTP(w, r)
	})
}

// clientAddr returns the rightmost address that is not a trusted proxy. Each proxy appends the address of
// its own peer, so anything further left comes from the client. An invalid entry ends the search.
func (p TrustedProxies) clientAddr(peer netip.Addr, forwardedFor []string) netip.Addr {
	client := peer
	entries := strings.Join(forwardedFor, ",")
	for slices.ContainsFunc(p, func(network netip.Prefix) bool { return network.Contains(client) }) {
		comma := strings.LastIndexByte(entries, ',')
		addr, ok := parseAddr(strings.TrimSpace(entries[comma+1:]))
		if !ok {
			break
		}
		client = addr
		entries = entries[:max(comma, 0)]
	}
	return client
}

// parseAddr parses an IP address with or without a port. It drops the zone, which can be any text.
func parseAddr(text string) (netip.Addr, bool) {
	addr, err := netip.ParseAddr(text)
	if err != nil {
		withPort, _ := netip.ParseAddrPort(text)
		addr = withPort.Addr()
	}
	return addr.Unmap().WithZone(""), addr.IsValid()
}
