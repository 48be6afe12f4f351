package workflow

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"go.yaml.in/yaml/v3"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/lang/schema"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// compiledSchema is the compiled schema of a workflow's input, a step's output or an approval form.
type compiledSchema struct {
	schemaJSON job.JSON
	schema     *schema.Schema
	typ        *cel.Type
	// fieldNames lists the keys of fields in the order of the schema.
	fieldNames []string
	fields     map[string]*schemaField
	// rejectsUnknownFields is set if expressions may refer only to the declared fields.
	rejectsUnknownFields bool
}

type schemaField struct {
	typ          *cel.Type
	defaultValue job.JSON // nil if there is none
}

// forbids reports whether expressions must not refer to the named field. cs may be nil.
func (cs *compiledSchema) forbids(name string) bool {
	return cs != nil && cs.rejectsUnknownFields && !cs.hasField(name)
}

func (cs *compiledSchema) hasField(name string) bool { return cs != nil && cs.fields[name] != nil }

// fieldType returns the declared type of a field, or cel.DynType if the field is not declared.
func (cs *compiledSchema) fieldType(name string) *cel.Type {
	if cs.hasField(name) {
		return cs.fields[name].typ
	}
	return cel.DynType
}

// readInputSchema parses either a complete JSON Schema or the short form, which maps each field
// name to its schema.
//
// isOutput is set for the schema of a step's output, which cannot have defaults. With the short
// form, an output may contain fields that the schema does not declare. Expressions still cannot
// refer to those fields.
func (p *parser) readInputSchema(n *yaml.Node, path string, isOutput bool) *compiledSchema {
	if n.Kind != yaml.MappingNode {
		p.errorf(n, path, "%s must be an object that maps each field name to its schema, such as version: {type: string}", path)
		return nil
	}
	isFullSchema := hasSchemaKeywords(n)

	text, ok := p.readJSON(n, path)
	if !ok {
		return nil
	}

	if isOutput {
		p.rejectDefaults(n, path, !isFullSchema)
	}
	if isFullSchema {
		p.rejectAmbiguousDefaults(mappingValue(n, "properties"), path)
	} else {
		p.rejectAmbiguousDefaults(n, path)
		text = p.expandShortInput(n, path, isOutput)
	}

	compiled, fieldErrs := p.compileSchema(text)
	if compiled != nil && !p.options.AlreadyStored {
		fieldErrs = compiled.CheckNew()
	}
	for _, problem := range fieldErrs {
		pointer := problem.Pointer
		if !isFullSchema {
			pointer = strings.TrimPrefix(pointer, "/properties")
		}
		p.errorf(nodeAtPointer(n, pointer), path, "%s%s", formatJSONPointer(pointer, "the schema "), problem.Detail)
	}
	if len(fieldErrs) > 0 {
		return nil
	}

	additional, _ := jsonscan.Field(text, "additionalProperties")
	result := &compiledSchema{
		schemaJSON:           text,
		schema:               compiled,
		typ:                  celTypeOfSchema(text),
		fields:               make(map[string]*schemaField),
		rejectsUnknownFields: string(additional) == "false" || !isFullSchema,
	}
	properties, _ := jsonscan.Field(text, "properties")
	for name, fieldSchema := range jsonscan.Fields(properties) {
		p.stepAndFieldNameCount++
		defaultValue, hasDefault := jsonscan.Field(fieldSchema, "default")
		result.fieldNames = append(result.fieldNames, name)
		result.fields[name] = &schemaField{celTypeOfSchema(fieldSchema), defaultValue}
		if hasDefault {
			p.checkInputFieldDefault(n, path, name, fieldSchema, defaultValue)
		}
	}
	return result
}

// hasSchemaKeywords reports whether the mapping n is a complete JSON Schema. The short form can have a field with the
// name of a keyword, such as "type", so the shape of the value decides.
func hasSchemaKeywords(n *yaml.Node) bool {
	return slices.ContainsFunc([]string{"type", "properties", "$schema", "$ref", "additionalProperties"}, func(word string) bool {
		value := mappingValue(n, word)
		// A mapping is normally the schema of a field with that name. The exception is "properties", whose mapping
		// counts as a field's schema only if it has a "type".
		if value != nil && value.Kind == yaml.MappingNode {
			return word == "properties" && mappingValue(value, "type") == nil
		}
		return value != nil && value.Kind == yaml.ScalarNode
	})
}

// rejectDefaults reports each "default" keyword in n, at any depth. n is a schema or a list of
// schemas. If hasNames is set, n instead maps names to schemas.
func (p *parser) rejectDefaults(n *yaml.Node, path string, hasNames bool) {
	if n.Kind != yaml.MappingNode {
		for _, element := range n.Content {
			p.rejectDefaults(element, path, false)
		}
		return
	}
	for pair := range slices.Chunk(n.Content, 2) {
		key := pair[0].Value
		switch {
		case hasNames:
			p.rejectDefaults(pair[1], joinPath(path, key), false)
		case key == "default":
			p.errorf(pair[0], joinPath(path, key), `"returns" cannot have a default, because a step's output is never changed; remove it, and use "required: false" for an optional field`)
		case key != "const" && key != "enum" && key != "examples": // these keywords hold values, not schemas
			p.rejectDefaults(pair[1], joinPath(path, key), schema.HoldsNamedSubschemas(key))
		}
	}
}

// compileSchema compiles a schema. It caches the result, so steps with the same schema share it.
func (p *parser) compileSchema(text job.JSON) (*schema.Schema, []schema.FieldError) {
	if s := p.schemasByText[string(text)]; s != nil {
		return s, nil
	}
	p.spendOrAbort(len(text))
	s, fieldErrs := schema.NewWithBudget(text, p.budget)
	p.spendOrAbort(0) // if the budget ran out, abort instead of reporting the schema as invalid
	p.schemasByText[string(text)] = s
	return s, fieldErrs
}

// checkInputFieldDefault reports a default value that does not match its field's schema.
func (p *parser) checkInputFieldDefault(n *yaml.Node, path, name string, fieldSchema, defaultValue job.JSON) {
	if bytes.Contains(fieldSchema, []byte(`"$ref"`)) {
		return // a $ref cannot be resolved without the whole schema, so this default is checked at run time instead
	}
	s, fieldErrs := p.compileSchema(fieldSchema)
	if len(fieldErrs) > 0 {
		return
	}
	for _, f := range s.CheckWithin(defaultValue, p.budget) {
		p.errorf(n, joinPath(path, name), "the default value of %s %s", name, f.Detail)
	}
}

// expandShortInput converts the short form to a complete JSON Schema.
func (p *parser) expandShortInput(n *yaml.Node, path string, allowsOtherFields bool) job.JSON {
	properties := job.JSON("{}")
	var required []string
	for key, field := range mappingFields(n) {
		if field.Kind != yaml.MappingNode {
			p.errorf(field, joinPath(path, key.Value), "field %s needs a schema, such as %[1]s: {type: string}", key.Value)
			continue
		}

		isRequired := mappingValue(field, "default") == nil
		fieldSchema := *field
		// A boolean "required" is not valid JSON Schema, so remove it.
		if flag := mappingValue(field, "required"); flag != nil && flag.Tag == "!!bool" {
			isRequired = flag.Value == "true"
			i := slices.Index(field.Content, flag)
			fieldSchema.Content = slices.Delete(slices.Clone(field.Content), i-1, i+1)
		}
		if isRequired {
			required = append(required, key.Value)
		}
		if text, ok := p.readJSON(&fieldSchema, joinPath(path, key.Value)); ok {
			properties = appendField(properties, key.Value, text)
		}
	}

	expanded := appendField([]byte(`{"type":"object"}`), "properties", properties)
	if !allowsOtherFields {
		expanded = appendField(expanded, "additionalProperties", job.JSON("false"))
	}
	if len(required) > 0 {
		list, _ := json.Marshal(required) // encoding strings cannot fail
		expanded = appendField(expanded, "required", list)
	}
	return expanded
}

// celTypeOfSchema returns the CEL type that corresponds to a schema's type keyword.
func celTypeOfSchema(s job.JSON) *cel.Type {
	switch stringField(s, "type") {
	case "string":
		return cel.StringType
	case "integer":
		return cel.IntType
	case "number":
		return cel.DoubleType
	case "boolean":
		return cel.BoolType
	case "array":
		// With "prefixItems", the "items" keyword does not describe every element, so the element type is unknown.
		if _, ok := jsonscan.Field(s, "prefixItems"); ok {
			return cel.ListType(cel.DynType)
		}
		items, _ := jsonscan.Field(s, "items")
		return cel.ListType(celTypeOfSchema(items))
	case "object":
		return cel.MapType(cel.StringType, cel.DynType)
	}
	return cel.DynType
}

// maxInputFieldSuggestions limits the number of unknown input fields that get a "did you mean"
// suggestion.
const maxInputFieldSuggestions = 10

// ValidateInput validates the input of a run and returns it with defaults applied. If the input is
// invalid, it returns errors whose JSON pointers are relative to the input.
func (d *Definition) ValidateInput(input job.JSON) (job.JSON, []job.FieldError) {
	return d.ValidateInputWithin(input, nil)
}

// ValidateInputWithin is like ValidateInput, but charges its work to the budget b, which may be
// nil.
func (d *Definition) ValidateInputWithin(input job.JSON, b *budget.Budget) (job.JSON, []job.FieldError) {
	if len(input) > job.MaxPayloadBytes {
		return nil, []job.FieldError{{Detail: "is larger than 1 MiB"}}
	}
	if depth := input.Depth(); depth > job.MaxJSONDepth {
		return nil, []job.FieldError{{Detail: "is nested too deeply"}}
	}

	inputSchema := d.inputSchema
	if inputSchema == nil {
		return input, nil
	}
	if jsonscan.Kind(input) == 'n' {
		input = job.JSON("{}")
	}

	filled := inputSchema.applyDefaults(input)
	var fieldErrs []job.FieldError
	for i, problem := range inputSchema.schema.CheckWithin(filled, b) {
		detail := problem.Detail
		if problem.IsUnknownField() && i < maxInputFieldSuggestions {
			detail += textutil.DidYouMean(problem.Pointer[strings.LastIndexByte(problem.Pointer, '/')+1:], inputSchema.fieldNames)
		}
		fieldErrs = append(fieldErrs, job.FieldError{Pointer: problem.Pointer, Detail: detail})
	}
	if len(fieldErrs) > 0 {
		return nil, fieldErrs
	}
	return filled, nil
}

// applyDefaults returns input with default values added for its missing fields.
func (cs *compiledSchema) applyDefaults(input job.JSON) job.JSON {
	if jsonscan.Kind(input) != '{' {
		return input
	}

	given := maps.Collect(jsonscan.Fields(input))
	var defaults []byte
	for _, name := range cs.fieldNames {
		if value := cs.fields[name].defaultValue; value != nil && given[name] == nil {
			defaults = appendField(defaults, name, value)
		}
	}

	switch {
	case defaults == nil:
		return input
	case len(given) == 0:
		return defaults
	}
	// Join the two objects as text, by replacing the braces between them with a comma.
	afterOpeningBrace := jsonscan.Trim(jsonscan.Trim(input)[1:])
	return slices.Concat(defaults[:len(defaults)-1], []byte(","), afterOpeningBrace)
}

// InputSchema returns the JSON Schema of the input, or nil if the workflow declares none.
func (d *Definition) InputSchema() job.JSON {
	if d.inputSchema == nil {
		return nil
	}
	return d.inputSchema.schemaJSON
}
