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
			t.Fatal("DecodeFrame modified its input")
		}
		if err != nil {
			if !errors.Is(err, ErrTooLarge) && !errors.Is(err, ErrMalformed) {
				t.Fatalf("got %v, want ErrTooLarge or ErrMalformed", err)
			}
			return
		}
		if len(msgs) > limits.MaxMessages {
			t.Fatalf("got %d messages, which exceeds MaxMessages", len(msgs))
		}
		for i := range msgs {
			if msgs[i].Kind() == 0 {
				t.Fatal("decoded a message without a kind")
			}
		}
		// Decoded messages must survive a round trip in the same format. Do not test a conversion
		// to the other format, because it can fail legitimately. A MessagePack frame can carry a
		// result that is invalid JSON, and package agentconn, not this package, detects that.
		out, err := AppendFrame(nil, format, msgs)
		if err != nil {
			t.Fatalf("encoding the decoded messages: %v", err)
		}
		decoded, err := DecodeFrame(format, out, DecodeLimits{MaxBytes: 10 * MaxFrameSize, MaxValues: 1 << 20})
		if err != nil {
			t.Fatalf("second decode: %v", err)
		}
		reencoded, err := AppendFrame(nil, format, decoded)
		if err != nil {
			t.Fatalf("second encode: %v", err)
		}
		// Compare the bytes only for JSON. The MessagePack encoder does not sort map keys, so its
		// output can vary.
		if format == JSON && !bytes.Equal(out, reencoded) {
			t.Fatalf("the round trip changed the frame:\n%s\n%s", out, reencoded)
		}
		if len(decoded) != len(msgs) {
			t.Fatalf("the round trip turned %d messages into %d", len(msgs), len(decoded))
		}
	})
}

func FuzzFrameMsgpack(f *testing.F) { fuzzFrame(f, Msgpack) }

func FuzzFrameJSON(f *testing.F) { fuzzFrame(f, JSON) }

func FuzzEnvelopes(f *testing.F) {
	for _, e := range []Envelope{
		{Session: "s", Node: "n", Agent: "a", OpenSessionHello: messagesOfEveryKind()[0].Hello, Reannounced: true, UnackedDispatches: []AssignedAttempt{{Job: 1, Fence: 2}}},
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
				t.Fatalf("got %v, want ErrTooLarge or ErrMalformed", err)
			}
			return
		}
		out, err := AppendEnvelopes(nil, envs)
		if err != nil {
			t.Fatal(err)
		}
		decoded, err := DecodeEnvelopes(out, DecodeLimits{MaxBytes: 10 * MaxFrameSize, MaxValues: 1 << 20})
		if err != nil || len(decoded) != len(envs) {
			t.Fatalf("the round trip turned %d envelopes into %d, with error %v", len(envs), len(decoded), err)
		}
		for i := range envs {
			if decoded[i].Session != envs[i].Session || len(decoded[i].Messages) != len(envs[i].Messages) || !reflect.DeepEqual(decoded[i].CloseSessionError, envs[i].CloseSessionError) {
				t.Fatal("the round trip changed an envelope")
			}
		}
	})
}
