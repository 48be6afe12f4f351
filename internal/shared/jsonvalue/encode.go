package jsonvalue

import (
	"bytes"
	"cmp"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"unicode/utf8"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
)

// cycleDepth is the depth at which a value is assumed to contain itself.
const cycleDepth = 1000

// Encode is like [json.Marshal], but returns an error if v contains invalid UTF-8, a nonzero struct
// without exported fields, or a value whose marshaler would be ignored.
func Encode(v any) ([]byte, error) {
	if err := check(reflect.ValueOf(v), 0); err != nil {
		return nil, err
	}

	var buf bytes.Buffer
	enc := json.NewEncoder(&buf)
	enc.SetEscapeHTML(false) // escaping would increase the size
	err := enc.Encode(v)
	return bytes.TrimSuffix(buf.Bytes(), []byte("\n")), err
}

// EncodeSubmission is like [Encode], but avoids a second scan of the marshaler's output.
func EncodeSubmission(s *api.Submission) ([]byte, error) {
	if err := check(reflect.ValueOf(s), 0); err != nil {
		return nil, err
	}
	return s.MarshalJSON()
}

// check rejects the parts of v that encoding/json would change silently.
func check(v reflect.Value, depth int) error {
	if depth > cycleDepth {
		return errors.New("the value contains itself or is nested too deeply")
	}

	switch v.Kind() { //nolint:exhaustive // other kinds are encoded exactly or rejected
	case reflect.Pointer, reflect.Interface:
		return check(v.Elem(), depth+1)
	case reflect.String, reflect.Struct, reflect.Array, reflect.Map, reflect.Slice:
		t := v.Type()
		if !hasMarshaler(reflect.PointerTo(t)) {
			return checkContents(v, depth+1)
		}
		if !v.CanAddr() && !hasMarshaler(t) {
			return fmt.Errorf("the marshaler of %s has a pointer receiver and would be ignored; use a pointer", t)
		}
	}
	return nil
}

// hasMarshaler reports whether t encodes itself. The API's request types do not count, because their
// marshalers encode every field, including users' values.
func hasMarshaler(t reflect.Type) bool {
	if t.NumMethod() == 0 {
		return false
	}
	isAPIType := t.Kind() == reflect.Pointer && t.Elem().PkgPath() == reflect.TypeFor[api.Submission]().PkgPath()
	if isAPIType {
		return false
	}

	switch reflect.Zero(t).Interface().(type) { // unlike t.Implements, a type switch is cached
	case json.Marshaler, encoding.TextMarshaler:
		return true
	}
	return false
}

func checkContents(v reflect.Value, depth int) error {
	switch {
	case v.Kind() == reflect.String:
		if !utf8.ValidString(v.String()) {
			return fmt.Errorf("the string %.40q is not valid UTF-8; use []byte for binary data", v.String())
		}
	case v.Kind() == reflect.Struct:
		return checkStruct(v, depth)
	case v.Kind() == reflect.Map:
		for entry := v.MapRange(); entry.Next(); {
			if err := cmp.Or(check(entry.Key(), depth), check(entry.Value(), depth)); err != nil {
				return err
			}
		}
	case v.Type().Elem().Kind() != reflect.Uint8: // an array or slice, except of bytes
		for i := range v.Len() {
			if err := check(v.Index(i), depth); err != nil {
				return err
			}
		}
	}
	return nil
}

func checkStruct(v reflect.Value, depth int) error {
	fields := jsonscan.StructFields(v.Type())
	isSkipped := func(f reflect.StructField) bool { return f.Tag.Get("json") == "-" }
	losesData := len(fields) == 0 && !v.IsZero() && !slices.ContainsFunc(reflect.VisibleFields(v.Type()), isSkipped)
	if losesData {
		return fmt.Errorf("%s would be encoded as {}; export its fields or convert it to another type", v.Type())
	}

	for _, f := range fields {
		field, err := v.FieldByIndexErr(f.Index)
		if err != nil || f.Omittable && field.IsZero() {
			continue // omitted, or inside an embedded nil pointer
		}
		if err := check(field, depth); err != nil {
			return err
		}
	}
	return nil
}
