package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// hostileValues names the values that the conformance.hostile handler can create. They are defined
// in docs/reference/agent-conformance.md.
var hostileValues = []string{
	"huge", "control_characters", "invalid_text", "deep", "cyclic", "nan", "infinity", "huge_number", "negative_number",
	"fraction", "null", "unsupported", "throwing", "exiting", "interrupting", "cancelling",
}

// callsJobType is the type by which an agent declares that it serves calls. A hello has no field for that.
const callsJobType = "conformance.sum"

// useHostileValues runs a job for each hostile value, and a call if the agent serves calls. The directive's
// arguments are the handler's use of the value, and optionally the outcome that each job and call must have.
func useHostileValues(ctx context.Context, r *caseRun, args []string) error {
	use, wantOutcome := args[0], args[1]
	for _, value := range hostileValues {
		id := r.invariants.lastSentMessageNumber // unique, and above the IDs that scripts use
		payload := map[string]any{"use": use, "value": value}
		dispatch := map[string]any{"job": id, "fence": 10, "type": "conformance.hostile", "payload": payload}
		starts := []scriptMessage{{kind: "dispatch", body: dispatch}}
		if r.agentHandles(callsJobType) {
			call := map[string]any{"call": id, "credit": 1 << 30, "type": "conformance.hostile", "payload": payload}
			starts = append(starts, scriptMessage{kind: "call", body: call})
		}

		for _, start := range starts {
			if err := r.sendScriptMessages(ctx, []scriptMessage{start}); err != nil {
				return err
			}

			expected := "an outcome of " + start.String()
			end, err := r.awaitOutcome(ctx, start, expected)
			if err != nil {
				return err
			}
			if wantOutcome != "" && end.jsonFields["outcome"] != wantOutcome {
				return newViolation(fmt.Sprintf("the outcome %s for %s", wantOutcome, start), "%s", end)
			}
		}
	}
	return nil
}

// awaitOutcome returns the result or reply that ends the given dispatch or call. It discards the
// handler's other messages, and acknowledges its checkpoints and result.
func (r *caseRun) awaitOutcome(ctx context.Context, start scriptMessage, expected string) (end *agentMessage, err error) {
	conn, subject := r.currentConn, attemptOrCallKey(start.body)
	err = r.awaitOrViolation(ctx, r.stepTimeout, expected, func() (bool, error) {
		if conn.closed {
			return false, newViolation(expected, "a closed connection")
		}

		var acks []scriptMessage
		r.unmatchedMessages = slices.DeleteFunc(r.unmatchedMessages, func(m *agentMessage) bool {
			if attemptOrCallKey(m.jsonFields) != subject {
				return false
			}
			msg := &m.decoded
			switch {
			case msg.Checkpoint != nil:
				body := map[string]any{"job": msg.Checkpoint.Job, "fence": msg.Checkpoint.Fence, "seq": msg.Checkpoint.Seq}
				acks = append(acks, scriptMessage{kind: "checkpoint_ack", body: body})
			case msg.Result != nil:
				end = m
				acks = append(acks, scriptMessage{"result_ack", map[string]any{"job": msg.Result.Job, "fence": msg.Result.Fence}})
			case msg.Reply != nil:
				end = m
			}
			return true
		})

		if len(acks) == 0 {
			return end != nil, nil
		}
		return end != nil, r.sendScriptMessages(ctx, acks)
	})
	return end, err
}

// checkValueLimits checks the size and nesting of the handler's value in a message, if it has one.
func checkValueLimits(m *agentMessage) *Violation {
	var (
		value job.JSON
		raw   []byte
		limit = job.MaxPayloadBytes
	)
	switch msg := &m.decoded; msg.Kind() { //nolint:exhaustive // a node truncates the values in other messages
	case wire.KindResult:
		value, raw = msg.Result.Result, msg.Result.ResultBytes
	case wire.KindReply:
		value, raw = msg.Reply.Result, msg.Reply.ResultBytes
	case wire.KindChunk:
		value, raw = msg.Chunk.Data, msg.Chunk.Bytes
	case wire.KindCheckpoint:
		raw, limit = msg.Checkpoint.Data, job.MaxCheckpointBytes
	}

	malformed := len(value) > 0 && !value.Valid()
	if len(value)+len(raw) > limit || malformed || value.Depth() > job.MaxJSONDepth {
		return m.violates(fmt.Sprintf("a value of at most %d bytes, with JSON in valid UTF-8 and nested at most %d levels deep",
			limit, job.MaxJSONDepth))
	}
	return nil
}
