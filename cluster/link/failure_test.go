package link

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/prometheus/client_golang/prometheus"
)

// metricValue returns the value of a counter or gauge.
func metricValue(t *testing.T, c prometheus.Collector) float64 {
	t.Helper()
	reg := prometheus.NewRegistry()
	reg.MustRegister(c)
	families, err := reg.Gather()
	if err != nil || len(families) != 1 {
		t.Fatalf("got %d metric families, %v; want 1", len(families), err)
	}
	m := families[0].GetMetric()[0]
	return m.GetCounter().GetValue() + m.GetGauge().GetValue()
}

// breakingConn is a connection that fails after bytesLeft bytes have been written.
type breakingConn struct {
	net.Conn

	bytesLeft *atomic.Int64
}

func (c *breakingConn) Write(p []byte) (int, error) {
	if left := c.bytesLeft.Add(-int64(len(p))); left < 0 {
		n, _ := c.Conn.Write(p[:max(0, len(p)+int(left))])
		_ = c.Close()
		return n, io.ErrClosedPipe
	}
	return c.Conn.Write(p)
}

// TestConnectionBreaksAtEveryByte breaks the connection at many byte offsets, in each direction.
// The error from each RPC must be consistent with whether the handler ran. Messages must arrive in
// order and at most once.
func TestConnectionBreaksAtEveryByte(t *testing.T) {
	for _, direction := range []string{"out", "back"} {
		for bytes := int64(0); bytes < 1200; bytes += testenv.NormalOrLong[int64](31, 7) {
			t.Run(fmt.Sprintf("%s after %d bytes", direction, bytes), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { testConnectionBreakAfter(t, direction == "out", bytes) })
			})
		}
	}
}

func testConnectionBreakAfter(t *testing.T, out bool, bytes int64) {
	n, a, b := newMeshPair(t, func(c *Config) { c.HeartbeatInterval = 100 * time.Millisecond })
	left := new(atomic.Int64)
	left.Store(bytes)
	n.wrapConns = func(_, _ string, x, y net.Conn) (net.Conn, net.Conn) {
		if out {
			x = &breakingConn{x, left}
		} else {
			y = &breakingConn{y, left}
		}
		return x, y
	}
	var mu sync.Mutex
	executed := map[string]int{}
	var notes []int
	b.Handle("do", func(_ context.Context, _ string, body []byte) ([]byte, error) {
		mu.Lock()
		defer mu.Unlock()
		executed[string(body)]++
		return body, nil
	})
	b.HandleSend("note", func(_ string, body []byte) {
		var i int
		_, _ = fmt.Sscan(string(body), &i)
		notes = append(notes, i)
	})
	b.HandleStream("count", func(_ context.Context, _ string, _ []byte, send func([]byte) error) error {
		for i := range 5 {
			if err := send(fmt.Append(nil, i)); err != nil {
				return err
			}
		}
		return nil
	})
	next := 0
	a.OnPeerConnected(func(string) {
		for range 5 {
			a.Send("b", "note", fmt.Append(nil, next))
			next++
		}
	})
	runMesh(t, a)
	runMesh(t, b)
	a.KeepConnected("b")
	var wg sync.WaitGroup
	for i := range 12 {
		wg.Go(func() {
			want := fmt.Sprint("call ", i)
			got, err := a.Call(t.Context(), "b", "do", []byte(want))
			mu.Lock()
			times := executed[want]
			mu.Unlock()
			switch {
			case times > 1:
				t.Errorf("%s was executed %d times", want, times)
			case err == nil && (times != 1 || string(got) != want):
				t.Errorf("%s returned %q and was executed %d times, want an echo and one execution", want, got, times)
			case err == nil, errors.Is(err, job.ErrOutcomeUnknown):
			case times == 0:
				assertErrorCode(t, err, job.Unavailable, "node_unreachable")
			default:
				t.Errorf("%s was executed, but the caller got %v", want, err)
			}
		})
	}
	seen, ended := 0, false
	for item, err := range a.Stream(t.Context(), "b", "count", nil) {
		switch {
		case err != nil:
			if job.KindOf(err) != job.Unavailable {
				t.Errorf("stream error = %v, want kind Unavailable", err)
			}
			ended = true
		case string(item) != fmt.Sprint(seen):
			t.Errorf("got item %q, want %d", item, seen)
		default:
			seen++
		}
	}
	if !ended && seen != 5 {
		t.Errorf("the stream ended after %d items without an error", seen)
	}
	wg.Wait()
	// The mesh reconnects automatically.
	left.Store(1 << 40)
	time.Sleep(10 * time.Second)
	if got, err := a.Call(t.Context(), "b", "do", []byte("at last")); err != nil || string(got) != "at last" {
		t.Errorf("Call after reconnecting = %q, %v; want an echo", got, err)
	}
	synctest.Wait() // wait for all handlers to finish
	if !slices.IsSorted(notes) || len(slices.Compact(slices.Clone(notes))) != len(notes) {
		t.Errorf("got messages %v, want them in order without duplicates", notes)
	}
}

// TestHeartbeatTimeout simulates a node that stops responding without closing the connection.
func TestHeartbeatTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, a, b := newMeshPair(t)
		gone := &writeBlocker{}
		n.wrapConns = func(_, _ string, x, y net.Conn) (net.Conn, net.Conn) { return x, gone.wrap(y) }
		runMesh(t, a)
		runMesh(t, b)
		a.KeepConnected("b")
		synctest.Wait()
		time.Sleep(time.Hour) // an idle connection must stay open
		if n.dialCount != 1 {
			t.Fatalf("dialed %d times in an idle hour, want 1", n.dialCount)
		}
		gone.block()
		start := time.Now()
		_, err := a.Call(t.Context(), "b", "echo", nil)
		if !errors.Is(err, job.ErrOutcomeUnknown) {
			t.Fatalf("Call = %v, want ErrOutcomeUnknown", err)
		}
		if took := time.Since(start); took > 4*time.Second {
			t.Errorf("detecting the failure took %s, want at most 4s", took)
		}
		gone.unblock()
		if _, err := a.Call(t.Context(), "b", "echo", nil); err != nil {
			t.Errorf("Call after the node recovered: %v", err)
		}
	})
}

func TestCallCancellation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, a, b := newMeshPair(t)
		held := &writeBlocker{}
		n.wrapConns = func(_, _ string, x, y net.Conn) (net.Conn, net.Conn) { return held.wrap(x), y }
		var causes []error
		b.Handle("wait", func(ctx context.Context, _ string, _ []byte) ([]byte, error) {
			<-ctx.Done()
			causes = append(causes, ctx.Err())
			return nil, ctx.Err()
		})
		ran := false
		b.Handle("never", func(context.Context, string, []byte) ([]byte, error) { ran = true; return nil, nil })
		runMesh(t, a)
		stop := runMesh(t, b)
		short := func() context.Context {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			t.Cleanup(cancel)
			return ctx
		}

		_, err := a.Call(short(), "b", "wait", nil)
		if !errors.Is(err, job.ErrOutcomeUnknown) || !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("Call that timed out in flight = %v, want ErrOutcomeUnknown and DeadlineExceeded", err)
		}
		synctest.Wait()
		if len(causes) != 1 {
			t.Error("the handler's context was not cancelled")
		}

		// A request that times out while it is still queued must be removed from the queue, so that
		// its handler never runs.
		held.block()
		a.KeepConnected("b")
		go func() { _, _ = a.Call(t.Context(), "b", "echo", nil) }() // the writer goroutine blocks on this request, so the next request stays queued
		synctest.Wait()
		_, err = a.Call(short(), "b", "never", nil)
		assertErrorCode(t, err, job.Unavailable, "node_unreachable")
		held.unblock()
		synctest.Wait()
		if _, err := a.Call(t.Context(), "b", "echo", nil); err != nil || ran {
			t.Fatalf("withdrawn request was handled: %v; error of the next call: %v", ran, err)
		}

		// The remote node stops while a request is in flight.
		result := make(chan error)
		go func() { _, err := a.Call(t.Context(), "b", "wait", nil); result <- err }()
		synctest.Wait()
		stop()
		if err := <-result; !errors.Is(err, job.ErrOutcomeUnknown) {
			t.Fatalf("Call to a node that stopped = %v, want ErrOutcomeUnknown", err)
		}
		if len(causes) != 2 {
			t.Error("the handler's context was not cancelled when its node stopped")
		}
		_, err = a.Call(short(), "b", "wait", nil)
		assertErrorCode(t, err, job.Unavailable, "node_unreachable")
	})
}

// TestReconnect checks reconnection when a node starts late or disconnects, and when a connection
// becomes idle.
func TestReconnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, a, b := newMeshPair(t)
		n.unreachableNodes = map[string]bool{"b": true}
		ups := 0
		a.OnPeerConnected(func(node string) {
			if !a.Connected(node) {
				t.Error("Connected returned false inside OnPeerConnected")
			}
			ups++
		})
		runMesh(t, a)
		runMesh(t, b)
		a.KeepConnected("b")
		time.Sleep(time.Minute)
		synctest.Wait()
		if n.dialCount < 25 || n.dialCount > 120 {
			t.Errorf("dialed %d times in a minute, want 25 to 120", n.dialCount)
		}
		_, err := a.Call(t.Context(), "b", "echo", nil)
		assertErrorCode(t, err, job.Unavailable, "node_unreachable")
		n.mu.Lock()
		n.unreachableNodes = nil
		n.mu.Unlock()
		// An inbound connection from node b makes node a skip its reconnect backoff.
		if _, err := b.Call(t.Context(), "a", "nothing", nil); job.KindOf(err) != job.Invalid {
			t.Fatal(err)
		}
		time.Sleep(100 * time.Millisecond)
		synctest.Wait()
		if ups != 1 {
			t.Fatalf("got %d connects, want 1", ups)
		}
		a.Disconnect("b")
		synctest.Wait()
		if a.Connected("b") {
			t.Fatal("still connected after Disconnect")
		}
		before := n.dialCount
		time.Sleep(time.Minute)
		if n.dialCount != before {
			t.Error("the mesh dialed again after Disconnect")
		}
		if _, err := a.Call(t.Context(), "b", "echo", nil); err != nil {
			t.Fatal(err)
		}
	})
}

// TestNewConnectionSupersedesOld covers a node that reconnects while its old connection still
// appears to be open.
func TestNewConnectionSupersedesOld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := new(memNetwork)
		m := n.newMesh("b")
		var got []string
		m.HandleSend("note", func(_ string, body []byte) {
			time.Sleep(time.Second) // handle messages slowly, so that a backlog builds up
			got = append(got, string(body))
		})
		m.Handle("echo", func(_ context.Context, _ string, body []byte) ([]byte, error) { return body, nil })
		runMesh(t, m)
		// Two meshes with the same node ID simulate an old and a new process.
		quiet := func(c *Config) { c.HeartbeatTimeout = time.Hour }
		older, newer := n.newMesh("a", quiet), n.newMesh("a", quiet)
		runMesh(t, older)
		runMesh(t, newer)
		older.KeepConnected("b")
		synctest.Wait()
		for i := range 100 {
			older.Send("b", "note", fmt.Append(nil, "old ", i))
		}
		time.Sleep(10 * time.Second)
		older.Disconnect("b")
		newer.KeepConnected("b")
		time.Sleep(2 * time.Second)
		for i := range 100 {
			newer.Send("b", "note", fmt.Append(nil, "new ", i))
		}
		if _, err := newer.Call(t.Context(), "b", "echo", nil); err != nil {
			t.Fatal(err)
		}
		if len(got) < 110 || got[0] != "old 0" || got[len(got)-1] != "new 99" {
			t.Fatalf("got %q, want some old messages followed by all new ones", got)
		}
		first := slices.Index(got, "new 0")
		if len(got)-first != 100 {
			t.Errorf("messages from the old connection arrived after messages from the new one: %q", got)
		}
	})
}
