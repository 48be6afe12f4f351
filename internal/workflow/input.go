package workflow

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/budget"
	"github.com/orrery-io/orrery/internal/schema"
	"github.com/orrery-io/orrery/internal/textutil"
	"go.yaml.in/yaml/v3"
)

// inputSchema is what a workflow wants to be told.
type inputSchema struct {
	schemaJSON job.JSON
	schema     *schema.Schema
	typ        *cel.Type
	// fieldNames, fieldTypes and fieldDefaults are parallel slices. A field without a default has
	// nil.
	fieldNames    []string
	fieldTypes    []*cel.Type
	fieldDefaults []job.JSON
	// fieldIndexByName has the position of each name.
	fieldIndexByName map[string]int
	// rejectsUnknownFields means that there are no other fields.
	rejectsUnknownFields bool
}

func (in *inputSchema) hasField(name string) bool {
	if in == nil {
		return false
	}
	_, ok := in.fieldIndexByName[name]
	return ok
}

// stepOrRunFieldType is what a field is, as far as that is declared.
func (in *inputSchema) fieldType(name string) *cel.Type {
	if in != nil {
		if i, ok := in.fieldIndexByName[name]; ok {
			return in.fieldTypes[i]
		}
	}
	return cel.DynType
}

// readInputSchema reads the short form, in which each field has its schema, or a whole JSON Schema. With open there may
// be fields that nobody has declared, and that expressions can't name.
func (p *parser) readInputSchema(n *yaml.Node, path string, open bool) *inputSchema {
	if n.Kind != yaml.MappingNode {
		p.errorf(n, path, "%s must be an object with a field for each thing, as in version: {type: string}", path)
		return nil
	}
	in := &inputSchema{fieldIndexByName: make(map[string]int)}
	whole := false
	for _, word := range []string{"type", "properties", "$schema", "$ref", "additionalProperties"} {
		if v := mappingValue(n, word); v != nil && (v.Kind == yaml.ScalarNode || word == "properties" && v.Kind == yaml.MappingNode && mappingValue(v, "type") == nil) {
			whole = true
		}
	}
	text, ok := p.readJSON(n, path)
	if !ok {
		return nil
	}
	if !whole {
		text = p.expandShortInput(n, path, open)
	}
	s, fieldErrs := p.compileSchema(text)
	for _, f := range fieldErrs {
		pointer := f.Pointer
		if !whole {
			pointer = strings.TrimPrefix(pointer, "/properties")
		}
		p.errorf(nodeAtPointer(n, pointer), path, "%s%s", describePointer(pointer, "the schema of the input "), f.Detail)
	}
	if len(fieldErrs) > 0 {
		return nil
	}
	in.schemaJSON, in.schema, in.typ = text, s, celTypeOfSchema(text)
	properties, _ := fieldOf(text, "properties")
	var schemas []job.JSON
	eachField(properties, func(name []byte, value job.JSON) {
		in.fieldIndexByName[unescapeJSONString(name)], schemas = len(in.fieldNames), append(schemas, value)
		p.stepAndFieldNameCount++
		def, _ := fieldOf(value, "default")
		in.fieldNames, in.fieldTypes, in.fieldDefaults = append(in.fieldNames, unescapeJSONString(name)), append(in.fieldTypes, celTypeOfSchema(value)), append(in.fieldDefaults, def)
	})
	other, present := fieldOf(text, "additionalProperties")
	in.rejectsUnknownFields = present && string(other) == "false" || open && !whole
	for i, def := range in.fieldDefaults {
		if def != nil {
			p.checkInputFieldDefault(n, path, in.fieldNames[i], schemas[i], def)
		}
	}
	return in
}

// compileSchema compiles a schema, once for all steps that have the same one.
func (p *parser) compileSchema(text job.JSON) (*schema.Schema, []schema.FieldError) {
	if s := p.schemasByText[string(text)]; s != nil {
		return s, nil
	}
	p.spendOrAbort(len(text))
	s, fieldErrs := schema.NewWithin(text, p.budget)
	p.spendOrAbort(0) // an exhausted budget is a problem of the whole definition
	p.schemasByText[string(text)] = s
	return s, fieldErrs
}

// checkInputFieldDefault finds defaults that don't fit.
func (p *parser) checkInputFieldDefault(n *yaml.Node, path, name string, own, def job.JSON) {
	if bytes.Contains(own, []byte(`"$ref"`)) {
		return // it is seen when a run begins
	}
	s, fieldErrs := p.compileSchema(own)
	if len(fieldErrs) > 0 {
		return
	}
	for _, f := range s.CheckWithin(def, p.budget) {
		p.errorf(n, joinPath(path, name), "the default of %s %s", name, f.Detail)
	}
}

// expandShortInput makes a schema of the short form.
func (p *parser) expandShortInput(n *yaml.Node, path string, open bool) job.JSON {
	out := []byte(`{"type":"object","properties":{`)
	var required []string
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, v := n.Content[i], n.Content[i+1]
		if v.Kind != yaml.MappingNode {
			p.errorf(v, joinPath(path, key.Value), "say what %s is, as in %[1]s: {type: string}", key.Value)
			continue
		}
		isRequired := mappingValue(v, "default") == nil
		own := *v
		if r := mappingValue(v, "required"); r != nil && r.Tag == "!!bool" { // no word of a schema when it is no list
			isRequired = r.Value == "true"
			j := slices.Index(v.Content, r)
			own.Content = slices.Delete(slices.Clone(v.Content), j-1, j+1)
		}
		if isRequired {
			required = append(required, key.Value)
		}
		text, ok := p.readJSON(&own, joinPath(path, key.Value))
		if !ok {
			continue
		}
		if len(out) > 0 && out[len(out)-1] != '{' {
			out = append(out, ',')
		}
		out = append(append(appendQuoted(out, key.Value), ':'), text...)
	}
	out = append(out, '}')
	if !open {
		out = append(out, `,"additionalProperties":false`...)
	}
	if len(required) > 0 {
		list, _ := json.Marshal(required) // texts
		out = append(append(out, `,"required":`...), list...)
	}
	return append(out, '}')
}

// celTypeOfSchema is what a schema says of a value's type.
func celTypeOfSchema(s job.JSON) *cel.Type {
	raw, _ := fieldOf(s, "type")
	word, _ := decodeJSONString(raw)
	switch word {
	case "string":
		return cel.StringType
	case "integer":
		return cel.IntType
	case "number":
		return cel.DoubleType
	case "boolean":
		return cel.BoolType
	case "array":
		items, _ := fieldOf(s, "items")
		return cel.ListType(celTypeOfSchema(items))
	case "object":
		return cel.MapType(cel.StringType, cel.DynType)
	}
	return cel.DynType
}

// maxInputFieldSuggestions is the number of unknown fields of an input for which a similar name is looked up.
const maxInputFieldSuggestions = 10

// ValidateInput returns the input of a run with its defaults, and what is wrong with it. The pointers are
// those within the input.
func (d *Definition) ValidateInput(input job.JSON) (job.JSON, []job.FieldError) {
	return d.ValidateInputWithin(input, nil)
}

// ValidateInputWithin is like ValidateInput and spends the work from b, which may be nil.
func (d *Definition) ValidateInputWithin(input job.JSON, b *budget.Budget) (job.JSON, []job.FieldError) {
	if len(input) > job.MaxPayloadBytes {
		return nil, []job.FieldError{{Detail: "is larger than 1 MiB"}}
	}
	if depth := input.Depth(); depth > job.MaxJSONDepth {
		return nil, []job.FieldError{{Detail: "is nested too deep"}}
	}
	in := d.inputSchema
	if in == nil {
		return input, nil
	}
	if len(input) == 0 || jsonKind(input) == 'n' {
		input = job.JSON("{}")
	}
	filled := in.applyDefaults(input)
	var fieldErrs []job.FieldError
	for i, f := range in.schema.CheckWithin(filled, b) {
		detail := f.Detail
		if detail == "is not a field here" && i < maxInputFieldSuggestions {
			detail += textutil.DidYouMean(f.Pointer[strings.LastIndexByte(f.Pointer, '/')+1:], in.fieldNames)
		}
		fieldErrs = append(fieldErrs, job.FieldError{Pointer: f.Pointer, Detail: detail})
	}
	if len(fieldErrs) > 0 {
		return nil, fieldErrs
	}
	return filled, nil
}

// applyDefaults adds the defaults of the fields that an object doesn't have.
func (in *inputSchema) applyDefaults(input job.JSON) job.JSON {
	if jsonKind(input) != '{' {
		return input
	}
	present := make([]bool, len(in.fieldNames))
	eachField(input, func(name []byte, _ job.JSON) {
		if i, ok := in.fieldIndexByName[unescapeJSONString(name)]; ok {
			present[i] = true
		}
	})
	var more []byte
	for i, def := range in.fieldDefaults {
		if def != nil && !present[i] {
			more = append(append(append(appendQuoted(more, in.fieldNames[i]), ':'), def...), ',')
		}
	}
	if more == nil {
		return input
	}
	i := skipSeparators(input, 0)
	rest := skipSeparators(input, i+1)
	if rest < len(input) && input[rest] == '}' {
		more = more[:len(more)-1]
	}
	return slices.Concat(input[:i+1], more, input[rest:])
}

// InputSchema returns the JSON Schema of the input; nil when none is declared.
func (d *Definition) InputSchema() job.JSON {
	if d.inputSchema == nil {
		return nil
	}
	return d.inputSchema.schemaJSON
}
