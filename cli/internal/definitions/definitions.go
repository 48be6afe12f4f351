package definitions

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/internal/yamldoc"
	"go.yaml.in/yaml/v3"
)

// Definition is one schedule or job type that was read from a file. JSONBody is the definition
// encoded as JSON, without its "name" field.
type Definition struct {
	Name     string
	JSONBody json.RawMessage
}

// SchedulePreviewBody returns the request body for previewing the schedule.
//
// The preview is used to validate the definition, so it must reject the fields "n" and "from".
// These fields are invalid in a definition, but valid in a preview request. This method therefore
// adds both fields itself. If the definition already has one of them, the body contains a duplicate
// field, and the node rejects it.
func (d *Definition) SchedulePreviewBody() json.RawMessage {
	name, _ := json.Marshal(d.Name) // encoding a string cannot fail
	body := append([]byte(`{"n":1,"from":"2000-01-01T00:00:00Z","name":`), name...)
	if len(d.JSONBody) > len("{}") {
		body = append(body, ',')
	}
	return append(body, d.JSONBody[1:]...)
}

// Parse returns the definitions in a YAML or JSON file, skipping empty documents. kind is
// "schedule" or "type", for error messages.
func Parse(text []byte, kind string) ([]Definition, error) {
	var list []Definition
	lines := map[string]int{}
	docs, err := yamldoc.Read(text, yamldoc.Limits{MaxValues: max(yamldoc.DefaultLimits().MaxValues, len(text)/2), MaxBytes: MaxFileBytes})
	if err != nil {
		return nil, exit.Usagef("cannot parse the file: %s", err)
	}
	for _, doc := range docs {
		if isEmptyDocument(doc) {
			continue
		}
		d, err := parseDefinition(doc.Content[0])
		if err != nil {
			return nil, exit.Usagef("cannot parse %s %d in the file: %s", kind, len(list)+1, err)
		}
		if d.Name == "" {
			return nil, exit.Usagef("%s %d in the file has no name", kind, len(list)+1)
		}
		if first, duplicate := lines[d.Name]; duplicate {
			return nil, exit.Usagef("the file has two %ss named %s, on lines %d and %d", kind, d.Name, first, doc.Content[0].Line)
		}
		lines[d.Name] = doc.Content[0].Line
		list = append(list, d)
	}
	if len(list) == 0 {
		return nil, exit.Usagef("the file contains no %s definitions", kind)
	}
	return list, nil
}

func isEmptyDocument(doc *yaml.Node) bool {
	return len(doc.Content) == 0 || doc.Content[0].Kind == yaml.ScalarNode && doc.Content[0].Tag == "!!null"
}

// parseDefinition converts a YAML document to JSON and extracts its "name" field.
func parseDefinition(n *yaml.Node) (d Definition, err error) {
	if n.Kind != yaml.MappingNode {
		return d, fmt.Errorf("line %d: a definition must be a mapping of field names to values", n.Line)
	}
	body := &yaml.Node{Kind: yaml.MappingNode}
	for pair := range slices.Chunk(n.Content, 2) {
		switch {
		case pair[0].Value != "name":
			body.Content = append(body.Content, pair...)
		case pair[1].Kind != yaml.ScalarNode:
			return d, fmt.Errorf("line %d: the name must be a string", pair[1].Line)
		default:
			d.Name = pair[1].Value
		}
	}
	d.JSONBody = yamldoc.AppendJSON(nil, yamldoc.StringifyJobFields(body))
	return d, nil
}

// MaxFileBytes is the maximum size of a definition file, in bytes.
const MaxFileBytes = 16 << 20
