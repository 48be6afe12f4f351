package wire

import (
	"encoding/binary"
	"fmt"
)

// checkMsgpackLimits checks that b is exactly one complete MessagePack value within the limits on
// depth and value count. It does not allocate, so a forged length cannot consume memory.
func checkMsgpackLimits(b []byte, l DecodeLimits) error {
	var left [maxDepth + 1]uint64 // number of values remaining at each depth
	left[0] = 1
	depth, values := 0, 0
	for {
		for left[depth] == 0 {
			if depth == 0 {
				if len(b) > 0 {
					return fmt.Errorf("the frame %w: it has %d trailing bytes", ErrMalformed, len(b))
				}
				return nil
			}
			depth--
		}
		left[depth]--
		if values++; values > l.MaxValues {
			return fmt.Errorf("the frame %w: it has more than %d values", ErrTooLarge, l.MaxValues)
		}
		size, inner, err := msgpackValueSize(b)
		if err != nil {
			return err
		}
		if uint64(len(b)) < size || uint64(len(b))-size < inner {
			return errTruncated
		}
		b = b[size:]
		if inner > 0 {
			if depth++; depth > l.MaxDepth {
				return fmt.Errorf("the frame %w: it is nested more than %d levels deep", ErrTooLarge, l.MaxDepth)
			}
			left[depth] = inner
		}
	}
}

var errTruncated = fmt.Errorf("the frame %w: unexpected end of input", ErrMalformed)

// msgpackValueSize returns the encoded size of the value at the start of b. For a map or an array,
// it returns the size of the header and the number of nested values that follow.
func msgpackValueSize(b []byte) (size, inner uint64, err error) {
	if len(b) == 0 {
		return 0, 0, errTruncated
	}
	c := b[0]
	switch {
	case c <= 0x7f || c >= 0xe0: // small integers
		return 1, 0, nil
	case c <= 0x8f:
		return 1, 2 * uint64(c&0x0f), nil
	case c <= 0x9f:
		return 1, uint64(c & 0x0f), nil
	case c <= 0xbf:
		return 1 + uint64(c&0x1f), 0, nil
	}
	v := msgpackTypeTable[c-0xc0]
	if v.head == 0 {
		return 0, 0, fmt.Errorf("the frame %w: 0x%02x is not a valid MessagePack type byte", ErrMalformed, c)
	}
	if len(b) < int(v.head) {
		return 0, 0, errTruncated
	}
	var n uint64
	switch v.length {
	case 1:
		n = uint64(b[1])
	case 2:
		n = uint64(binary.BigEndian.Uint16(b[1:]))
	case 4:
		n = uint64(binary.BigEndian.Uint32(b[1:]))
	}
	if v.inner > 0 {
		return uint64(v.head), n * uint64(v.inner), nil
	}
	return uint64(v.head) + n, 0, nil
}

// msgpackTypeTable describes the types whose first byte is 0xc0 to 0xdf. Each entry has these
// fields:
//
//   - head: the size of the header and any fixed-size data
//   - length: the size of the length field that follows the first byte
//   - inner: the number of nested values per unit of length, or 0 if the length counts bytes
var msgpackTypeTable = [32]struct{ head, length, inner uint8 }{
	{1, 0, 0}, {}, {1, 0, 0}, {1, 0, 0}, // nil, never used, false, true
	{2, 1, 0}, {3, 2, 0}, {5, 4, 0}, // bin
	{3, 1, 0}, {4, 2, 0}, {6, 4, 0}, // ext
	{5, 0, 0}, {9, 0, 0}, // float
	{2, 0, 0}, {3, 0, 0}, {5, 0, 0}, {9, 0, 0}, // uint
	{2, 0, 0}, {3, 0, 0}, {5, 0, 0}, {9, 0, 0}, // int
	{3, 0, 0}, {4, 0, 0}, {6, 0, 0}, {10, 0, 0}, {18, 0, 0}, // fixext
	{2, 1, 0}, {3, 2, 0}, {5, 4, 0}, // str
	{3, 2, 1}, {5, 4, 1}, // array
	{3, 2, 2}, {5, 4, 2}, // map
}

// jsonFrameSplitter splits a JSON frame into its messages without decoding them. It enforces the
// limits and checks just enough syntax to find the message boundaries. encoding/json checks the
// rest.
type jsonFrameSplitter struct {
	remaining   []byte
	limits      DecodeLimits
	valueCount  int
	expectComma bool
}

func (s *jsonFrameSplitter) readOpenBracket() error {
	s.skipSpace()
	if len(s.remaining) == 0 || s.remaining[0] != '[' {
		return fmt.Errorf("the frame %w: it must be an array of messages", ErrMalformed)
	}
	s.remaining = s.remaining[1:]
	return nil
}

// nextMessage returns the bytes of the next message, or nil at the end of the frame.
func (s *jsonFrameSplitter) nextMessage() ([]byte, error) {
	s.skipSpace()
	if len(s.remaining) > 0 && s.remaining[0] == ']' {
		s.remaining = s.remaining[1:]
		s.skipSpace()
		if len(s.remaining) > 0 {
			return nil, fmt.Errorf("the frame %w: it has %d trailing bytes", ErrMalformed, len(s.remaining))
		}
		return nil, nil
	}
	if s.expectComma {
		if len(s.remaining) == 0 {
			return nil, errTruncated
		}
		if s.remaining[0] != ',' {
			return nil, fmt.Errorf("the frame %w: messages must be separated by a comma", ErrMalformed)
		}
		s.remaining = s.remaining[1:]
		s.skipSpace()
	}
	s.expectComma = true
	if len(s.remaining) == 0 || s.remaining[0] != '{' {
		return nil, fmt.Errorf("the frame %w: a message must be an object", ErrMalformed)
	}
	n, err := s.objectLength()
	if err != nil {
		return nil, err
	}
	raw := s.remaining[:n]
	s.remaining = s.remaining[n:]
	return raw, nil
}

// objectLength returns the length of the JSON object at the start of s.remaining. It enforces the
// limits on nesting depth and on the number of values.
//
// Messages that carry user JSON, such as results and dispatches, are exempt from the limits. This
// is safe because encoding/json copies user JSON without decoding it.
func (s *jsonFrameSplitter) objectLength() (int, error) {
	free := carriesUserJSON(s.remaining)
	// Messages for local schedules mix user JSON with protocol fields. Only the user JSON, in the
	// "result" and "payload" fields, is exempt from the limits.
	//
	// While the scan is inside one of those two fields, the variable "own" holds the field's
	// nesting depth. Elsewhere it is 0.
	mixed, own := hasAnyPrefix(s.remaining, `{"ticks":`, `{"schedules":`), 0
	depth := 1 // the frame's array is level 1
	for i := 0; i < len(s.remaining); i++ {
		count := 0
		switch s.remaining[i] {
		case '"':
			end := jsonStringEnd(s.remaining[i+1:])
			if end < 0 {
				return 0, errTruncated
			}
			if mixed && own == 0 && hasAnyPrefix(s.remaining[i:], `"result":`, `"payload":`) {
				own = depth
			}
			i += end
		case '{', '[':
			depth++
			count = 1
		case ',':
			free = free && depth > 2 // a message with more than one top-level field is not exempt from the limits
			count = 1
		case ':':
			count = 1
		case '}', ']':
			if depth--; depth == 1 {
				return i + 1, nil
			}
		}
		if depth < own || depth == own && s.remaining[i] == ',' {
			own = 0
		}
		if free || own > 0 {
			continue
		}
		if s.valueCount += count; s.valueCount > s.limits.MaxValues {
			return 0, fmt.Errorf("the frame %w: it has more than %d values", ErrTooLarge, s.limits.MaxValues)
		}
		if depth > s.limits.MaxDepth {
			return 0, fmt.Errorf("the frame %w: it is nested more than %d levels deep", ErrTooLarge, s.limits.MaxDepth)
		}
	}
	return 0, errTruncated
}

// carriesUserJSON reports whether the message at the start of b is of a kind that carries user
// JSON.
func carriesUserJSON(b []byte) bool {
	return hasAnyPrefix(b, `{"result":`, `{"dispatch":`, `{"reply":`, `{"chunk":`, `{"call":`, `{"twin":`, `{"step":`, `{"agent_message":`)
}

func hasAnyPrefix(b []byte, prefixes ...string) bool {
	for _, p := range prefixes {
		if len(b) >= len(p) && string(b[:len(p)]) == p {
			return true
		}
	}
	return false
}

// jsonStringEnd returns the offset just past the closing quote of a string, or -1 if the string is
// unterminated. b must start just after the opening quote.
func jsonStringEnd(b []byte) int {
	for i := 0; i < len(b); i++ {
		switch b[i] {
		case '\\':
			i++
		case '"':
			return i + 1
		}
	}
	return -1
}

func (s *jsonFrameSplitter) skipSpace() {
	for len(s.remaining) > 0 {
		switch s.remaining[0] {
		case ' ', '\t', '\r', '\n':
			s.remaining = s.remaining[1:]
		default:
			return
		}
	}
}
