package link

import (
	"bytes"
	"errors"
	"math"
	"net"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"

	"github.com/orrery-io/orrery/api/job"
)

func encodeTestFrame(tb testing.TB, msgs ...message) []byte {
	tb.Helper()
	b := beginFrame(nil)
	for i := range msgs {
		var err error
		if b, err = msgs[i].MarshalMsg(b); err != nil {
			tb.Fatal(err)
		}
	}
	return endFrame(b, len(msgs))
}

func decodeAll(b []byte) (msgs []message, err error) {
	err = decodeFrame(b, func(m *message) { msgs = append(msgs, *m) })
	return msgs, err
}

func sampleMessages() []message {
	return []message{
		{Kind: kindHeartbeat},
		{Kind: kindRequest, ID: 1, Method: "cluster.propose", Body: []byte("body")},
		{Kind: kindReply, ID: math.MaxUint64, Err: &wireError{Kind: job.Conflict, Code: "c", Message: "m", Hint: "h"}},
		{Kind: kindCancel, ID: 2},
		{Kind: kindOneWay, Method: "note", Body: []byte{0}},
		{Kind: kindStreamOpen, ID: 3, Method: "follow", CreditBytes: 1 << 20},
		{Kind: kindStreamItem, ID: 3, Body: bytes.Repeat([]byte("x"), 70_000)},
		{Kind: kindStreamEnd, ID: 3},
		{Kind: kindStreamCredit, ID: 3, CreditBytes: math.MaxInt64},
		{Kind: 77, ID: 9},
	}
}

func TestFrame(t *testing.T) {
	want := sampleMessages()
	b := encodeTestFrame(t, want...)
	got, err := decodeAll(b)
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("decodeAll = %+v, %v; want the sample messages", got, err)
	}
	for n := range len(b) - 1 {
		if n == 1000 {
			break // skip the rest of the large body
		}
		if _, err := decodeAll(b[:n]); !errors.Is(err, errMalformedFrame) {
			t.Fatalf("decoding the first %d bytes of a frame = %v, want errMalformedFrame", n, err)
		}
	}
	if _, err := decodeAll(append(b, 0)); !errors.Is(err, errMalformedFrame) {
		t.Error("a frame with trailing bytes was accepted")
	}
	// The header claims billions of messages. The decoder must not allocate memory for them.
	if _, err := decodeAll([]byte{0xdd, 0xff, 0xff, 0xff, 0xff}); !errors.Is(err, errMalformedFrame) {
		t.Error("a frame with missing messages was accepted")
	}
	// Deep nesting must not overflow the stack.
	if _, err := decodeAll(append([]byte{0x91, 0x81, 0xa1, 'z'}, bytes.Repeat([]byte{0x91}, 8<<20)...)); !errors.Is(err, errMalformedFrame) {
		t.Error("a frame with eight million levels of nesting was accepted")
	}
}

func FuzzDecodeFrame(f *testing.F) {
	f.Add(encodeTestFrame(f, sampleMessages()...))
	f.Add(encodeTestFrame(f))
	f.Add([]byte{0x91, 0x81, 0xa1, 'z', 0xc0})
	f.Add([]byte("GET / HTTP/1.1\r\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		msgs, err := decodeAll(b)
		if err != nil {
			if !errors.Is(err, errMalformedFrame) {
				t.Fatalf("got error %v, want errMalformedFrame", err)
			}
			return
		}
		again, err := decodeAll(encodeTestFrame(t, msgs...))
		if err != nil || len(again) != len(msgs) {
			t.Fatalf("round trip of %d messages returned %d, %v", len(msgs), len(again), err)
		}
	})
}

// TestProtocolViolationClosesConnection checks that a protocol violation closes the offending
// connection and does not affect other connections.
func TestProtocolViolationClosesConnection(t *testing.T) {
	large := encodeTestFrame(t, message{Kind: kindOneWay, Method: "note", Body: make([]byte, 9<<20)})
	tests := []struct {
		name string
		typ  websocket.MessageType
		data []byte
	}{
		{"text", websocket.MessageText, []byte("[]")},
		{"nothing", websocket.MessageBinary, nil},
		{"not a frame", websocket.MessageBinary, []byte("hello")},
		{"truncated frame", websocket.MessageBinary, encodeTestFrame(t, sampleMessages()...)[:30]},
		{"too large", websocket.MessageBinary, large},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, a, b := newMeshPair(t)
				runMesh(t, a)
				runMesh(t, b)
				ws, nc := rawDial(t, n, "x")
				defer nc.Close()
				start := time.Now()
				go func() { _ = ws.Write(t.Context(), tt.typ, tt.data) }()
				for {
					if _, _, err := ws.Read(t.Context()); err != nil {
						break
					}
				}
				synctest.Wait()
				_ = nc.Close()
				if time.Since(start) >= b.cfg.HeartbeatTimeout {
					t.Error("the connection stayed open until it timed out")
				}
				if _, err := a.Call(t.Context(), "b", "echo", nil); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// TestUnknownMessagesAreTolerated sends messages that a node of another version might send.
func TestUnknownMessagesAreTolerated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _, m := newMeshPair(t)
		runMesh(t, m)
		ws, nc := rawDial(t, n, "x")
		defer nc.Close()
		odd := encodeTestFrame(t,
			message{Kind: 200, ID: 4}, message{Kind: kindReply, ID: 4}, message{Kind: kindCancel, ID: 4},
			message{Kind: kindStreamCredit, ID: 4, CreditBytes: -5}, message{Kind: kindOneWay, Method: "unknown"}, message{},
			message{Kind: kindRequest, ID: 7, Method: "echo"},
		)
		if err := ws.Write(t.Context(), websocket.MessageBinary, odd); err != nil {
			t.Fatal(err)
		}
		for {
			_, got, err := ws.Read(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			msgs, err := decodeAll(got)
			if err != nil {
				t.Fatal(err)
			}
			if msgs[0].Kind == kindReply && msgs[0].ID == 7 && string(msgs[0].Body) == "x:" {
				return
			}
		}
	})
}

// rawDial opens a WebSocket connection to node "b" without using a Mesh.
func rawDial(t *testing.T, n *memNetwork, from string) (*websocket.Conn, net.Conn) {
	t.Helper()
	c, err := n.newMesh(from).dial(t.Context(), "b")
	if err != nil {
		t.Fatal(err)
	}
	return c.ws, c.netConn
}
