package wire

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/internal/jsonscan"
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

// userFields names the fields that hold user JSON. The limits do not apply to their values, because
// encoding/json copies them without decoding them.
var userFields = []string{`"payload"`, `"result"`, `"data"`, `"desired"`, `"difference"`, `"reported"`, `"schedule"`}

// messageDepth is the nesting depth of a message in a frame.
const messageDepth = 2

// checkJSONLimits checks a valid JSON value at the given depth against the limits on depth and value
// count. It adds the number of values to *count.
func checkJSONLimits(b []byte, depth int, count *int, l DecodeLimits) error {
	if *count++; *count > l.MaxValues {
		return fmt.Errorf("the frame %w: it has more than %d values", ErrTooLarge, l.MaxValues)
	}
	if depth > l.MaxDepth {
		return fmt.Errorf("the frame %w: it is nested more than %d levels deep", ErrTooLarge, l.MaxDepth)
	}
	for _, value := range jsonscan.Elements(b) {
		if err := checkJSONLimits(value, depth+1, count, l); err != nil {
			return err
		}
	}
	for key, value := range jsonscan.Members(b) {
		*count++
		if depth > messageDepth && slices.Contains(userFields, string(key)) {
			continue
		}
		if err := checkJSONLimits(value, depth+1, count, l); err != nil {
			return err
		}
	}
	return nil
}
