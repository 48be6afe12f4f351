package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// agentStartTimeout is how long the agent has to send its first hello. It is generous because some
// interpreters start slowly.
const agentStartTimeout = time.Minute

// agentExitTimeout is how long the agent's process has to exit. Those interpreters also stop slowly.
const agentExitTimeout = time.Minute

// caseRun is the state of a running case: two fake nodes, their simulated leader and the agent's
// process. Only one goroutine uses a caseRun. The nodes send their connection events to that
// goroutine over a channel.
type caseRun struct {
	startAgent func(ctx context.Context, env ...string) (*agentProcess, error)
	agentID    string

	// jobReleaseFileDir is the directory for the marker files that let jobs finish. A
	// conformance.sleep job keeps running until its marker file exists.
	jobReleaseFileDir string
	// stepTimeout is how long the agent has to perform each expected action.
	stepTimeout time.Duration

	nodes        [2]*fakeNode
	connEvents   chan connEvent
	agentProcess *agentProcess
	invariants   *invariantChecker
	// currentConn is the connection that sent the latest hello.
	currentConn *agentConn
	allConns    []*agentConn

	// unmatchedMessages holds the received messages that no step has matched yet. forbiddenPatterns
	// holds the patterns from "!" steps. If the agent sends a message that matches a forbidden
	// pattern, the case fails.
	unmatchedMessages []*agentMessage
	forbiddenPatterns []scriptMessage

	// lastMatchedSeq is the seq field of the message that the script matched last. It is the default
	// seq of a step_ack or twin_ack. previousSeq is that of the message before it.
	lastMatchedSeq, previousSeq any
	// digest is the digest of the child step that the script matched last.
	digest string

	// welcomeLeaseFields holds the lease_ms, margin_ms and heartbeat_ms values of the latest
	// welcome message. They are the defaults for the next welcome message in the script.
	welcomeLeaseFields map[string]any
	// nextHeartbeatAckFields holds extra fields to include in the next heartbeat_ack.
	nextHeartbeatAckFields map[string]any

	// While leaderless is set, the nodes do not respond to heartbeat or hello messages.
	//
	// While autoWelcome is set, the nodes automatically respond to each hello with a welcome
	// message. Otherwise, the script has to send the welcome message.
	leaderless, autoWelcome bool
	// scriptedPolls is true if the script responds to polls. Otherwise, each gets an empty page.
	scriptedPolls bool
	// exitAllowed is true if the agent may exit without failing the case.
	exitAllowed bool
	// processSuspended is true between SIGSTOP and SIGCONT.
	processSuspended bool

	rejectedConnEvents []connEvent
	startTime          time.Time
	transcript         []string
}

// newCaseRun starts the two fake nodes for a case.
func newCaseRun(ctx context.Context, cfg *Config, id string) (*caseRun, error) {
	r := &caseRun{
		startAgent:         cfg.startAgent,
		agentID:            id,
		stepTimeout:        cfg.StepTimeout,
		connEvents:         make(chan connEvent, 256),
		startTime:          time.Now(),
		welcomeLeaseFields: map[string]any{"lease_ms": 15000, "margin_ms": 3000, "heartbeat_ms": 1000},
	}
	for i := range r.nodes {
		var err error
		r.nodes[i], err = cfg.startFakeNode(ctx, fmt.Sprintf("n%d", i+1), r.connEvents)
		if err != nil {
			return nil, err
		}
	}
	return r, nil
}

func (r *caseRun) appendTranscript(format string, args ...any) {
	const limit = 2000
	if len(r.transcript) < limit {
		elapsed := fmt.Sprintf("%6d ms  ", time.Since(r.startTime).Milliseconds())
		r.transcript = append(r.transcript, elapsed+fmt.Sprintf(format, args...))
	}
}

// runScript executes the steps of a case. It returns a *Violation if the agent broke the protocol.
func (r *caseRun) runScript(ctx context.Context, c *Case) error {
	first := c.steps[0]
	scriptStartsAgent := first.linePrefix == "--" && strings.HasPrefix(first.text, "the agent starts")
	if !scriptStartsAgent {
		if err := r.startAndWelcomeAgent(ctx, defaultAgentSlots); err != nil {
			return err
		}
	}

	for _, step := range c.steps {
		err := r.runStep(ctx, step)
		if errors.Is(err, errNoConnection) {
			return fmt.Errorf("case %s, line %d: %w", c.Name, step.lineNumber, err)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// runStep executes one line of a script. The line's prefix selects what it does:
//   - "--" runs a directive.
//   - "<" sends messages to the agent.
//   - "!" forbids messages from the agent.
//   - ">" waits for messages from the agent.
func (r *caseRun) runStep(ctx context.Context, step scriptStep) error {
	if step.linePrefix == "--" {
		r.appendTranscript("-- %s", step.text)
		directive, args, err := findDirective(step.text)
		if err != nil {
			return err
		}
		return directive(ctx, r, args)
	}

	variables := strings.NewReplacer(
		`"$digest"`, formatTruncatedJSON(r.digest),
		`"$other_digest"`, formatTruncatedJSON(r.digest+"0"),
		`"$previous_seq"`, formatTruncatedJSON(r.previousSeq),
	)
	script, err := parseScriptMessages(variables.Replace(step.text))
	if err != nil {
		return err
	}

	switch step.linePrefix {
	case "<":
		return r.sendScriptMessages(ctx, script)
	case "!":
		for _, pattern := range script {
			if err := r.forbidMessage(pattern); err != nil {
				return err
			}
		}
		return nil
	}

	for _, want := range script {
		wait := r.stepTimeout
		if r.currentConn == nil {
			wait = agentStartTimeout
		}
		if err := r.expectMessage(ctx, want, wait); err != nil {
			return err
		}
	}
	return nil
}

// processEvents handles connection events until done() returns true or the given length of time has
// passed. It reports whether done() returned true. With a nil callback, it runs for the whole time.
func (r *caseRun) processEvents(ctx context.Context, length time.Duration, done func() (bool, error)) (bool, error) {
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

		// A nil channel disables the check for an exit. Queued events go first, because the agent may have
		// sent the awaited message just before it exited.
		exited := r.agentProcess.exited
		if r.exitAllowed || len(r.connEvents) > 0 {
			exited = nil
		}
		select {
		case e := <-r.connEvents:
			if err := r.handleEvent(ctx, e); err != nil {
				return false, err
			}
		case <-exited:
			return false, newViolation("the agent to keep running", "%s", r.agentProcess.exitDescription())
		case now := <-ticker.C:
			if v := r.invariants.checkAckTimeouts(now); v != nil && !r.processSuspended {
				return false, v
			}
		case <-timer.C:
			return false, nil
		case <-ctx.Done():
			return false, context.Cause(ctx)
		}
	}
}

// awaitOrViolation handles connection events until done() returns true. If the timeout expires
// first, it returns a Violation. The "expected" argument is the Violation's description of what the
// agent should have done.
func (r *caseRun) awaitOrViolation(ctx context.Context, timeout time.Duration, expected string, done func() (bool, error)) error {
	ok, err := r.processEvents(ctx, timeout, done)
	if err != nil || ok {
		return err
	}

	if n := len(r.unmatchedMessages); n > 0 {
		return newViolation(expected, "no match within %s; the last unmatched message was %s", timeout, r.unmatchedMessages[n-1])
	}
	return newViolation(expected, "no match within %s", timeout)
}

func (r *caseRun) handleEvent(ctx context.Context, event connEvent) error {
	switch event.kind {
	case connRejected:
		r.appendTranscript("%s rejects the agent's connection", event.node.name)
		r.rejectedConnEvents = append(r.rejectedConnEvents, event)
	case handshakeFailed:
		return newViolation("a WebSocket handshake with an Orrery subprotocol", "%s", event.closeErr)
	case connClosed:
		r.appendTranscript("the connection to %s closed: %v", event.node.name, event.closeErr)
		event.conn.closed = true
		if event.conn == r.currentConn {
			r.invariants.recordDisconnect()
		}
	case connOpened:
		r.appendTranscript("the agent connects to %s", event.node.name)
		r.allConns = append(r.allConns, event.conn)
	case frameReceived:
		return r.handleFrame(ctx, event)
	}
	return nil
}

func (r *caseRun) handleFrame(ctx context.Context, event connEvent) error {
	if event.isText == event.conn.format.IsBinary() {
		return newViolation("text frames for orrery.v1.json and binary frames for orrery.v1.msgpack", "the wrong frame type")
	}

	msgs, err := decodeFrameStrictly(event.conn, event.frame)
	if err != nil {
		return err
	}
	for _, m := range msgs {
		r.appendTranscript("> %s", m)
		if err := r.handleMessage(ctx, m, event.at); err != nil {
			return err
		}
	}
	return nil
}

// decodeFrameStrictly decodes a frame from the agent. It is stricter than a real node: in a JSON
// frame, an unknown field or an unknown message kind is a violation.
func decodeFrameStrictly(conn *agentConn, frame []byte) ([]*agentMessage, error) {
	known, err := wire.DecodeFrame(conn.format, frame, wire.DecodeLimits{})
	if err != nil {
		return nil, newViolation("a well-formed frame", "%s", err)
	}
	if conn.format != wire.JSON {
		// Scripts match messages as JSON, so convert a MessagePack frame.
		frame, err = wire.AppendFrame(nil, wire.JSON, known)
		if err != nil {
			return nil, newViolation("a well-formed frame", "%s", err)
		}
	}

	var raw []json.RawMessage
	if err := json.Unmarshal(frame, &raw); err != nil {
		return nil, newViolation("a well-formed frame", "%s", err)
	}

	messages := make([]*agentMessage, 0, len(raw))
	for _, text := range raw {
		m, err := decodeMessageStrictly(conn, text)
		if err != nil {
			return nil, err
		}
		messages = append(messages, m)
	}
	return messages, nil
}

func decodeMessageStrictly(conn *agentConn, text []byte) (*agentMessage, error) {
	m := &agentMessage{conn: conn}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&m.decoded); err != nil {
		return nil, newViolation("only message kinds and fields that the protocol defines",
			"%s: %s", strings.TrimPrefix(err.Error(), "json: "), textutil.Truncate(string(text), 400))
	}

	value, err := decodeJSON(text)
	object, _ := value.(map[string]any)
	if err != nil || len(object) != 1 {
		return nil, newViolation("a message with exactly one key, which names its kind", "%s", textutil.Truncate(string(text), 400))
	}
	for kind, body := range object {
		m.kind = kind
		m.jsonFields, _ = body.(map[string]any)
	}

	isOnlyForAgents := m.decoded.Kind().Route()&^wire.ToAgent == 0 // some kinds, such as chunk, travel both ways
	if isOnlyForAgents {
		return nil, m.violates("a kind of message that agents are allowed to send")
	}
	return m, nil
}

// handleMessage checks a message from the agent and queues the message so that a script step can
// match it. If the message is a heartbeat or poll, handleMessage also acknowledges it.
func (r *caseRun) handleMessage(ctx context.Context, m *agentMessage, receivedAt time.Time) error {
	if v := r.checkHandshake(m, receivedAt); v != nil {
		return v
	}
	if v := r.invariants.checkAgentMessage(m, receivedAt); v != nil {
		return v
	}
	for _, pattern := range r.forbiddenPatterns {
		if pattern.kind == m.kind && matchObject(pattern.body, m.jsonFields) {
			return m.violates("no " + pattern.String())
		}
	}

	conn := m.conn
	conn.byeReceived = m.decoded.Bye != nil
	if m.decoded.Hello != nil && r.autoWelcome {
		return r.sendWelcome(ctx)
	}

	r.unmatchedMessages = append(r.unmatchedMessages, m)
	if m.decoded.Heartbeat != nil {
		return r.ackHeartbeat(ctx, conn, m.decoded.Heartbeat.Seq, receivedAt)
	}
	if step := m.decoded.Step; step != nil && step.Poll != nil && !r.scriptedPolls {
		r.ackPoll(ctx, conn, step)
	}
	return nil
}

// checkHandshake checks that m is allowed at this stage of its connection. A valid hello makes that
// connection the current one.
func (r *caseRun) checkHandshake(m *agentMessage, receivedAt time.Time) *Violation {
	conn := m.conn
	switch {
	case conn.byeReceived:
		return m.violates("no messages after a bye")
	case m.decoded.Hello != nil && conn.hello == nil:
		if v := r.checkHello(m); v != nil {
			return v
		}
		conn.hello = m.decoded.Hello
		conn.helloReceivedAt = receivedAt
		r.currentConn = conn
	case m.decoded.Hello != nil:
		return m.violates("only one hello per connection")
	case conn.hello == nil:
		return m.violates("a hello as the first message")
	case !conn.welcomed:
		return m.violates("no messages between the hello and the welcome")
	}
	return nil
}

// checkHello checks the requirements that apply to every hello.
func (r *caseRun) checkHello(m *agentMessage) *Violation {
	hello := m.decoded.Hello
	switch {
	case hello.ProtocolVersion != wire.ProtocolVersion:
		return m.violates(fmt.Sprintf("a hello with protocol %d", wire.ProtocolVersion))
	case hello.ID != r.agentID:
		return m.violates("a hello with the ID " + r.agentID + " from ORRERY_AGENT_ID")
	case hello.Slots != r.invariants.agentSlots:
		return m.violates(fmt.Sprintf("a hello with the %d slots from ORRERY_AGENT_SLOTS", r.invariants.agentSlots))
	case r.invariants.lastNumberSeenByAgent == 0 && len(hello.AssignedAttempts)+len(hello.UnackedResults) > 0:
		return m.violates("a hello that lists no attempts, because none have been dispatched yet")
	}
	return nil
}

// forbidMessage makes the case fail if the agent later sends a message that matches the pattern.
//
// It also checks the messages that have already arrived but that no script step has consumed. If
// one of them matches, it returns a Violation. Earlier heartbeats are ignored.
func (r *caseRun) forbidMessage(pattern scriptMessage) error {
	for _, m := range r.unmatchedMessages {
		if m.kind == pattern.kind && m.kind != "heartbeat" && matchObject(pattern.body, m.jsonFields) {
			return m.violates("no " + pattern.String())
		}
	}
	r.forbiddenPatterns = append(r.forbiddenPatterns, pattern)
	return nil
}

// skippableMessageKinds lists the kinds of message that an agent may send at any time. If a message
// of such a kind is not the expected message, expectMessage skips it instead of reporting a
// violation.
var skippableMessageKinds = []string{
	"ack", "heartbeat", "log", "progress", "start", "checkpoint", "step", "twin", "twin_ack", "drain", "credit",
}

// expectMessage waits for a message that matches the wanted pattern. It handles other messages as
// follows:
//   - A message about a different attempt or call stays queued.
//   - A message whose kind is in skippableMessageKinds is discarded.
//   - Any other message causes a Violation.
func (r *caseRun) expectMessage(ctx context.Context, want scriptMessage, timeout time.Duration) error {
	subject := attemptOrCallKey(want.body)
	return r.awaitOrViolation(ctx, timeout, want.String(), func() (bool, error) {
		for i := 0; i < len(r.unmatchedMessages); i++ {
			m := r.unmatchedMessages[i]
			switch {
			case attemptOrCallKey(m.jsonFields) != subject:
				continue
			case m.kind == want.kind && matchObject(want.body, m.jsonFields):
				r.unmatchedMessages = slices.Delete(r.unmatchedMessages, i, i+1)
				r.previousSeq = r.lastMatchedSeq
				r.lastMatchedSeq = m.jsonFields["seq"]
				if step := m.decoded.Step; step != nil && step.Children != nil {
					r.digest = step.Digest
				}
				return true, nil
			case slices.Contains(skippableMessageKinds, m.kind):
				r.unmatchedMessages = slices.Delete(r.unmatchedMessages, i, i+1)
				i--
			default:
				return false, m.violates(want.String())
			}
		}
		return false, nil
	})
}

var errNoConnection = errors.New("the script sends a message while the agent is not connected")
