package connlimit

import (
	"io"
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func listenTCP(t *testing.T) *Listener {
	t.Helper()
	inner, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { inner.Close() })
	return NewListener(inner, Config{MaxAuthenticatedConns: 100, MaxAnonymousConns: 100})
}

func dialTCP(t *testing.T, l *Listener) (client net.Conn, server *conn) {
	t.Helper()
	client, err := new(net.Dialer).DialContext(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	accepted, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close(); accepted.Close() })
	client.SetReadDeadline(time.Now().Add(time.Minute))
	return client, accepted.(*conn)
}

func TestSendBufferIsSmallOnlyWhileAnonymous(t *testing.T) {
	t.Parallel()
	l := listenTCP(t)
	_, c := dialTCP(t, l)
	limit := func() (n int) {
		withSocketFD(c.Conn, func(fd uintptr) { n, _ = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT) })
		return n
	}
	if limit() != maxUnsentBytes {
		t.Errorf("new connection: got unsent limit %d, want maxUnsentBytes", limit())
	}
	MarkAuthenticated(newRequestOn(c, 1), false)
	if limit() != 0 {
		t.Errorf("after authentication: got unsent limit %d, want none", limit())
	}
	MarkAnonymous(newRequestOn(c, 1))
	if limit() != maxUnsentBytes {
		t.Errorf("after an unauthenticated request: got unsent limit %d, want maxUnsentBytes", limit())
	}
}

func TestIdleTimeInTheAcceptQueueUsesUpTheGracePeriod(t *testing.T) {
	t.Parallel()
	l := listenTCP(t)
	client, err := new(net.Dialer).DialContext(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	io.WriteString(client, "G")
	time.Sleep(minEvictionGrace + 50*time.Millisecond)
	start := time.Now()
	accepted, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()
	c := accepted.(*conn)
	if _, err := c.Read(make([]byte, 1)); err != nil || c.graceStart.Before(start) {
		t.Fatalf("a client that was waiting for the server lost its grace period: %v", err)
	}
	c.SetReadDeadline(start)
	c.Read(make([]byte, 1))
	if !c.graceStart.Before(start.Add(-minEvictionGrace)) {
		t.Error("a stalled client kept its grace period")
	}
}
