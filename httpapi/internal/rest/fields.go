package rest

import (
	"bytes"
	"encoding"

	"github.com/orrery-io/orrery/api/job"
)

// Field describes how to decode one field of a JSON object into a Go variable. If the JSON field is
// absent or null, the variable is unchanged.
type Field struct {
	name   string
	decode func(d *Decoder, p FieldPath, raw []byte)
}

// Fields lists all the fields that a JSON object may have. The list may have at most 64 entries.
type Fields []Field

// Names returns the names of the fields, in order.
func (fields Fields) Names() []string {
	names := make([]string, len(fields))
	for i, f := range fields {
		names[i] = f.name
	}
	return names
}

// Object decodes a JSON object into fields. It records an error for unknown and duplicate fields.
func (d *Decoder) Object(p FieldPath, raw []byte, fields Fields) {
	parent := p.String()
	d.ForEachFieldIndex(p, raw, fields.Names(), func(n int, value []byte) { fields[n].decode(d, FieldAt(parent, fields[n].name), value) })
}

// Func returns a field that is decoded by calling decode. The decode function must not retain its
// raw argument.
func Func(name string, decode func(d *Decoder, p FieldPath, raw []byte)) Field {
	return Field{name, decode}
}

// Value returns a field that is decoded by calling decode and storing the result in *to.
func Value[T any](name string, to *T, decode func(d *Decoder, p FieldPath, raw []byte) T) Field {
	return Func(name, func(d *Decoder, p FieldPath, raw []byte) { *to = decode(d, p, raw) })
}

// String returns a string field.
func String(name string, to *string) Field { return Value(name, to, (*Decoder).String) }

// Bool returns a boolean field.
func Bool(name string, to *bool) Field { return Value(name, to, (*Decoder).Boolean) }

// Time returns a field for an RFC 3339 timestamp.
func Time(name string, to *job.Time) Field { return Value(name, to, (*Decoder).Timestamp) }

// Int returns a field for an integer between minimum and maximum, inclusive.
func Int[T ~int | ~int64 | ~uint64](name string, to *T, minimum, maximum int64) Field {
	return Func(name, func(d *Decoder, p FieldPath, raw []byte) { *to = T(d.Integer(p, raw, minimum, maximum)) })
}

// Duration returns a field for a duration longer than zero.
func Duration(name string, to *job.Duration) Field {
	return Func(name, func(d *Decoder, p FieldPath, raw []byte) { *to = d.Duration(p, raw, false) })
}

// Strings returns a field for an array of at most maxItems strings.
func Strings(name string, to *[]string, maxItems int) Field {
	return Func(name, func(d *Decoder, p FieldPath, raw []byte) { *to = d.Strings(p, raw, maxItems) })
}

// Array returns a field for an array of at most maxItems elements, and calls each for every
// element. The noun argument is the plural word that error messages use for the elements.
func Array(name, noun string, maxItems int, each func(d *Decoder, p FieldPath, raw []byte)) Field {
	return Func(name, func(d *Decoder, p FieldPath, raw []byte) {
		d.ForEachElement(p, raw, noun, maxItems, func(p FieldPath, raw []byte) { each(d, p, raw) })
	})
}

// Text returns a string field that is parsed by the destination's UnmarshalText method. Use it for
// enum values, for example.
func Text(name string, to encoding.TextUnmarshaler) Field {
	return Func(name, func(d *Decoder, p FieldPath, raw []byte) { d.DecodeTextValue(p, raw, to) })
}

// JSON returns a field for any JSON value, which is copied unchanged.
func JSON(name string, to *job.JSON) Field {
	return Func(name, func(_ *Decoder, _ FieldPath, raw []byte) { *to = bytes.Clone(raw) })
}

// Reason returns the field "reason", a string of at most MaxReasonBytes.
func Reason(to *string) Field {
	return Func("reason", func(d *Decoder, p FieldPath, raw []byte) {
		if *to = d.String(p, raw); len(*to) > MaxReasonBytes {
			d.AddErrorf("out_of_range", p, "is %d bytes long; the limit is %d", len(*to), MaxReasonBytes)
		}
	})
}

// ReadOnly returns fields with the given names that clients may not set, because they appear only
// in responses. A request that sets one of them gets a validation error.
func ReadOnly(names ...string) (fields Fields) {
	for _, name := range names {
		fields = append(fields, Func(name, func(d *Decoder, p FieldPath, _ []byte) {
			d.AddErrorf("read_only_field", p, "is read-only; omit it%s", readOnlyFieldHint(name))
		}))
	}
	return fields
}
