package agentconn

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/coder/websocket"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

func TestInvalidHelloIsRejected(t *testing.T) {
	t.Parallel()
	labels := map[string]string{}
	for i := range job.MaxLabels + 1 {
		labels[fmt.Sprint("k", i)] = "v"
	}
	for _, tt := range []struct {
		name   string
		change func(*wire.Hello)
		code   string
		substr string
	}{
		{"of_another_version", func(h *wire.Hello) { h.ProtocolVersion = 2 }, "protocol_version", "supports agent protocol version 1, not 2"},
		{"without_a_version", func(h *wire.Hello) { h.ProtocolVersion = 0 }, "protocol_version", "not 0"},
		{"without_an_id", func(h *wire.Hello) { h.ID = "" }, "invalid_hello", "hello.id is required"},
		{"with_a_bad_id", func(h *wire.Hello) { h.ID = "a b" }, "invalid_hello", `hello.id contains the invalid character ' '`},
		{"with_a_long_id", func(h *wire.Hello) { h.ID = strings.Repeat("a", 201) }, "invalid_hello", "the limit is 200"},
		{"with_a_bad_name", func(h *wire.Hello) { h.Name = "\x00" }, "invalid_hello", "hello.name contains the invalid character"},
		{"with_a_bad_group", func(h *wire.Hello) { h.Group = "ä" }, "invalid_hello", "hello.group contains the invalid character"},
		{"without_slots", func(h *wire.Hello) { h.Slots = 0 }, "invalid_hello", "hello.slots is 0; it must be between 1 and 10000"},
		{"with_negative_slots", func(h *wire.Hello) { h.Slots = -1 }, "invalid_hello", "hello.slots is -1"},
		{"with_absurd_slots", func(h *wire.Hello) { h.Slots = 10_001 }, "invalid_hello", "hello.slots is 10001"},
		{"with_too_many_labels", func(h *wire.Hello) { h.Labels = labels }, "invalid_hello", "hello.labels has 65 entries; the limit is 64"},
		{"with_a_bad_label", func(h *wire.Hello) { h.Labels = map[string]string{"": "x"} }, "invalid_hello", "hello.labels key"},
		{"with_too_many_capabilities", func(h *wire.Hello) { h.Capabilities = make([]job.Capability, 1001) }, "invalid_hello", "hello.capabilities has 1001 entries"},
		{"with_a_nameless_capability", func(h *wire.Hello) { h.Capabilities = make([]job.Capability, 1) }, "invalid_hello", "hello.capabilities[0].type is required"},
		{"with_a_bad_version", func(h *wire.Hello) { h.Capabilities[0].Version = "\n" }, "invalid_hello", "hello.capabilities[0].version"},
		{"with_too_many_queues", func(h *wire.Hello) { h.Queues = make([]string, 101) }, "invalid_hello", "hello.queues has 101 entries"},
		{"with_a_bad_queue", func(h *wire.Hello) { h.Queues = []string{"a", ""} }, "invalid_hello", "hello.queues[1] is required"},
		{"with_a_long_version", func(h *wire.Hello) { h.SDKVersion = strings.Repeat("1", 101) }, "invalid_hello", "hello.version, sdk and system"},
		{"with_an_empty_assigned_attempt", func(h *wire.Hello) { h.AssignedAttempts = make([]wire.AssignedAttempt, 1) }, "invalid_hello", "hello.assigned"},
		{"with_an_outbox_entry_without_a_fence", func(h *wire.Hello) { h.UnackedResults = []wire.AssignedAttempt{{Job: 1}} }, "invalid_hello", "outbox"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			forEachFormat(t, func(t *testing.T, f wire.Format) {
				fixture := newHubFixture(t)
				a := fixture.dial(t, f)
				h := newHello("a1")
				tt.change(h)
				a.send(t, wire.Message{Hello: h})
				e, status := a.waitForCloseAndLastError(t)
				if e == nil || e.Code != tt.code || !strings.Contains(e.Message, tt.substr) || !e.Fatal {
					t.Errorf("got %s, want a fatal %s error containing %q", formatAsJSON(e), tt.code, tt.substr)
				}
				if status != websocket.StatusPolicyViolation {
					t.Errorf("got close status %v, want policy violation", status)
				}
				if synctest.Wait(); len(fixture.leader.envs) > 0 {
					t.Errorf("the leader received %s, want nothing", formatAsJSON(fixture.leader.envs))
				}
			})
		})
	}
}

func TestProtocolViolationsCloseSession(t *testing.T) {
	t.Parallel()
	ack := wire.Message{Ack: &wire.Ack{Job: 1, Fence: 2}}
	frame := func(f wire.Format, msgs ...wire.Message) []byte {
		b, err := wire.AppendFrame(nil, f, msgs)
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	for _, tt := range []struct {
		name   string
		format wire.Format
		first  bool // if set, the frame is sent first, in place of the hello
		binary bool
		frame  []byte
		code   string
		substr string
		status websocket.StatusCode
	}{
		{"ack_first", wire.JSON, true, false, frame(wire.JSON, ack), "hello_expected", "not ack", websocket.StatusPolicyViolation},
		{"garbage_first", wire.JSON, true, false, []byte("GET / HTTP/1.1"), "malformed_frame", "invalid character", websocket.StatusInvalidFramePayloadData},
		{"garbage_first", wire.Msgpack, true, true, []byte("GET / HTTP/1.1"), "malformed_frame", "13 trailing bytes", websocket.StatusInvalidFramePayloadData},
		{"garbage", wire.JSON, false, false, []byte(`[{"ack":{"job":true}}]`), "malformed_frame", "message 0", websocket.StatusInvalidFramePayloadData},
		{"garbage", wire.Msgpack, false, true, []byte("\x91\x81\xa3ack\xc1"), "malformed_frame", "0xc1", websocket.StatusInvalidFramePayloadData},
		{"an_empty_frame", wire.Msgpack, false, true, nil, "malformed_frame", "unexpected end", websocket.StatusInvalidFramePayloadData},
		{"binary_JSON", wire.JSON, false, true, frame(wire.JSON, ack), "wrong_frame_type", "text messages", websocket.StatusUnsupportedData},
		{"textual_MessagePack", wire.Msgpack, false, false, []byte("[]"), "wrong_frame_type", "binary messages", websocket.StatusUnsupportedData},
		{"an_oversize_frame", wire.JSON, false, false, make([]byte, wire.MaxFrameSize+1), "frame_too_large", "the limit is 2097152", websocket.StatusMessageTooBig},
		{"a_huge_frame", wire.Msgpack, false, true, make([]byte, 3*wire.MaxFrameSize), "frame_too_large", "the limit is 2097152", websocket.StatusMessageTooBig},
		{"attempt_without_a_job", wire.Msgpack, false, true, frame(wire.Msgpack, wire.Message{Result: &wire.Result{Fence: 1, Outcome: "completed"}}), "invalid_message", "result", websocket.StatusPolicyViolation},
		{"attempt_without_a_fence", wire.JSON, false, false, frame(wire.JSON, wire.Message{Ack: &wire.Ack{Job: 1}}), "invalid_message", "ack", websocket.StatusPolicyViolation},
		{"heartbeat_with_an_empty_assigned_attempt", wire.JSON, false, false, []byte(`[{"heartbeat":{"seq":1,"assigned":[{}]}}]`), "invalid_message", "heartbeat", websocket.StatusPolicyViolation},
	} {
		runSynctestCase(t, tt.name+"/"+tt.format.String(), func(t *testing.T) {
			b := newHubFixture(t)
			a := b.dial(t, tt.format)
			if !tt.first {
				a.send(t, wire.Message{Hello: newHello("a1")})
				b.leader.waitSessionUp(t)
				// Messages sent before the violation still reach the leader.
				a.send(t, ack)
				assertJSONEqual(t, "before", b.leader.nextEnvelope(t).Messages, []wire.Message{ack})
			}
			a.sendRaw(t, tt.binary, tt.frame)
			e, status := a.waitForCloseAndLastError(t)
			if e == nil || e.Code != tt.code || !strings.Contains(e.Message, tt.substr) || !e.Fatal {
				t.Errorf("got %s, want a fatal %s error containing %q", formatAsJSON(e), tt.code, tt.substr)
			}
			if status != tt.status {
				t.Errorf("got close status %v, want %v", status, tt.status)
			}
			if !tt.first {
				if code := b.leader.waitSessionDown(t); code != tt.code {
					t.Errorf("leader received close code %s, want the code sent to the agent", code)
				}
			}
		})
	}

	runSynctestCase(t, "earlier_messages_in_the_frame_are_forwarded", func(t *testing.T) {
		b := newHubFixture(t)
		a, _ := b.connect(t, wire.JSON, "a1")
		a.send(t, ack, wire.Message{Ack: &wire.Ack{}}, ack)
		assertJSONEqual(t, "before", b.leader.nextEnvelope(t).Messages, []wire.Message{ack})
		if e, _ := a.waitForCloseAndLastError(t); e == nil || e.Code != "invalid_message" {
			t.Errorf("got %s, want an invalid_message error", formatAsJSON(e))
		}
	})

	runSynctestCase(t, "unknown_kinds_and_fields_are_not_violations", func(t *testing.T) {
		b := newHubFixture(t)
		a, _ := b.connect(t, wire.JSON, "a1")
		a.sendRaw(t, false, []byte(`[{"shadow":{"x":[1]}},{"ack":{"job":1,"fence":2,"mood":"good"}}]`))
		assertJSONEqual(t, "known", b.leader.nextEnvelope(t).Messages, []wire.Message{ack})
	})
}
