package httpserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"syscall"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/internal/overload/connlimit"
	"github.com/orrery-io/orrery/internal/shared/token"
	"github.com/orrery-io/orrery/internal/shared/trust"
	"github.com/orrery-io/orrery/internal/sys/sockets"
	"github.com/orrery-io/orrery/internal/telemetry/metric"
	"github.com/orrery-io/orrery/server/internal/configerr"
)

// Security describes how a listener is protected.
type Security struct {
	RequiresToken        bool // requests need a token
	HasShortToken        bool // the token is shorter than a token file allows
	UsesTLS              bool
	AllowPublicPlaintext bool // the operator allows plain HTTP on a public address
}

// Listen opens the address of the HTTP API. If the address is not a loopback address, the API must
// require a long token. The API must then also use TLS to protect the token, unless
// security.AllowPublicPlaintext is set.
func Listen(ctx context.Context, network sockets.Network, addr string, security Security) (net.Listener, error) {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, configerr.Errorf("%q is not an address such as 127.0.0.1:7700 or :7700; set a valid address with --http", addr)
	}

	if !security.RequiresToken && !trust.IsLoopback(host) {
		return nil, configerr.Errorf("--http %s is reachable from other machines and no token is set, so anyone could run jobs. "+
			"Listen on 127.0.0.1 only, or create a token file, for example: (umask 077; head -c 24 /dev/urandom | base64 > token) && "+
			"orrery server --http %s --token-file token --tls-cert FILE --tls-key FILE", addr, addr)
	}
	if security.HasShortToken && !trust.IsLoopback(host) {
		return nil, configerr.Errorf("--http %s is reachable from other machines, and the token is short enough to guess. "+
			"Set ORRERY_TOKEN to at least %d characters, for example: export ORRERY_TOKEN=$(openssl rand -hex 16)",
			addr, token.MinSecretLength)
	}
	if !security.UsesTLS && !security.AllowPublicPlaintext && !trust.IsLoopback(host) {
		return nil, configerr.Errorf("--http %s is reachable from other machines, and without TLS anyone on the network path can read the token. "+
			"Set a certificate and key with --tls-cert FILE and --tls-key FILE, listen on 127.0.0.1 behind an HTTPS proxy, "+
			"or use --insecure on a trusted private network", addr)
	}

	listener, err := network.Listen(ctx, "tcp", addr)
	switch {
	case err == nil:
		return listener, nil
	case errors.Is(err, syscall.EADDRINUSE):
		return nil, fmt.Errorf("the address %s is in use; stop the program that is using it, or choose another address with --http HOST:PORT", addr)
	case errors.Is(err, syscall.EACCES):
		return nil, fmt.Errorf("no permission to listen on %s; ports below 1024 need privileges, so choose another port with --http HOST:PORT", addr)
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return nil, fmt.Errorf("this machine has no address %s; choose another address with --http HOST:PORT", addr)
	default:
		return nil, fmt.Errorf("listen on %s: %w", addr, err)
	}
}

// LimitConnections wraps a listener to enforce the limits in cfg, and registers the connection
// metrics. One limit applies to the total number of connections, including agent connections. The
// amount of unauthenticated traffic is also limited.
func LimitConnections(inner net.Listener, cfg connlimit.Config, registerer prometheus.Registerer) *connlimit.Listener {
	listener := connlimit.NewListener(inner, cfg)
	metric.GaugeFunc(registerer, "orrery_server_connections",
		"Open connections of clients and agents.",
		func() float64 { return float64(listener.Stats().OpenConns) })
	metric.CounterFunc(registerer, "orrery_server_connections_rejected_total",
		"Connections rejected because the connection limit was reached.",
		func() float64 { return float64(listener.Stats().RejectedConns) })
	metric.GaugeFunc(registerer, "orrery_server_unauthenticated_connections",
		"Open connections that have not authenticated.",
		func() float64 { return float64(listener.Stats().AnonymousConns) })
	metric.CounterFunc(registerer, "orrery_server_connections_evicted_total",
		"Unauthenticated connections closed to make room for others.",
		func() float64 { return float64(listener.Stats().EvictedConns) })
	return listener
}

// CheckAdvertisedWithoutToken returns an error if a node without tokens advertises an address other
// than loopback. Either argument may be "".
//
// An advertised URL suggests a proxy, whose requests the node would treat as local. A cluster address
// suggests nodes on other machines, whose tokens would not apply to the users of this machine.
func CheckAdvertisedWithoutToken(httpURL, clusterAddr string) error {
	const fix = "Create a token file, for example with (umask 077; head -c 24 /dev/urandom | base64 > token), and start the node with --token-file token"
	if u, err := url.Parse(httpURL); httpURL != "" && (err != nil || !trust.IsLoopback(u.Hostname())) {
		return configerr.Errorf("this node advertises %s to other machines and no token is set, so anyone could run jobs. %s", httpURL, fix)
	}
	if host, _, _ := net.SplitHostPort(clusterAddr); clusterAddr != "" && !trust.IsLoopback(host) {
		return configerr.Errorf("this node advertises the cluster address %s to other machines and no token is set, so any user of this machine would control the whole cluster. %s",
			clusterAddr, fix)
	}
	return nil
}

// AdvertisedURL returns the URL at which other nodes and agents reach the API. It uses the explicit
// URL if one is given, and otherwise derives a URL from the listen and cluster addresses. An
// explicit URL may use HTTPS even if tls is false, because a proxy may terminate TLS.
func AdvertisedURL(explicit, listening, clusterAddr string, tls bool) (string, error) {
	if explicit != "" {
		u, err := url.Parse(explicit)
		if err != nil || !isHTTPOrigin(u) {
			return "", configerr.Errorf("--http-advertise %q is not a valid URL; use one such as http://10.0.0.5:7700", explicit)
		}
		if tls && u.Scheme == "http" {
			return "", configerr.Errorf("this node serves HTTPS, but --http-advertise is %s; use --http-advertise https://%s", explicit, u.Host)
		}
		return u.Scheme + "://" + u.Host, nil
	}

	host, port, err := net.SplitHostPort(listening)
	if err != nil {
		return "", err
	}
	// Other machines cannot connect to a wildcard address. Use the host of the cluster address instead, or
	// loopback on a standalone node.
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host, _, err = net.SplitHostPort(cmp.Or(clusterAddr, "127.0.0.1:0"))
		if err != nil {
			return "", err
		}
	}

	if tls {
		return "https://" + net.JoinHostPort(host, port), nil
	}
	return "http://" + net.JoinHostPort(host, port), nil
}

// isHTTPOrigin reports whether u consists of only an HTTP or HTTPS scheme and a host.
func isHTTPOrigin(u *url.URL) bool {
	bare := u.Host != "" && u.User == nil && strings.Trim(u.Path, "/")+u.RawQuery+u.Fragment == ""
	return bare && (u.Scheme == "http" || u.Scheme == "https")
}
