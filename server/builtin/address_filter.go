package builtin

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/orrery-io/orrery/internal/sliceutil"
)

// addressFilter allows connections only to addresses that are public or on its allowlist.
type addressFilter struct {
	allowedNetworks  []netip.Prefix
	allowedAddrPorts []netip.AddrPort
}

// PublicDialer returns a dialer that connects only to public IP addresses and to those listed in
// allow. Each entry is a network ("10.1.0.0/16"), an address ("127.0.0.1") or an address with a
// port ("127.0.0.1:9000"). PublicDialer returns an error for any other entry.
//
// The dialer checks the resolved address just before connecting, so DNS rebinding cannot bypass the
// check.
func PublicDialer(allow []string) (*net.Dialer, error) {
	var f addressFilter
	for _, text := range allow {
		text = strings.TrimSpace(text)
		if service, err := netip.ParseAddrPort(text); err == nil {
			f.allowedAddrPorts = append(f.allowedAddrPorts, service)
		} else if addr, err := netip.ParseAddr(text); err == nil {
			f.allowedNetworks = append(f.allowedNetworks, netip.PrefixFrom(addr, addr.BitLen()))
		} else if network, err := netip.ParsePrefix(text); err == nil {
			f.allowedNetworks = append(f.allowedNetworks, network.Masked())
		} else {
			return nil, fmt.Errorf("invalid address %q; use a network such as 10.1.0.0/16 or an IP address such as 127.0.0.1 or 127.0.0.1:9000", text)
		}
	}
	return &net.Dialer{Timeout: 15 * time.Second, Control: f.dialControl}, nil
}

// dialControl implements net.Dialer.Control. It runs before each connection attempt.
func (f *addressFilter) dialControl(_, address string, _ syscall.RawConn) error {
	target, err := netip.ParseAddrPort(address)
	if err != nil {
		return notAllowedError("%s is not a valid IP address and port", address)
	}

	if !f.allows(netip.AddrPortFrom(target.Addr().Unmap().WithZone(""), target.Port())) {
		return notAllowedError("%s is not a public address; allow it with --http-allow on the agent", target.Addr())
	}
	return nil
}

func (f *addressFilter) allows(target netip.AddrPort) bool {
	isAllowlisted := slices.Contains(f.allowedAddrPorts, target) ||
		slices.ContainsFunc(f.allowedNetworks, func(n netip.Prefix) bool { return n.Contains(target.Addr()) })
	return isAllowlisted || isPublicAddr(target.Addr())
}

var (
	// specialPurposeNetworks lists private, multicast and other ranges that are not public, based
	// on the special-purpose address registries (RFC 6890).
	specialPurposeNetworks = mustParsePrefixes(
		"0.0.0.0/8", "10.0.0.0/8", "100.64.0.0/10", "127.0.0.0/8", "169.254.0.0/16", "172.16.0.0/12", "192.0.0.0/24",
		"192.0.2.0/24", "192.88.99.0/24", "192.168.0.0/16", "198.18.0.0/15", "198.51.100.0/24", "203.0.113.0/24", "224.0.0.0/3",
		"2001::/23", "2001:db8::/32", "3fff::/20",
	)
	// globalUnicastIPv6 is the IPv6 range that is allocated for the public internet.
	globalUnicastIPv6 = netip.MustParsePrefix("2000::/3")
	// An IPv6 address in these ranges embeds the IPv4 address of the real destination (RFC 6052,
	// RFC 3056). isPublicAddr therefore checks the embedded address.
	nat64Prefix     = netip.MustParsePrefix("64:ff9b::/96")
	sixToFourPrefix = netip.MustParsePrefix("2002::/16")
)

func mustParsePrefixes(texts ...string) []netip.Prefix {
	return sliceutil.Map(texts, netip.MustParsePrefix)
}

// isPublicAddr reports whether addr is on the public internet.
func isPublicAddr(addr netip.Addr) bool {
	octets := addr.As16()
	switch {
	case nat64Prefix.Contains(addr):
		return isPublicAddr(netip.AddrFrom4([4]byte(octets[12:])))
	case sixToFourPrefix.Contains(addr):
		return isPublicAddr(netip.AddrFrom4([4]byte(octets[2:6])))
	case !addr.Is4() && !globalUnicastIPv6.Contains(addr):
		return false
	}

	for _, n := range specialPurposeNetworks {
		if n.Contains(addr) {
			return false
		}
	}
	return true
}
