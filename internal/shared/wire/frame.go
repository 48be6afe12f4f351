package wire

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/tinylib/msgp/msgp"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
)

// MaxFrameSize is the maximum size of a frame in bytes, in both directions. It is large enough for
// the largest payload or result (job.MaxPayloadBytes), an accompanying error, and the framing.
const MaxFrameSize = 2 << 20

// TargetFrameSize is the size in bytes at which a sender starts a new frame. It is large enough to
// make the per-frame overhead negligible, and small enough not to delay other messages.
const TargetFrameSize = 128 << 10

// DecodeLimits limits the input that a decoder accepts. The decoder checks the limits before it
// allocates memory, so a small frame cannot cause a large allocation by declaring a huge length. A
// zero field selects the default.
type DecodeLimits struct {
	// MaxBytes limits the size of the frame. The default is MaxFrameSize.
	MaxBytes int
	// MaxMessages is the maximum number of messages in the frame. The default is 10,000.
	MaxMessages int
	// MaxValues is the maximum total number of maps, arrays, keys and scalars in the frame,
	// excluding those in payloads and results. The default is 262,144.
	MaxValues int
}

// maxDepth is the maximum nesting depth, not counting nesting inside payloads and results.
const maxDepth = 32

func (l DecodeLimits) withDefaults() DecodeLimits {
	l.MaxBytes = cmp.Or(l.MaxBytes, MaxFrameSize)
	l.MaxMessages = cmp.Or(l.MaxMessages, 10_000)
	l.MaxValues = cmp.Or(l.MaxValues, 1<<18)
	return l
}

// Decoding errors. DecodeFrame and DecodeEnvelopes wrap one of them with the details.
var (
	ErrTooLarge  = errors.New("exceeds a limit")
	ErrMalformed = errors.New("is malformed")
)

// AppendFrame encodes msgs as one frame and appends it to b. If a message cannot be encoded, for
// example because its payload is invalid JSON, it returns b unchanged and an error.
func AppendFrame(b []byte, format Format, msgs []Message) ([]byte, error) {
	if format == JSON {
		return appendJSON(b, msgs)
	}

	out := msgp.AppendArrayHeader(b, uint32(len(msgs)))
	for i := range msgs {
		var err error
		out, err = msgs[i].MarshalMsg(out)
		if err != nil {
			return b, fmt.Errorf("message %d (%s): %w", i, msgs[i].Kind(), err)
		}
	}
	return out, nil
}

func appendJSON(b []byte, msgs []Message) ([]byte, error) {
	buf := bytes.NewBuffer(b)
	enc := json.NewEncoder(buf)
	enc.SetEscapeHTML(false) // do not alter the user's JSON

	buf.WriteByte('[')
	for i := range msgs {
		if i > 0 {
			buf.WriteByte(',')
		}
		if err := enc.Encode(&msgs[i]); err != nil {
			return b, fmt.Errorf("message %d (%s): %w", i, msgs[i].Kind(), err)
		}
		buf.Truncate(buf.Len() - 1) // remove the newline that Encode adds
	}
	buf.WriteByte(']')
	return buf.Bytes(), nil
}

// DecodeFrame decodes one frame. It is safe to use on untrusted input and keeps no reference to b.
// It skips unknown message kinds and unknown fields. Any error wraps ErrTooLarge or ErrMalformed
// and is safe to show to the sender.
func DecodeFrame(format Format, b []byte, limits DecodeLimits) ([]Message, error) {
	return DecodeFrameInto(nil, format, b, limits)
}

// DecodeFrameInto is like DecodeFrame, but overwrites and reuses the given message slice if it has
// enough capacity.
func DecodeFrameInto(reuse []Message, format Format, b []byte, limits DecodeLimits) ([]Message, error) {
	effective := limits.withDefaults()
	if len(b) > effective.MaxBytes {
		return nil, tooLarge("it has %d bytes; the limit is %d", len(b), effective.MaxBytes)
	}
	if format == JSON {
		return decodeJSON(reuse[:0], b, effective)
	}
	return decodeMsgpack(reuse[:0], b, effective)
}

func decodeMsgpack(msgs []Message, b []byte, limits DecodeLimits) ([]Message, error) {
	count, b, err := openMsgpackArray(b, limits)
	if err != nil {
		return nil, err
	}

	msgs = slices.Grow(msgs, int(count))
	for i := range count {
		var msg Message
		b, err = msg.UnmarshalMsg(b)
		if err != nil {
			return nil, fmt.Errorf("message %d of the frame %w: %w", i, ErrMalformed, err)
		}
		msgs, err = appendIfKnown(msgs, &msg, int(i))
		if err != nil {
			return nil, err
		}
	}
	return msgs, nil
}

func decodeJSON(msgs []Message, b []byte, limits DecodeLimits) ([]Message, error) {
	if !job.JSON(b).Valid() {
		// Valid gives no reason, and also rejects invalid UTF-8, which a frame may contain. Unmarshal therefore has
		// the last word: it tolerates invalid UTF-8, and describes any other mistake.
		if err := json.Unmarshal(b, new(json.RawMessage)); err != nil {
			return nil, malformed("%v", err)
		}
	}
	if jsonscan.Kind(b) != '[' {
		return nil, malformed("it must be an array of messages")
	}

	values := valueCounter{limit: limits.MaxValues}
	for i, raw := range jsonscan.Elements(b) {
		if i >= limits.MaxMessages {
			return nil, tooLarge("it has more than %d messages", limits.MaxMessages)
		}
		if jsonscan.Kind(raw) != '{' {
			return nil, malformed("a message must be an object")
		}
		err := values.addJSON(raw, messageDepth)
		if err != nil {
			return nil, err
		}

		var msg Message
		if err := json.Unmarshal(raw, &msg); err != nil {
			return nil, fmt.Errorf("message %d of the frame %w: %w", i, ErrMalformed, err)
		}
		msgs, err = appendIfKnown(msgs, &msg, i)
		if err != nil {
			return nil, err
		}
	}
	return msgs, nil
}

// appendIfKnown appends m to msgs unless its kind is unknown. i is m's index in the frame, for
// error messages.
func appendIfKnown(msgs []Message, m *Message, i int) ([]Message, error) {
	switch kind, n := m.countKinds(); n {
	case 0:
		return msgs, nil
	case 1:
		return append(msgs, *m), nil
	default:
		return nil, fmt.Errorf("message %d of the frame %w: it must have exactly one kind, but has %d (%s, …)",
			i, ErrMalformed, n, kind)
	}
}

// AppendEnvelopes encodes envs as a MessagePack array and appends it to b. If a message cannot be
// encoded, it returns b unchanged and an error.
func AppendEnvelopes(b []byte, envs []Envelope) ([]byte, error) {
	out := msgp.AppendArrayHeader(b, uint32(len(envs)))
	for i := range envs {
		var err error
		out, err = envs[i].MarshalMsg(out)
		if err != nil {
			return b, fmt.Errorf("envelope %d of session %s: %w", i, envs[i].Session, err)
		}
	}
	return out, nil
}

// DecodeEnvelopes decodes the output of AppendEnvelopes with the same checks as DecodeFrame.
// limits.MaxMessages limits the number of envelopes, and also the number of messages in each
// envelope.
func DecodeEnvelopes(b []byte, limits DecodeLimits) ([]Envelope, error) {
	effective := limits.withDefaults()
	if len(b) > effective.MaxBytes {
		return nil, tooLarge("it has %d bytes; the limit is %d", len(b), effective.MaxBytes)
	}

	count, b, err := openMsgpackArray(b, effective)
	if err != nil {
		return nil, err
	}

	envs := make([]Envelope, count)
	for i := range envs {
		b, err = envs[i].UnmarshalMsg(b)
		if err != nil {
			return nil, fmt.Errorf("envelope %d %w: %w", i, ErrMalformed, err)
		}
		if n := len(envs[i].Messages); n > effective.MaxMessages {
			return nil, fmt.Errorf("envelope %d %w: it has %d messages; the limit is %d", i, ErrTooLarge, n, effective.MaxMessages)
		}
	}
	return envs, nil
}

// MessagesInNextFrame returns how many messages from the start of msgs fit in TargetFrameSize. It
// uses an upper bound on each message's encoded size. The result is at least 1 unless msgs is
// empty.
func MessagesInNextFrame(msgs []Message) int {
	size := 0
	for i := range msgs {
		size += msgs[i].Msgsize()
		if size > TargetFrameSize && i > 0 {
			return i
		}
	}
	return len(msgs)
}

func tooLarge(format string, args ...any) error {
	return fmt.Errorf("the frame %w: %s", ErrTooLarge, fmt.Sprintf(format, args...))
}

func malformed(format string, args ...any) error {
	return fmt.Errorf("the frame %w: %s", ErrMalformed, fmt.Sprintf(format, args...))
}
