package agentconn

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/secret"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

func TestMaskedOutputKeepsOffsetsAndCredit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newHubFixture(t)
		a, env := f.connect(t, wire.Msgpack, "a")
		f.assignAttempts(t, a, env)
		var sent, cost int64
		for _, text := range []string{"TO post", "gres", "; postgres://u:", "Zq8", "hunter post", "{}", "postgres"} {
			// A repeated dispatch must not discard the bytes that are held back.
			f.deliverToSession(env, wire.Message{Dispatch: &wire.Dispatch{Job: 1, Fence: 2, Type: "echo", Secrets: map[string]string{"S": "postgres://u:Zq8hunter"}}})
			a.mustReadFrame(t)
			c := &wire.Chunk{Job: 1, Fence: 2, OutputOffset: sent, Bytes: []byte(text)}
			if text == "{}" {
				c.Data, c.Bytes = c.Bytes, nil
			}
			a.send(t, wire.Message{Chunk: c})
			sent, cost = sent+c.OutputLength(), cost+c.CreditCost()
		}
		padding := strings.Repeat(" ", wire.InitialOutputCredit) + "post"
		last := &wire.Chunk{Job: 1, Fence: 2, OutputOffset: sent, Bytes: []byte(padding)}
		a.send(t, wire.Message{Chunk: last})
		assertJSONEqual(t, "credit", a.mustReadFrame(t)[0].Credit, wire.Credit{Job: 1, Fence: 2, Bytes: cost + last.CreditCost()})
		a.send(t, wire.Message{Result: &wire.Result{Job: 1, Fence: 2, Outcome: "completed"}})

		out := f.hub.NewOutputReader(OutputOptions{Job: 1, Fence: 2})
		defer out.Close()
		var got []byte
		for c, err := out.Next(t.Context()); !errors.Is(err, io.EOF); c, err = out.Next(t.Context()) {
			if err != nil || c.OutputOffset != int64(len(got)) {
				t.Fatalf("got offset %d, %v; want %d", c.OutputOffset, err, len(got))
			}
			got = append(got, trimChunkPrefix(c, 0).Bytes...)
		}
		if want := "TO postgres; ********************** post{}\npostgres" + padding; string(got) != want {
			t.Errorf("got %.60q (%d bytes), want %.60q (%d bytes)", got, len(got), want, len(want))
		}
	})
}

func TestMaskValuesThatAnSDKTruncated(t *testing.T) {
	t.Parallel()
	const head, tail = "my-canary", "canary-value"
	masker := new(secret.Masker).With(map[string]string{"S": "my-canary-value"})
	for _, lines := range [][]wire.LogLine{
		{{Text: head}, {Text: "… (the middle of this text was dropped; 9 bytes total)"}, {Text: tail}},
		{{Text: tail, DroppedLinesBefore: 1}},
	} {
		mask, failure := attemptMask{masker: masker}, wire.Failure{Message: head + "… (9 bytes total)", Stack: tail}
		mask.maskLog(&wire.Log{Lines: lines})
		mask.maskFailure(&failure)
		if got := fmt.Sprint(lines, failure); strings.Contains(got, "canary") {
			t.Errorf("part of the value remains in %s", got)
		}
	}
}

func TestWithheldStepDoesNotFailTheJobPermanently(t *testing.T) {
	t.Parallel()
	mask := new(attemptMask)
	fail := func() *wire.Failure {
		f := &wire.Failure{Kind: "error", Permanent: true}
		mask.apply(&wire.Message{Result: &wire.Result{Error: f}})
		return f
	}
	if !fail().Permanent {
		t.Error("the handler's own permanent error became retryable")
	}
	if mask.apply(&wire.Message{Step: &wire.Step{Result: []byte(`"receipt"`)}}) == nil {
		t.Fatal("a step that cannot be masked was accepted")
	}
	if f := fail(); f.Permanent || f.Kind != "secret_unavailable" {
		t.Errorf("got %+v, want a retryable secret_unavailable error", f)
	}
}

func TestStepResultIsRejectedInsteadOfMasked(t *testing.T) {
	t.Parallel()
	mask := &attemptMask{masker: new(secret.Masker).With(map[string]string{"S": "Zq8hunter"})}
	for result, wantRejection := range map[string]bool{`{"token": "Zq8hunter"}`: true, `{"token": "\u0041"}`: false} {
		if got := mask.apply(&wire.Message{Step: &wire.Step{Result: []byte(result)}}) != nil; got != wantRejection {
			t.Errorf("%s was rejected: %t", result, got)
		}
	}
}

func TestMaskedResultIsDiscardedOrHasAWarning(t *testing.T) {
	t.Parallel()
	masker := new(secret.Masker).With(map[string]string{"S": "Zq8hunter"})
	exec, other, unknown := attemptMask{masker: masker, jobType: "exec"}, attemptMask{masker: masker, jobType: "render"}, attemptMask{}
	for name, tt := range map[string]struct {
		mask        attemptMask
		result, raw string
		warning     string
		discarded   bool
	}{
		"no secret":       {exec, `{"stdout": "\u0041", "files": {"a": "intact"}}`, "", "own", false},
		"stdout":          {exec, `{"stdout":"Zq8hunter","files":{"a":"intact"}}`, "", maskedResultWarning + "; own", false},
		"text file":       {exec, `{"files":{"a":"password=Zq8hunter"}}`, "", maskedFileWarning, true},
		"binary file":     {exec, `{"files":{"a":{"base64":"WnE4aHVudGVy/w=="}}}`, "", maskedFileWarning, true},
		"file name":       {exec, `{"files":{"Zq8hunter":""}}`, "", maskedFileWarning, true},
		"another type":    {other, `{"files":{"a":"Zq8hunter"}}`, "", maskedResultWarning + "; own", false},
		"bytes":           {other, "", "\xffZq8hunter", maskedResultWarning + "; own", false},
		"unknown secrets": {unknown, `{"a":"anything"}`, "", withheldResultWarning, true},
	} {
		r := &wire.Result{Outcome: "completed", HandlerResult: job.HandlerResult{Result: []byte(tt.result), ResultBytes: []byte(tt.raw), Warning: "own"}}
		tt.mask.apply(&wire.Message{Result: r})
		if r.Warning != tt.warning || r.ResultDiscarded != tt.discarded || strings.Contains(string(r.Result)+string(r.ResultBytes), "Zq8") {
			t.Errorf("%s: got %+v", name, r.HandlerResult)
		}
	}
}
