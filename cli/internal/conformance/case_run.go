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

// agentStartTimeout is how long the program has until it says hello: some interpreters are slow.
const agentStartTimeout = time.Minute

// caseRun is one case being played: two nodes, their leader, and the agent's process. All of it
// belongs to one goroutine, which reads the events of the connections.
type caseRun struct {
	agentCommand []string
	agentID      string
	// jobReleaseFileDir is the folder of the files that handlers wait for.
	jobReleaseFileDir string
	// stepTimeout is how long the agent has for what it is to do next.
	stepTimeout  time.Duration
	nodes        [2]*fakeNode
	connEvents   chan connEvent
	agentProcess *agentProcess
	invariants   *invariantChecker
	// currentConn is the connection that sent the latest hello.
	currentConn *agentConn
	allConns    []*agentConn
	// unmatchedMessages holds received messages that no step has matched yet. A message that matches one of
	// forbiddenPatterns fails the case.
	unmatchedMessages []*agentMessage
	forbiddenPatterns []scriptMessage
	// welcomeLeaseFields are the lease's, as the last welcome told.
	welcomeLeaseFields map[string]any
	// nextHeartbeatAckFields is what the next answer to a heartbeat says besides.
	nextHeartbeatAckFields map[string]any
	// While leaderless is set, nodes answer neither heartbeats nor hellos. With autoWelcome they answer
	// hellos without a step in the script.
	leaderless, autoWelcome bool
	// exitAllowed is set when the program may end by itself.
	exitAllowed bool
	// processSuspended is set while the process is.
	processSuspended   bool
	rejectedConnEvents []connEvent
	startTime          time.Time
	transcript         []string
}

// newCaseRun has the nodes listen until ctx ends.
func newCaseRun(ctx context.Context, cfg *Config, id string) (*caseRun, error) {
	r := &caseRun{
		agentCommand: cfg.AgentCommand, agentID: id, stepTimeout: cfg.StepTimeout, connEvents: make(chan connEvent, 256), startTime: time.Now(),
		welcomeLeaseFields: map[string]any{"lease_ms": 15000, "margin_ms": 3000, "heartbeat_ms": 1000},
	}
	for i := range r.nodes {
		var err error
		if r.nodes[i], err = startNode(ctx, fmt.Sprintf("n%d", i+1), r.connEvents); err != nil {
			return nil, err
		}
	}
	return r, nil
}

func (s *caseRun) appendTranscript(format string, args ...any) {
	const limit = 2000
	if len(s.transcript) < limit {
		s.transcript = append(s.transcript, fmt.Sprintf("%6d ms  ", time.Since(s.startTime).Milliseconds())+fmt.Sprintf(format, args...))
	}
}

// runScript executes the steps of a case. It returns a *Violation if the agent broke the protocol.
func (s *caseRun) runScript(ctx context.Context, c *Case) error {
	if first := c.steps[0]; first.linePrefix != "--" || !strings.HasPrefix(first.text, "the agent starts") {
		if err := s.startAndWelcomeAgent(ctx); err != nil {
			return err
		}
	}
	for _, step := range c.steps {
		err := s.runStep(ctx, step)
		if errors.Is(err, errNoConnection) {
			return fmt.Errorf("case %s, line %d: %w", c.Name, step.lineNumber, err)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *caseRun) runStep(ctx context.Context, step scriptStep) error {
	if step.linePrefix == "--" {
		s.appendTranscript("-- %s", step.text)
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
	switch step.linePrefix {
	case "<":
		return s.sendScriptMessages(ctx, script)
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
		if s.currentConn == nil {
			wait = agentStartTimeout
		}
		if err := s.expectMessage(ctx, want, wait); err != nil {
			return err
		}
	}
	return nil
}

// processEvents handles what comes until done says so, or for the given time; done may be nil.
func (s *caseRun) processEvents(ctx context.Context, length time.Duration, done func() (bool, error)) (bool, error) {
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
		ended := s.agentProcess.exited
		if s.exitAllowed || len(s.connEvents) > 0 {
			ended = nil
		}
		select {
		case e := <-s.connEvents:
			if err := s.handleEvent(ctx, e); err != nil {
				return false, err
			}
		case <-ended:
			return false, newViolation("a program that goes on", "%s", s.agentProcess.exitDescription())
		case now := <-ticker.C:
			if v := s.invariants.checkAckTimeouts(now); v != nil && !s.processSuspended {
				return false, v
			}
		case <-timer.C:
			return false, nil
		case <-ctx.Done():
			return false, context.Cause(ctx)
		}
	}
}

// awaitOrViolation handles what comes until done says so; expected is what is missing otherwise.
func (s *caseRun) awaitOrViolation(ctx context.Context, timeout time.Duration, expected string, done func() (bool, error)) error {
	ok, err := s.processEvents(ctx, timeout, done)
	if err != nil || ok {
		return err
	}
	return newViolation(expected, "nothing of it in %s%s", timeout, s.lastUnmatchedMessageText())
}

// lastUnmatchedMessageText tells what came last and was not expected.
func (s *caseRun) lastUnmatchedMessageText() string {
	if len(s.unmatchedMessages) == 0 {
		return ""
	}
	return ", but " + s.unmatchedMessages[len(s.unmatchedMessages)-1].String()
}

// handleEvent takes what a connection has seen.
func (s *caseRun) handleEvent(ctx context.Context, e connEvent) error {
	switch {
	case e.rejected:
		s.appendTranscript("%s refuses the agent", e.node.name)
		s.rejectedConnEvents = append(s.rejectedConnEvents, e)
	case e.conn == nil:
		return newViolation("a WebSocket with a subprotocol of Orrery", "%s", e.closeErr)
	case e.closeErr != nil:
		s.appendTranscript("the connection to %s has ended: %v", e.node.name, e.closeErr)
		e.conn.closed = true
		if e.conn == s.currentConn {
			s.invariants.recordDisconnect()
		}
	case e.frame == nil:
		s.appendTranscript("the agent connects to %s", e.node.name)
		s.allConns = append(s.allConns, e.conn)
	default:
		return s.handleFrame(ctx, e)
	}
	return nil
}

func (s *caseRun) handleFrame(ctx context.Context, e connEvent) error {
	if e.isText == e.conn.format.IsBinary() {
		return newViolation("text frames with orrery.v1.json, binary ones with orrery.v1.msgpack", "the other kind")
	}
	msgs, err := decodeFrameStrictly(e.conn, e.frame)
	if err != nil {
		return err
	}
	for _, m := range msgs {
		s.appendTranscript("> %s", m)
		if err := s.handleMessage(ctx, m, e.at); err != nil {
			return err
		}
	}
	return nil
}

// decodeFrameStrictly reads a frame as strictly as a program can that knows this version of the protocol.
func decodeFrameStrictly(c *agentConn, frame []byte) ([]*agentMessage, error) {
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
	all := make([]*agentMessage, 0, len(raw))
	for _, b := range raw {
		m := &agentMessage{conn: c}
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
			m.jsonFields, _ = body.(map[string]any)
		}
		if m.decoded.Kind().Route()&^wire.ToAgent == 0 {
			return nil, newViolation("messages that agents send", "%s", m)
		}
		all = append(all, m)
	}
	return all, nil
}

// handleMessage judges a message, answers it if it is a heartbeat, and keeps it for the script.
func (s *caseRun) handleMessage(ctx context.Context, m *agentMessage, at time.Time) error {
	c := m.conn
	switch {
	case c.byeReceived:
		return newViolation("nothing after a bye", "%s", m)
	case m.decoded.Hello != nil && c.hello == nil:
		if v := s.checkHello(m); v != nil {
			return v
		}
		c.hello, c.helloReceivedAt, s.currentConn = m.decoded.Hello, at, c
	case m.decoded.Hello != nil:
		return newViolation("one hello on a connection", "%s", m)
	case c.hello == nil:
		return newViolation("a hello as the first message", "%s", m)
	case !c.welcomed:
		return newViolation("nothing before the welcome but the hello", "%s", m)
	}
	if v := s.invariants.checkAgentMessage(m, at); v != nil {
		return v
	}
	for _, no := range s.forbiddenPatterns {
		if no.kind == m.kind && matchObject(no.body, m.jsonFields) {
			return newViolation("no "+no.String(), "%s", m)
		}
	}
	c.byeReceived = m.decoded.Bye != nil
	if m.decoded.Hello != nil && s.autoWelcome {
		return s.sendScriptMessages(ctx, []scriptMessage{{"welcome", nil}})
	}
	s.unmatchedMessages = append(s.unmatchedMessages, m)
	if m.decoded.Heartbeat != nil {
		return s.ackHeartbeat(ctx, c, m.decoded.Heartbeat.Seq, at)
	}
	return nil
}

// checkHello checks what is the same in every hello.
func (s *caseRun) checkHello(m *agentMessage) *Violation {
	h := m.decoded.Hello
	switch {
	case h.ProtocolVersion != wire.ProtocolVersion:
		return newViolation(fmt.Sprintf("a hello with protocol %d", wire.ProtocolVersion), "%s", m)
	case h.ID != s.agentID:
		return newViolation("a hello with the id "+s.agentID+" of ORRERY_AGENT_ID", "%s", m)
	case h.Slots != s.invariants.agentSlots:
		return newViolation(fmt.Sprintf("a hello with %d slots, as in ORRERY_AGENT_SLOTS", s.invariants.agentSlots), "%s", m)
	case s.invariants.lastNumberSeenByAgent == 0 && len(h.HeldAttempts)+len(h.UnackedResults) > 0:
		return newViolation("a hello without attempts, because the agent never had any", "%s", m)
	}
	return nil
}

// forbidMessage has the script fail when such a message comes, or has come and was not expected.
func (s *caseRun) forbidMessage(no scriptMessage) error {
	for _, m := range s.unmatchedMessages {
		if m.kind == no.kind && m.kind != "heartbeat" && matchObject(no.body, m.jsonFields) {
			return newViolation("no "+no.String(), "%s", m)
		}
	}
	s.forbiddenPatterns = append(s.forbiddenPatterns, no)
	return nil
}

// skippableMessageKinds lists the messages that an agent may send at any time. expectMessage skips them unless
// they match the expected message.
var skippableMessageKinds = []string{"ack", "heartbeat", "log", "progress", "start", "checkpoint", "drain", "credit"}

// expectMessage waits for a message. What else the agent says of the same attempt must not come before
// it, but for what may come at any time.
func (s *caseRun) expectMessage(ctx context.Context, want scriptMessage, timeout time.Duration) error {
	subject := attemptOrCallKey(want.body)
	return s.awaitOrViolation(ctx, timeout, want.String(), func() (bool, error) {
		for i := 0; i < len(s.unmatchedMessages); i++ {
			m := s.unmatchedMessages[i]
			switch {
			case attemptOrCallKey(m.jsonFields) != subject:
				continue
			case m.kind == want.kind && matchObject(want.body, m.jsonFields):
				s.unmatchedMessages = slices.Delete(s.unmatchedMessages, i, i+1)
				return true, nil
			case slices.Contains(skippableMessageKinds, m.kind):
				s.unmatchedMessages = slices.Delete(s.unmatchedMessages, i, i+1)
				i--
			default:
				return false, newViolation(want.String(), "%s", m)
			}
		}
		return false, nil
	})
}

var errNoConnection = errors.New("the script sends something without a connection")
