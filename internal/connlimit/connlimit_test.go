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
	remoteAddr   netip.Addr
	closed       bool
	admittedConn *conn
}

func (f *fakeConn) RemoteAddr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.AddrPortFrom(f.remoteAddr, 1))
}
func (f *fakeConn) Read(b []byte) (int, error) { return len(b), nil }

func (f *fakeConn) Close() error {
	f.closed = true
	time.AfterFunc(fakeCloseNoticeDelay, func() { onConnState(f.admittedConn, http.StateClosed) })
	return nil
}

// fakeCloseNoticeDelay is how long the simulated server takes to notice that a connection was closed.
const fakeCloseNoticeDelay = 10 * time.Millisecond

// admitFakeConn admits a connection from the given IP address. It then advances the clock, so that
// no two connections have the same age.
func admitFakeConn(l *Listener, from string) *conn {
	defer time.Sleep(time.Microsecond)
	f := &fakeConn{remoteAddr: netip.MustParseAddr(from)}
	f.admittedConn = l.admit(f)
	return f.admittedConn
}

func wasEvicted(c *conn) bool { return c.Conn.(*fakeConn).closed }

func newRequestOn(c *conn, protoMajor int) *http.Request {
	r := httptest.NewRequestWithContext(context.WithValue(context.Background(), connContextKey{}, c), http.MethodGet, "/", nil) //nolint:usetesting // no test context needed
	r.ProtoMajor = protoMajor
	return r
}

func TestAnonymousConnectionsAreEvictedFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := NewListener(nil, Config{MaxAuthenticatedConns: 3, MaxAnonymousConns: 10, MaxAnonymousBytes: 1 << 20})
		first, second, third := admitFakeConn(l, "10.0.0.1"), admitFakeConn(l, "10.0.0.1"), admitFakeConn(l, "10.0.0.1")
		MarkAuthenticated(newRequestOn(first, 1), false)
		fourth := admitFakeConn(l, "10.0.0.1")
		if wasEvicted(first) || !wasEvicted(second) || wasEvicted(third) {
			t.Fatalf("evicted: %v %v %v, want only the second", wasEvicted(first), wasEvicted(second), wasEvicted(third))
		}
		MarkAuthenticated(newRequestOn(third, 1), false)
		MarkAuthenticated(newRequestOn(fourth, 1), false)
		if admitFakeConn(l, "10.0.0.1") != nil {
			t.Fatal("admitted a connection although all others are authenticated")
		}
		// The first connection now carries a request without a token, as when a proxy reuses a
		// connection for another client. That makes the connection evictable again.
		ReserveRequest(newRequestOn(first, 1))
		if admitFakeConn(l, "10.0.0.1") == nil || !wasEvicted(first) {
			t.Error("a connection that serves an unauthenticated request was not evicted")
		}
	})
}

func TestFloodEvictsItsOwnSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := NewListener(nil, Config{MaxAuthenticatedConns: 100, MaxAnonymousConns: 8, MaxAnonymousBytes: 1 << 20})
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
		l := NewListener(nil, Config{MaxAuthenticatedConns: 1000, MaxAnonymousConns: 8, MaxAnonymousBytes: 1 << 20})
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

func TestUnfinishedInputIsCharged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const budget = 4 << 20
		l := NewListener(nil, Config{MaxAuthenticatedConns: 100, MaxAnonymousConns: 100, MaxAnonymousBytes: budget})
		small, trusted := admitFakeConn(l, "10.0.0.1"), admitFakeConn(l, "10.0.0.1")
		MarkAuthenticated(newRequestOn(trusted, 1), false)
		io.CopyN(io.Discard, small, unchargedInputBytes)
		io.CopyN(io.Discard, trusted, 2*budget)
		for range 20 {
			io.CopyN(io.Discard, admitFakeConn(l, "10.0.0.1"), 60<<10)
		}
		if s := l.Stats(); s.ChargedBytes > budget || s.EvictedConns < 15 || wasEvicted(small) || wasEvicted(trusted) {
			t.Errorf("stats %+v, evicted the small connection: %v, evicted the authenticated connection: %v; want only large anonymous connections evicted", s, wasEvicted(small), wasEvicted(trusted))
		}
	})
}

func TestEvictedMemoryIsReusedOnlyAfterTheServerIsDone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := NewListener(nil, Config{MaxAuthenticatedConns: 100, MaxAnonymousConns: 100, MaxAnonymousBytes: 2 << 20})
		first, second := admitFakeConn(l, "10.0.0.1"), admitFakeConn(l, "10.0.0.1")
		first.Read(make([]byte, 60<<10))
		time.Sleep(maxEvictionGrace)
		start := time.Now()
		second.Read(make([]byte, 60<<10))
		if waited := time.Since(start); !wasEvicted(first) || waited != fakeCloseNoticeDelay {
			t.Errorf("evicted the first connection: %v, want true; waited %s, want %s", wasEvicted(first), waited, fakeCloseNoticeDelay)
		}
	})
}

func TestRequestsShareTheBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := NewListener(nil, Config{MaxAuthenticatedConns: 100, MaxAnonymousConns: 100, MaxAnonymousBytes: 1 << 20})
		upload, probe, proxy := admitFakeConn(l, "10.0.0.1"), admitFakeConn(l, "10.0.0.1"), admitFakeConn(l, "10.0.0.1")
		large, _ := ReserveRequest(newRequestOn(upload, 1))
		if !large.Grow(950 << 10) {
			t.Fatal("a body that fits the budget was rejected")
		}
		small, ok := ReserveRequest(newRequestOn(probe, 1))
		if !ok || !wasEvicted(upload) || large.Grow(1) {
			t.Fatalf("small request admitted: %v, large request evicted: %v; want both true, and Grow to fail after eviction", ok, wasEvicted(upload))
		}
		large.Release()
		small.Release()
		if l.Stats().ChargedBytes == 0 {
			t.Error("an HTTP/1 request was released before its connection became idle")
		}
		onConnState(probe, http.StateIdle)

		// An authenticated HTTP/2 connection can also carry unauthenticated requests. Those
		// requests are rejected when the budget is full, but the connection is not evicted.
		MarkAuthenticated(newRequestOn(proxy, 2), false)
		var requests []*RequestReservation
		for ok = true; ok && len(requests) < 100; {
			var r *RequestReservation
			r, ok = ReserveRequest(newRequestOn(proxy, 2))
			requests = append(requests, r)
		}
		if ok || wasEvicted(proxy) || wasEvicted(probe) {
			t.Errorf("after %d requests, stats are %+v; want a rejected request and no evicted connection", len(requests), l.Stats())
		}
		for _, r := range requests {
			r.Release()
		}
		if s := l.Stats(); s.ChargedBytes != 0 {
			t.Errorf("got %d charged bytes after releasing all requests, want 0", s.ChargedBytes)
		}
	})
}
