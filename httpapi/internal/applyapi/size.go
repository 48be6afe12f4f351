package applyapi

import (
	"bytes"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
	"github.com/orrery-io/orrery/internal/text/yamldoc"
)

const (
	// maxDocumentBytes limits the encoded size of one document, with its aliases expanded.
	maxDocumentBytes = 4 << 20
	// A resource beyond either of these sizes is large, and stays in compact JSON. The YAML encoder
	// needs about a kilobyte for each value.
	maxYAMLValues, maxYAMLBytes = 20_000, 1 << 20
	// maxFields is more than the number of top-level fields of any resource that can be large.
	maxFields = 100
)

// escapedSize returns an upper bound on the length of s inside a JSON string.
func escapedSize(s string) int {
	size := len(s)
	for _, c := range s {
		switch {
		case c == '"', c == '\\', c == '\n':
			size++
		case c < ' ', c == '<', c == '>', c == '&', c == '\u2028', c == '\u2029':
			size += len(`\u0000`) - 1 // the escape sequence replaces at least one byte
		}
	}
	return size
}

// nodeSize is the size of a node with its aliases expanded.
type nodeSize struct {
	values, jsonBytes int
	// layoutBytes counts the comments and indentation that YAML adds.
	layoutBytes int
}

func measure(n *yaml.Node) (s nodeSize) {
	s.add(n, 0)
	return s
}

func (s *nodeSize) add(n *yaml.Node, indent int) {
	s.values++
	if isRaw(n) {
		s.jsonBytes += len(n.Value)
		return
	}

	s.jsonBytes += escapedSize(n.Value) + len(`"",`)
	// Aliases can repeat a comment any number of times, so stop counting once the node is known to be
	// large.
	if s.layoutBytes <= maxYAMLBytes {
		comments := n.HeadComment + n.LineComment + n.FootComment
		s.layoutBytes += len(comments) + indent*(1+lineBreaks(comments)+lineBreaks(n.Value))
	}
	for _, child := range n.Content {
		s.add(child, indent+2)
	}
}

func lineBreaks(s string) int {
	return strings.Count(s, "\n") + strings.Count(s, "\u2028") + strings.Count(s, "\u2029")
}

func isLarge(n *yaml.Node) bool {
	if n == nil {
		return false
	}
	s := measure(n)
	return s.values > maxYAMLValues || s.jsonBytes+s.layoutBytes > maxYAMLBytes || slices.ContainsFunc(n.Content, isRaw)
}

// isLargeJSON is like isLarge for JSON text. It estimates the number of values from the separators, and
// can overestimate because it also counts those inside strings.
func isLargeJSON(text string) bool {
	maxValues := strings.Count(text, ",") + strings.Count(text, ":")*2 + strings.Count(text, "[")
	return maxValues > maxYAMLValues || escapedSize(text) > maxYAMLBytes
}

// rawNode returns a node that holds JSON text without parsing it. The node poses as a number, because
// package yamldoc copies the text of a number verbatim. It has no kind, because yamldoc converts only
// scalar nodes to strings, and that is also how isRaw recognizes it.
func rawNode(text []byte) *yaml.Node { return &yaml.Node{Tag: "!!float", Value: string(text)} }

func isRaw(n *yaml.Node) bool { return n.Kind == 0 }

// compact returns a mapping with the same JSON encoding as n. If n is large, its collections become raw nodes.
func compact(n *yaml.Node) *yaml.Node {
	if !isLarge(n) {
		return n
	}

	compacted := without(n)
	for i, child := range compacted.Content {
		if len(child.Content) > 0 {
			compacted.Content[i] = rawNode(yamldoc.AppendJSON(nil, child))
		}
	}
	return compacted
}

// fromLargeJSON converts a valid JSON object to a mapping whose collections are raw nodes. It returns nil
// if the object has duplicate fields or more than maxFields.
func fromLargeJSON(text []byte) *yaml.Node {
	n := &yaml.Node{Kind: yaml.MappingNode}
	for quoted, value := range jsonscan.Members(text) {
		key := parseJSON(quoted)
		isFull := len(n.Content) == 2*maxFields // Content holds a key and a value for each field
		if isFull || field(n, key.Value) != nil {
			return nil
		}

		convert := parseJSON
		if value[0] == '{' || value[0] == '[' {
			convert = rawNode
		}
		n.Content = append(n.Content, key, convert(value))
	}
	return n
}

// marshalJSON encodes v without escaping HTML characters. Escaping could make an exported payload too
// large to apply again.
func marshalJSON(v any) ([]byte, error) {
	var b bytes.Buffer
	err := rest.AppendJSONLine(&b, v)
	return bytes.TrimSpace(b.Bytes()), err
}
