package connlimit

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func listenTCP(t *testing.T, maxBytes int64) *Listener {
	t.Helper()
	inner, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { inner.Close() })
	return NewListener(inner, Config{MaxAuthenticatedConns: 100, MaxAnonymousConns: 100, MaxAnonymousBytes: maxBytes})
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

// fillSendBuffer writes to c until a write blocks, and returns the number of bytes written.
func fillSendBuffer(t *testing.T, c net.Conn) (total int64) {
	t.Helper()
	for chunk := make([]byte, 1<<20); ; {
		c.SetWriteDeadline(time.Now().Add(50 * time.Millisecond))
		n, err := c.Write(chunk)
		total += int64(n)
		if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatal(err)
		}
		if n == 0 && total > 0 {
			return total
		}
	}
}

func awaitStats(t *testing.T, l *Listener, ok func(Stats) bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !ok(l.Stats()); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out with %+v", l.Stats())
		}
	}
}

func TestSendBufferIsSmallOnlyWhileAnonymous(t *testing.T) {
	t.Parallel()
	l := listenTCP(t, 64<<20)
	_, c := dialTCP(t, l)
	limit := func() (n int) {
		withSocketFD(c.Conn, func(fd uintptr) { n, _ = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT) })
		return n
	}
	fillSendBuffer(t, c)
	if _, send := socketMemory(c.Conn); send == 0 || send > 256<<10 {
		t.Fatalf("got a send buffer of %d bytes, want between 1 byte and 256 KiB", send)
	}
	awaitStats(t, l, func(s Stats) bool { return s.ChargedBytes > 0 })
	MarkAuthenticated(newRequestOn(c, 1), false)
	if s := l.Stats(); limit() != 0 || s.ChargedBytes != 0 {
		t.Errorf("after authentication: got unsent limit %d and stats %+v, want no limit and no charge", limit(), s)
	}
	ReserveRequest(newRequestOn(c, 1))
	if limit() != maxUnsentBytes {
		t.Errorf("after an unauthenticated request: got unsent limit %d, want maxUnsentBytes", limit())
	}
}

func TestUnreadInputIsChargedAndEvicted(t *testing.T) {
	t.Parallel()
	l := listenTCP(t, 16<<10)
	dialTCP(t, l)
	client, _ := dialTCP(t, l)
	client.Write(make([]byte, 32<<10))
	awaitStats(t, l, func(s Stats) bool { return s.EvictedConns == 1 && s.OpenConns == 1 && s.ChargedBytes == 0 })
}

func TestClosedSocketIsChargedUntilItIsRead(t *testing.T) {
	t.Parallel()
	l := listenTCP(t, 64<<20)
	client, c := dialTCP(t, l)
	written := fillSendBuffer(t, c)
	c.Close()
	c.Close()
	awaitStats(t, l, func(s Stats) bool { return s.AnonymousConns == 1 && s.ChargedBytes > 0 })
	if n, err := io.Copy(io.Discard, client); n != written || err != nil {
		t.Errorf("read %d of %d bytes: %v", n, written, err)
	}
	awaitStats(t, l, func(s Stats) bool { return s == Stats{} })
}

func TestEvictionFreesTheSendBuffer(t *testing.T) {
	t.Parallel()
	l := listenTCP(t, 1)
	client, c := dialTCP(t, l)
	go c.Write(make([]byte, 16<<20))
	awaitStats(t, l, func(s Stats) bool { return s.EvictedConns == 1 })
	if _, err := io.Copy(io.Discard, client); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("got %v, want a reset", err)
	}
}

func TestIdleTimeInTheAcceptQueueUsesUpTheGracePeriod(t *testing.T) {
	t.Parallel()
	l := listenTCP(t, 64<<20)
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
	if _, err := c.Read(make([]byte, 1)); err != nil || c.acceptedAt.Before(start) {
		t.Fatalf("a client that was waiting for the server lost its grace period: %v", err)
	}
	c.SetReadDeadline(start)
	c.Read(make([]byte, 1))
	if !c.acceptedAt.Before(start.Add(-minEvictionGrace)) {
		t.Error("a stalled client kept its grace period")
	}
}
