package localuser

import (
	"net"
	"net/netip"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestSocketOwner(t *testing.T) {
	if !CanIdentify() {
		t.Skip("this system does not reveal the owners of sockets")
	}

	for _, tt := range []struct{ name, host, device string }{
		{"IPv4 from an IPv6 socket", "127.0.0.1", ""},
		{"another loopback address", "127.0.0.2", ""},
		{"IPv6", "::1", ""},
		{"bound to the interface", "127.0.0.1", "lo"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.ParseIP(tt.host)})
			if err != nil {
				t.Skip(err)
			}
			defer listener.Close()
			fd, err := unix.Socket(unix.AF_INET6, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
			if err != nil {
				t.Skip(err)
			}
			socket := os.NewFile(uintptr(fd), "client")
			defer socket.Close()
			if err := unix.BindToDevice(fd, tt.device); err != nil {
				t.Skip(err)
			}

			server := netip.MustParseAddrPort(listener.Addr().String())
			_ = unix.Connect(fd, &unix.SockaddrInet6{Addr: server.Addr().As16(), Port: int(server.Port())}) // completes even after EINTR
			accepted := must(listener.Accept())
			defer accepted.Close()
			client := netip.MustParseAddrPort(accepted.RemoteAddr().String())
			if uid, found, err := socketOwner(client, server); err != nil || !found || int(uid) != os.Geteuid() {
				t.Errorf("open socket: got user %d, found %t, error %v; want this user", uid, found, err)
			}

			socket.Close()
			if uid, found, err := socketOwner(client, server); err != nil || found {
				t.Errorf("closed socket: got user %d, found %t, error %v; want no owner", uid, found, err)
			}
			if uid, found, err := socketOwner(server, netip.AddrPortFrom(server.Addr(), 1)); err != nil || found {
				t.Errorf("listener: got user %d, found %t, error %v; want no owner", uid, found, err)
			}
		})
	}
}

func BenchmarkSocketOwner(b *testing.B) {
	listener := must(net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}))
	defer listener.Close()
	var client, server netip.AddrPort
	for range 2000 {
		conn := must(new(net.Dialer).DialContext(b.Context(), "tcp", listener.Addr().String()))
		defer conn.Close()
		defer must(listener.Accept()).Close()
		client, server = netip.MustParseAddrPort(conn.LocalAddr().String()), netip.MustParseAddrPort(conn.RemoteAddr().String())
	}

	for b.Loop() {
		if _, found, err := socketOwner(client, server); !found {
			b.Fatal("no owner:", err)
		}
	}
}
