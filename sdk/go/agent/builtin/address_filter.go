package builtin

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"time"
)

// addressFilter decides which addresses may be connected with.
type addressFilter struct {
	allowedNetworks  []netip.Prefix
	allowedAddrPorts []netip.AddrPort
}

// PublicDialer returns a dialer that connects with public addresses and those that are allowed. It
// looks at the address that is connected with, after a name was looked up: so a name can't say one thing
// when it is checked and another when it is used.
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
			return nil, fmt.Errorf("%q is no network such as 10.1.0.0/16, nor an address such as 127.0.0.1 or 127.0.0.1:9000", text)
		}
	}
	return &net.Dialer{Timeout: 15 * time.Second, Control: f.dialControl}, nil
}

// dialControl is called for each address before it is connected with.
func (f *addressFilter) dialControl(_, address string, _ syscall.RawConn) error {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return notAllowedError("%s is no address", address)
	}
	if !f.allows(netip.AddrPortFrom(to.Addr().Unmap().WithZone(""), to.Port())) {
		return notAllowedError("%s is not a public address; --http-allow of the agent can permit it, or --notify-allow of the nodes for steps of workflows", to.Addr())
	}
	return nil
}

func (f *addressFilter) allows(to netip.AddrPort) bool {
	return slices.Contains(f.allowedAddrPorts, to) || isPublicAddr(to.Addr()) ||
		slices.ContainsFunc(f.allowedNetworks, func(n netip.Prefix) bool { return n.Contains(to.Addr()) })
}

var (
	// specialPurposeNetworks are networks that are not on the internet, or are on it for no single party: the
	// registries of special-purpose addresses (RFC 6890).
	specialPurposeNetworks = mustParsePrefixes(
		"0.0.0.0/8", "10.0.0.0/8", "100.64.0.0/10", "127.0.0.0/8", "169.254.0.0/16", "172.16.0.0/12", "192.0.0.0/24",
		"192.0.2.0/24", "192.88.99.0/24", "192.168.0.0/16", "198.18.0.0/15", "198.51.100.0/24", "203.0.113.0/24", "224.0.0.0/3",
		"2001::/23", "2001:db8::/32", "3fff::/20",
	)
	// globalUnicastIPv6 is the part of IPv6 that is given out for the internet.
	globalUnicastIPv6 = netip.MustParsePrefix("2000::/3")
	// An address of these has one of IPv4 in it, at which the way ends (RFC 6052, RFC 3056).
	nat64Prefix     = netip.MustParsePrefix("64:ff9b::/96")
	sixToFourPrefix = netip.MustParsePrefix("2002::/16")
)

func mustParsePrefixes(texts ...string) []netip.Prefix {
	list := make([]netip.Prefix, len(texts))
	for i, text := range texts {
		list[i] = netip.MustParsePrefix(text)
	}
	return list
}

// isPublicAddr reports whether an address is on the internet.
func isPublicAddr(addr netip.Addr) bool {
	b := addr.As16()
	switch {
	case addr.Is4():
	case nat64Prefix.Contains(addr):
		return isPublicAddr(netip.AddrFrom4([4]byte(b[12:])))
	case sixToFourPrefix.Contains(addr):
		return isPublicAddr(netip.AddrFrom4([4]byte(b[2:6])))
	case !globalUnicastIPv6.Contains(addr):
		return false
	}
	for _, n := range specialPurposeNetworks {
		if n.Contains(addr) {
			return false
		}
	}
	return true
}
