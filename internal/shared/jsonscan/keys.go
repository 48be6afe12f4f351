package jsonscan

import (
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
)

// RejectAmbiguousKeys returns an error if encoding/json and a JSON Schema validator would interpret
// the keys in data differently. t is the type that data will be decoded into.
//
// Unlike the validator, encoding/json ignores the case of keys and merges duplicates. Given
// {"argv":["false"],"ARGV":["echo"]}, the validator would check "false", but the decoder would
// return "echo".
//
// These cases are errors:
//   - An object has a duplicate key.
//   - Two keys select the same struct field.
//   - A key differs only in case from the name in a json tag. If a field has no tag, its key may be
//     written in any case.
//
// Other errors are left to the decoder. The error's text has no subject, so the caller must add
// one, as in "the payload " + err.Error().
func RejectAmbiguousKeys(data []byte, t reflect.Type) error {
	dec := jsontext.NewDecoder(bytes.NewBuffer(data), jsontext.AllowInvalidUTF8(true))
	err := checkValueKeys(dec, t)

	syntax, ok := errors.AsType[*jsontext.SyntacticError](err)
	switch {
	case ok && errors.Is(err, jsontext.ErrDuplicateName):
		return fmt.Errorf("has the key %.64q twice; remove one of them", syntax.JSONPointer.LastToken())
	case errors.Is(err, errAmbiguousKey):
		return err
	}
	return nil
}

var errAmbiguousKey = errors.New("has an ambiguous key")

// checkValueKeys reads one JSON value from dec and checks its keys against t, the type that the
// value will be decoded into. If t is nil, the value is skipped, but dec still rejects duplicate keys in it.
func checkValueKeys(dec *jsontext.Decoder, t reflect.Type) error {
	for t != nil && t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t == nil || reflect.PointerTo(t).Implements(reflect.TypeFor[json.Unmarshaler]()) {
		return dec.SkipValue()
	}

	next := dec.PeekKind()
	isObject := next == '{' && (t.Kind() == reflect.Struct || t.Kind() == reflect.Map)
	isArray := next == '[' && (t.Kind() == reflect.Slice || t.Kind() == reflect.Array)
	if !isObject && !isArray {
		return dec.SkipValue()
	}

	if _, err := dec.ReadToken(); err != nil {
		return err
	}
	var seen []*StructField
	for kind := dec.PeekKind(); kind != '}' && kind != ']'; kind = dec.PeekKind() {
		element, err := readKeyAndValueType(dec, t, &seen)
		if err != nil {
			return err
		}
		if err := checkValueKeys(dec, element); err != nil {
			return err
		}
	}
	_, err := dec.ReadToken()
	return err
}

// readKeyAndValueType returns the Go type into which the next JSON value will be decoded. t is the
// type of the enclosing slice, array, map or struct. For a map or struct, the function first reads
// the value's key from dec. It returns nil if the key matches no struct field.
//
// *seen lists the struct fields that earlier keys have set. Setting a field twice is an error.
func readKeyAndValueType(dec *jsontext.Decoder, t reflect.Type, seen *[]*StructField) (reflect.Type, error) {
	if t.Kind() == reflect.Slice || t.Kind() == reflect.Array {
		return t.Elem(), nil
	}
	token, err := dec.ReadToken()
	if err != nil {
		return nil, err
	}
	if t.Kind() == reflect.Map {
		return t.Elem(), nil
	}

	key, fields := token.String(), StructFields(t)
	// Like encoding/json, prefer an exact match to one that ignores case.
	i := slices.IndexFunc(fields, func(f *StructField) bool { return f.jsonName == key })
	if i < 0 {
		i = slices.IndexFunc(fields, func(f *StructField) bool { return strings.EqualFold(f.jsonName, key) })
	}
	if i < 0 {
		return nil, nil
	}

	field := fields[i]
	switch {
	case field.hasJSONTag && field.jsonName != key:
		return nil, fmt.Errorf("%w: %q differs from the field %q only in case; write %[3]q", errAmbiguousKey, key, field.jsonName)
	case slices.Contains(*seen, field):
		return nil, fmt.Errorf("%w: %q sets the field %q a second time; remove it", errAmbiguousKey, key, field.jsonName)
	}
	*seen = append(*seen, field)
	return field.typ, nil
}

// StructField is a struct field as encoding/json sees it.
type StructField struct {
	// Index is the argument for [reflect.Value.FieldByIndex].
	Index []int
	// Omittable is set if the field has the option omitempty or omitzero.
	Omittable bool

	jsonName   string
	hasJSONTag bool
	typ        reflect.Type
}

// fieldCache maps a struct type to its []*StructField.
var fieldCache sync.Map

// StructFields returns the fields of a struct type in order of precedence, including the fields of
// embedded structs. Less deeply embedded fields come first. At the same depth, tagged fields come
// before untagged fields.
func StructFields(t reflect.Type) []*StructField {
	if cached, ok := fieldCache.Load(t); ok {
		fields, _ := cached.([]*StructField)
		return fields
	}

	var fields []*StructField
	visited := map[reflect.Type]bool{t: true}
	// Search breadth first. Each level holds the structs that the previous level embeds.
	for level := []*StructField{{typ: t}}; len(level) > 0; {
		var embedded, untagged []*StructField
		for _, parent := range level {
			for f := range parent.typ.Fields() {
				field := newStructField(parent, f)
				embedsStruct := f.Anonymous && field.typ.Kind() == reflect.Struct
				switch {
				case f.Tag.Get("json") == "-", !f.IsExported() && !embedsStruct: // encoding/json ignores the field
				case field.hasJSONTag:
					fields = append(fields, field)
				case !embedsStruct:
					untagged = append(untagged, field)
				case !visited[field.typ]:
					visited[field.typ] = true
					embedded = append(embedded, field)
				}
			}
		}
		fields = append(fields, untagged...)
		level = embedded
	}

	fieldCache.Store(t, fields)
	return fields
}

func newStructField(parent *StructField, f reflect.StructField) *StructField {
	name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
	field := &StructField{
		Index:      slices.Concat(parent.Index, f.Index),
		Omittable:  strings.Contains(options, "omit"),
		jsonName:   cmp.Or(name, f.Name),
		hasJSONTag: name != "",
		typ:        f.Type,
	}
	if f.Type.Kind() == reflect.Pointer {
		field.typ = f.Type.Elem()
	}
	return field
}

// TagName returns the name in a field's json tag, without the options. It is empty if the tag has no name.
func TagName(f reflect.StructField) string {
	name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
	return name
}
