package nettest

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func connect(t *testing.T, from, to *Host) (client, server net.Conn) {
	t.Helper()
	l := must(to.Listen(t.Context(), "tcp", ":80"))
	return must(from.DialContext(t.Context(), "tcp", l.Addr().String())), must(l.Accept())
}

func TestPartitionHoldsStreamsAndDropsPackets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, start := New(1), time.Now()
		a, b := n.Host("127.0.0.1"), n.Host("127.0.0.2")
		client, server := connect(t, a, b)
		sender, receiver := must(a.ListenPacket(t.Context(), "udp", ":0")), must(b.ListenPacket(t.Context(), "udp", ":0"))
		n.Cut(a.IP(), b.IP())
		time.AfterFunc(time.Hour, n.Heal)

		must(client.Write([]byte("held")))
		must(sender.WriteTo([]byte("lost"), receiver.LocalAddr()))
		client.Close()
		if _, err := a.Dial(t.Context(), &net.Dialer{Timeout: time.Second}, "127.0.0.2:80"); !os.IsTimeout(err) {
			t.Errorf("dial: got %v, want a timeout", err)
		}
		if got := must(io.ReadAll(server)); string(got) != "held" || time.Since(start) != time.Hour {
			t.Errorf("read %q after %s, want the data when the partition heals", got, time.Since(start))
		}
		must(sender.WriteTo([]byte("next"), receiver.LocalAddr()))
		got := make([]byte, 4)
		if _, _, err := receiver.ReadFrom(got); string(got) != "next" {
			t.Errorf("received %q, %v; want only the packet after the partition", got, err)
		}
	})
}

func TestDelayedDataOutlivesItsSender(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, start := New(1), time.Now()
		n.SetDelay(time.Second, time.Minute)
		a, b := n.Host("127.0.0.1"), n.Host("127.0.0.2")
		client, server := connect(t, a, b)
		for _, letter := range []byte("in order") {
			must(server.Write([]byte{letter}))
		}
		b.Close()
		if got := must(io.ReadAll(client)); string(got) != "in order" || time.Since(start) < time.Second {
			t.Errorf("read %q after %s", got, time.Since(start))
		}
		if _, err := a.DialContext(t.Context(), "tcp", "127.0.0.2:80"); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("dial: got %v, want a refused connection", err)
		}
	})
}

func TestFullBufferBlocksTheWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New(1)
		n.SetBufferSize(4)
		client, server := connect(t, n.Host("127.0.0.1"), n.Host("127.0.0.2"))
		client.SetDeadline(time.Now().Add(time.Minute))
		time.AfterFunc(time.Second, func() { must(server.Read(make([]byte, 3))) })
		if written, err := client.Write(make([]byte, 10)); written != 7 || !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("wrote %d bytes, %v; want 7 and a timeout", written, err)
		}
	})
}
