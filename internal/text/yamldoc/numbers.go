package yamldoc

import (
	"fmt"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
)

// minHashLength is the length of an abbreviated Git commit hash.
const minHashLength = 7

var (
	versionPattern = regexp.MustCompile(`^\d+\.\d*0$`)
	hashPattern    = regexp.MustCompile(`^\d+e\d+$`)
)

// FindAmbiguousNumber returns the first number in n that may be meant as a string and has other
// digits in canonical form, such as the version 1.10 or the commit hash 1234e56. It also returns a
// message with the two ways to fix it. The node is nil if there is no such number.
//
// Fields in JSON notation are skipped; see [IsJSONKey].
func FindAmbiguousNumber(n *yaml.Node) (number *yaml.Node, message string) {
	if n.Tag == "!!float" {
		if spelling := unambiguousSpelling(n.Value); spelling != n.Value {
			return n, fmt.Sprintf("%.100s is a number, so expressions would not keep its digits; write %.100q for a string or %.100s for a number",
				n.Value, n.Value, spelling)
		}
	}

	for i, child := range n.Content {
		isKeyOrJSONField := n.Kind == yaml.MappingNode && (i%2 == 0 || IsJSONKey(n.Content[i-1]))
		if isKeyOrJSONField {
			continue
		}
		if number, message := FindAmbiguousNumber(child); number != nil {
			return number, message
		}
	}
	return nil, ""
}

// IsJSONKey reports whether a mapping key is in double quotes. JSON quotes every string, so an
// unquoted 9.90 under such a key is meant as a number.
func IsJSONKey(key *yaml.Node) bool { return key.Style == yaml.DoubleQuotedStyle }

func unambiguousSpelling(number string) string {
	switch {
	case versionPattern.MatchString(number):
		return strings.TrimSuffix(strings.TrimRight(number, "0"), ".")
	case len(number) >= minHashLength && hashPattern.MatchString(number):
		return strings.Replace(number, "e", "e+", 1)
	}
	return number
}
