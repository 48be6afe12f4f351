package agentconn

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// TestStepWithNullResult checks that a step that returns null is valid in the JSON format, as it is
// in MessagePack.
func TestStepWithNullResult(t *testing.T) {
	t.Parallel()
	for _, text := range []string{`{"name":"send","result":null}`, `{"name":"send"}`} {
		var m wire.Step
		if err := json.Unmarshal([]byte(text), &m); err != nil {
			t.Fatal(err)
		}
		if problem := sanitizeStep(&m); problem != "" || string(m.Result) != "null" {
			t.Errorf("%s: got result %q and problem %q, want null and no problem", text, m.Result, problem)
		}
	}
}

// A message with an invalid value is rejected by itself. The rest of its frame reaches the leader.
func TestInvalidValueDoesNotCloseSession(t *testing.T) {
	t.Parallel()
	large := job.JSON(`"` + strings.Repeat("x", 1_100_000) + `"`)
	deep := job.JSON(`{"a":` + strings.Repeat("[", 100) + strings.Repeat("]", 100) + "}")
	step := func(m wire.Step) wire.Message {
		m.Job, m.Fence = 1, 2
		return wire.Message{Step: &m}
	}
	const stepAck = `[{"step_ack":{"job":1,"fence":2,"name":`
	forEachFormat(t, func(t *testing.T, f wire.Format) {
		b := newHubFixture(t)
		a, _ := b.connect(t, f, "a1")
		for _, tt := range []struct {
			send wire.Message
			want string // a prefix of the response
		}{
			{step(wire.Step{Name: "s", Result: large}), stepAck + `"s","reason":"step.result has 1100002 bytes; the limit is 1048576"`},
			{step(wire.Step{Name: "s", Result: deep}), stepAck + `"s","reason":"step.result must be valid JSON and nested at most 64 levels deep"`},
			{step(wire.Step{}), stepAck + `"","reason":"step.name`},
			{step(wire.Step{Name: "s", Wait: &wire.StepWait{Signal: "a b"}}), stepAck + `"s","reason":"step.wait.signal`},
			{
				wire.Message{Checkpoint: &wire.Checkpoint{Job: 1, Fence: 2, Seq: 3, Data: large}},
				`[{"checkpoint_ack":{"job":1,"fence":2,"seq":3,"reason":"checkpoint has 1100002 bytes; the limit is 262144"`,
			},
			{wire.Message{Twin: &wire.Twin{ReportSeq: 4, Reported: large}}, `[{"twin_ack":{"seq":4,"reason":"twin.reported has 1100002 bytes; the limit is 32768"`},
			{wire.Message{Twin: &wire.Twin{ReportSeq: 5, Reported: deep}}, `[{"twin_ack":{"seq":5,"reason":"twin.reported is nested`},
		} {
			ack := wire.Message{Ack: &wire.Ack{Job: 1, Fence: 2}}
			a.send(t, tt.send, ack)
			if got := formatAsJSON(a.mustReadFrame(t)); !strings.HasPrefix(got, tt.want) {
				t.Fatalf("got %s, want %s", got, tt.want)
			}
			assertJSONEqual(t, "forwarded", b.leader.nextEnvelope(t).Messages, []wire.Message{ack})
		}
	})
}

func TestMisplacedFieldDoesNotFailFinishedWork(t *testing.T) {
	t.Parallel()
	r := wire.Result{Outcome: "completed", Unknown: &wire.UnknownOutcome{}}
	sanitizeResult(&r)
	if r.Outcome != "completed" || r.Unknown != nil || !strings.Contains(r.Warning, "the field unknown") {
		t.Errorf("got %+v, want a success with a warning", r)
	}
}
