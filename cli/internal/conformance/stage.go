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

	"github.com/orrery-io/orrery/internal/wire"
)

// startPatience is how long the program has until it says hello: some interpreters are slow.
const startPatience = time.Minute

// stage is one case being played: two nodes, their leader, and the agent's process. All of it
// belongs to one goroutine, which reads the events of the connections.
type stage struct {
	command []string
	id      string
	// gates is the folder of the files that handlers wait for.
	gates string
	// patience is how long the agent has for what it is to do next.
	patience time.Duration
	nodes    [2]*node
	events   chan event
	proc     *process
	rules    *rules
	// conn is the connection that has said hello last, conns are all.
	conn  *conn
	conns []*conn
	// inbox is what came and was not expected yet, never what must not come.
	inbox []*message
	never []scripted
	// times are the lease's, as the last welcome told.
	times map[string]any
	// beat is what the next answer to a heartbeat says besides.
	beat map[string]any
	// leaderless nodes answer neither heartbeats nor hellos; welcoming ones answer hellos that
	// no step asks for.
	leaderless, welcoming bool
	// mayEnd is set when the program may end by itself.
	mayEnd bool
	// stopped is set while the process is.
	stopped  bool
	refusals []event
	began    time.Time
	trace    []string
}

// newStage has the nodes listen until ctx ends.
func newStage(ctx context.Context, cfg *Config, id string) (*stage, error) {
	s := &stage{
		command: cfg.Command, id: id, patience: cfg.Patience, events: make(chan event, 256), began: time.Now(),
		times: map[string]any{"lease_ms": 15000, "margin_ms": 3000, "heartbeat_ms": 1000},
	}
	for i := range s.nodes {
		var err error
		if s.nodes[i], err = startNode(ctx, fmt.Sprintf("n%d", i+1), s.events); err != nil {
			return nil, err
		}
	}
	return s, nil
}

func (s *stage) note(format string, args ...any) {
	const most = 2000
	if len(s.trace) < most {
		s.trace = append(s.trace, fmt.Sprintf("%6d ms  ", time.Since(s.began).Milliseconds())+fmt.Sprintf(format, args...))
	}
}

// play goes through the script. The error is a *Fault when the agent is to blame.
func (s *stage) play(ctx context.Context, c *Case) error {
	if first := c.steps[0]; first.mark != "--" || !strings.HasPrefix(first.text, "the agent starts") {
		if err := s.connect(ctx); err != nil {
			return err
		}
	}
	for _, step := range c.steps {
		err := s.step(ctx, step)
		if errors.Is(err, errNoConnection) {
			return fmt.Errorf("case %s, line %d: %w", c.Name, step.line, err)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *stage) step(ctx context.Context, step step) error {
	if step.mark == "--" {
		s.note("-- %s", step.text)
		event, args, err := findEvent(step.text)
		if err != nil {
			return err
		}
		return event(ctx, s, args)
	}
	script, err := readScript(step.text)
	if err != nil {
		return err
	}
	switch step.mark {
	case "<":
		return s.send(ctx, script)
	case "!":
		for _, no := range script {
			if err := s.forbid(no); err != nil {
				return err
			}
		}
		return nil
	}
	for _, want := range script {
		wait := s.patience
		if s.conn == nil {
			wait = startPatience
		}
		if err := s.expect(ctx, want, wait); err != nil {
			return err
		}
	}
	return nil
}

// run handles what comes until done says so, or for the given time; done may be nil.
func (s *stage) run(ctx context.Context, length time.Duration, done func() (bool, error)) (bool, error) {
	timer := time.NewTimer(length)
	defer timer.Stop()
	look := time.NewTicker(250 * time.Millisecond)
	defer look.Stop()
	for {
		if done != nil {
			if ok, err := done(); ok || err != nil {
				return ok, err
			}
		}
		ended := s.proc.ended
		if s.mayEnd || len(s.events) > 0 {
			ended = nil
		}
		select {
		case e := <-s.events:
			if err := s.handle(ctx, e); err != nil {
				return false, err
			}
		case <-ended:
			return false, fault("a program that goes on", "%s", s.proc.how())
		case now := <-look.C:
			if f := s.rules.unacknowledged(now); f != nil && !s.stopped {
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
func (s *stage) await(ctx context.Context, patience time.Duration, expected string, done func() (bool, error)) error {
	ok, err := s.run(ctx, patience, done)
	if err != nil || ok {
		return err
	}
	return fault(expected, "nothing of it in %s%s", patience, s.instead())
}

// instead tells what came last and was not expected.
func (s *stage) instead() string {
	if len(s.inbox) == 0 {
		return ""
	}
	return ", but " + s.inbox[len(s.inbox)-1].String()
}

// handle takes what a connection has seen.
func (s *stage) handle(ctx context.Context, e event) error {
	switch {
	case e.refused:
		s.note("%s refuses the agent", e.node.name)
		s.refusals = append(s.refusals, e)
	case e.conn == nil:
		return fault("a WebSocket with a subprotocol of Orrery", "%s", e.ended)
	case e.ended != nil:
		s.note("the connection to %s has ended: %v", e.node.name, e.ended)
		e.conn.closed = true
		if e.conn == s.conn {
			s.rules.disconnected()
		}
	case e.frame == nil:
		s.note("the agent connects to %s", e.node.name)
		s.conns = append(s.conns, e.conn)
	default:
		return s.frame(ctx, e)
	}
	return nil
}

func (s *stage) frame(ctx context.Context, e event) error {
	if e.text == e.conn.format.Binary() {
		return fault("text frames with orrery.v1.json, binary ones with orrery.v1.msgpack", "the other kind")
	}
	msgs, err := readFrame(e.conn, e.frame)
	if err != nil {
		return err
	}
	for _, m := range msgs {
		s.note("> %s", m)
		if err := s.take(ctx, m, e.at); err != nil {
			return err
		}
	}
	return nil
}

// readFrame reads a frame as strictly as a program can that knows this version of the protocol.
func readFrame(c *conn, frame []byte) ([]*message, error) {
	known, err := wire.DecodeFrame(c.format, frame, wire.Limits{})
	if err != nil {
		return nil, fault("a frame that a node can read", "%s", err)
	}
	if c.format != wire.JSON {
		if frame, err = wire.AppendFrame(nil, wire.JSON, known); err != nil {
			return nil, fault("a frame that a node can read", "%s", err)
		}
	}
	var raw []json.RawMessage
	if err := json.Unmarshal(frame, &raw); err != nil {
		return nil, fault("a frame that a node can read", "%s", err)
	}
	all := make([]*message, 0, len(raw))
	for _, b := range raw {
		m := &message{conn: c}
		d := json.NewDecoder(bytes.NewReader(b))
		d.DisallowUnknownFields()
		if err := d.Decode(&m.wire); err != nil {
			return nil, fault("messages and fields that the protocol knows", "%s: %s", strings.TrimPrefix(err.Error(), "json: "), clip(string(b)))
		}
		v, err := decode(b)
		object, _ := v.(map[string]any)
		if err != nil || len(object) != 1 {
			return nil, fault("messages with one field, their kind", "%s", clip(string(b)))
		}
		for kind, body := range object {
			m.kind = kind
			m.body, _ = body.(map[string]any)
		}
		if m.wire.Kind().Route()&^wire.ToAgent == 0 {
			return nil, fault("messages that agents send", "%s", m)
		}
		all = append(all, m)
	}
	return all, nil
}

// take judges a message, answers it if it is a heartbeat, and keeps it for the script.
func (s *stage) take(ctx context.Context, m *message, at time.Time) error {
	c := m.conn
	switch {
	case c.said:
		return fault("nothing after a bye", "%s", m)
	case m.wire.Hello != nil && c.hello == nil:
		if f := s.greets(m); f != nil {
			return f
		}
		c.hello, c.helloAt, s.conn = m.wire.Hello, at, c
	case m.wire.Hello != nil:
		return fault("one hello on a connection", "%s", m)
	case c.hello == nil:
		return fault("a hello as the first message", "%s", m)
	case !c.welcomed:
		return fault("nothing before the welcome but the hello", "%s", m)
	}
	if f := s.rules.judge(m, at); f != nil {
		return f
	}
	for _, no := range s.never {
		if no.kind == m.kind && matches(no.body, m.body) {
			return fault("no "+no.String(), "%s", m)
		}
	}
	c.said = m.wire.Bye != nil
	if m.wire.Hello != nil && s.welcoming {
		return s.send(ctx, []scripted{{"welcome", nil}})
	}
	s.inbox = append(s.inbox, m)
	if m.wire.Heartbeat != nil {
		return s.answer(ctx, c, m.wire.Heartbeat.Seq, at)
	}
	return nil
}

// greets checks what is the same in every hello.
func (s *stage) greets(m *message) *Fault {
	h := m.wire.Hello
	switch {
	case h.Protocol != wire.Protocol:
		return fault(fmt.Sprintf("a hello with protocol %d", wire.Protocol), "%s", m)
	case h.ID != s.id:
		return fault("a hello with the id "+s.id+" of ORRERY_AGENT_ID", "%s", m)
	case h.Slots != s.rules.slots:
		return fault(fmt.Sprintf("a hello with %d slots, as in ORRERY_AGENT_SLOTS", s.rules.slots), "%s", m)
	case s.rules.seen == 0 && len(h.Held)+len(h.Outbox) > 0:
		return fault("a hello without attempts, because the agent never had any", "%s", m)
	}
	return nil
}

// forbid has the script fail when such a message comes, or has come and was not expected.
func (s *stage) forbid(no scripted) error {
	for _, m := range s.inbox {
		if m.kind == no.kind && m.kind != "heartbeat" && matches(no.body, m.body) {
			return fault("no "+no.String(), "%s", m)
		}
	}
	s.never = append(s.never, no)
	return nil
}

// passing kinds come at any time: they are passed over when another is expected, and others of
// their kind when one is.
var passing = []string{"ack", "heartbeat", "log", "progress", "start", "checkpoint", "drain", "credit"}

// expect waits for a message. What else the agent says of the same attempt must not come before
// it, but for what may come at any time.
func (s *stage) expect(ctx context.Context, want scripted, patience time.Duration) error {
	subject := about(want.body)
	return s.await(ctx, patience, want.String(), func() (bool, error) {
		for i := 0; i < len(s.inbox); i++ {
			m := s.inbox[i]
			switch {
			case about(m.body) != subject:
				continue
			case m.kind == want.kind && matches(want.body, m.body):
				s.inbox = slices.Delete(s.inbox, i, i+1)
				return true, nil
			case slices.Contains(passing, m.kind):
				s.inbox = slices.Delete(s.inbox, i, i+1)
				i--
			default:
				return false, fault(want.String(), "%s", m)
			}
		}
		return false, nil
	})
}

// clip shortens what the agent has sent.
func clip(text string) string {
	const most = 400
	if len(text) <= most {
		return text
	}
	return strings.ToValidUTF8(text[:most], "") + "…"
}

var errNoConnection = errors.New("the script sends something without a connection")
