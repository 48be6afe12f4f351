package workflow

import (
	"bytes"

	"go.yaml.in/yaml/v3"

	"github.com/orrery-io/orrery/internal/text/yamldoc"
)

// readData is like readTemplate, for a value that expressions will read.
func (p *parser) readData(n *yaml.Node, at exprContext, path string) *template {
	p.rejectAmbiguousNumber(n, path)
	return p.readTemplate(n, at, path)
}

// rejectAmbiguousNumber reports a literal such as the version 1.10, which expressions would turn
// into 1.1.
func (p *parser) rejectAmbiguousNumber(n *yaml.Node, path string) {
	if p.isJSON {
		return
	}
	if number, message := yamldoc.FindAmbiguousNumber(n); number != nil {
		p.errorf(number, path, "%s", message)
	}
}

// rejectAmbiguousDefaults checks the default of each field whose schema mentions no numeric type.
func (p *parser) rejectAmbiguousDefaults(fields *yaml.Node, path string) {
	for name, field := range mappingFields(fields) {
		value := mappingValue(field, "default")
		if value == nil {
			continue
		}
		text := yamldoc.AppendJSON(nil, field)
		if !bytes.Contains(text, []byte(`"number"`)) && !bytes.Contains(text, []byte(`"integer"`)) {
			p.rejectAmbiguousNumber(value, joinPath(path, name.Value))
		}
	}
}

// isJSONDefinition reports whether a definition was written as JSON. Its text need not be valid
// JSON anymore, because applying a resource file adds fields in YAML notation.
func isJSONDefinition(root *yaml.Node) bool {
	for key := range mappingFields(root) {
		if key.Value == "steps" {
			return yamldoc.IsJSONKey(key)
		}
	}
	return false
}
