package link

import (
	"bytes"
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

func TestStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a, b := newMeshPair(t)
		b.HandleStream("count", func(_ context.Context, _ string, body []byte, send func([]byte) error) error {
			for i := range 10_000 {
				if err := send(bytes.Repeat(body, i%100)); err != nil {
					return err
				}
			}
			return nil
		})
		b.HandleStream("fail", func(_ context.Context, from string, _ []byte, send func([]byte) error) error {
			if err := send([]byte(from)); err != nil {
				return err
			}
			return job.Errorf(job.Conflict, "enough", "that is enough")
		})
		b.HandleStream("panic", func(context.Context, string, []byte, func([]byte) error) error { panic("oh") })
		a.HandleStream("count", b.streamHandlers["count"])
		runMesh(t, a)
		runMesh(t, b)
		for _, node := range []string{"b", "a"} {
			i := 0
			for item, err := range a.Stream(t.Context(), node, "count", []byte("x")) {
				if err != nil || len(item) != i%100 {
					t.Fatalf("item %d from %s has %d bytes and error %v, want the item that was sent", i, node, len(item), err)
				}
				i++
			}
			if i != 10_000 {
				t.Errorf("got %d items from %s, want 10000", i, node)
			}
		}
		i := 0
		for item, err := range a.Stream(t.Context(), "b", "fail", nil) {
			if i++; i == 1 && string(item) == "a" && err == nil {
				continue
			}
			assertErrorCode(t, err, job.Conflict, "enough")
		}
		if i != 2 {
			t.Errorf("failing stream yielded %d times, want one item and one error", i)
		}
		for _, bad := range []struct {
			node, method, code string
			kind               job.ErrorKind
		}{
			{"b", "panic", "panic", job.Internal},
			{"b", "what", "unknown_method", job.Invalid},
			{"a", "what", "unknown_method", job.Invalid},
			{"nobody", "count", "node_unreachable", job.Unavailable},
		} {
			for _, err := range a.Stream(t.Context(), bad.node, bad.method, nil) {
				assertErrorCode(t, err, bad.kind, bad.code)
			}
		}
	})
}

// TestSlowReaderBlocksOnlyItsStream reads a stream slowly. RPCs on the same connection must not be
// delayed, and the sending handler must not get more than one flow-control window ahead of the
// reader.
func TestSlowReaderBlocksOnlyItsStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a, b := newMeshPair(t)
		sent, ended := 0, error(nil)
		b.HandleStream("flood", func(_ context.Context, _ string, _ []byte, send func([]byte) error) error {
			for {
				if ended = send(make([]byte, 10_000)); ended != nil {
					return ended
				}
				sent++
			}
		})
		runMesh(t, a)
		runMesh(t, b)
		read := 0
		for _, err := range a.Stream(t.Context(), "b", "flood", nil) {
			if err != nil {
				t.Fatal(err)
			}
			read++
			synctest.Wait()
			if ahead := sent - read; ahead > 28 {
				t.Fatalf("the handler is %d items ahead of the reader, want at most 28", ahead)
			}
			if _, err := a.Call(t.Context(), "b", "echo", nil); err != nil {
				t.Fatal(err)
			}
			if read == 200 {
				break
			}
		}
		synctest.Wait()
		if !errors.Is(ended, context.Canceled) {
			t.Errorf("send returned %v, want context.Canceled", ended)
		}
	})
}

// TestStreamCancellation checks that either side can end an idle stream.
func TestStreamCancellation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a, b := newMeshPair(t)
		open := 0
		b.HandleStream("silence", func(ctx context.Context, _ string, _ []byte, _ func([]byte) error) error {
			open++
			<-ctx.Done()
			open--
			return ctx.Err()
		})
		runMesh(t, a)
		stop := runMesh(t, b)
		ctx, cancel := context.WithTimeoutCause(t.Context(), time.Minute, errors.New("test timeout"))
		defer cancel()
		for _, err := range a.Stream(ctx, "b", "silence", nil) {
			if err == nil || err.Error() != "test timeout" {
				t.Errorf("stream error = %v, want the context's cause", err)
			}
		}
		synctest.Wait()
		if open != 0 {
			t.Error("the handler is still running after the reader cancelled")
		}
		got := make(chan error)
		go func() {
			for _, err := range a.Stream(t.Context(), "b", "silence", nil) {
				got <- err
			}
		}()
		synctest.Wait()
		stop()
		assertErrorCode(t, <-got, job.Unavailable, "link_broken")
		if open != 0 {
			t.Error("the handler is still running after its node stopped")
		}
	})
}

// TestOverload exceeds the limits on the number and size of requests in flight.
func TestOverload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a, b := newMeshPair(t, func(c *Config) { c.MaxActiveRequestsPerPeer = 10; c.MaxActiveRequestBytes = 10_000 })
		free := make(chan struct{})
		b.Handle("wait", func(context.Context, string, []byte) ([]byte, error) { <-free; return nil, nil })
		runMesh(t, a)
		runMesh(t, b)
		results := make(chan error, 20)
		for range 12 {
			go func() { _, err := a.Call(t.Context(), "b", "wait", nil); results <- err }()
		}
		for range 2 {
			assertErrorCode(t, <-results, job.Overloaded, "node_overloaded")
		}
		for _, err := range a.Stream(t.Context(), "b", "wait", nil) {
			assertErrorCode(t, err, job.Overloaded, "node_overloaded")
		}
		if _, err := a.Call(t.Context(), "b", "echo", nil); err != nil {
			t.Errorf("another method was rejected: %v", err)
		}
		close(free)
		for range 10 {
			if err := <-results; err != nil {
				t.Error(err)
			}
		}
		free = make(chan struct{})
		for range 2 {
			go func() { _, err := a.Call(t.Context(), "b", "wait", make([]byte, 6000)); results <- err }()
		}
		assertErrorCode(t, <-results, job.Overloaded, "node_overloaded")
		close(free)
		if err := <-results; err != nil {
			t.Error(err)
		}
		synctest.Wait()
		c := b.inboundConns["a"]
		if n := c.activeRequestBytes + len(c.inboundRequestsByID); n != 0 {
			t.Errorf("%d bytes and requests are still counted", n)
		}
	})
}

// delayedConn delivers each write after a delay, without blocking the writer.
type delayedConn struct {
	net.Conn
	delay     time.Duration
	delivered chan struct{} // closed when the latest write has been delivered
}

func (c *delayedConn) Write(b []byte) (int, error) {
	b, previous, delivered := bytes.Clone(b), c.delivered, make(chan struct{})
	c.delivered = delivered
	time.AfterFunc(c.delay, func() {
		defer close(delivered)
		if previous != nil {
			<-previous
		}
		_, _ = c.Conn.Write(b)
	})
	return len(b), nil
}

func TestStreamSendsAboutOneWindowPerRoundTrip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip, windows = 50 * time.Millisecond, 20
		n, a, b := newMeshPair(t)
		n.wrapConns = func(_, _ string, x, y net.Conn) (net.Conn, net.Conn) {
			return x, &delayedConn{Conn: y, delay: roundTrip}
		}
		b.HandleStream("items", func(_ context.Context, _ string, _ []byte, send func([]byte) error) (err error) {
			for sent := 0; sent < windows*streamWindowBytes && err == nil; sent += 1000 {
				err = send(make([]byte, 1000))
			}
			return err
		})
		runMesh(t, a)
		runMesh(t, b)
		start := time.Now()
		for _, err := range a.Stream(t.Context(), "b", "items", nil) {
			if err != nil {
				t.Fatal(err)
			}
		}
		if trips := int(time.Since(start) / roundTrip); trips > windows*3/2 {
			t.Errorf("%d windows took %d round trips", windows, trips)
		}
	})
}
