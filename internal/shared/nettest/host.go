package nettest

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/orrery-io/orrery/internal/shared/chanutil"
)

// Host holds the sockets of one process. It implements sockets.Network.
type Host struct {
	net  *Network
	ip   netip.Addr
	dead chan struct{}
}

// Host returns a new process on the machine with the given IP address.
func (n *Network) Host(ip string) *Host {
	return &Host{net: n, ip: netip.MustParseAddr(ip), dead: make(chan struct{})}
}

// IP returns the address of the host's machine.
func (h *Host) IP() string { return h.ip.String() }

// Close closes the host's sockets, as the kernel does when a process dies. The host cannot open new
// ones. Close may be called more than once.
func (h *Host) Close() {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	if h.isDead() {
		return
	}
	close(h.dead)

	for _, l := range h.net.listeners {
		if l.host == h {
			l.closeLocked()
		}
	}
	for _, p := range h.net.packetConns {
		if p.host == h {
			p.closeLocked()
		}
	}
	for c := range h.net.conns {
		if c.host == h {
			c.closeLocked()
		}
	}
}

func (h *Host) isDead() bool {
	return chanutil.IsClosed(h.dead)
}

// resolve parses host:port. A wildcard host means this machine.
func (h *Host) resolve(addr string) (netip.AddrPort, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return netip.AddrPort{}, err
	}

	switch host {
	case "", "0.0.0.0", "::", "localhost":
		host = h.IP()
	}
	if net.ParseIP(host) == nil {
		return netip.AddrPort{}, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	return netip.ParseAddrPort(net.JoinHostPort(host, port))
}

// bind returns the local address of a new socket, which must not be among the used ones.
func bind[S any](h *Host, addr string, used map[netip.AddrPort]*S) (netip.AddrPort, error) {
	local, err := h.resolve(addr)
	if err != nil {
		return local, opError("listen", err)
	}

	switch {
	case h.isDead():
		err = net.ErrClosed
	case local.Addr() != h.ip:
		err = syscall.EADDRNOTAVAIL
	case used[local] != nil:
		err = syscall.EADDRINUSE
	case local.Port() == 0:
		local = netip.AddrPortFrom(h.ip, h.net.ephemeralPort())
	}
	return local, opError("listen", err)
}

// opError wraps an error as package net does. It returns nil if err is nil.
func opError(op string, err error) error {
	if err == nil {
		return nil
	}
	return &net.OpError{Op: op, Net: "tcp", Err: err}
}

// DialContext opens a TCP connection. It blocks while a partition separates the two machines.
func (h *Host) DialContext(ctx context.Context, _, addr string) (net.Conn, error) {
	return h.Dial(ctx, new(net.Dialer), addr)
}

// Dial is like DialContext, and honors the Timeout and Control of dialer.
func (h *Host) Dial(ctx context.Context, dialer *net.Dialer, addr string) (net.Conn, error) {
	remote, err := h.resolve(addr)
	if err == nil && dialer.Control != nil {
		err = dialer.Control("tcp", remote.String(), nil)
	}
	if err != nil {
		return nil, opError("dial", err)
	}

	if dialer.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, dialer.Timeout)
		defer cancel()
	}

	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	if err := h.awaitRoute(ctx, remote.Addr()); err != nil {
		return nil, opError("dial", err)
	}

	l := h.net.listeners[remote]
	if l == nil {
		return nil, opError("dial", os.NewSyscallError("connect", syscall.ECONNREFUSED))
	}
	return l.connect(h), nil
}

// awaitRoute waits until traffic can pass in both directions between this machine and remote. The caller
// must hold the network's lock, which awaitRoute releases while it waits.
func (h *Host) awaitRoute(ctx context.Context, remote netip.Addr) error {
	for ctx.Err() == nil {
		if h.isDead() {
			return net.ErrClosed
		}
		if !h.net.isBlocked(h.ip, remote) && !h.net.isBlocked(remote, h.ip) {
			return nil
		}

		healed := h.net.healed
		h.net.mu.Unlock()
		select {
		case <-healed:
		case <-h.dead:
		case <-ctx.Done():
		}
		h.net.mu.Lock()
	}
	return ctx.Err()
}

// Transport returns a new HTTP transport that dials from this host.
func (h *Host) Transport() *http.Transport {
	return &http.Transport{
		DialContext:         h.DialContext,
		ForceAttemptHTTP2:   true,
		MaxIdleConnsPerHost: 64,
		// Without this timeout, an upload ignores its own Expect header and races with an early response.
		ExpectContinueTimeout: 2 * time.Second,
	}
}

// HTTPClient returns a client with a new Transport.
func (h *Host) HTTPClient() *http.Client { return &http.Client{Transport: h.Transport()} }

// StartServer serves HTTP on a free port until the test ends. The server's Client dials from this
// host.
func (h *Host) StartServer(tb testing.TB, handler http.Handler) *httptest.Server {
	tb.Helper()
	listener, err := h.Listen(tb.Context(), "tcp", ":0")
	if err != nil {
		tb.Fatal(err)
	}

	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: handler}}
	server.Start()
	server.Client().Transport = h.Transport()
	tb.Cleanup(func() {
		_ = server.Config.Close() // server.Close would wait for the handlers while it holds their connections open
		server.Close()
	})
	return server
}

// StartServer is like httptest.NewServer on a network of its own. Only the server's Client can
// reach it.
func StartServer(tb testing.TB, handler http.Handler) *httptest.Server {
	tb.Helper()
	h := New(1).Host("127.0.0.1")
	tb.Cleanup(h.Close)
	return h.StartServer(tb, handler)
}
