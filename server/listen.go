package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"

	"github.com/orrery-io/orrery/internal/trust"
)

// listenerSecurity is how an address is guarded.
type listenerSecurity struct{ token, tls, insecure bool }

// listenHTTP opens the HTTP address. One that others can reach needs a token, and TLS lest
// the token be read on its way.
func listenHTTP(ctx context.Context, addr string, a listenerSecurity) (net.Listener, error) {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, configErrorf("%q is not an address such as 127.0.0.1:7700 or :7700; give one with --http", addr)
	}
	if !a.token && !trust.IsLoopback(host) {
		return nil, configErrorf("--http %s can be reached from other machines, and no token is set: anyone could run jobs here. Make a token and name its file, for example: head -c 24 /dev/urandom | base64 > token && orrery server --http %s --token-file token --tls-cert FILE --tls-key FILE; or listen on 127.0.0.1 only", addr, addr)
	}
	if !a.tls && !a.insecure && !trust.IsLoopback(host) {
		return nil, configErrorf("--http %s can be reached from other machines, and without TLS everybody on the way reads the token. Name a certificate and its key with --tls-cert FILE and --tls-key FILE; or listen on 127.0.0.1 behind a proxy that speaks https; or allow it with --insecure, in a network that nobody else is in", addr)
	}
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", addr)
	switch {
	case err == nil:
		return l, nil
	case errors.Is(err, syscall.EADDRINUSE):
		return nil, fmt.Errorf("the address %s is in use; stop the program that has it, or choose another with --http HOST:PORT", addr)
	case errors.Is(err, syscall.EACCES):
		return nil, fmt.Errorf("no permission to listen on %s; ports below 1024 need privileges, choose another with --http HOST:PORT", addr)
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return nil, fmt.Errorf("this machine has no address %s; choose another with --http HOST:PORT", addr)
	default:
		return nil, fmt.Errorf("listen on %s: %w", addr, err)
	}
}
