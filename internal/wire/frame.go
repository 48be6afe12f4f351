package wire

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/tinylib/msgp/msgp"
)

// MaxFrameSize bounds a frame in bytes, in both directions: one payload or result of
// the largest size (job.MaxPayloadBytes), the failure that may come with it, and the
// framing. A WebSocket's read limit is set to it.
const MaxFrameSize = 2 << 20

// TargetFrameSize is where a sender begins a new frame when it has many messages: large
// enough for the cost of a frame not to matter, small enough not to delay others.
const TargetFrameSize = 128 << 10

// DecodeLimits bounds what a decoder takes. They are checked before memory is given out
// in proportion to what the sender claims. Zero fields mean the defaults.
type DecodeLimits struct {
	// MaxBytes limits the size of the frame. The default is MaxFrameSize.
	MaxBytes int
	// MaxMessages limits the messages in the frame. The default is 10,000.
	MaxMessages int
	// MaxValues limits the maps, arrays, keys and scalars in the frame, excluding those in payloads
	// and results. The default is 262,144.
	MaxValues int
	// MaxDepth limits nesting, excluding payloads and results. The default and maximum is 32.
	MaxDepth int
}

const maxDepth = 32

func (l DecodeLimits) withDefaults() DecodeLimits {
	l.MaxBytes = cmp.Or(l.MaxBytes, MaxFrameSize)
	l.MaxMessages = cmp.Or(l.MaxMessages, 10_000)
	l.MaxValues = cmp.Or(l.MaxValues, 1<<18)
	l.MaxDepth = min(cmp.Or(l.MaxDepth, maxDepth), maxDepth)
	return l
}

// What is wrong with a frame. DecodeFrame wraps one of them with the details.
var (
	ErrTooLarge  = errors.New("passes a limit")
	ErrMalformed = errors.New("is malformed")
)

// AppendFrame appends one frame with all of msgs to b. It fails on a message that
// cannot be written, such as one whose payload is not JSON, and then b is
// returned as it was.
func AppendFrame(b []byte, format Format, msgs []Message) ([]byte, error) {
	if format == JSON {
		return appendJSON(b, msgs)
	}
	out := msgp.AppendArrayHeader(b, uint32(len(msgs)))
	for i := range msgs {
		var err error
		if out, err = msgs[i].MarshalMsg(out); err != nil {
			return b, fmt.Errorf("message %d (%s): %w", i, msgs[i].Kind(), err)
		}
	}
	return out, nil
}

func appendJSON(b []byte, msgs []Message) ([]byte, error) {
	buf := bytes.NewBuffer(b)
	enc := json.NewEncoder(buf)
	enc.SetEscapeHTML(false) // the user's JSON goes through untouched
	buf.WriteByte('[')
	for i := range msgs {
		if i > 0 {
			buf.WriteByte(',')
		}
		if err := enc.Encode(&msgs[i]); err != nil {
			return b, fmt.Errorf("message %d (%s): %w", i, msgs[i].Kind(), err)
		}
		buf.Truncate(buf.Len() - 1) // the newline that Encode adds
	}
	buf.WriteByte(']')
	return buf.Bytes(), nil
}

// DecodeFrame reads one frame. It is safe on hostile input and keeps no reference
// to b. Messages of kinds that this program does not know are left out, unknown
// fields are ignored; anything else that is not right is an error, which wraps
// ErrTooLarge or ErrMalformed and can be shown to the sender.
func DecodeFrame(format Format, b []byte, limits DecodeLimits) ([]Message, error) {
	return DecodeFrameInto(nil, format, b, limits)
}

// DecodeFrameInto is DecodeFrame for who is done with the messages of the frame before: it
// overwrites them, if there is room.
func DecodeFrameInto(before []Message, format Format, b []byte, limits DecodeLimits) ([]Message, error) {
	l := limits.withDefaults()
	if len(b) > l.MaxBytes {
		return nil, fmt.Errorf("the frame %w: %d bytes, at most %d", ErrTooLarge, len(b), l.MaxBytes)
	}
	if format == JSON {
		return decodeJSON(before[:0], b, l)
	}
	return decodeMsgpack(before[:0], b, l)
}

func decodeMsgpack(msgs []Message, b []byte, l DecodeLimits) ([]Message, error) {
	if err := checkMsgpackLimits(b, l); err != nil {
		return nil, err
	}
	n, b, err := msgp.ReadArrayHeaderBytes(b)
	if err != nil {
		return nil, fmt.Errorf("the frame %w: it must be an array of messages", ErrMalformed)
	}
	if int64(n) > int64(l.MaxMessages) {
		return nil, fmt.Errorf("the frame %w: %d messages, at most %d", ErrTooLarge, n, l.MaxMessages)
	}
	msgs = slices.Grow(msgs, int(n))
	for i := range n {
		var m Message
		if b, err = m.UnmarshalMsg(b); err != nil {
			return nil, fmt.Errorf("message %d of the frame %w: %w", i, ErrMalformed, err)
		}
		if msgs, err = appendIfKnown(msgs, &m, int(i)); err != nil {
			return nil, err
		}
	}
	return msgs, nil
}

func decodeJSON(msgs []Message, b []byte, l DecodeLimits) ([]Message, error) {
	s := jsonFrameSplitter{remaining: b, limits: l}
	if err := s.readOpenBracket(); err != nil {
		return nil, err
	}
	for i := 0; ; i++ {
		raw, err := s.nextMessage()
		if err != nil {
			return nil, err
		}
		if raw == nil {
			return msgs, nil
		}
		if i >= l.MaxMessages {
			return nil, fmt.Errorf("the frame %w: at most %d messages", ErrTooLarge, l.MaxMessages)
		}
		var m Message
		if err := json.Unmarshal(raw, &m); err != nil {
			return nil, fmt.Errorf("message %d of the frame %w: %w", i, ErrMalformed, err)
		}
		if msgs, err = appendIfKnown(msgs, &m, i); err != nil {
			return nil, err
		}
	}
}

// appendIfKnown appends m, message i of the frame, when its kind is known.
func appendIfKnown(msgs []Message, m *Message, i int) ([]Message, error) {
	switch kind, n := m.countKinds(); n {
	case 0:
		return msgs, nil
	case 1:
		return append(msgs, *m), nil
	default:
		return nil, fmt.Errorf("message %d of the frame %w: it must have one kind, and has %d (%s, …)", i, ErrMalformed, n, kind)
	}
}

// AppendEnvelopes appends an array of envelopes to b. It fails on one with a message
// that cannot be written, and then b is returned as it was.
func AppendEnvelopes(b []byte, envs []Envelope) ([]byte, error) {
	out := msgp.AppendArrayHeader(b, uint32(len(envs)))
	for i := range envs {
		var err error
		if out, err = envs[i].MarshalMsg(out); err != nil {
			return b, fmt.Errorf("envelope %d of session %s: %w", i, envs[i].Session, err)
		}
	}
	return out, nil
}

// DecodeEnvelopes decodes the output of AppendEnvelopes with the same checks as DecodeFrame.
// limits.MaxMessages limits both the envelopes and the messages in each.
func DecodeEnvelopes(b []byte, limits DecodeLimits) ([]Envelope, error) {
	l := limits.withDefaults()
	if len(b) > l.MaxBytes {
		return nil, fmt.Errorf("the envelopes %w: %d bytes, at most %d", ErrTooLarge, len(b), l.MaxBytes)
	}
	if err := checkMsgpackLimits(b, l); err != nil {
		return nil, err
	}
	n, b, err := msgp.ReadArrayHeaderBytes(b)
	if err != nil {
		return nil, fmt.Errorf("the envelopes %w: they must be an array", ErrMalformed)
	}
	if int64(n) > int64(l.MaxMessages) {
		return nil, fmt.Errorf("the envelopes %w: %d, at most %d", ErrTooLarge, n, l.MaxMessages)
	}
	envs := make([]Envelope, n)
	for i := range envs {
		if b, err = envs[i].UnmarshalMsg(b); err != nil {
			return nil, fmt.Errorf("envelope %d %w: %w", i, ErrMalformed, err)
		}
		if n := len(envs[i].Messages); n > l.MaxMessages {
			return nil, fmt.Errorf("envelope %d %w: %d messages, at most %d", i, ErrTooLarge, n, l.MaxMessages)
		}
	}
	return envs, nil
}

// MessagesInNextFrame returns how many of msgs, at least one of a non-empty slice, go into the
// next frame so that it stays near TargetFrameSize. The estimate is on the high side.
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
