package jsonobject

import (
	"bytes"
	"cmp"
	"encoding"
	"fmt"
	"strconv"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/go-json-experiment/json/v1"
)

// Object is an object that is not closed yet. Names of members must need no escapes. It is for
// one goroutine.
type Object struct {
	text  []byte
	begun bool  // it has a member
	err   error // the first one
}

// Open begins an object at the end of b.
func Open(b []byte) Object { return Object{text: append(b, '{')} }

// Close returns what was given to Open with the object behind it. The error names the first
// member that could not be encoded; the text is of no use then.
func (o *Object) Close() ([]byte, error) { return append(o.text, '}'), o.err }

// name returns the text up to the value of a new member.
func (o *Object) name(name string) []byte {
	b := o.text
	if o.begun {
		b = append(b, ',')
	}
	o.begun = true
	return append(append(append(b, '"'), name...), `":`...)
}

// added takes the text with a new member.
func (o *Object) added(name string, text []byte, err error) {
	if o.text = text; err != nil {
		o.err = cmp.Or(o.err, fmt.Errorf("%s: %w", name, err))
	}
}

// String adds a string. Invalid UTF-8 is replaced, as encoding/json does.
func (o *Object) String(name, value string) { o.text, _ = jsontext.AppendQuote(o.name(name), value) }

// OptionalString adds a string unless it is empty.
func (o *Object) OptionalString(name, value string) {
	if value != "" {
		o.String(name, value)
	}
}

// Raw adds what is JSON already, without its white space, unless it is empty.
func (o *Object) Raw(name string, value []byte) {
	if len(value) > 0 {
		text, err := jsontext.AppendFormat(o.name(name), value,
			jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true), jsontext.PreserveRawStrings(true))
		o.added(name, text, err)
	}
}

type integer interface{ ~int | ~int64 | ~uint64 }

// Int adds a number.
func Int[T integer](o *Object, name string, value T) {
	if value < 0 {
		o.text = strconv.AppendInt(o.name(name), int64(value), 10)
		return
	}
	o.text = strconv.AppendUint(o.name(name), uint64(value), 10)
}

// OptionalInt adds a number unless it is zero.
func OptionalInt[T integer](o *Object, name string, value T) {
	if value != 0 {
		Int(o, name, value)
	}
}

// Text adds the text of a value, which must need no escapes, if it is set.
func Text[T encoding.TextAppender](o *Object, name string, value T, set bool) {
	if set {
		text, err := value.AppendText(append(o.name(name), '"'))
		o.added(name, append(text, '"'), err)
	}
}

// With adds what write appends of a value, unless that is nil.
func With[T any](o *Object, name string, value *T, write func([]byte, *T) ([]byte, error)) {
	if value != nil {
		text, err := write(o.name(name), value)
		o.added(name, text, err)
	}
}

// List adds an array of what write appends of each value.
func List[T any](o *Object, name string, values []T, write func([]byte, *T) ([]byte, error)) {
	text := append(o.name(name), '[')
	var err error
	for i := 0; i < len(values) && err == nil; i++ {
		if i > 0 {
			text = append(text, ',')
		}
		text, err = write(text, &values[i])
	}
	o.added(name, append(text, ']'), err)
}

// Optional adds any value, by reflection, unless it is zero.
func Optional[T comparable](o *Object, name string, value T) {
	var zero T
	if value != zero {
		o.any(name, value)
	}
}

// Any adds any value, by reflection, if it is set.
func Any[T any](o *Object, name string, value T, set bool) {
	if set {
		o.any(name, value)
	}
}

func (o *Object) any(name string, value any) {
	text, err := Append(o.name(name), value)
	o.added(name, text, err)
}

// Append appends what json.Marshal returns, but without turning <, > and & into escapes, which
// would make payloads longer than users wrote them.
func Append(b []byte, value any) ([]byte, error) {
	to := bytes.NewBuffer(b)
	enc := json.NewEncoder(to)
	enc.SetEscapeHTML(false)
	err := enc.Encode(value)
	return bytes.TrimSuffix(to.Bytes(), []byte("\n")), err
}
