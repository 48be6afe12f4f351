package wire

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/tinylib/msgp/msgp"
)

func forEachFormat(t *testing.T, run func(t *testing.T, f Format)) {
	for _, f := range []Format{Msgpack, JSON} {
		t.Run(f.String(), func(t *testing.T) { run(t, f) })
	}
}

// messagesOfEveryKind returns at least one message of each kind, with most fields set.
func messagesOfEveryKind() []Message {
	code := 3
	assigned := []AssignedAttempt{{Job: 1, Fence: 2}, {Job: 3, Fence: 1 << 63, NotStarted: true}}
	return []Message{
		{Hello: &Hello{
			ProtocolVersion: 1, ID: "a1", Name: "Anna's laptop", Group: "g", Labels: map[string]string{"env": "prod"},
			Capabilities: []job.Capability{{Type: "email.send", Version: "2"}, {Type: "echo"}}, Queues: []string{"default"},
			Slots: 4, AgentVersion: "1.2", SDKVersion: "go/1", AssignedAttempts: assigned, UnackedResults: assigned[:1], Draining: true, AcceptsMessages: true, TwinVersion: &TwinVersion{Version: 7},
		}},
		{Ack: &Ack{Job: 1, Fence: 2}},
		{Reject: &Reject{Job: 1, Fence: 2, Reason: "no room"}},
		{Start: &AttemptStarted{Job: 1, Fence: 2, ElapsedMillis: 1000}},
		{Progress: &Progress{Job: 1, Fence: 2, Percent: 12.5, CurrentStep: 1, TotalSteps: 8, Message: "läuft"}},
		{Log: &Log{Job: 1, Fence: 2, Lines: []LogLine{{Seq: 1, UnixMillis: 1700000000000, Level: "info", Text: "a \"b\"\n<c>", Continued: true, DroppedLinesBefore: 3, DroppedBytesBefore: 4}}}},
		{Checkpoint: &Checkpoint{Job: 1, Fence: 2, Seq: 3, Data: []byte{0, 1, 0xff}}},
		{Chunk: &Chunk{CallID: 7, LogLine: &LogLine{Level: "stdout", Text: "x"}}},
		{Chunk: &Chunk{CallID: 7, Progress: &Progress{Percent: 50}}},
		{Chunk: &Chunk{Job: 8, Fence: 9, OutputOffset: 10, PrecedingLogSeq: 11, Bytes: []byte("x")}},
		{Chunk: &Chunk{CallID: 7, Data: job.JSON(`{"a":1}`)}},
		{Chunk: &Chunk{CallID: 7, Bytes: []byte{0, 1}, EndOfInput: true}},
		{Reply: &Reply{CallID: 7, Outcome: "failed", Result: job.JSON(`1`), Error: &Failure{Kind: "k", Message: "m"}}},
		{Result: &Result{Job: 1, Fence: 2, Outcome: "completed", HandlerResult: job.HandlerResult{Result: job.JSON(`{"a":[1,2,{"b":"<&>"}]}`)}, LastLogSeq: 3}},
		{Result: &Result{Job: 1, Fence: 2, Outcome: "completed", HandlerResult: job.HandlerResult{ResultBytes: []byte{0, 1, 0xff}}}},
		{Result: &Result{Job: 1, Fence: 2, Outcome: "failed", Error: &Failure{
			Kind: "exit", Message: "m", Stack: "s", ExitCode: &code, HTTPStatus: 503, Permanent: true, RetryAfterMillis: 5000,
		}}},
		{Heartbeat: &Heartbeat{Seq: 9, AssignedAttempts: assigned, Gauges: map[string]float64{"cpu": 0.5}}},
		{Welcome: &Welcome{
			SessionID: "s", NodeID: "n", ClusterID: "c", LeaseMillis: 15000, LeaseMarginMillis: 2000, HeartbeatIntervalMillis: 5000,
			NodeURLs: []string{"http://127.0.0.1:7700"}, RevokedAttempts: assigned,
		}},
		{Dispatch: &Dispatch{
			Job: 1, Fence: 2, Type: "echo", Queue: "default", Attempt: 1, MaxAttempts: 5, Priority: 4, Payload: job.JSON(`"x"`),
			CreatedUnixMillis: 5, TimeoutMillis: 6, LeaseMillis: 7, Metadata: map[string]string{"k": "v"}, Tags: []string{"t"},
			CorrelationID: "c", Traceparent: "00-1-2-01", Schedule: "nightly", PlannedTickMillis: 1798761600000,
		}},
		{Dispatch: &Dispatch{Job: 1, Fence: 2, Type: "echo", Queue: "default", Attempt: 1, MaxAttempts: 5, PayloadBytes: []byte("raw")}},
		{ResultAck: &ResultAck{Job: 1, Fence: 2, Accepted: true, Reason: "r"}},
		{LogAck: &LogAck{Job: 1, Fence: 2, AckedThroughSeq: 3, Resend: true}},
		{CheckpointAck: &CheckpointAck{Job: 1, Fence: 2, Seq: 3, RejectionReason: "r"}},
		{Call: &Call{CallID: 7, Type: "echo", Payload: job.JSON(`"x"`), TimeoutMillis: 1000, Traceparent: "00-1-2-01", InitialCreditBytes: 5, FireAndForget: true, StreamsInput: true}},
		{Credit: &Credit{CallID: 7, Bytes: 100}},
		{AgentMessage: &AgentMessage{Topic: "t", Data: job.JSON(`{"a":1}`)}},
		{AgentMessage: &AgentMessage{Bytes: []byte{0, 1}}},
		{Credit: &Credit{Job: 8, Fence: 9, Bytes: 100}},
		{Recall: &Reject{Job: 7, Fence: 8, Reason: "r"}},
		{CancelCall: &CancelCall{CallID: 7, Reason: "r"}},
		{Cancel: &Cancel{Job: 1, Fence: 2, Reason: "r", GraceMillis: 10000, Revoked: true}},
		{HeartbeatAck: &HeartbeatAck{HeartbeatSeq: 9, RevokedAttempts: assigned}},
		{Nodes: &NodeURLs{URLs: []string{"a", "b"}}},
		{Error: &Error{Code: "c", Message: "m", Fatal: true, IgnoredMessageKind: "k"}},
		{Drain: &Drain{Reason: "r"}},
		{Bye: &Bye{Reason: "r", Reconnect: true}},
		{Step: &Step{Job: 1, Fence: 2, Name: "charge", Result: job.JSON(`{"a":1}`), Error: &Failure{Kind: "k", Message: "m"}, Wait: &StepWait{Signal: "n", TimeoutMillis: 5}}},
		{StepAck: &StepAck{Job: 1, Fence: 2, Name: "charge", RejectionReason: "r", Pending: true, RemainingMillis: 5, Replay: true, Outcome: &CompletedStep{Number: 1, Result: job.JSON(`1`), Error: &Failure{Kind: "k", Message: "m", Step: "s"}}}},
		{Result: &Result{Job: 1, Fence: 2, Outcome: "snoozed", Unknown: &UnknownOutcome{MayRunMillis: 5}, SnoozeMillis: 5, Waits: []string{"s"}}},
		{StoreOutput: &StoreOutput{Job: 1, Fence: 2, Batches: []OutputBatch{{Offset: 3, End: 5, Values: []byte{1, 0, '7'}}}, Stop: true}},
		{StoreOutputAck: &StoreOutputAck{Job: 1, Fence: 2, End: 5, Stopped: true}},
		{Twin: &Twin{DesiredVersion: 7, Desired: job.JSON(`{"a":1}`), Difference: job.JSON(`{"a":1}`)}},
		{Twin: &Twin{DesiredVersion: 7, ReportSeq: 1, Reported: job.JSON(`{"a":[1]}`), ReplaceReported: true, Error: "e"}},
		{TwinAck: &TwinAck{DesiredVersion: 7, ReportSeq: 1, RejectionReason: "r"}},
	}
}

func TestFrameRoundTrip(t *testing.T) {
	t.Run("preserves_messages", func(t *testing.T) {
		forEachFormat(t, func(t *testing.T, f Format) {
			want := messagesOfEveryKind()
			b, err := AppendFrame([]byte("before"), f, want)
			if err != nil {
				t.Fatal(err)
			}
			got, err := DecodeFrame(f, bytes.TrimPrefix(b, []byte("before")), DecodeLimits{})
			if err != nil {
				t.Fatal(err)
			}
			if len(got) != len(want) {
				t.Fatalf("got %d messages, want %d", len(got), len(want))
			}
			for i := range want {
				if !reflect.DeepEqual(got[i], want[i]) {
					t.Errorf("message %d (%s):\n got %s\nwant %s", i, want[i].Kind(), jsonText(got[i]), jsonText(want[i]))
				}
			}
		})
	})

	t.Run("test_covers_every_kind", func(t *testing.T) {
		seen := map[string]bool{}
		for _, m := range messagesOfEveryKind() {
			seen[m.Kind().String()] = true
			if m.Kind().Route() == 0 {
				t.Errorf("%s has no route", m.Kind())
			}
		}
		typ := reflect.TypeFor[Message]()
		for field := range typ.Fields() {
			name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			if !seen[name] {
				t.Errorf("kind %s is missing from messagesOfEveryKind or from Message.Kind", name)
			}
			if msg, _, _ := strings.Cut(field.Tag.Get("msg"), ","); msg != name {
				t.Errorf("kind %s has the different name %s in MessagePack", name, msg)
			}
		}
	})

	t.Run("names_are_the_same_in_both_formats", func(t *testing.T) {
		want := messagesOfEveryKind()
		b, err := AppendFrame(nil, Msgpack, want)
		if err != nil {
			t.Fatal(err)
		}
		var out bytes.Buffer
		if _, err := msgp.UnmarshalAsJSON(&out, b); err != nil {
			t.Fatal(err)
		}
		var a, c any
		if err := json.Unmarshal(out.Bytes(), &a); err != nil {
			t.Fatal(err)
		}
		b, _ = AppendFrame(nil, JSON, want)
		if err := json.Unmarshal(b, &c); err != nil {
			t.Fatal(err)
		}
		if p := firstDifferingKeyPath("", a, c); p != "" {
			t.Errorf("the formats differ at %s", p)
		}
	})

	t.Run("may_be_empty", func(t *testing.T) {
		forEachFormat(t, func(t *testing.T, f Format) {
			b, err := AppendFrame(nil, f, nil)
			if err != nil {
				t.Fatal(err)
			}
			if got, err := DecodeFrame(f, b, DecodeLimits{}); err != nil || len(got) != 0 {
				t.Errorf("got %v, %v; want no messages", got, err)
			}
		})
	})

	t.Run("skips_unknown_kinds_and_fields", func(t *testing.T) {
		in := []byte(`[{"shadow":{"a":[1,{"b":null}],"c":1.5}},{"ack":{"job":7,"fence":8,"later":{"x":[true]}}},{},{"ack":null}]`)
		forEachFormat(t, func(t *testing.T, f Format) {
			got, err := DecodeFrame(f, transcodeJSONFrame(t, f, in), DecodeLimits{})
			if err != nil {
				t.Fatal(err)
			}
			if len(got) != 1 || got[0].Ack == nil || *got[0].Ack != (Ack{Job: 7, Fence: 8}) {
				t.Errorf("got %s, want only the ack for job 7", jsonText(got))
			}
		})
	})

	t.Run("leaves_the_users_JSON_untouched", func(t *testing.T) {
		const payload = `{"z":1,"a":"<&>","n":12345678901234567890.5}`
		forEachFormat(t, func(t *testing.T, f Format) {
			b, err := AppendFrame(nil, f, []Message{{Dispatch: &Dispatch{Payload: job.JSON(payload)}}})
			if err != nil {
				t.Fatal(err)
			}
			got, err := DecodeFrame(f, b, DecodeLimits{})
			if err != nil || string(got[0].Dispatch.Payload) != payload {
				t.Errorf("got %s, %v; want the payload unchanged", jsonText(got), err)
			}
		})
	})

	t.Run("keeps_no_reference_to_its_input", func(t *testing.T) {
		forEachFormat(t, func(t *testing.T, f Format) {
			b, err := AppendFrame(nil, f, messagesOfEveryKind())
			if err != nil {
				t.Fatal(err)
			}
			got, err := DecodeFrame(f, b, DecodeLimits{})
			if err != nil {
				t.Fatal(err)
			}
			for i := range b {
				b[i] = 'x'
			}
			if !reflect.DeepEqual(got, messagesOfEveryKind()) {
				t.Error("the decoded messages changed when the input buffer was overwritten")
			}
		})
	})

	t.Run("unencodable_message_is_an_error", func(t *testing.T) {
		b, err := AppendFrame([]byte("x"), JSON, []Message{{Ack: &Ack{}}, {Result: &Result{HandlerResult: job.HandlerResult{Result: job.JSON(`{`)}}}})
		if err == nil || !strings.Contains(err.Error(), "message 1 (result)") || string(b) != "x" {
			t.Errorf("got %q, %v; want the buffer unchanged and an error for message 1", b, err)
		}
	})
}

func TestDecodeFrameRejectsInvalidInput(t *testing.T) {
	deep := strings.Repeat("[", 100_000)
	for _, tt := range []struct {
		name   string
		format Format
		in     string
		limits DecodeLimits
		want   error
		substr string
	}{
		{"nothing", JSON, "", DecodeLimits{}, ErrMalformed, "unexpected end"},
		{"empty input", Msgpack, "", DecodeLimits{}, ErrMalformed, "unexpected end"},
		{"an object", JSON, `{"ack":{}}`, DecodeLimits{}, ErrMalformed, "array"},
		{"a map", Msgpack, "\x80", DecodeLimits{}, ErrMalformed, "array"},
		{"text instead of messages", JSON, `["ack"]`, DecodeLimits{}, ErrMalformed, "object"},
		{"numbers instead of messages", Msgpack, "\x91\x01", DecodeLimits{}, ErrMalformed, "message 0"},
		{"truncated frame", JSON, `[{"ack":{"job":1`, DecodeLimits{}, ErrMalformed, "unexpected end"},
		{"unterminated string", JSON, `[{"ack`, DecodeLimits{}, ErrMalformed, "unexpected end"},
		{"unterminated escape", JSON, `[{"ack\`, DecodeLimits{}, ErrMalformed, "unexpected end"},
		{"truncated value", Msgpack, "\x91\x81\xa3ac", DecodeLimits{}, ErrMalformed, "unexpected end"},
		{"truncated header", Msgpack, "\xdd\x00\x00", DecodeLimits{}, ErrMalformed, "unexpected end"},
		{"trailing data", JSON, `[] x`, DecodeLimits{}, ErrMalformed, "invalid character"},
		{"trailing data", Msgpack, "\x90\xc0", DecodeLimits{}, ErrMalformed, "1 trailing bytes"},
		{"missing comma", JSON, `[{} {}]`, DecodeLimits{}, ErrMalformed, "invalid character"},
		{"trailing comma", JSON, `[{},]`, DecodeLimits{}, ErrMalformed, "invalid character"},
		{"missing closing bracket", JSON, `[{}`, DecodeLimits{}, ErrMalformed, "unexpected end"},
		{"invalid literal", JSON, `[{"ack":{"job":tru}}]`, DecodeLimits{}, ErrMalformed, "invalid character"},
		{"mismatched brackets", JSON, `[{"ack":[}]]`, DecodeLimits{}, ErrMalformed, "invalid character"},
		{"wrong field type", JSON, `[{},{"ack":{"job":"x"}}]`, DecodeLimits{}, ErrMalformed, "message 1"},
		{"wrong field type", Msgpack, "\x91\x81\xa3ack\x81\xa3job\xa1x", DecodeLimits{}, ErrMalformed, "Ack/Job"},
		{"invalid type byte", Msgpack, "\x91\xc1", DecodeLimits{}, ErrMalformed, "0xc1"},
		{"two kinds in one message", JSON, `[{"ack":{},"drain":{}}]`, DecodeLimits{}, ErrMalformed, "has 2 (ack"},
		{"declares 4 billion messages", Msgpack, "\xdd\xff\xff\xff\xff", DecodeLimits{}, ErrMalformed, "unexpected end"},
		{"declares 4 billion map entries", Msgpack, "\x91\xdf\xff\xff\xff\xff", DecodeLimits{}, ErrMalformed, "unexpected end"},
		{"declares a 4 GB string", Msgpack, "\x91\x81\xdb\xff\xff\xff\xff", DecodeLimits{}, ErrMalformed, "unexpected end"},
		{"too many bytes", JSON, `[{"ack":{}}]`, DecodeLimits{MaxBytes: 5}, ErrTooLarge, "12 bytes; the limit is 5"},
		{"too many messages", JSON, `[{},{},{}]`, DecodeLimits{MaxMessages: 2}, ErrTooLarge, "more than 2 messages"},
		{"too many messages", Msgpack, "\x93\x80\x80\x80", DecodeLimits{MaxMessages: 2}, ErrTooLarge, "3 messages; the limit is 2"},
		{"too many values", JSON, `[{"log":{"lines":[{},{},{},{},{},{}]}}]`, DecodeLimits{MaxValues: 10}, ErrTooLarge, "more than 10 values"},
		{"too many values", Msgpack, "\xdc\x00\x0c" + strings.Repeat("\x80", 12), DecodeLimits{MaxValues: 10}, ErrTooLarge, "more than 10 values"},
		{"too many values after a result", JSON, `[{"result":{},"log":{"lines":[{},{},{},{},{},{}]}}]`, DecodeLimits{MaxValues: 8}, ErrTooLarge, "more than 8 values"},
		{"deep nesting of an unknown kind", JSON, `[{"new":` + deep[:100] + strings.Repeat("]", 100) + `}]`, DecodeLimits{}, ErrTooLarge, "levels deep"},
		{"deep nesting of an unknown kind", Msgpack, "\x91\x81\xa3new" + strings.Repeat("\x91", 100_000) + "\x01", DecodeLimits{}, ErrTooLarge, "levels deep"},
		{"a result nested deeper than encoding/json allows", JSON, `[{"result":{"result":` + deep + strings.Repeat("]", 100_000) + `}}]`, DecodeLimits{}, ErrMalformed, "depth"},
		{"too many entries", Msgpack, "\x91\x81\xa9heartbeat\x81\xa8assigned\xdd\x00\x05\x00\x00" + strings.Repeat("\x80", 0x50000), DecodeLimits{}, ErrTooLarge, "values"},
	} {
		t.Run(tt.format.String()+"/"+tt.name, func(t *testing.T) {
			msgs, err := DecodeFrame(tt.format, []byte(tt.in), tt.limits)
			if !errors.Is(err, tt.want) || !strings.Contains(fmt.Sprint(err), tt.substr) {
				t.Errorf("got %v, %v; want an error containing %q", msgs, err, tt.substr)
			}
			if len(fmt.Sprint(err)) > 300 {
				t.Errorf("the error is %d bytes long, want at most 300", len(fmt.Sprint(err)))
			}
		})
	}
}

func TestDecodeFrameAcceptsLargestPayload(t *testing.T) {
	forEachFormat(t, func(t *testing.T, f Format) {
		for _, m := range []Message{
			{Dispatch: &Dispatch{Job: 1, Payload: job.JSON(`"` + strings.Repeat("x", job.MaxPayloadBytes-2) + `"`)}},
			{Dispatch: &Dispatch{Job: 1, PayloadBytes: make([]byte, job.MaxPayloadBytes), Checkpoint: make([]byte, job.MaxCheckpointBytes)}},
			{Result: &Result{Job: 1, HandlerResult: job.HandlerResult{Result: job.JSON(`"` + strings.Repeat("x", job.MaxPayloadBytes-2) + `"`)}}},
			{Result: &Result{Job: 1, HandlerResult: job.HandlerResult{ResultBytes: make([]byte, job.MaxPayloadBytes)}}},
		} {
			b, err := AppendFrame(nil, f, []Message{m})
			if err != nil {
				t.Fatal(err)
			}
			if got, err := DecodeFrame(f, b, DecodeLimits{}); err != nil || len(got) != 1 {
				t.Errorf("%s: got %d messages, %v; want 1", m.Kind(), len(got), err)
			}
		}
	})
}

func TestDecodeFrameAcceptsResultOfAnyShape(t *testing.T) {
	for name, result := range map[string]string{
		"many_values": "[" + strings.Repeat("0,", job.MaxPayloadBytes/2-2) + "0]",
		"deep":        strings.Repeat("[", 5000) + strings.Repeat("]", 5000),
		"brackets":    `"]}[{\"\\"`,
	} {
		t.Run(name, func(t *testing.T) {
			b, err := AppendFrame(nil, JSON, []Message{{Result: &Result{HandlerResult: job.HandlerResult{Result: job.JSON(result)}}}, {Ack: &Ack{Job: 1}}})
			if err != nil {
				t.Fatal(err)
			}
			got, err := DecodeFrame(JSON, b, DecodeLimits{})
			if err != nil || len(got) != 2 || string(got[0].Result.Result) != result {
				t.Errorf("got %d messages, %v; want 2 with the result unchanged", len(got), err)
			}
		})
	}
}

func TestEnvelopeRoundTrip(t *testing.T) {
	want := []Envelope{
		{
			Session: "s", Node: "n", Agent: "a", OpenSessionHello: messagesOfEveryKind()[0].Hello, Reannounced: true,
			UnackedDispatches: []AssignedAttempt{{Job: 1, Fence: 2}}, CloseSessionError: &Error{Code: "gone", Message: "m"}, Messages: messagesOfEveryKind(),
		},
		{Session: "t", Node: "n", Agent: "b"},
	}
	b, err := AppendEnvelopes([]byte("x"), want)
	if err != nil || b[0] != 'x' {
		t.Fatal(err)
	}
	b = b[1:]
	got, err := DecodeEnvelopes(b, DecodeLimits{})
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %s, %v; want the original envelopes", jsonText(got), err)
	}
	for i := range b {
		if _, err := DecodeEnvelopes(b[:i], DecodeLimits{}); !errors.Is(err, ErrMalformed) {
			t.Fatalf("truncated to %d bytes: got %v, want ErrMalformed", i, err)
		}
	}
	for name, l := range map[string]DecodeLimits{"messages": {MaxMessages: 3}, "envelopes": {MaxMessages: 1}, "bytes": {MaxBytes: 10}, "values": {MaxValues: 20}} {
		if _, err := DecodeEnvelopes(b, l); !errors.Is(err, ErrTooLarge) {
			t.Errorf("too many %s: got %v, want ErrTooLarge", name, err)
		}
	}
	if _, err := DecodeEnvelopes([]byte{0x80}, DecodeLimits{}); !errors.Is(err, ErrMalformed) {
		t.Errorf("not an array: got %v, want ErrMalformed", err)
	}
}

func TestMessagesInNextFrame(t *testing.T) {
	big := Message{Result: &Result{HandlerResult: job.HandlerResult{ResultBytes: make([]byte, TargetFrameSize)}}}
	ack := Message{Ack: &Ack{}}
	for _, tt := range []struct {
		name string
		in   []Message
		want int
	}{
		{"nothing", nil, 0},
		{"small messages share a frame", []Message{ack, ack, ack}, 3},
		{"a large message gets its own frame", []Message{big, ack}, 1},
		{"a frame ends before a large message", []Message{ack, ack, big}, 2},
		{"many small messages are split", make([]Message, 10_000), TargetFrameSize / new(Message).Msgsize()},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if got := MessagesInNextFrame(tt.in); got != tt.want {
				t.Errorf("got %d, want %d", got, tt.want)
			}
		})
	}
}

func TestFormatForSubprotocol(t *testing.T) {
	for _, f := range []Format{Msgpack, JSON} {
		if got, ok := FormatForSubprotocol(f.Subprotocol()); !ok || got != f {
			t.Errorf("the subprotocol of %v maps to %v", f, got)
		}
	}
	if _, ok := FormatForSubprotocol("mqtt"); ok {
		t.Error("FormatForSubprotocol accepted mqtt")
	}
	if f, _ := FormatForSubprotocol(Subprotocols()[0]); f != Msgpack {
		t.Error("MessagePack is not the preferred format")
	}
}

func jsonText(v any) string {
	b, err := json.Marshal(v)
	if err != nil {
		return err.Error()
	}
	return string(b)
}

// firstDifferingKeyPath compares the structure of two decoded JSON values, and returns the path of
// the first difference, such as a missing key. It ignores scalar values, because the JSON and
// MessagePack formats represent binary data and user JSON differently.
func firstDifferingKeyPath(path string, a, b any) string {
	am, ok := a.(map[string]any)
	bm, ok2 := b.(map[string]any)
	if ok && ok2 {
		for k := range am {
			if _, ok := bm[k]; !ok {
				return path + "/" + k
			}
			if k == "result" && am["outcome"] != nil || k == "payload" {
				continue
			}
			if p := firstDifferingKeyPath(path+"/"+k, am[k], bm[k]); p != "" {
				return p
			}
		}
		for k := range bm {
			if _, ok := am[k]; !ok {
				return path + "/" + k
			}
		}
		return ""
	}
	as, ok := a.([]any)
	bs, ok2 := b.([]any)
	if ok && ok2 {
		if len(as) != len(bs) {
			return path
		}
		for i := range as {
			if p := firstDifferingKeyPath(fmt.Sprintf("%s/%d", path, i), as[i], bs[i]); p != "" {
				return p
			}
		}
		return ""
	}
	if ok != ok2 {
		return path
	}
	return ""
}

// transcodeJSONFrame converts a JSON frame to format f, preserving unknown kinds and fields.
func transcodeJSONFrame(t *testing.T, f Format, in []byte) []byte {
	if f == JSON {
		return in
	}
	d := json.NewDecoder(bytes.NewReader(in))
	d.UseNumber()
	var v any
	if err := d.Decode(&v); err != nil {
		t.Fatal(err)
	}
	b, err := msgp.AppendIntf(nil, normalizeNumbers(v))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func normalizeNumbers(v any) any {
	switch v := v.(type) {
	case json.Number:
		if i, err := v.Int64(); err == nil {
			return i
		}
		f, _ := v.Float64()
		return f
	case []any:
		for i := range v {
			v[i] = normalizeNumbers(v[i])
		}
		return v
	case map[string]any:
		for k := range v {
			v[k] = normalizeNumbers(v[k])
		}
		return v
	default:
		return v
	}
}

func TestUserJSONIsExemptFromLimits(t *testing.T) {
	deep := strings.Repeat("[", 60) + strings.Repeat("]", 60)
	for frame, want := range map[string]error{
		`[{"agent_message":{"data":` + deep + `}}]`:      nil,
		`[{"dispatch":{"payload":` + deep + `}}]`:        nil,
		`[{"result":{"result":1,"lines":` + deep + `}}]`: ErrTooLarge,
	} {
		if _, err := DecodeFrame(JSON, []byte(frame), DecodeLimits{}); !errors.Is(err, want) {
			t.Errorf("%.50s: got %v, want %v", frame, err, want)
		}
	}
}
