package main

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/tinylib/msgp/msgp"
)

// sendScriptMessages fills in default fields and sends the messages to the agent as one frame.
func (r *caseRun) sendScriptMessages(ctx context.Context, script []scriptMessage) error {
	if len(script) == 1 && script[0].kind == "heartbeat_ack" {
		// Do not send it now. Its fields go into the reply to the agent's next heartbeat.
		r.nextHeartbeatAckFields = script[0].body
		return nil
	}

	conn := r.currentConn
	if conn == nil || conn.closed {
		return errNoConnection
	}

	now := time.Now()
	// Fill in a copy of each body, which also replaces a nil map.
	for i := range script {
		body := map[string]any{}
		maps.Copy(body, script[i].body)
		script[i].body = body
		r.fillMessageDefaults(conn, &script[i], now)
	}

	if err := r.writeFrame(ctx, conn, script, now); err != nil {
		return newViolation("an open connection", "%s", err)
	}

	if !conn.welcomed && slices.ContainsFunc(script, func(m scriptMessage) bool { return m.kind == "welcome" }) {
		conn.welcomed = true
		r.invariants.renewLease(conn.helloReceivedAt, now)
	}
	return nil
}

// writeFrame encodes the messages as one frame, passes them to the invariantChecker and sends the frame.
// It builds both formats and sends the connection's. A JSON frame holds the script's objects unchanged,
// and a MessagePack frame holds the messages that they decode to.
func (r *caseRun) writeFrame(ctx context.Context, conn *agentConn, script []scriptMessage, now time.Time) error {
	objects := make([]any, len(script))
	packed := msgp.AppendArrayHeader(nil, uint32(len(script)))
	for i, m := range script {
		r.appendTranscript("< %s", m)
		objects[i] = map[string]any{m.kind: m.body}
		text, err := json.Marshal([]any{objects[i]})
		if err != nil {
			return err
		}

		known, err := wire.DecodeFrame(wire.JSON, text, wire.DecodeLimits{})
		if err != nil {
			return fmt.Errorf("invalid script message %s: %w", m, err)
		}
		if len(known) == 0 { // a message kind that the protocol does not define
			packed, err = msgp.AppendIntf(packed, map[string]any{m.kind: map[string]any{"field": 1}})
		} else {
			r.invariants.recordNodeMessage(&known[0], now)
			packed, err = known[0].MarshalMsg(packed)
		}
		if err != nil {
			return err
		}
	}

	frame := packed
	if conn.format == wire.JSON {
		var err error
		frame, err = json.Marshal(objects)
		if err != nil {
			return err
		}
	}
	return conn.write(ctx, frame)
}

// fillMessageDefaults sets the fields that the script omits.
func (r *caseRun) fillMessageDefaults(conn *agentConn, m *scriptMessage, now time.Time) {
	setDefault := func(field string, value any) {
		if _, given := m.body[field]; !given {
			m.body[field] = value
		}
	}

	switch m.kind {
	case "welcome":
		for field := range r.welcomeLeaseFields {
			setDefault(field, r.welcomeLeaseFields[field])
			r.welcomeLeaseFields[field] = m.body[field]
		}
		setDefault("session", fmt.Sprintf("s%d", len(r.allConns)))
		setDefault("node", conn.node.name)
		setDefault("cluster", "conformance")
		setDefault("nodes", []string{r.nodes[0].baseURL, r.nodes[1].baseURL})
		setDefault("dispatch_seq", r.invariants.nextMessageNumber())
	case "dispatch":
		id := fmt.Sprint(m.body["job"])
		until := filepath.Join(r.jobReleaseFileDir, id)
		switch m.body["type"] {
		case "conformance.sleep":
			setDefault("payload", map[string]any{"until": until})
		case blockingJobType:
			setDefault("payload", map[string]any{"until": until, "activity": r.activityFile(id)})
		}
		setDefault("queue", "default")
		setDefault("attempt", 1)
		setDefault("max_attempts", 5)
		setDefault("created_at_ms", now.UnixMilli())
		setDefault("dispatch_seq", r.invariants.nextMessageNumber())
	case "step_ack", "twin_ack":
		setDefault("seq", r.lastMatchedSeq)
	case "result_ack":
		setDefault("accepted", true)
	case "call":
		setDefault("timeout_ms", 30000)
		setDefault("credit", 262144)
	}
}

// ackHeartbeat acknowledges a heartbeat and renews the lease. It does nothing if there is no leader
// or if the connection is closed.
func (r *caseRun) ackHeartbeat(ctx context.Context, conn *agentConn, seq uint64, receivedAt time.Time) error {
	if r.leaderless || conn.closed {
		return nil
	}

	now := time.Now()
	body := map[string]any{"seq": seq, "dispatch_seq": r.invariants.nextMessageNumber()}
	maps.Copy(body, r.nextHeartbeatAckFields)
	r.nextHeartbeatAckFields = nil
	r.invariants.renewLease(receivedAt, now)
	if err := r.writeFrame(ctx, conn, []scriptMessage{{"heartbeat_ack", body}}, now); err != nil {
		r.appendTranscript("cannot send the heartbeat_ack: %v", err) // not a violation, because the agent may be disconnecting
	}
	return nil
}

// ackPoll responds that no step has ended. Agents differ in when they poll, so most scripts leave
// polls out.
func (r *caseRun) ackPoll(ctx context.Context, conn *agentConn, step *wire.Step) {
	body := map[string]any{"job": step.Job, "fence": step.Fence, "seq": step.Seq, "page": map[string]any{"offset": step.Poll.Seen}}
	if err := r.writeFrame(ctx, conn, []scriptMessage{{"step_ack", body}}, time.Now()); err != nil {
		r.appendTranscript("cannot respond to the poll: %v", err)
	}
}
