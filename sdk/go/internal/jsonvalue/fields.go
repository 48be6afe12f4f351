package jsonvalue

import (
	"encoding"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"sync"
	"unicode"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// jsonType describes how encoding/json encodes a type.
type jsonType struct {
	isRaw, hasMarshaler, pointerHasMarshaler bool
	fields                                   []jsonField
	// isOpaque is set for a struct that is encoded as {} although no tag asks for that.
	isOpaque bool
}

// jsonTypes maps a reflect.Type to its *jsonType.
var jsonTypes sync.Map

func jsonTypeOf(t reflect.Type) *jsonType {
	if cached, ok := jsonTypes.Load(t); ok {
		return cached.(*jsonType)
	}
	// The marshalers of the API's request types encode every field, including users' values.
	isRequest := t.PkgPath() == reflect.TypeFor[api.Submission]().PkgPath()
	isMarshaler := func(t reflect.Type) bool {
		return t.Implements(reflect.TypeFor[json.Marshaler]()) || t.Implements(reflect.TypeFor[encoding.TextMarshaler]())
	}
	info := &jsonType{
		isRaw:        t == reflect.TypeFor[json.RawMessage]() || t == reflect.TypeFor[job.JSON](),
		hasMarshaler: !isRequest && isMarshaler(t), pointerHasMarshaler: !isRequest && isMarshaler(reflect.PointerTo(t)),
	}
	if t.Kind() == reflect.Struct {
		all := appendJSONFields(nil, []reflect.Type{t}, nil)
		for i, f := range all {
			if !slices.ContainsFunc(all[:i], f.isHiddenBy) && !slices.ContainsFunc(all[i+1:], f.isHiddenBy) {
				info.fields = append(info.fields, f)
			}
		}
		isSkipped := func(f reflect.StructField) bool { return f.Tag.Get("json") == "-" }
		info.isOpaque = len(info.fields) == 0 && !slices.ContainsFunc(reflect.VisibleFields(t), isSkipped)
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
	losesTie := len(other.index) == len(f.index) && (other.tagged || !f.tagged)
	return f.name == other.name && (len(other.index) < len(f.index) || losesTie)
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
