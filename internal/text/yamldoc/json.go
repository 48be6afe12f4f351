package yamldoc

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/internal/sliceutil"
	"go.yaml.in/yaml/v3"
)

// AppendJSON appends the JSON encoding of a node that Read returned. Numbers keep their spelling,
// and fields keep their order.
func AppendJSON(b []byte, n *yaml.Node) []byte {
	switch {
	case n.Kind == yaml.MappingNode:
		b = append(b, '{')
		for i := 0; i+1 < len(n.Content); i += 2 {
			if i > 0 {
				b = append(b, ',')
			}
			b = append(appendString(b, n.Content[i].Value), ':')
			b = AppendJSON(b, n.Content[i+1])
		}
		return append(b, '}')
	case n.Kind == yaml.SequenceNode:
		b = append(b, '[')
		for i, item := range n.Content {
			if i > 0 {
				b = append(b, ',')
			}
			b = AppendJSON(b, item)
		}
		return append(b, ']')
	case n.Tag == "!!null":
		return append(b, "null"...)
	case n.Tag == "!!bool":
		return append(b, strings.ToLower(n.Value)...)
	case n.Tag == "!!int", n.Tag == "!!float":
		return append(b, n.Value...)
	}
	return appendString(b, n.Value)
}

func appendString(b []byte, s string) []byte {
	quoted, _ := json.Marshal(s) // encoding a string cannot fail
	return append(b, quoted...)
}

// StringifyScalars returns a copy of n in which every number and boolean is a string, exactly as written.
func StringifyScalars(n *yaml.Node) *yaml.Node {
	clone := *n
	if n.Kind == yaml.ScalarNode && n.Tag != "!!null" {
		clone.Tag = "!!str"
	}
	clone.Content = sliceutil.Map(n.Content, StringifyScalars)
	return &clone
}

// jobTextFields are the fields of a job, schedule or job type that hold only strings.
var jobTextFields = []string{"type", "description", "queue", "tags", "metadata", "idempotency_key", "fairness_key"}

// payloadTextFields lists, by built-in handler, the payload fields that hold only strings.
var payloadTextFields = map[string][]string{"exec": {"argv", "env", "dir", "stdin", "user", "group"}, "http": {"headers"}}

// StringifyJobFields returns a copy of a job, schedule or job type in which [StringifyScalars] has been applied to the
// fields that hold only strings, such as tags.
func StringifyJobFields(n *yaml.Node) *yaml.Node {
	clone := fieldsAsText(n, jobTextFields)
	if clone.Kind != yaml.MappingNode {
		return clone
	}

	jobType := ""
	for pair := range slices.Chunk(clone.Content, 2) {
		if pair[0].Value == "type" {
			jobType = pair[1].Value
		}
	}

	for pair := range slices.Chunk(clone.Content, 2) {
		switch pair[0].Value {
		case "template", "defaults":
			pair[1] = StringifyJobFields(pair[1])
		case "payload":
			pair[1] = StringifyPayloadFields(jobType, pair[1])
		}
	}
	return clone
}

// StringifyPayloadFields returns a copy of a payload in which [StringifyScalars] has been applied to the fields that a
// built-in handler reads as strings, such as the argv of exec. Other payloads are not changed.
func StringifyPayloadFields(jobType string, payload *yaml.Node) *yaml.Node {
	return fieldsAsText(payload, payloadTextFields[jobType])
}

func fieldsAsText(n *yaml.Node, names []string) *yaml.Node {
	if n.Kind != yaml.MappingNode {
		return n
	}

	clone := *n
	clone.Content = slices.Clone(n.Content)
	for pair := range slices.Chunk(clone.Content, 2) {
		if slices.Contains(names, pair[0].Value) {
			pair[1] = StringifyScalars(pair[1])
		}
	}
	return &clone
}
