package yamldoc

import (
	"cmp"
	"errors"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/orrery-io/orrery/internal/shared/jsonvalue"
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

func (d *decoder) decode(node *yaml.Node, dest reflect.Value) {
	custom, isCustom := reflect.TypeAssert[yaml.Unmarshaler](dest.Addr())
	kind := dest.Kind()

	switch {
	case node.Tag == "!!null":
	case isCustom:
		d.report(custom.UnmarshalYAML(node))
	case kind == reflect.Pointer:
		dest.Set(reflect.New(dest.Type().Elem()))
		d.decode(node, dest.Elem())
	case kind == reflect.Interface:
		d.report(jsonvalue.NewNumberDecoder(AppendJSON(nil, node)).Decode(dest.Addr().Interface()))
	case kind == reflect.Slice && node.Kind == yaml.SequenceNode:
		dest.Set(reflect.MakeSlice(dest.Type(), len(node.Content), len(node.Content)))
		for i, item := range node.Content {
			d.decode(item, dest.Index(i))
		}
	case kind == reflect.Map && node.Kind == yaml.MappingNode:
		dest.Set(reflect.MakeMap(dest.Type()))
		for pair := range slices.Chunk(node.Content, 2) {
			value := reflect.New(dest.Type().Elem()).Elem()
			d.decode(pair[1], value)
			dest.SetMapIndex(reflect.ValueOf(pair[0].Value).Convert(dest.Type().Key()), value)
		}
	case kind == reflect.Struct && node.Kind == yaml.MappingNode:
		d.decodeStruct(node, dest)
	case kind == reflect.Bool && node.Tag != "!!bool": // the library would accept "yes" and "no"
		d.report(lineErrorf(node.Line, "the value must be true or false"))
	case node.Kind != yaml.ScalarNode:
		d.report(lineErrorf(node.Line, "the value must be %s", describeGoType(dest.Type().String())))
	default:
		d.report(node.Decode(dest.Addr().Interface()))
	}
}

func (d *decoder) decodeStruct(node *yaml.Node, dest reflect.Value) {
	fields := reflect.VisibleFields(dest.Type())
	for pair := range slices.Chunk(node.Content, 2) {
		i := slices.IndexFunc(fields, func(f reflect.StructField) bool {
			name, _, _ := strings.Cut(f.Tag.Get("yaml"), ",")
			return f.IsExported() && name != "-" && cmp.Or(name, strings.ToLower(f.Name)) == pair[0].Value
		})
		if i < 0 {
			d.report(lineErrorf(pair[0].Line, "unknown field %.100q", pair[0].Value))
			continue
		}
		d.decode(pair[1], dest.FieldByIndex(fields[i].Index))
	}
}
