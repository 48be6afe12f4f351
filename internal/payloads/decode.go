package payloads

import (
	"bytes"
	"cmp"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// Decode decodes a payload into the struct that v points to. It rejects unknown and duplicate keys, and
// treats an empty payload as an empty object. If the struct is a payload type of this package, Decode
// also validates the values. It returns the first error, with a JSON pointer relative to the payload.
func Decode(payload []byte, v any) *job.FieldError { return new(decoder).decode(payload, v) }

// decoder walks objects and arrays to track the location of each value, and leaves all other values to
// encoding/json.
type decoder struct {
	// computed holds the JSON pointers of the values that contain an expression, which are left zero.
	// It is nil if the payload cannot contain expressions.
	computed map[string]bool
	err      *job.FieldError
}

func (d *decoder) decode(payload []byte, v any) *job.FieldError {
	if len(payload) > 0 {
		if !json.Valid(payload) {
			return &job.FieldError{Detail: "is not a single valid JSON value"}
		}
		if err := jsonscan.RejectAmbiguousKeys(payload, nil); err != nil {
			return &job.FieldError{Detail: err.Error()}
		}
		d.decodeValue("", jsonscan.Trim(payload), reflect.ValueOf(v).Elem())
	}

	if validator, ok := v.(interface{ validate(*decoder) }); ok && d.err == nil {
		validator.validate(d)
	}
	return d.err
}

// reject records the first error. It ignores an error in a computed value.
func (d *decoder) reject(pointer, format string, args ...any) {
	if d.err == nil && !d.isComputed(pointer) {
		d.err = &job.FieldError{Pointer: pointer, Detail: fmt.Sprintf(format, args...)}
	}
}

// isComputed reports whether an expression computes the value at pointer, or a value that encloses it.
func (d *decoder) isComputed(pointer string) bool {
	for pointer != "" && !d.computed[pointer] {
		parentEnd := max(strings.LastIndexByte(pointer, '/'), 0)
		pointer = pointer[:parentEnd]
	}
	return d.computed[pointer]
}

// decodeValue decodes raw, the JSON value at pointer, into dst. It descends into objects and arrays. A value
// that contains an expression is only recorded as computed, because it is not known yet.
func (d *decoder) decodeValue(pointer string, raw []byte, dst reflect.Value) {
	if d.err != nil {
		return
	}

	target := dst.Addr().Interface()
	_, decodesJSON := target.(json.Unmarshaler)
	_, decodesText := target.(encoding.TextUnmarshaler)
	decodesItself := decodesJSON || decodesText
	isObject := raw[0] == '{' && !decodesItself
	isArray := raw[0] == '[' && !decodesItself

	switch {
	case isObject && dst.Kind() == reflect.Struct:
		d.decodeStruct(pointer, raw, dst)
	case isObject && dst.Kind() == reflect.Map:
		dst.Set(reflect.MakeMap(dst.Type()))
		for name, value := range jsonscan.Fields(raw) {
			item := reflect.New(dst.Type().Elem()).Elem()
			d.decodeValue(member(pointer, name), value, item)
			dst.SetMapIndex(reflect.ValueOf(name), item)
		}
	case isArray && dst.Kind() == reflect.Slice:
		for i, value := range jsonscan.Elements(raw) {
			dst.Grow(1)
			dst.SetLen(i + 1)
			d.decodeValue(element(pointer, i), value, dst.Index(i))
		}
	case d.computed != nil && bytes.Contains(raw, []byte("${{")):
		d.computed[pointer] = true
	default:
		d.decodeLeaf(pointer, raw, target)
	}
}

func (d *decoder) decodeStruct(pointer string, raw []byte, dst reflect.Value) {
	// An index into names is also used as a field index, so the fields with a json tag must come first in the struct.
	var names []string
	for field := range dst.Type().Fields() {
		if name := jsonscan.TagName(field); name != "" {
			names = append(names, name)
		}
	}

	for name, value := range jsonscan.Fields(raw) {
		if i := slices.Index(names, name); i >= 0 {
			d.decodeValue(member(pointer, name), value, dst.Field(i))
			continue
		}

		name = textutil.Excerpt(name)
		suggestion := textutil.ClosestMatch(strings.ToLower(name), names)
		if suggestion != "" {
			suggestion = fmt.Sprintf(" (did you mean %q?)", suggestion)
		}
		validFields := cmp.Or(strings.Join(names, ", "), "none")
		d.reject(member(pointer, name), "is an unknown field%s; valid fields: %s", suggestion, validFields)
		return
	}
}

func (d *decoder) decodeLeaf(pointer string, raw []byte, target any) {
	if in, ok := target.(*Input); ok {
		in.decodeShorthand(raw)
		return
	}

	if content, ok := target.(*Content); ok && content.decodePlainBase64(raw) {
		return
	}

	err := json.Unmarshal(raw, target)
	if typeErr, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		d.reject(pointer, "is a JSON %.64s; it must be %s", typeErr.Value, describeType(typeErr.Type))
	} else if err != nil {
		d.reject(pointer, "is not valid: %.300s", err)
	}
}

func describeType(t reflect.Type) string {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	switch reflect.New(t).Interface().(type) {
	case *job.Duration:
		return `a duration such as "30s"`
	case *URL, *[]byte:
		return "a string"
	}

	switch t.Kind() {
	case reflect.Struct, reflect.Map:
		return "an object"
	case reflect.Slice:
		return "an array"
	case reflect.String:
		return "a string"
	case reflect.Bool:
		return "true or false"
	case reflect.Float64:
		return "a number"
	default:
		return "an integer"
	}
}

var pointerEscaper = strings.NewReplacer("~", "~0", "/", "~1")

// member returns the JSON pointer of an object's member.
func member(object, name string) string { return object + "/" + pointerEscaper.Replace(name) }

// element returns the JSON pointer of an array's element.
func element(array string, i int) string { return array + "/" + strconv.Itoa(i) }
