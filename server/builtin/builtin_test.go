package builtin

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/internal/shared/wire"
)

func withAttempt(n int) func(*wire.Dispatch) { return func(d *wire.Dispatch) { d.Attempt = n } }

func withSchedule(name string, tick int64) func(*wire.Dispatch) {
	return func(d *wire.Dispatch) { d.Schedule, d.PlannedTickMillis = name, tick }
}

func withRawPayload(b string) func(*wire.Dispatch) {
	return func(d *wire.Dispatch) { d.Payload, d.PayloadBytes = nil, []byte(b) }
}

func TestHandlers(t *testing.T) {
	t.Parallel()
	n := startDefaultAgent(t)
	for _, tt := range []struct {
		name, typ, payload string
		mod                func(*wire.Dispatch)
		result, bytes      string
		kind, message      string // expected error kind, and a substring of the expected error message
		permanent          bool
	}{
		{name: "echo returns JSON unchanged", typ: "echo", payload: `{"a": [1,  2]}`, result: `{"a": [1,  2]}`},
		{name: "echo returns bytes unchanged", typ: "echo", mod: withRawPayload("\x00x"), bytes: "\x00x"},
		{name: "echo without a payload", typ: "echo"},
		{name: "sleep", typ: "sleep", payload: `{"for":"1ms"}`, result: `{"slept":"1ms"}`},
		{name: "sleep without a duration", typ: "sleep", payload: `{}`, kind: "bad_payload", message: `must specify a duration, such as {"for":"2s"}`, permanent: true},
		{name: "sleep with an invalid duration", typ: "sleep", payload: `{"for":"long"}`, kind: "bad_payload", message: `"long" is not a duration`, permanent: true},
		{name: "sleep with a number as the duration", typ: "sleep", payload: `{"for":7}`, kind: "bad_payload", message: `payload/for is a JSON number; it must be a duration`, permanent: true},
		{name: "an unknown field", typ: "sleep", payload: `{"four":"2s"}`, kind: "bad_payload", message: `payload/four is an unknown field (did you mean "for"?); valid fields: for`, permanent: true},
		{name: "more than one value", typ: "sleep", payload: `{"for":"1ms"}`, mod: func(d *wire.Dispatch) { d.Payload = []byte(`{"for":"1ms"} {}`) }, kind: "bad_payload", message: "not a single valid JSON value", permanent: true},
		{name: "an array", typ: "sleep", payload: `[]`, kind: "bad_payload", message: "is a JSON array; it must be an object", permanent: true},
		{name: "bytes", typ: "sleep", mod: withRawPayload("x"), kind: "bad_payload", message: "raw bytes", permanent: true},
		{name: "fail always", typ: "fail", mod: withAttempt(99), kind: "error", message: "failed as requested by the payload"},
		{name: "fail with a custom error", typ: "fail", payload: `{"message":"no disk","kind":"disk","permanent":true}`, kind: "disk", message: "no disk", permanent: true},
		{name: "fail on the second attempt", typ: "fail", payload: `{"times":2}`, mod: withAttempt(2), kind: "error"},
		{name: "succeed on the third attempt", typ: "fail", payload: `{"times":2}`, mod: withAttempt(3), result: `{"attempt":3}`},
		{name: "fail a negative number of times", typ: "fail", payload: `{"times":-1}`, kind: "bad_payload", message: "-1", permanent: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			mod := tt.mod
			if mod == nil {
				mod = func(*wire.Dispatch) {}
			}
			n.t = t
			o := n.runJob(tt.typ, tt.payload, mod)
			if tt.kind == "" {
				if o.Error != nil {
					t.Fatalf("failure: %+v", o.Error)
				}
				if string(o.Result.Result) != tt.result || string(o.ResultBytes) != tt.bytes {
					t.Errorf("unexpected result %q and bytes %q", o.Result.Result, o.ResultBytes)
				}
				return
			}
			if o.Error == nil {
				t.Fatalf("got the result %q, want a failure", o.Result.Result)
			}
			if o.Error.Kind != tt.kind || !strings.Contains(o.Error.Message, tt.message) || o.Error.Permanent != tt.permanent {
				t.Errorf("failure: got %+v, want %s, %q, permanent %t", o.Error, tt.kind, tt.message, tt.permanent)
			}
		})
	}
}

func TestSleepReportsProgressAndStops(t *testing.T) {
	t.Parallel()
	n := startDefaultAgent(t)
	id := n.dispatchJob("sleep", `{"for":"1h"}`)
	requested := false
	// Cancel as soon as the dispatch is acknowledged. Waiting for a progress report would take too
	// long, because a one-hour sleep sends its first report after 36 seconds.
	o := n.waitForOutcome(func(m wire.Message) {
		if m.Ack != nil && !requested {
			requested = true
			n.sendCancel(id)
		}
	})
	if o.Outcome != "cancelled" || o.Error.Message != "the job was cancelled: enough" {
		t.Errorf("got %s, %+v", o.Outcome, o.Error)
	}
	o = n.runJob("sleep", `{"for":"250ms"}`)
	if len(o.progressReports) == 0 || o.progressReports[len(o.progressReports)-1].Percent != 100 {
		t.Errorf("progress: %+v", o.progressReports)
	}
}
