package selector

import (
	"slices"
	"strings"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"github.com/orrery-io/orrery/internal/model"
)

// IndexKey is an attribute of an agent, such as the label env with the value prod. Indexing agents
// by these keys avoids evaluating a selector for every agent.
type IndexKey struct {
	// Field is "id", "name", "group" or a prefixed label name such as "labels.env".
	Field, Value string
}

const labelPrefix = "labels."

// IndexKeys returns keys that every matching agent must have. The result may be empty.
func (s *Selector) IndexKeys() []IndexKey {
	if s == nil {
		return nil
	}
	return s.indexKeys
}

// Contradicts reports whether two selectors, which may be nil, require different values of one label, as app=shop and
// app=billing do. It compares no other kinds of terms.
func (s *Selector) Contradicts(other *Selector) bool {
	return slices.ContainsFunc(s.IndexKeys(), func(own IndexKey) bool {
		differs := func(k IndexKey) bool { return k.Field == own.Field && k.Value != own.Value }
		return strings.HasPrefix(own.Field, labelPrefix) && slices.ContainsFunc(other.IndexKeys(), differs)
	})
}

// EachIndexKey calls f for each index key of an agent.
func EachIndexKey(a *model.Agent, f func(IndexKey)) {
	f(IndexKey{"id", a.ID})
	f(IndexKey{"name", a.Name})
	if a.Group != "" {
		f(IndexKey{"group", a.Group})
	}
	for _, l := range a.AllLabels() {
		f(IndexKey{labelPrefix + l.Key, l.Value})
	}
}

// indexKey returns an index key that every agent matching the term must have. If there is no such
// key, ok is false.
func (t *term) indexKey() (k IndexKey, ok bool) {
	if t.op != opEqual || len(t.operands) != 1 || !t.operands[0].isLiteral() {
		return k, false
	}

	switch t.source {
	case sourceID, sourceName, sourceGroup:
		return IndexKey{builtinFieldNames[t.source-sourceID], t.operands[0].text}, t.operands[0].text != ""
	case sourceLabel:
		return IndexKey{labelPrefix + t.lookupName, t.operands[0].text}, true
	default:
		return k, false
	}
}

// indexKeysOf returns index keys that an agent must have in order to match a CEL expression. It
// considers only equality comparisons that are joined by &&.
func indexKeysOf(e ast.Expr) []IndexKey {
	if e.Kind() != ast.CallKind {
		return nil
	}

	args := e.AsCall().Args()
	switch e.AsCall().FunctionName() {
	case operators.LogicalAnd:
		return append(indexKeysOf(args[0]), indexKeysOf(args[1])...)
	case operators.Equals:
		for i, side := range args {
			value, ok := stringLiteral(args[1-i])
			if !ok || value == "" {
				continue
			}
			if group, name := parseMapAccess(side); group == "labels" {
				return []IndexKey{{labelPrefix + name, value}}
			}
			if name := side.AsIdent(); name == "id" || name == "name" || name == "group" {
				return []IndexKey{{name, value}}
			}
		}
	}
	return nil
}
