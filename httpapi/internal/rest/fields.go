package rest

import (
	"bytes"
	"encoding"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/sliceutil"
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
	return sliceutil.Map(fields, func(f Field) string { return f.name })
}

// Object decodes a JSON object into fields. It records an error for unknown and duplicate fields.
func (d *Decoder) Object(p FieldPath, raw []byte, fields Fields) {
	parent := p.String()
	d.ForEachFieldIndex(p, raw, fields.Names(), func(i int, value []byte) {
		fields[i].decode(d, FieldAt(parent, fields[i].name), value)
	})
}

// FuncField returns a field that is decoded by calling decode. The decode function must not retain its
// raw argument.
func FuncField(name string, decode func(d *Decoder, p FieldPath, raw []byte)) Field {
	return Field{name, decode}
}

// ValueField returns a field that is decoded by calling decode and storing the result in *to.
func ValueField[T any](name string, to *T, decode func(d *Decoder, p FieldPath, raw []byte) T) Field {
	return FuncField(name, func(d *Decoder, p FieldPath, raw []byte) { *to = decode(d, p, raw) })
}

// StringField returns a string field.
func StringField(name string, to *string) Field { return ValueField(name, to, (*Decoder).String) }

// BoolField returns a boolean field.
func BoolField(name string, to *bool) Field { return ValueField(name, to, (*Decoder).Boolean) }

// TimeField returns a field for an RFC 3339 timestamp.
func TimeField(name string, to *job.Time) Field { return ValueField(name, to, (*Decoder).Timestamp) }

// IntField returns a field for an integer between minimum and maximum, inclusive.
func IntField[T ~int | ~int64 | ~uint64](name string, to *T, minimum, maximum int64) Field {
	return FuncField(name, func(d *Decoder, p FieldPath, raw []byte) { *to = T(d.Integer(p, raw, minimum, maximum)) })
}

// DurationField returns a field for a duration longer than zero.
func DurationField(name string, to *job.Duration) Field {
	return FuncField(name, func(d *Decoder, p FieldPath, raw []byte) { *to = d.Duration(p, raw, false) })
}

// StringsField returns a field for an array of at most maxItems strings.
func StringsField(name string, to *[]string, maxItems int) Field {
	return FuncField(name, func(d *Decoder, p FieldPath, raw []byte) { *to = d.Strings(p, raw, maxItems) })
}

// ArrayField returns a field for an array of at most maxItems elements, and calls each for every
// element. The noun argument is the plural word that error messages use for the elements.
func ArrayField(name, noun string, maxItems int, each func(d *Decoder, p FieldPath, raw []byte)) Field {
	return FuncField(name, func(d *Decoder, p FieldPath, raw []byte) {
		d.ForEachElement(p, raw, noun, maxItems, func(p FieldPath, raw []byte) { each(d, p, raw) })
	})
}

// TextField returns a string field that is parsed by the destination's UnmarshalText method. Use it for
// enum values, for example.
func TextField(name string, to encoding.TextUnmarshaler) Field {
	return FuncField(name, func(d *Decoder, p FieldPath, raw []byte) { d.DecodeTextValue(p, raw, to) })
}

// RawJSONField returns a field for any JSON value, which is copied unchanged.
func RawJSONField(name string, to *job.JSON) Field {
	return FuncField(name, func(_ *Decoder, _ FieldPath, raw []byte) { *to = bytes.Clone(raw) })
}

// ReasonField returns the field "reason", a string of at most MaxReasonBytes.
func ReasonField(to *string) Field {
	return FuncField("reason", func(d *Decoder, p FieldPath, raw []byte) {
		*to = d.String(p, raw)
		if len(*to) > MaxReasonBytes {
			d.AddErrorf("out_of_range", p, "is %d bytes long; the limit is %d", len(*to), MaxReasonBytes)
		}
	})
}

// ReadOnlyFields returns fields with the given names that clients may not set, because they appear only
// in responses. A request that sets one of them gets a validation error.
func ReadOnlyFields(names ...string) (fields Fields) {
	for _, name := range names {
		fields = append(fields, FuncField(name, func(d *Decoder, p FieldPath, _ []byte) {
			d.AddErrorf("read_only_field", p, "is read-only; omit it%s", readOnlyFieldHint(name))
		}))
	}
	return fields
}

// NameField returns a field for a string that job.ValidateName accepts.
func NameField(name string, to *string) Field { return ValueField(name, to, (*Decoder).Name) }

// DescriptionField returns the field "description".
func DescriptionField(to *string) Field {
	return FuncField("description", func(d *Decoder, p FieldPath, value []byte) {
		*to = d.String(p, value)
		if len(*to) > job.MaxDescriptionBytes {
			d.AddErrorf("invalid_value", p, "is %d bytes long; the limit is %d", len(*to), job.MaxDescriptionBytes)
		}
	})
}
