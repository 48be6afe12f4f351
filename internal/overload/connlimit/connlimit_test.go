package connlimit

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"
)

// fakeConn is a connection with a configurable remote address. Reading from it returns data without
// end.
type fakeConn struct {
	net.Conn
	remoteAddr netip.Addr
	closed     bool
}

func (f *fakeConn) RemoteAddr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.AddrPortFrom(f.remoteAddr, 1))
}
func (f *fakeConn) Read(b []byte) (int, error) { return len(b), nil }

func (f *fakeConn) Close() error {
	f.closed = true
	return nil
}

// admitFakeConn admits a connection from the given IP address. It then advances the clock, so that
// no two connections have the same age.
func admitFakeConn(l *Listener, from string) *conn {
	defer time.Sleep(time.Microsecond)
	f := &fakeConn{remoteAddr: netip.MustParseAddr(from)}
	return l.admit(f)
}

func wasEvicted(c *conn) bool { return c.Conn.(*fakeConn).closed }

func newRequestOn(c *conn, protoMajor int) *http.Request {
	r := httptest.NewRequestWithContext(context.WithValue(context.Background(), connContextKey{}, c), http.MethodGet, "/", nil) //nolint:usetesting // no test context needed
	r.ProtoMajor = protoMajor
	return r
}

func TestAnonymousConnectionsAreEvictedFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := NewListener(nil, Config{MaxAuthenticatedConns: 3, MaxAnonymousConns: 2})
		first := admitFakeConn(l, "10.0.0.1")
		MarkAuthenticated(newRequestOn(first, 1), false)
		second, third := admitFakeConn(l, "10.0.0.1"), admitFakeConn(l, "10.0.0.1")
		fourth := admitFakeConn(l, "10.0.0.1")
		if wasEvicted(first) || !wasEvicted(second) || wasEvicted(third) {
			t.Fatalf("evicted: %v %v %v, want only the second", wasEvicted(first), wasEvicted(second), wasEvicted(third))
		}
		MarkAuthenticated(newRequestOn(third, 1), false)
		MarkAuthenticated(newRequestOn(fourth, 1), false)
		extra := admitFakeConn(l, "10.0.0.1")
		if MarkAuthenticated(newRequestOn(extra, 1), false) {
			t.Fatal("a connection authenticated beyond the limit")
		}
		// The first connection now carries a request without a token, as when a proxy reuses a
		// connection for another client. That makes the connection evictable again.
		extra.Close()
		MarkAnonymous(newRequestOn(first, 1))
		time.Sleep(time.Second)
		admitFakeConn(l, "10.0.0.1")
		if admitFakeConn(l, "10.0.0.1"); !wasEvicted(first) {
			t.Error("a connection that serves an unauthenticated request was not evicted")
		}
	})
}

func TestFloodEvictsItsOwnSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := NewListener(nil, Config{MaxAuthenticatedConns: 100, MaxAnonymousConns: 8})
		slow := admitFakeConn(l, "10.0.0.1")
		for addr, i := netip.MustParseAddr("2001:db8::1"), 0; i < 100; addr, i = addr.Next(), i+1 {
			admitFakeConn(l, addr.String())
		}
		if s := l.Stats(); wasEvicted(slow) || s.AnonymousConns != 8 || s.EvictedConns != 93 {
			t.Errorf("evicted the other client: %v, stats %+v; want false, with 8 anonymous and 93 evicted connections", wasEvicted(slow), s)
		}
	})
}

func TestReconnectStormIsNotEvicted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := NewListener(nil, Config{MaxAuthenticatedConns: 1000, MaxAnonymousConns: 8})
		for i := range 200 {
			c := admitFakeConn(l, "10.0.0.1")
			handshake := 100 * time.Millisecond
			if i%10 == 0 {
				handshake = 4 * minEvictionGrace
			}
			time.AfterFunc(handshake, func() { MarkAuthenticated(newRequestOn(c, 1), false) })
		}
		time.Sleep(time.Minute)
		if s := l.Stats(); s.OpenConns != 200 || s.EvictedConns != 0 {
			t.Errorf("got %+v, want 200 open and 0 evicted connections", s)
		}
	})
}

func TestLargeHeadersAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := NewListener(nil, Config{MaxAuthenticatedConns: 100, MaxAnonymousConns: 100})
		small, trusted := admitFakeConn(l, "10.0.0.1"), admitFakeConn(l, "10.0.0.1")
		MarkAuthenticated(newRequestOn(trusted, 1), false)
		io.CopyN(io.Discard, small, heavyInputBytes)
		io.CopyN(io.Discard, trusted, 1<<20)
		for range 20 {
			io.CopyN(io.Discard, admitFakeConn(l, "10.0.0.1"), 60<<10)
		}
		if s := l.Stats(); s.EvictedConns != 13 || wasEvicted(small) || wasEvicted(trusted) {
			t.Errorf("stats %+v, evicted the small connection: %v, evicted the authenticated connection: %v; want only large anonymous connections evicted", s, wasEvicted(small), wasEvicted(trusted))
		}
	})
}

func TestIdleGuestBecomesAnonymous(t *testing.T) {
	l := NewListener(nil, Config{MaxAuthenticatedConns: 4, MaxAnonymousConns: 2})
	c := admitFakeConn(l, "10.0.0.1")
	for range 2 {
		onConnState(c, http.StateActive)
		if !MarkGuest(newRequestOn(c, 2)) || l.Stats().AnonymousConns != 0 {
			t.Fatal("an active guest is anonymous")
		}
		onConnState(c, http.StateIdle)
		if MarkGuest(newRequestOn(c, 2)) || l.Stats().AnonymousConns != 1 {
			t.Fatal("an idle guest is authenticated")
		}
	}
}
