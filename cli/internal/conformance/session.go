package conformance

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/orrery-io/orrery/internal/wire"
)

// startTimeout is how long the program has until it says hello: some interpreters are slow.
const startTimeout = time.Minute

// session is one case being played: two nodes, their leader, and the agent's process. All of it
// belongs to one goroutine, which reads the events of the connections.
type session struct {
	command []string
	agentID string
	// releaseFileDir is the folder of the files that handlers wait for.
	releaseFileDir string
	// stepTimeout is how long the agent has for what it is to do next.
	stepTimeout time.Duration
	nodes       [2]*fakeNode
	events      chan connEvent
	proc        *process
	invariants  *invariantChecker
	// currentConn is the connection that sent the latest hello.
	conn  *conn
	conns []*conn
	// unmatchedMessages holds received messages that no step has matched yet. A message that matches one of
	// forbiddenPatterns fails the case.
	inbox             []*message
	forbiddenPatterns []scriptMessage
	// leaseSettings are the lease's, as the last welcome told.
	leaseSettings map[string]any
	// nextHeartbeatAckFields is what the next answer to a heartbeat says besides.
	nextHeartbeatAckFields map[string]any
	// While leaderless is set, nodes answer neither heartbeats nor hellos. With autoWelcome they answer
	// hellos without a step in the script.
	leaderless, autoWelcome bool
	// exitAllowed is set when the program may end by itself.
	exitAllowed bool
	// processSuspended is set while the process is.
	processSuspended bool
	rejectedConns    []connEvent
	startTime        time.Time
	transcript       []string
}

// newSession has the nodes listen until ctx ends.
func newSession(ctx context.Context, cfg *Config, id string) (*session, error) {
	s := &session{
		command: cfg.Command, agentID: id, stepTimeout: cfg.StepTimeout, events: make(chan connEvent, 256), startTime: time.Now(),
		leaseSettings: map[string]any{"lease_ms": 15000, "margin_ms": 3000, "heartbeat_ms": 1000},
	}
	for i := range s.nodes {
		var err error
		if s.nodes[i], err = startNode(ctx, fmt.Sprintf("n%d", i+1), s.events); err != nil {
			return nil, err
		}
	}
	return s, nil
}

func (s *session) logf(format string, args ...any) {
	const limit = 2000
	if len(s.transcript) < limit {
		s.transcript = append(s.transcript, fmt.Sprintf("%6d ms  ", time.Since(s.startTime).Milliseconds())+fmt.Sprintf(format, args...))
	}
}

// runCase executes the steps of a case. It returns a *Violation if the agent broke the protocol.
func (s *session) runCase(ctx context.Context, c *Case) error {
	if first := c.steps[0]; first.marker != "--" || !strings.HasPrefix(first.text, "the agent starts") {
		if err := s.connect(ctx); err != nil {
			return err
		}
	}
	for _, step := range c.steps {
		err := s.runStep(ctx, step)
		if errors.Is(err, errNoConnection) {
			return fmt.Errorf("case %s, line %d: %w", c.Name, step.line, err)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *session) runStep(ctx context.Context, step step) error {
	if step.marker == "--" {
		s.logf("-- %s", step.text)
		event, args, err := findDirective(step.text)
		if err != nil {
			return err
		}
		return event(ctx, s, args)
	}
	script, err := parseScriptMessages(step.text)
	if err != nil {
		return err
	}
	switch step.marker {
	case "<":
		return s.send(ctx, script)
	case "!":
		for _, no := range script {
			if err := s.forbidMessage(no); err != nil {
				return err
			}
		}
		return nil
	}
	for _, want := range script {
		wait := s.stepTimeout
		if s.conn == nil {
			wait = startTimeout
		}
		if err := s.expectMessage(ctx, want, wait); err != nil {
			return err
		}
	}
	return nil
}

// processEvents handles what comes until done says so, or for the given time; done may be nil.
func (s *session) processEvents(ctx context.Context, length time.Duration, done func() (bool, error)) (bool, error) {
	timer := time.NewTimer(length)
	defer timer.Stop()
	ticker := time.NewTicker(250 * time.Millisecond)
	defer ticker.Stop()
	for {
		if done != nil {
			if ok, err := done(); ok || err != nil {
				return ok, err
			}
		}
		ended := s.proc.exited
		if s.exitAllowed || len(s.events) > 0 {
			ended = nil
		}
		select {
		case e := <-s.events:
			if err := s.handleEvent(ctx, e); err != nil {
				return false, err
			}
		case <-ended:
			return false, newViolation("a program that goes on", "%s", s.proc.exitDescription())
		case now := <-ticker.C:
			if f := s.invariants.checkAckTimeouts(now); f != nil && !s.processSuspended {
				return false, f
			}
		case <-timer.C:
			return false, nil
		case <-ctx.Done():
			return false, context.Cause(ctx)
		}
	}
}

// await handles what comes until done says so; expected is what is missing otherwise.
func (s *session) await(ctx context.Context, timeout time.Duration, expected string, done func() (bool, error)) error {
	ok, err := s.processEvents(ctx, timeout, done)
	if err != nil || ok {
		return err
	}
	return newViolation(expected, "nothing of it in %s%s", timeout, s.lastUnexpectedText())
}

// lastUnexpectedText tells what came last and was not expected.
func (s *session) lastUnexpectedText() string {
	if len(s.inbox) == 0 {
		return ""
	}
	return ", but " + s.inbox[len(s.inbox)-1].String()
}

// handleEvent takes what a connection has seen.
func (s *session) handleEvent(ctx context.Context, e connEvent) error {
	switch {
	case e.rejected:
		s.logf("%s refuses the agent", e.node.name)
		s.rejectedConns = append(s.rejectedConns, e)
	case e.conn == nil:
		return newViolation("a WebSocket with a subprotocol of Orrery", "%s", e.closeErr)
	case e.closeErr != nil:
		s.logf("the connection to %s has ended: %v", e.node.name, e.closeErr)
		e.conn.closed = true
		if e.conn == s.conn {
			s.invariants.recordDisconnect()
		}
	case e.frame == nil:
		s.logf("the agent connects to %s", e.node.name)
		s.conns = append(s.conns, e.conn)
	default:
		return s.handleFrame(ctx, e)
	}
	return nil
}

func (s *session) handleFrame(ctx context.Context, e connEvent) error {
	if e.isText == e.conn.format.IsBinary() {
		return newViolation("text frames with orrery.v1.json, binary ones with orrery.v1.msgpack", "the other kind")
	}
	msgs, err := readFrame(e.conn, e.frame)
	if err != nil {
		return err
	}
	for _, m := range msgs {
		s.logf("> %s", m)
		if err := s.handleMessage(ctx, m, e.at); err != nil {
			return err
		}
	}
	return nil
}

// readFrame reads a frame as strictly as a program can that knows this version of the protocol.
func readFrame(c *conn, frame []byte) ([]*message, error) {
	known, err := wire.DecodeFrame(c.format, frame, wire.DecodeLimits{})
	if err != nil {
		return nil, newViolation("a frame that a node can read", "%s", err)
	}
	if c.format != wire.JSON {
		if frame, err = wire.AppendFrame(nil, wire.JSON, known); err != nil {
			return nil, newViolation("a frame that a node can read", "%s", err)
		}
	}
	var raw []json.RawMessage
	if err := json.Unmarshal(frame, &raw); err != nil {
		return nil, newViolation("a frame that a node can read", "%s", err)
	}
	all := make([]*message, 0, len(raw))
	for _, b := range raw {
		m := &message{conn: c}
		d := json.NewDecoder(bytes.NewReader(b))
		d.DisallowUnknownFields()
		if err := d.Decode(&m.decoded); err != nil {
			return nil, newViolation("messages and fields that the protocol knows", "%s: %s", strings.TrimPrefix(err.Error(), "json: "), textutil.Truncate(string(b), 400))
		}
		v, err := decodeJSON(b)
		object, _ := v.(map[string]any)
		if err != nil || len(object) != 1 {
			return nil, newViolation("messages with one field, their kind", "%s", textutil.Truncate(string(b), 400))
		}
		for kind, body := range object {
			m.kind = kind
			m.body, _ = body.(map[string]any)
		}
		if m.decoded.Kind().Route()&^wire.ToAgent == 0 {
			return nil, newViolation("messages that agents send", "%s", m)
		}
		all = append(all, m)
	}
	return all, nil
}

// handleMessage judges a message, answers it if it is a heartbeat, and keeps it for the script.
func (s *session) handleMessage(ctx context.Context, m *message, at time.Time) error {
	c := m.conn
	switch {
	case c.byeReceived:
		return newViolation("nothing after a bye", "%s", m)
	case m.decoded.Hello != nil && c.hello == nil:
		if f := s.checkHello(m); f != nil {
			return f
		}
		c.hello, c.helloAt, s.conn = m.decoded.Hello, at, c
	case m.decoded.Hello != nil:
		return newViolation("one hello on a connection", "%s", m)
	case c.hello == nil:
		return newViolation("a hello as the first message", "%s", m)
	case !c.welcomed:
		return newViolation("nothing before the welcome but the hello", "%s", m)
	}
	if f := s.invariants.check(m, at); f != nil {
		return f
	}
	for _, no := range s.forbiddenPatterns {
		if no.kind == m.kind && matchObject(no.body, m.body) {
			return newViolation("no "+no.String(), "%s", m)
		}
	}
	c.byeReceived = m.decoded.Bye != nil
	if m.decoded.Hello != nil && s.autoWelcome {
		return s.send(ctx, []scriptMessage{{"welcome", nil}})
	}
	s.inbox = append(s.inbox, m)
	if m.decoded.Heartbeat != nil {
		return s.ackHeartbeat(ctx, c, m.decoded.Heartbeat.Seq, at)
	}
	return nil
}

// checkHello checks what is the same in every hello.
func (s *session) checkHello(m *message) *Violation {
	h := m.decoded.Hello
	switch {
	case h.Protocol != wire.ProtocolVersion:
		return newViolation(fmt.Sprintf("a hello with protocol %d", wire.ProtocolVersion), "%s", m)
	case h.ID != s.agentID:
		return newViolation("a hello with the id "+s.agentID+" of ORRERY_AGENT_ID", "%s", m)
	case h.Slots != s.invariants.slots:
		return newViolation(fmt.Sprintf("a hello with %d slots, as in ORRERY_AGENT_SLOTS", s.invariants.slots), "%s", m)
	case s.invariants.lastSeenNumber == 0 && len(h.Held)+len(h.Outbox) > 0:
		return newViolation("a hello without attempts, because the agent never had any", "%s", m)
	}
	return nil
}

// forbidMessage has the script fail when such a message comes, or has come and was not expected.
func (s *session) forbidMessage(no scriptMessage) error {
	for _, m := range s.inbox {
		if m.kind == no.kind && m.kind != "heartbeat" && matchObject(no.body, m.body) {
			return newViolation("no "+no.String(), "%s", m)
		}
	}
	s.forbiddenPatterns = append(s.forbiddenPatterns, no)
	return nil
}

// skippableKinds lists the messages that an agent may send at any time. expectMessage skips them unless
// they match the expected message.
var skippableKinds = []string{"ack", "heartbeat", "log", "progress", "start", "checkpoint", "drain", "credit"}

// expectMessage waits for a message. What else the agent says of the same attempt must not come before
// it, but for what may come at any time.
func (s *session) expectMessage(ctx context.Context, want scriptMessage, timeout time.Duration) error {
	subject := messageScope(want.body)
	return s.await(ctx, timeout, want.String(), func() (bool, error) {
		for i := 0; i < len(s.inbox); i++ {
			m := s.inbox[i]
			switch {
			case messageScope(m.body) != subject:
				continue
			case m.kind == want.kind && matchObject(want.body, m.body):
				s.inbox = slices.Delete(s.inbox, i, i+1)
				return true, nil
			case slices.Contains(skippableKinds, m.kind):
				s.inbox = slices.Delete(s.inbox, i, i+1)
				i--
			default:
				return false, newViolation(want.String(), "%s", m)
			}
		}
		return false, nil
	})
}

var errNoConnection = errors.New("the script sends something without a connection")
