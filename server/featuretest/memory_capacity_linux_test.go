//go:build long

package featuretest

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

func with512MiB(c *childConfig) { c.Memory = 512 << 20 }

func TestSmallNodeHoldsThousandsOfAgents(t *testing.T) {
	const agents = 5000
	n := newLowMemoryNode(t, with512MiB)
	var welcomed, acknowledged atomic.Int64
	conns := make([]*websocket.Conn, agents)
	dispatchSeqs := make([]uint64, agents)
	// exchange sends a message and returns the node's next message of the given kind.
	exchange := func(c *websocket.Conn, m wire.Message, kind wire.Kind) (wire.Message, error) {
		frame, err := wire.AppendFrame(nil, wire.Msgpack, []wire.Message{m})
		for err = cmp.Or(err, c.Write(t.Context(), websocket.MessageBinary, frame)); err == nil; {
			_, frame, err = c.Read(timeoutContext(t))
			msgs, _ := wire.DecodeFrame(wire.Msgpack, frame, wire.DecodeLimits{})
			if i := slices.IndexFunc(msgs, func(m wire.Message) bool { return m.Kind() == kind }); i >= 0 {
				return msgs[i], nil
			}
		}
		return wire.Message{}, err
	}
	runConcurrently(agents, 64, func(i int) {
		c, _, err := websocket.Dial(t.Context(), "ws://"+n.httpAddr+"/v1/agents/connect", &websocket.DialOptions{Subprotocols: []string{wire.Msgpack.Subprotocol()}}) // the connection owns the body
		if err != nil {
			return
		}
		t.Cleanup(func() { c.CloseNow() })
		hello := &wire.Hello{ProtocolVersion: wire.ProtocolVersion, ID: fmt.Sprint("a", i), Slots: 4, Capabilities: []job.Capability{{Type: "work"}}}
		if m, err := exchange(c, wire.Message{Hello: hello}, wire.KindWelcome); err == nil {
			conns[i-1], dispatchSeqs[i-1] = c, m.Welcome.DispatchSeq
			welcomed.Add(1)
		}
	})
	if welcomed.Load() != agents {
		t.Fatalf("%d of %d agents connected", welcomed.Load(), agents)
	}
	runConcurrently(agents, 1000, func(i int) {
		if _, err := exchange(conns[i-1], wire.Message{Heartbeat: &wire.Heartbeat{Seq: 1, HighestDispatchSeq: dispatchSeqs[i-1]}}, wire.KindHeartbeatAck); err == nil {
			acknowledged.Add(1)
		}
	})
	if acknowledged.Load() != agents {
		t.Errorf("%d of %d agents are still connected", acknowledged.Load(), agents)
	}
	n.submitUntilAccepted(10, 1, submissionJSON("none", job.MaxPayloadBytes))
	n.checkWithinMemory("with all agents connected")
}

// dialAndSend opens a connection that stays open until the test ends, and writes input to it.
func (n *lowMemoryNode) dialAndSend(input string) (net.Conn, error) {
	c, err := new(net.Dialer).DialContext(n.t.Context(), "tcp", n.httpAddr)
	if err != nil {
		return nil, err
	}
	n.t.Cleanup(func() { c.Close() })
	c.SetDeadline(time.Now().Add(2 * time.Minute))
	_, err = io.WriteString(c, input)
	return c, err
}

func TestSmallNodeServesThousandsOfStreams(t *testing.T) {
	const readers = 3000
	n := newLowMemoryNode(t, with512MiB)
	n.submitUntilAccepted(1, 1, `{"type":"none"}`)
	path := "/v1/jobs/" + n.ackedJobIDs[0].String()
	bodies := make(chan io.Reader, readers)
	runConcurrently(readers, 32, func(i int) {
		c, err := n.dialAndSend("GET " + path + []string{"/logs", "/stream", "/events"}[i%3] + " HTTP/1.1\r\nHost: localhost\r\nAccept: text/event-stream\r\n\r\n")
		if err != nil {
			return
		}
		if resp, err := http.ReadResponse(bufio.NewReader(c), nil); err == nil && resp.StatusCode == http.StatusOK {
			bodies <- resp.Body
		}
	})
	if close(bodies); len(bodies) != readers {
		t.Fatalf("%d of %d streams were opened", len(bodies), readers)
	}
	n.submitUntilAccepted(10, 1, submissionJSON("none", job.MaxPayloadBytes))
	n.postAndRecordOutcome(t.Context(), path+"/cancel", "{}")
	for body := range bodies {
		if text, err := io.ReadAll(body); err != nil || !bytes.Contains(text, []byte("cancelled")) {
			t.Fatalf("a stream did not report the cancellation: %v\n%s", err, text)
		}
	}
	n.checkWithinMemory("after all streams ended")
}

func TestLowMemoryUnauthenticatedFlood(t *testing.T) {
	const token = "flood-test-token-0123456789abcdef"
	n := &lowMemoryNode{testNode: newTestCluster(t).addNodes(1)[0], options: []option{standalone, func(c *childConfig) { c.Token = token }}}
	n.spawnWithMemoryLimit()
	submit := func() (bool, string) {
		c, err := n.dialAndSend("POST /v1/jobs HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer " + token + "\r\nContent-Type: application/json\r\nContent-Length: 12\r\n\r\n" + `{"type":"x"}`)
		if err != nil {
			return false, err.Error()
		}
		status, _ := bufio.NewReader(c).ReadString('\n')
		return strings.Contains(status, "201"), status
	}
	n.testCluster.eventually("the node accepts a job", submit)
	var headers strings.Builder
	for i := 0; headers.Len() < 60_000; i++ {
		fmt.Fprintf(&headers, "%x:\r\n", i)
	}
	inputs := []string{
		"",
		"GET /healthz HTTP/1.1\r\n" + headers.String(),
		strings.Repeat("GET /docs/reference/workflow-syntax HTTP/1.1\r\nHost: x\r\n\r\n", 20),
		"POST /v1/hooks/w HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: 1000000\r\n\r\n" + strings.Repeat(" ", 999_999),
	}
	runConcurrently(3000, 200, func(i int) {
		if n.dialAndSend(inputs[i%len(inputs)]); i%1000 == 0 {
			n.testCluster.eventually("the node accepts a job during the flood", submit)
		}
	})
	n.checkWithinMemory("after the flood")
}
