package yamldoc

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// maxDecodeErrors is the maximum number of problems that Decode reports.
const maxDecodeErrors = 20

// Unmarshal decodes the first document in text into v, within the default limits. It leaves v
// unchanged if there is no document. See [Decode].
func Unmarshal(text []byte, v any) error {
	docs, err := Read(text, DefaultLimits())
	if err != nil || len(docs) == 0 {
		return err
	}
	return Decode(docs[0].Content[0], v)
}

// Decode decodes the node n, which must come from Read, into the value that v points to. It rejects
// unknown fields. The result depends on the type of the destination:
//   - A string is set to the scalar's text, exactly as written.
//   - An interface is set to a JSON value whose numbers have the type [json.Number].
//
// A YAML null leaves the destination unchanged.
func Decode(n *yaml.Node, v any) error {
	var d decoder
	d.decode(n, reflect.ValueOf(v).Elem())
	if len(d.problems) > 0 {
		return errors.New(strings.Join(d.problems, "; "))
	}
	return nil
}

// decoder replaces the YAML library's decoder for collections and interfaces. That decoder rounds
// numbers, and cannot check for unknown fields when its input is a node.
type decoder struct{ problems []string }

func (d *decoder) report(err error) {
	if err != nil && len(d.problems) < maxDecodeErrors {
		d.problems = append(d.problems, describeDecodeError(err).Error())
	}
}

func (d *decoder) decode(n *yaml.Node, v reflect.Value) {
	custom, isCustom := reflect.TypeAssert[yaml.Unmarshaler](v.Addr())
	switch kind := v.Kind(); {
	case n.Tag == "!!null":
	case isCustom:
		d.report(custom.UnmarshalYAML(n))
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		d.decode(n, v.Elem())
	case kind == reflect.Interface:
		j := json.NewDecoder(bytes.NewReader(AppendJSON(nil, n)))
		j.UseNumber()
		d.report(j.Decode(v.Addr().Interface()))
	case kind == reflect.Slice && n.Kind == yaml.SequenceNode:
		v.Set(reflect.MakeSlice(v.Type(), len(n.Content), len(n.Content)))
		for i, item := range n.Content {
			d.decode(item, v.Index(i))
		}
	case kind == reflect.Map && n.Kind == yaml.MappingNode:
		v.Set(reflect.MakeMap(v.Type()))
		for pair := range slices.Chunk(n.Content, 2) {
			value := reflect.New(v.Type().Elem()).Elem()
			d.decode(pair[1], value)
			v.SetMapIndex(reflect.ValueOf(pair[0].Value).Convert(v.Type().Key()), value)
		}
	case kind == reflect.Struct && n.Kind == yaml.MappingNode:
		d.decodeStruct(n, v)
	case kind == reflect.Bool && n.Tag != "!!bool": // the library would accept "yes" and "no"
		d.report(lineErrorf(n.Line, "the value must be true or false"))
	case n.Kind != yaml.ScalarNode:
		d.report(lineErrorf(n.Line, "the value must be %s", describeGoType(v.Type().String())))
	default:
		d.report(n.Decode(v.Addr().Interface()))
	}
}

func (d *decoder) decodeStruct(n *yaml.Node, v reflect.Value) {
	fields := reflect.VisibleFields(v.Type())
	for pair := range slices.Chunk(n.Content, 2) {
		i := slices.IndexFunc(fields, func(f reflect.StructField) bool {
			name, _, _ := strings.Cut(f.Tag.Get("yaml"), ",")
			return f.IsExported() && name != "-" && cmp.Or(name, strings.ToLower(f.Name)) == pair[0].Value
		})
		if i < 0 {
			d.report(lineErrorf(pair[0].Line, "unknown field %.100q", pair[0].Value))
			continue
		}
		d.decode(pair[1], v.FieldByIndex(fields[i].Index))
	}
}
