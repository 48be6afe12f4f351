package wire

import (
	"bytes"
	"errors"
	"reflect"
	"testing"
)

func fuzzFrame(f *testing.F, format Format) {
	for _, m := range messagesOfEveryKind() {
		b, err := AppendFrame(nil, format, []Message{m, {Ack: &Ack{Job: 1}}})
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	limits := DecodeLimits{MaxBytes: 1 << 16, MaxMessages: 100, MaxValues: 1000}
	f.Fuzz(func(t *testing.T, b []byte) {
		before := bytes.Clone(b)
		msgs, err := DecodeFrame(format, b, limits)
		if !bytes.Equal(b, before) {
			t.Fatal("the input was changed")
		}
		if err != nil {
			if !errors.Is(err, ErrTooLarge) && !errors.Is(err, ErrMalformed) {
				t.Fatalf("an error of no kind: %v", err)
			}
			return
		}
		if len(msgs) > limits.MaxMessages {
			t.Fatalf("%d messages", len(msgs))
		}
		for i := range msgs {
			if msgs[i].Kind() == 0 {
				t.Fatal("a message of no kind")
			}
		}
		// What was read can be written in its own format, and says the same again.
		// MessagePack can carry a result that isn't JSON; agentconn looks at that.
		out, err := AppendFrame(nil, format, msgs)
		if err != nil {
			t.Fatalf("write again: %v", err)
		}
		decoded, err := DecodeFrame(format, out, DecodeLimits{MaxBytes: 10 * MaxFrameSize, MaxValues: 1 << 20})
		if err != nil {
			t.Fatalf("read again: %v", err)
		}
		reencoded, err := AppendFrame(nil, format, decoded)
		if err != nil {
			t.Fatalf("write twice: %v", err)
		}
		// Maps come in any order, so only JSON, which sorts them, is compared.
		if format == JSON && !bytes.Equal(out, reencoded) {
			t.Fatalf("changed on the way:\n%s\n%s", out, reencoded)
		}
		if len(decoded) != len(msgs) {
			t.Fatalf("%d messages became %d", len(msgs), len(decoded))
		}
	})
}

func FuzzFrameMsgpack(f *testing.F) { fuzzFrame(f, Msgpack) }

func FuzzFrameJSON(f *testing.F) { fuzzFrame(f, JSON) }

func FuzzEnvelopes(f *testing.F) {
	for _, e := range []Envelope{
		{Session: "s", Node: "n", Agent: "a", OpenSessionHello: messagesOfEveryKind()[0].Hello, Reannounced: true, UnackedDispatches: []HeldAttempt{{Job: 1, Fence: 2}}},
		{Session: "s", Node: "n", Agent: "a", CloseSessionError: &Error{Code: "c"}},
		{Session: "s", Node: "n", Agent: "a", Messages: messagesOfEveryKind()},
	} {
		b, err := AppendEnvelopes(nil, []Envelope{e, e})
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		envs, err := DecodeEnvelopes(b, DecodeLimits{MaxBytes: 1 << 16, MaxMessages: 100, MaxValues: 1000})
		if err != nil {
			if !errors.Is(err, ErrTooLarge) && !errors.Is(err, ErrMalformed) {
				t.Fatalf("an error of no kind: %v", err)
			}
			return
		}
		out, err := AppendEnvelopes(nil, envs)
		if err != nil {
			t.Fatal(err)
		}
		decoded, err := DecodeEnvelopes(out, DecodeLimits{MaxBytes: 10 * MaxFrameSize, MaxValues: 1 << 20})
		if err != nil || len(decoded) != len(envs) {
			t.Fatalf("%d became %d, %v", len(envs), len(decoded), err)
		}
		for i := range envs {
			if decoded[i].Session != envs[i].Session || len(decoded[i].Messages) != len(envs[i].Messages) || !reflect.DeepEqual(decoded[i].CloseSessionError, envs[i].CloseSessionError) {
				t.Fatal("changed on the way")
			}
		}
	})
}
