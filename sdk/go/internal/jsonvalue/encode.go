package jsonvalue

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"unicode/utf8"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// cycleDepth is the depth at which a value is assumed to contain itself.
const cycleDepth = 1000

// ErrTooLarge is returned by [EncodeWithin].
var ErrTooLarge = errors.New("the value is too large")

// Encode is like [json.Marshal], but returns an error if v contains invalid UTF-8, a nonzero struct
// without exported fields, or a value whose marshaler would be ignored.
func Encode(v any) ([]byte, error) {
	if err := check(v); err != nil {
		return nil, err
	}
	return marshal(v)
}

// EncodeSubmission is like [Encode], but avoids a second scan of the marshaler's output.
func EncodeSubmission(s *api.Submission) ([]byte, error) {
	if err := check(s); err != nil {
		return nil, err
	}
	return s.MarshalJSON()
}

// EncodeWithin is like [Encode], but first rejects a value that is nested too deeply or certain to
// exceed maxBytes. In encoding/json, a long linked list overflows the stack, and shared references
// can expand until memory runs out. Go cannot recover from either.
//
// It underestimates numbers, escapes and the output of marshalers, so the caller must still check
// the encoded text.
func EncodeWithin(v any, maxBytes int) ([]byte, error) {
	c := checker{maxBytes: maxBytes, maxDepth: job.MaxJSONDepth}
	if err := c.value(reflect.ValueOf(v), 0); err != nil {
		return nil, err
	}
	return marshal(v)
}

// check leaves the limits on size and depth to the node.
func check(v any) error {
	c := checker{maxBytes: math.MaxInt, maxDepth: cycleDepth}
	return c.value(reflect.ValueOf(v), 0)
}

func marshal(v any) ([]byte, error) {
	var buf bytes.Buffer
	enc := json.NewEncoder(&buf)
	enc.SetEscapeHTML(false) // escaping would increase the size
	err := enc.Encode(v)
	return bytes.TrimSuffix(buf.Bytes(), []byte("\n")), err
}

// checker validates and measures the parts of a value that encoding/json reads.
type checker struct{ size, maxBytes, maxDepth int }

func (c *checker) spend(n int) error {
	if c.size += n; c.size > c.maxBytes {
		return ErrTooLarge
	}
	return nil
}

func (c *checker) tooDeep() error {
	return fmt.Errorf("the value contains itself or is nested more than %d levels deep", c.maxDepth)
}

func (c *checker) text(s string) error {
	if err := c.spend(len(s)); err != nil || utf8.ValidString(s) {
		return err
	}
	return fmt.Errorf("the string %.40q is not valid UTF-8; use []byte for binary data", s)
}

// value checks v, which is inside depth objects and arrays.
func (c *checker) value(v reflect.Value, depth int) error {
	for hops := 0; v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface; hops++ {
		if hops > cycleDepth {
			return c.tooDeep()
		}
		v = v.Elem()
	}
	switch v.Kind() { //nolint:exhaustive // other kinds have a small size
	case reflect.String, reflect.Struct, reflect.Array:
		return c.composite(v, depth)
	case reflect.Map, reflect.Slice:
		if !v.IsNil() {
			return c.composite(v, depth)
		}
	}
	return c.spend(1)
}

func (c *checker) composite(v reflect.Value, depth int) error {
	if v.Type() == reflect.TypeFor[string]() { // the most common type needs no lookup
		c.size += len(`""`)
		return c.text(v.String())
	}
	t := jsonTypeOf(v.Type())
	switch {
	case t.isRaw && c.maxBytes < math.MaxInt:
		return c.spend(compactLen(v.Bytes()))
	case t.hasMarshaler, t.pointerHasMarshaler && v.CanAddr():
		return c.spend(1)
	case t.pointerHasMarshaler:
		return fmt.Errorf("the marshaler of %s has a pointer receiver and would be ignored; use a pointer", v.Type())
	case t.isOpaque && !v.IsZero():
		return fmt.Errorf("%s would be encoded as {}; export its fields or convert it to another type", v.Type())
	case v.Kind() == reflect.String:
		return c.text(v.String())
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		return c.spend(v.Len())
	case depth >= c.maxDepth:
		return c.tooDeep()
	}
	c.size++ // the opening bracket
	return c.elements(v, t.fields, depth+1)
}

// elements checks the contents of a struct, map, slice or array.
func (c *checker) elements(v reflect.Value, fields []jsonField, depth int) (err error) {
	element := func(key string, v reflect.Value) error {
		c.size++ // a comma or the closing bracket
		if err := c.text(key); err != nil {
			return err
		}
		return c.value(v, depth)
	}
	switch {
	case v.Kind() == reflect.Struct:
		for i := 0; err == nil && i < len(fields); i++ {
			f := &fields[i]
			if field, nilErr := v.FieldByIndexErr(f.index); nilErr == nil && !f.omits(field) {
				err = element(f.name, field)
			}
		}
	case v.Type() == reflect.TypeFor[map[string]any](): // reflection would allocate for each entry
		m, _ := reflect.TypeAssert[map[string]any](v)
		for key, value := range m {
			if err = element(key, reflect.ValueOf(value)); err != nil {
				break
			}
		}
	case v.Kind() == reflect.Map:
		for entry := v.MapRange(); err == nil && entry.Next(); {
			key := ""
			if v.Type().Key().Kind() == reflect.String {
				key = entry.Key().String()
			}
			err = element(key, entry.Value())
		}
	default:
		for i := 0; err == nil && i < v.Len(); i++ {
			err = element("", v.Index(i))
		}
	}
	return err
}

// compactLen returns the length of a JSON text without the white space between its tokens.
func compactLen(text []byte) (n int) {
	inString := false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			inString = !inString
		case c <= ' ' && !inString:
			continue
		}
		n++
	}
	return n
}
