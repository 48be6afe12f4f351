package schema

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

// A job handler must see the same values that the schema validated, even if it uses a different
// JSON decoder. The code in this file therefore rejects two kinds of ambiguous keys:
//   - Duplicate keys. Decoders disagree about which value wins.
//   - Keys that differ from a property name only in case. Some decoders treat such a key as that
//     property, but the schema does not.

// checkDuplicateKeys reports the first key that appears twice in one object.
func checkDuplicateKeys(value []byte) []FieldError {
	err := jsontext.NewDecoder(bytes.NewBuffer(value), jsontext.AllowInvalidUTF8(true)).SkipValue()
	if e, ok := errors.AsType[*jsontext.SyntacticError](err); ok && errors.Is(err, jsontext.ErrDuplicateName) {
		return []FieldError{{string(e.JSONPointer), "appears twice; remove the duplicate key"}}
	}
	return nil
}

// propertyNames holds the names in one subschema's "properties" and "required" keywords.
type propertyNames struct {
	exactNames map[string]bool
	// byFoldedCase maps the case-folded form of a name to the name.
	byFoldedCase map[string]string
	// longestNameBytes is the length of the longest name, in bytes.
	longestNameBytes int
}

func propertyNamesOf(x *jsonschema.Schema) propertyNames {
	names := propertyNames{exactNames: map[string]bool{}, byFoldedCase: map[string]string{}}
	add := func(name string) {
		names.exactNames[name] = true
		names.longestNameBytes = max(names.longestNameBytes, len(name))
		names.byFoldedCase[foldCase(name)] = max(names.byFoldedCase[foldCase(name)], name)
	}

	for name := range x.Properties {
		add(name)
	}
	for _, name := range x.Required {
		add(name)
	}
	return names
}

func foldCase(s string) string { return strings.ToLower(strings.ToUpper(s)) }

// findCaseVariant looks for a key of v that differs from a property name only in case. It returns
// an error detail for that key, or "" if there is none. If there are several such keys, it chooses
// one deterministically.
func (n propertyNames) findCaseVariant(v any) (detail string) {
	object, ok := v.(map[string]any)
	if !ok || len(n.exactNames) == 0 {
		return ""
	}

	for key := range object {
		// Skip keys that match a property name exactly. Also skip keys that are too long to match
		// any name, to save the cost of case folding. Folding never shrinks a key to less than a
		// third of its bytes, hence the factor of 3.
		if n.exactNames[key] || len(key) > 3*n.longestNameBytes {
			continue
		}
		if name, ok := n.byFoldedCase[foldCase(key)]; ok {
			detail = max(detail,
				fmt.Sprintf("has the key %.64q, which differs from the schema's %.64q only in case; write %.64[2]q", key, name))
		}
	}
	return detail
}
