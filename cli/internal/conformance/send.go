package conformance

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/orrery-io/orrery/internal/wire"
	"github.com/tinylib/msgp/msgp"
)

// send sends messages of a script as one frame, with what the script leaves out.
func (s *session) send(ctx context.Context, script []scriptMessage) error {
	if len(script) == 1 && script[0].kind == "beat" {
		s.nextBeatFields = script[0].body // it waits for a heartbeat to answer
		return nil
	}
	c := s.conn
	if c == nil || c.closed {
		return errNoConnection
	}
	now := time.Now()
	for i := range script {
		body := map[string]any{}
		maps.Copy(body, script[i].body)
		script[i].body = body
		s.fillDefaults(c, &script[i], now)
	}
	if err := s.write(ctx, c, script, now); err != nil {
		return violation("an open connection", "%s", err)
	}
	if !c.welcomed && slices.ContainsFunc(script, func(m scriptMessage) bool { return m.kind == "welcome" }) {
		c.welcomed = true
		s.invariants.renewLease(c.helloAt, now)
	}
	return nil
}

// write encodes the frame for the connection. The rules get to know what is in it.
func (s *session) write(ctx context.Context, c *conn, script []scriptMessage, now time.Time) error {
	objects := make([]any, len(script))
	packed := msgp.AppendArrayHeader(nil, uint32(len(script)))
	for i, m := range script {
		s.logf("< %s", m)
		objects[i] = map[string]any{m.kind: m.body}
		b, err := json.Marshal([]any{objects[i]})
		if err != nil {
			return err
		}
		known, err := wire.DecodeFrame(wire.JSON, b, wire.DecodeLimits{})
		if err != nil {
			return fmt.Errorf("the script sends %s: %w", m, err)
		}
		if len(known) == 0 { // of no version that exists
			packed, err = msgp.AppendIntf(packed, map[string]any{m.kind: map[string]any{"field": 1}})
		} else {
			s.invariants.recordSent(&known[0], now)
			packed, err = known[0].MarshalMsg(packed)
		}
		if err != nil {
			return err
		}
	}
	frame := packed
	if c.format == wire.JSON {
		var err error
		if frame, err = json.Marshal(objects); err != nil {
			return err
		}
	}
	return c.write(ctx, frame)
}

// fillDefaults sets the fields that the script leaves out.
func (s *session) fillDefaults(c *conn, m *scriptMessage, now time.Time) {
	unless := func(field string, value any) {
		if _, given := m.body[field]; !given {
			m.body[field] = value
		}
	}
	switch m.kind {
	case "welcome":
		for field := range s.leaseSettings {
			unless(field, s.leaseSettings[field])
			s.leaseSettings[field] = m.body[field]
		}
		unless("session", fmt.Sprintf("s%d", len(s.conns)))
		unless("node", c.node.name)
		unless("cluster", "conformance")
		unless("nodes", []string{s.nodes[0].addr, s.nodes[1].addr})
		unless("number", s.invariants.nextNumber())
	case "dispatch":
		if m.body["type"] == "conformance.sleep" {
			unless("payload", map[string]any{"until": filepath.Join(s.gateDir, fmt.Sprint(m.body["job"]))})
		}
		unless("queue", "default")
		unless("attempt", 1)
		unless("max_attempts", 5)
		unless("created_at_ms", now.UnixMilli())
		unless("number", s.invariants.nextNumber())
	case "result_ack":
		unless("accepted", true)
	case "call":
		unless("timeout_ms", 30000)
		unless("credit", 262144)
	}
}

// answerHeartbeat answers a heartbeat, unless there is no leader.
func (s *session) answerHeartbeat(ctx context.Context, c *conn, seq uint64, came time.Time) error {
	if s.leaderless || c.closed {
		return nil
	}
	now := time.Now()
	body := map[string]any{"seq": seq, "number": s.invariants.nextNumber()}
	maps.Copy(body, s.nextBeatFields)
	s.nextBeatFields = nil
	s.invariants.renewLease(came, now)
	if err := s.write(ctx, c, []scriptMessage{{"beat", body}}, now); err != nil {
		s.logf("the answer does not reach the agent: %v", err) // it may be about to leave
	}
	return nil
}
