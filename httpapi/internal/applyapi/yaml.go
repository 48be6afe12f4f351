package applyapi

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"

	"github.com/orrery-io/orrery/internal/shared/jsonvalue"
	"github.com/orrery-io/orrery/internal/text/yamldoc"
	"go.yaml.in/yaml/v3"
)

const nullTag = "!!null"

func readYAML(text []byte) ([]*yaml.Node, error) {
	return yamldoc.Read(text, yamldoc.DefaultLimits())
}

func stringNode(s string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: s}
}

// entry returns the key and value of a field, or nils if n is not a mapping with that field.
func entry(n *yaml.Node, name string) (key, value *yaml.Node) {
	if n == nil || n.Kind != yaml.MappingNode {
		return nil, nil
	}
	for pair := range slices.Chunk(n.Content, 2) {
		if pair[0].Value == name {
			return pair[0], pair[1]
		}
	}
	return nil, nil
}

func field(n *yaml.Node, name string) *yaml.Node {
	_, value := entry(n, name)
	return value
}

// without returns a copy of a mapping without the named fields.
func without(n *yaml.Node, names ...string) *yaml.Node {
	c := &yaml.Node{Kind: yaml.MappingNode}
	for pair := range slices.Chunk(n.Content, 2) {
		if !slices.Contains(names, pair[0].Value) {
			c.Content = append(c.Content, pair...)
		}
	}
	return c
}

// withDefault returns a mapping that starts with the given field, or n if n already has that field.
func withDefault(n *yaml.Node, name string, value *yaml.Node) *yaml.Node {
	if field(n, name) != nil {
		return n
	}
	return &yaml.Node{Kind: yaml.MappingNode, Content: append([]*yaml.Node{stringNode(name), value}, n.Content...)}
}

// fromJSON converts a stored definition to a node. It parses only the top level of a large one.
func fromJSON(text []byte) *yaml.Node {
	if isLargeJSON(string(text)) {
		if n := fromLargeJSON(text); n != nil {
			return n
		}
	}
	return parseJSON(text)
}

// parseJSON converts valid JSON to a node. It keeps the order of fields and the spelling of numbers.
func parseJSON(text []byte) *yaml.Node {
	return nextJSONValue(jsonvalue.NewNumberDecoder(text))
}

func nextJSONValue(decoder *json.Decoder) *yaml.Node {
	t, _ := decoder.Token() // the JSON is valid
	switch t := t.(type) {
	case json.Delim:
		n := &yaml.Node{Kind: yaml.SequenceNode}
		if t == '{' {
			n.Kind = yaml.MappingNode
		}
		for decoder.More() {
			n.Content = append(n.Content, nextJSONValue(decoder))
		}
		_, _ = decoder.Token() // skip the closing bracket or brace
		return n
	case string:
		return stringNode(t)
	case json.Number:
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!float", Value: t.String()}
	case bool:
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!bool", Value: strconv.FormatBool(t)}
	}
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: nullTag, Value: "null"}
}

// encodeYAML returns a document that reads back as n. The YAML encoder alters some unusual strings,
// such as those that start with a blank line, so encodeYAML checks the result and falls back to
// quoted strings, and then to JSON. A large document is always JSON.
func encodeYAML(n *yaml.Node) []byte {
	want := yamldoc.AppendJSON(nil, n)
	if isLarge(n) {
		return append(want, '\n')
	}

	for _, quote := range []bool{false, true} {
		var buf bytes.Buffer
		encoder := yaml.NewEncoder(&buf)
		encoder.SetIndent(2)
		if encoder.Encode(forEncoding(n, quote, 0)) != nil || encoder.Close() != nil {
			continue
		}

		docs, err := readYAML(buf.Bytes())
		if err == nil && len(docs) == 1 && bytes.Equal(yamldoc.AppendJSON(nil, docs[0].Content[0]), want) {
			return buf.Bytes()
		}
	}
	return append(want, '\n')
}

// maxBlockDepth keeps indentation from multiplying the size of deeply nested data.
const maxBlockDepth = 16

// forEncoding returns a copy of n without anchors and explicit tags. If quote is set, all strings are
// double-quoted. Nodes deeper than maxBlockDepth use the flow style.
func forEncoding(n *yaml.Node, quote bool, depth int) *yaml.Node {
	clone := *n
	clone.Anchor = ""
	clone.Content = nil
	switch {
	case clone.Tag != "!!str":
		clone.Tag = ""
	case quote:
		clone.Style = yaml.DoubleQuotedStyle
	}
	if depth > maxBlockDepth {
		clone.Style |= yaml.FlowStyle
	}

	for _, child := range n.Content {
		clone.Content = append(clone.Content, forEncoding(child, quote, depth+1))
	}
	return &clone
}
