package port

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"
)

// advertiseAddress returns the address at which other nodes reach the bound port.
func advertiseAddress(listen, advertise string, bound *net.TCPAddr) (string, error) {
	port := strconv.Itoa(bound.Port)
	if advertise != "" {
		return addressWithDefaultPort(advertise, port)
	}

	host, _, err := net.SplitHostPort(listen)
	if err != nil {
		return "", fmt.Errorf("invalid listen address %s: %w", listen, err)
	}
	if !isWildcardHost(host) {
		return net.JoinHostPort(host, port), nil
	}

	ip := privateAddress()
	if ip == "" {
		return "", fmt.Errorf("the cluster port listens on all addresses (%s), but this machine has no private address; "+
			"specify how other nodes reach it with --advertise HOST:PORT", listen)
	}
	return net.JoinHostPort(ip, port), nil
}

// isWildcardHost reports whether host stands for all addresses of the machine.
func isWildcardHost(host string) bool {
	return host == "" || net.ParseIP(host).IsUnspecified()
}

// addressWithDefaultPort validates an advertise address. If the address has no port or has port 0,
// defaultPort is used instead.
func addressWithDefaultPort(advertise, defaultPort string) (string, error) {
	host, port, err := net.SplitHostPort(advertise)
	if err != nil { // no port, or an IPv6 address without brackets
		host = advertise
		port = ""
		if ip := net.ParseIP(strings.Trim(host, "[]")); ip != nil {
			host = ip.String()
		} else if h, _, splitErr := net.SplitHostPort(host + ":0"); splitErr != nil || h == "" {
			return "", fmt.Errorf("cannot advertise %s because it is not HOST:PORT: %w", advertise, err)
		}
	}

	if isWildcardHost(host) {
		return "", fmt.Errorf("cannot advertise %s: specify an address of this machine that other nodes can reach", advertise)
	}
	if port == "" || port == "0" {
		port = defaultPort
	}
	return net.JoinHostPort(host, port), nil
}

// privateAddress returns a private IP address of this machine, or "" if there is none. It prefers
// the address of the default route, then the first IPv4 address, then the first IPv6 address.
func privateAddress() string {
	// Connecting a UDP socket only looks up the route. It sends no packets.
	if c, err := (&net.Dialer{}).DialContext(context.Background(), "udp", "192.0.2.1:9"); err == nil {
		local, _ := c.LocalAddr().(*net.UDPAddr)
		_ = c.Close()
		if local != nil && local.IP.IsPrivate() {
			return local.IP.String()
		}
	}

	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return ""
	}

	ipv6 := ""
	for _, addr := range addrs {
		network, ok := addr.(*net.IPNet)
		switch {
		case !ok || !network.IP.IsPrivate():
		case network.IP.To4() != nil:
			return network.IP.String()
		case ipv6 == "":
			ipv6 = network.IP.String()
		}
	}
	return ipv6
}
