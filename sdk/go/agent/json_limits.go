package agent

import (
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"unicode"

	"github.com/orrery-io/orrery/api/job"
)

// Package encoding/json has no limit on size or depth. A long linked list overflows the stack, and a
// small value with shared references can expand until memory runs out. Go cannot recover from
// either, so the agent measures a value before it encodes the value.

var (
	errJSONTooLarge = errors.New("the value is too large")
	errJSONTooDeep  = fmt.Errorf("the value contains itself or is nested more than %d levels deep", job.MaxJSONDepth)
)

// checkJSONLimits returns errJSONTooLarge if the encoding of v is certain to exceed maxBytes, and
// errJSONTooDeep if v is nested too deeply. It reads only the parts of v that encoding/json reads.
//
// It underestimates numbers, escapes and the output of marshalers, so the caller must still check
// the encoded text.
func checkJSONLimits(v any, maxBytes int) error {
	b := jsonBudget(maxBytes)
	return b.value(reflect.ValueOf(v), 0)
}

// jsonBudget is the number of bytes that remain for an encoding.
type jsonBudget int

func (b *jsonBudget) spend(n int) error {
	if n > int(*b) {
		return errJSONTooLarge
	}
	*b -= jsonBudget(n)
	return nil
}

// value spends the size of v, which is inside depth objects and arrays.
func (b *jsonBudget) value(v reflect.Value, depth int) error {
	for hops := 0; v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface; hops++ {
		if hops > maxValueDepth {
			return errJSONTooDeep
		}
		v = v.Elem()
	}
	kind := v.Kind()
	switch kind { //nolint:exhaustive // other kinds have a small size
	case reflect.String, reflect.Struct, reflect.Array:
	case reflect.Map, reflect.Slice:
		if v.IsNil() {
			return b.spend(1)
		}
	default:
		return b.spend(1)
	}
	if v.Type() == reflect.TypeFor[string]() { // the most common type needs no lookup
		return b.spend(v.Len() + len(`""`))
	}
	t := jsonTypeOf(v.Type())
	switch {
	case t.isRaw:
		return b.spend(compactLen(v.Bytes()))
	case t.hasMarshaler, t.pointerHasMarshaler && v.CanAddr():
		return b.spend(1)
	case kind == reflect.String, kind == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		return b.spend(v.Len())
	case depth >= job.MaxJSONDepth:
		return errJSONTooDeep
	}
	// Spend the opening bracket here, and a comma or the closing bracket with each element.
	if err := b.spend(1); err != nil {
		return err
	}
	return b.elements(v, t.fields, depth+1)
}

// elements spends the size of the contents of a struct, map, slice or array.
func (b *jsonBudget) elements(v reflect.Value, fields []jsonField, depth int) (err error) {
	const memberBytes = len(`"":,`)
	element := func(overhead int, v reflect.Value) error {
		if err := b.spend(overhead); err != nil {
			return err
		}
		return b.value(v, depth)
	}
	switch {
	case v.Kind() == reflect.Struct:
		for i := 0; err == nil && i < len(fields); i++ {
			f := &fields[i]
			if field, nilErr := v.FieldByIndexErr(f.index); nilErr == nil && !f.omits(field) {
				err = element(len(f.name)+memberBytes, field)
			}
		}
	case v.Type() == reflect.TypeFor[map[string]any](): // reflection would allocate for each entry
		m, _ := reflect.TypeAssert[map[string]any](v)
		for key, value := range m {
			if err = element(len(key)+memberBytes, reflect.ValueOf(value)); err != nil {
				break
			}
		}
	case v.Kind() == reflect.Map:
		for entry := v.MapRange(); err == nil && entry.Next(); {
			overhead := memberBytes
			if v.Type().Key().Kind() == reflect.String {
				overhead += entry.Key().Len()
			}
			err = element(overhead, entry.Value())
		}
	default:
		for i := 0; err == nil && i < v.Len(); i++ {
			err = element(len(","), v.Index(i))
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

// jsonType describes how encoding/json encodes a type.
type jsonType struct {
	isRaw, hasMarshaler, pointerHasMarshaler bool
	fields                                   []jsonField
}

// jsonTypes maps a reflect.Type to its *jsonType.
var jsonTypes sync.Map

func jsonTypeOf(t reflect.Type) *jsonType {
	if cached, ok := jsonTypes.Load(t); ok {
		return cached.(*jsonType)
	}
	isMarshaler := func(t reflect.Type) bool {
		return t.Implements(reflect.TypeFor[json.Marshaler]()) || t.Implements(reflect.TypeFor[encoding.TextMarshaler]())
	}
	info := &jsonType{
		isRaw:        t == reflect.TypeFor[json.RawMessage]() || t == reflect.TypeFor[job.JSON](),
		hasMarshaler: isMarshaler(t), pointerHasMarshaler: isMarshaler(reflect.PointerTo(t)),
	}
	if t.Kind() == reflect.Struct {
		all := appendJSONFields(nil, []reflect.Type{t}, nil)
		for i, f := range all {
			if !slices.ContainsFunc(all[:i], f.isHiddenBy) && !slices.ContainsFunc(all[i+1:], f.isHiddenBy) {
				info.fields = append(info.fields, f)
			}
		}
	}
	jsonTypes.Store(t, info)
	return info
}

// jsonField is a field of a struct or of a struct that it embeds.
type jsonField struct {
	name                        string
	index                       []int
	tagged, omitEmpty, omitZero bool
}

// appendJSONFields appends the fields of the last struct in path, which is embedded at index. The
// rules are those of [json.Marshal].
func appendJSONFields(fields []jsonField, path []reflect.Type, index []int) []jsonField {
	for f := range path[len(path)-1].Fields() {
		t, tag := f.Type, f.Tag.Get("json")
		if t.Kind() == reflect.Pointer {
			t = t.Elem()
		}
		embedsStruct := f.Anonymous && t.Kind() == reflect.Struct
		if tag == "-" || !f.IsExported() && !embedsStruct {
			continue
		}
		parts := strings.Split(tag, ",")
		field := jsonField{
			name: f.Name, index: slices.Concat(index, f.Index),
			omitEmpty: slices.Contains(parts[1:], "omitempty"), omitZero: slices.Contains(parts[1:], "omitzero"),
		}
		if parts[0] != "" && !strings.ContainsFunc(parts[0], isInvalidInJSONTag) {
			field.name, field.tagged = parts[0], true
		}
		if field.tagged || !embedsStruct {
			fields = append(fields, field)
		} else if !slices.Contains(path, t) {
			fields = appendJSONFields(fields, append(path, t), field.index)
		}
	}
	return fields
}

func isInvalidInJSONTag(r rune) bool {
	return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("!#$%&()*+-./:;<=>?@[]^_{|}~ ", r)
}

// isHiddenBy reports whether encoding/json omits f because another field has the same name.
func (f *jsonField) isHiddenBy(other jsonField) bool {
	return f.name == other.name &&
		(len(other.index) < len(f.index) || len(other.index) == len(f.index) && (other.tagged || !f.tagged))
}

// omits reports whether the field's options may omit the value v.
func (f *jsonField) omits(v reflect.Value) bool {
	if f.omitEmpty {
		switch v.Kind() { //nolint:exhaustive // other kinds are empty if they are zero
		case reflect.Struct:
		case reflect.Array, reflect.Map, reflect.Slice:
			if v.Len() == 0 {
				return true
			}
		default:
			if v.IsZero() {
				return true
			}
		}
	}
	return f.omitZero && (v.IsZero() || reportsZero(v))
}

// reportsZero calls the IsZero method of v, if its type has one.
func reportsZero(v reflect.Value) bool {
	type zeroer interface{ IsZero() bool }
	switch t := reflect.TypeFor[zeroer](); {
	case v.Type().Implements(t):
		if v.Kind() == reflect.Interface && v.Elem().Kind() == reflect.Pointer && v.Elem().IsNil() {
			return true
		}
	case reflect.PointerTo(v.Type()).Implements(t):
		pointer := reflect.New(v.Type())
		pointer.Elem().Set(v)
		v = pointer
	default:
		return false
	}
	return v.Interface().(zeroer).IsZero()
}
