//go:build long

package featuretest

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// One in every sdkAgentInterval agents uses the Go SDK. The others are minimalAgents. The SDK checks
// its lease ten times per second, so 30,000 SDK agents on one machine would leave no CPU time for
// the nodes.
const sdkAgentInterval = 50

var fleetRole = defineRole("fleet", runChildFleet)

// runChildFleet runs agents whose jobs never finish. It fails as soon as a job is interrupted or repeated.
// The arguments are the number of this process, the number of agents and the comma-separated node URLs.
func runChildFleet(stopped context.Context, child childConfig) error {
	ctx, fail := context.WithCancelCause(stopped)
	defer fail(nil)
	count, _ := strconv.Atoi(child.Args[1])
	process := child.Args[0]
	var outages outageStats
	connecting := make(chan struct{}, 512)
	for i := range count {
		select {
		case connecting <- struct{}{}:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		cfg := agent.Config{
			Addrs: strings.Split(child.Args[2], ","), ID: fmt.Sprintf("a%s-%d", process, i), Slots: 1, Log: slog.New(slog.DiscardHandler),
			Hooks: outages.hooks(func() { <-connecting }),
		}
		dialer := dialerFrom(fmt.Sprintf("127.%s.0.%d", process, 1+i%100))
		if i%sdkAgentInterval == 0 {
			cfg.HTTP = &http.Client{Transport: &http.Transport{DialContext: dialer.DialContext}}
			go runHoldingAgent(context.WithoutCancel(ctx), cfg, fail)
		} else {
			go (&minimalAgent{cfg: cfg, dialer: dialer, stats: &outages, fail: fail}).run(context.WithoutCancel(ctx))
		}
	}
	fmt.Println("ready")
	<-ctx.Done()
	fmt.Fprintln(os.Stderr, &outages)
	select {
	case <-stopped.Done():
		return nil
	default:
		return context.Cause(ctx)
	}
}

func runHoldingAgent(ctx context.Context, cfg agent.Config, fail func(error)) {
	a, err := agent.New(cfg)
	if err != nil {
		fail(err)
		return
	}
	agent.Handle(a, "hold", func(ctx context.Context, j *agent.Job[any]) (bool, error) {
		if j.Attempt == 1 {
			<-ctx.Done()
		}
		fail(errors.Join(fmt.Errorf("job %d was interrupted or repeated", j.ID), context.Cause(ctx)))
		return true, nil
	})
	fail(a.Run(ctx))
}

// minimalAgent holds one job. It has the SDK's heartbeats, lease deadline, dial timeout and backoff.
type minimalAgent struct {
	cfg    agent.Config
	dialer *net.Dialer
	stats  *outageStats
	fail   func(error)

	mu                sync.Mutex
	conn              net.Conn // nil until the session's first welcome
	welcome           wire.Welcome
	assigned          []wire.AssignedAttempt
	dispatchSeq       uint64
	heartbeatTimes    []time.Time // indexed by sequence number minus 1
	deadline          time.Time
	heartbeat, expiry *time.Timer
}

func (a *minimalAgent) run(ctx context.Context) {
	a.expiry = time.AfterFunc(time.Hour, func() { a.fail(fmt.Errorf("the lease expired on agent %s", a.cfg.ID)) })
	a.heartbeat = time.AfterFunc(time.Hour, func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.sendHeartbeat()
	})
	const minBackoff = 100 * time.Millisecond
	order, backoff := rand.Perm(len(a.cfg.Addrs)), minBackoff
	for i := 0; ; i++ {
		err := a.runSession(ctx, a.cfg.Addrs[order[i%len(order)]])
		a.mu.Lock()
		welcomed := a.conn != nil
		a.conn = nil
		a.mu.Unlock()
		if welcomed {
			a.cfg.Hooks.Disconnected("", err)
			backoff = minBackoff
		} else {
			backoff = min(time.Second, minBackoff+rand.N(3*backoff-minBackoff))
			ctxutil.Sleep(ctx, backoff)
		}
	}
}

func (a *minimalAgent) runSession(ctx context.Context, addr string) error {
	lease := time.Duration(a.welcome.LeaseMillis) * time.Millisecond
	conn, frames, err := dialWebSocket(ctx, a.dialer, addr, min(max(lease/5, 3*time.Second), 10*time.Second))
	if err != nil {
		return err
	}
	defer conn.Close()
	helloAt := time.Now()
	a.send(conn, wire.Message{Hello: &wire.Hello{
		ProtocolVersion: wire.ProtocolVersion, ID: a.cfg.ID, Slots: 1, Capabilities: []job.Capability{{Type: "hold"}},
		ClusterID: a.welcome.ClusterID, AssignedAttempts: a.assigned, HighestDispatchSeq: a.dispatchSeq,
	}})
	for {
		frame, err := readWebSocketFrame(frames)
		if err != nil {
			return err
		}
		messages, err := wire.DecodeFrame(wire.Msgpack, frame, wire.DecodeLimits{})
		if err != nil {
			return err
		}
		for i := range messages {
			a.handle(conn, &messages[i], helloAt)
		}
	}
}

func (a *minimalAgent) handle(conn net.Conn, m *wire.Message, helloAt time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	var revoked []wire.AssignedAttempt
	switch {
	case m.Welcome != nil:
		a.welcome, revoked, a.dispatchSeq = *m.Welcome, m.Welcome.RevokedAttempts, max(a.dispatchSeq, m.Welcome.DispatchSeq)
		if a.conn == nil {
			a.conn = conn
			a.renewLease(helloAt)
			a.cfg.Hooks.Connected("")
		} else {
			a.stats.repeatedWelcomes.Add(1)
		}
		a.sendHeartbeat()
	case m.HeartbeatAck != nil:
		revoked, a.dispatchSeq = m.HeartbeatAck.RevokedAttempts, max(a.dispatchSeq, m.HeartbeatAck.DispatchSeq)
		a.renewLease(a.heartbeatTimes[m.HeartbeatAck.HeartbeatSeq-1])
	case m.Dispatch != nil:
		d := m.Dispatch
		if d.Attempt > 1 || len(a.assigned) > 0 && a.assigned[0].Fence != d.Fence {
			a.fail(fmt.Errorf("agent %s holds %v and received attempt %d of job %d", a.cfg.ID, a.assigned, d.Attempt, d.Job))
		}
		a.assigned, a.dispatchSeq = []wire.AssignedAttempt{{Job: d.Job, Fence: d.Fence}}, max(a.dispatchSeq, d.DispatchSeq)
		a.send(conn, wire.Message{Ack: &wire.Ack{Job: d.Job, Fence: d.Fence}})
	}
	if len(revoked) > 0 {
		a.fail(fmt.Errorf("the leader revoked job %d", revoked[0].Job))
	}
}

func (a *minimalAgent) renewLease(sentAt time.Time) {
	if !a.deadline.IsZero() {
		a.stats.recordRenewal(time.Until(a.deadline))
	}
	a.deadline = sentAt.Add(time.Duration(a.welcome.LeaseMillis-a.welcome.LeaseMarginMillis) * time.Millisecond)
	a.expiry.Reset(time.Until(a.deadline))
}

// sendHeartbeat sends a heartbeat and schedules the next one. The caller holds a.mu.
func (a *minimalAgent) sendHeartbeat() {
	if a.conn == nil {
		return
	}
	a.heartbeatTimes = append(a.heartbeatTimes, time.Now())
	a.heartbeat.Reset(time.Duration(a.welcome.HeartbeatIntervalMillis) * time.Millisecond)
	a.send(a.conn, wire.Message{Heartbeat: &wire.Heartbeat{Seq: uint64(len(a.heartbeatTimes)), AssignedAttempts: a.assigned, HighestDispatchSeq: a.dispatchSeq}})
}

// send ignores a write error, because the session's next read fails too.
func (a *minimalAgent) send(conn net.Conn, m wire.Message) {
	frame, err := wire.AppendFrame(nil, wire.Msgpack, []wire.Message{m})
	if err != nil {
		a.fail(err)
	}
	header := []byte{0x82, 0x80 | byte(len(frame))} // a final, binary, masked frame
	if len(frame) >= 126 {
		header = binary.BigEndian.AppendUint16([]byte{0x82, 0x80 | 126}, uint16(len(frame)))
	}
	conn.Write(slices.Concat(header, []byte{0, 0, 0, 0}, frame)) // a mask of zeros leaves the payload unchanged
}

// dialWebSocket opens an agent's connection. With net/http and a WebSocket library, the agents would
// take much of the CPU time that the nodes need.
func dialWebSocket(ctx context.Context, d *net.Dialer, url string, timeout time.Duration) (net.Conn, *bufio.Reader, error) {
	host := strings.TrimPrefix(url, "http://")
	d.Deadline = time.Now().Add(timeout)
	conn, err := d.DialContext(ctx, "tcp", host)
	if err != nil {
		return nil, nil, err
	}
	conn.SetDeadline(d.Deadline)
	fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: %s\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"+
		"Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Protocol: %s\r\n\r\n", wire.ConnectPath, host, wire.Msgpack.Subprotocol())
	r := bufio.NewReaderSize(conn, 512)
	if resp, err := http.ReadResponse(r, nil); err != nil || resp.StatusCode != http.StatusSwitchingProtocols {
		return nil, nil, errors.Join(errors.New("upgrade failed"), err, conn.Close())
	}
	return conn, r, conn.SetDeadline(time.Time{})
}

// readWebSocketFrame reads a binary frame of 2 bytes to 64 KiB. Any other frame ends the session.
func readWebSocketFrame(r *bufio.Reader) ([]byte, error) {
	header, err := r.Peek(4)
	if err != nil || header[0] != 0x82 || header[1] > 126 {
		return nil, errors.Join(io.EOF, err)
	}
	start, size := 2, int(header[1])
	if size == 126 {
		start, size = 4, int(binary.BigEndian.Uint16(header[2:]))
	}
	frame := make([]byte, start+size)
	_, err = io.ReadFull(r, frame)
	return frame[start:], err
}

// dialerFrom returns a dialer that connects from the given address. With a single address, the
// kernel would spend most of its time searching for free ports.
func dialerFrom(ip string) *net.Dialer {
	return &net.Dialer{KeepAlive: -1, LocalAddr: &net.TCPAddr{IP: net.ParseIP(ip)}, Control: func(_, _ string, c syscall.RawConn) error {
		const bindAddressNoPort = 24 // IP_BIND_ADDRESS_NO_PORT on Linux
		return c.Control(func(fd uintptr) { syscall.SetsockoptInt(int(fd), syscall.IPPROTO_IP, bindAddressNoPort, 1) })
	}}
}

// outageStats records how often and how long agents were disconnected.
type outageStats struct {
	mu                      sync.Mutex
	disconnects, reconnects int
	first, last             time.Time
	leastLeft               time.Duration // the least time that was left of a lease when it was renewed
	repeatedWelcomes        atomic.Int64
}

func (s *outageStats) recordRenewal(left time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.leastLeft = min(cmp.Or(s.leastLeft, left), left)
}

// hooks returns the hooks for one agent.
func (s *outageStats) hooks(onFirstConnect func()) agent.Hooks {
	connected := false
	return agent.Hooks{
		Connected: func(string) {
			s.mu.Lock()
			defer s.mu.Unlock()
			if connected {
				s.reconnects, s.last = s.reconnects+1, time.Now()
			} else {
				connected = true
				onFirstConnect()
			}
		},
		Disconnected: func(string, error) {
			s.mu.Lock()
			defer s.mu.Unlock()
			if s.disconnects++; s.disconnects == 1 {
				s.first, s.last = time.Now(), time.Now()
			}
		},
	}
}

func (s *outageStats) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return fmt.Sprintf("%d disconnects and %d reconnects within %s; %d repeated welcomes; every renewal was at least %s early",
		s.disconnects, s.reconnects, s.last.Sub(s.first).Round(time.Millisecond), s.repeatedWelcomes.Load(), s.leastLeft.Round(time.Millisecond))
}
