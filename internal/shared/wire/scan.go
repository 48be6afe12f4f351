package wire

import (
	"errors"
	"slices"

	"github.com/tinylib/msgp/msgp"

	"github.com/orrery-io/orrery/internal/shared/jsonscan"
)

// userFields names the fields that hold user JSON. The limits do not apply to their values, because
// Unmarshal copies them without decoding them.
var userFields = []string{`"payload"`, `"result"`, `"data"`, `"desired"`, `"difference"`, `"reported"`, `"jobs"`, `"declarations"`}

// messageDepth is the nesting depth of a message in a frame.
const messageDepth = 2

// valueCounter enforces the limits on the number and depth of the values in a frame.
type valueCounter struct{ count, limit int }

func (c *valueCounter) add(depth int) error {
	c.count++
	if c.count > c.limit {
		return tooLarge("it has more than %d values", c.limit)
	}
	if depth > maxDepth {
		return tooLarge("it is nested more than %d levels deep", maxDepth)
	}
	return nil
}

// skipMsgpack counts the MessagePack value at the start of b, and returns the bytes after it. It does
// not allocate, so a forged length cannot consume memory.
func (c *valueCounter) skipMsgpack(b []byte, depth int) (rest []byte, err error) {
	var entries uint32
	valuesPerEntry := uint64(1)
	switch msgp.NextType(b) {
	case msgp.MapType:
		valuesPerEntry = 2
		entries, rest, err = msgp.ReadMapHeaderBytes(b)
	case msgp.ArrayType:
		entries, rest, err = msgp.ReadArrayHeaderBytes(b)
	default:
		rest, err = msgp.Skip(b)
	}
	if errors.Is(err, msgp.ErrShortBytes) {
		return nil, malformed("unexpected end of input")
	}
	if err != nil {
		return nil, malformed("%v", err)
	}

	if err := c.add(depth); err != nil {
		return nil, err
	}
	for range uint64(entries) * valuesPerEntry {
		rest, err = c.skipMsgpack(rest, depth+1)
		if err != nil {
			return nil, err
		}
	}
	return rest, nil
}

// addJSON counts a valid JSON value and the values in it.
func (c *valueCounter) addJSON(b []byte, depth int) error {
	if err := c.add(depth); err != nil {
		return err
	}

	for _, value := range jsonscan.Elements(b) {
		if err := c.addJSON(value, depth+1); err != nil {
			return err
		}
	}
	for key, value := range jsonscan.Members(b) {
		c.count++ // the key
		if depth > messageDepth && slices.Contains(userFields, string(key)) {
			continue
		}
		if err := c.addJSON(value, depth+1); err != nil {
			return err
		}
	}
	return nil
}

// openMsgpackArray checks that b is exactly one array within the limits. It returns the number of
// elements and their encoding.
func openMsgpackArray(b []byte, limits DecodeLimits) (count uint32, elements []byte, err error) {
	values := valueCounter{limit: limits.MaxValues}
	rest, err := values.skipMsgpack(b, 0)
	if err != nil {
		return 0, nil, err
	}

	count, elements, err = msgp.ReadArrayHeaderBytes(b)
	switch {
	case len(rest) > 0:
		err = malformed("it has %d trailing bytes", len(rest))
	case err != nil:
		err = malformed("it must be an array of messages")
	case int(count) > limits.MaxMessages:
		err = tooLarge("it has %d messages; the limit is %d", count, limits.MaxMessages)
	}
	return count, elements, err
}
