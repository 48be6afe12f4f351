package job

import (
	"bytes"
	"encoding/json/jsontext"
	"slices"
	"strconv"
)

// maxMergeDepth is the depth to which objects are merged. Values nested more deeply are replaced
// whole.
const maxMergeDepth = 100

// MergePatch returns the result of applying a JSON merge patch (RFC 7396) to j. Each field in the
// patch sets the same field in the result. A null value removes the field. Arrays are replaced
// whole. Unchanged values keep their original text, and fields keep their order.
//
// The patch must be valid JSON. j must be either valid JSON or empty.
func (j JSON) MergePatch(patch JSON) JSON {
	return appendMergePatched(nil, parseJSONTree(j, keepArraysRaw), parseJSONTree(patch, keepArraysRaw))
}

// appendMergePatched appends the result of applying patch to target, which is nil if the value does not
// exist yet. It writes the target's fields first, in their order, and then the fields that the patch adds.
func appendMergePatched(dst JSON, target, patch *jsonNode) JSON {
	if !patch.isObject {
		return append(dst, patch.raw...)
	}
	if target == nil || !target.isObject {
		target = &jsonNode{}
	}

	// An object can repeat a name. patched ensures that a name in the patch is written at most once.
	patched := make(map[string]bool, len(patch.children))
	dst = append(dst, '{')
	emptyLen := len(dst)
	appendKey := func(key JSON) {
		if len(dst) > emptyLen {
			dst = append(dst, ',')
		}
		dst = append(append(dst, key...), ':')
	}

	for _, field := range target.children {
		change := patch.field(field.name)
		if change == nil {
			appendKey(field.quotedName)
			dst = append(dst, field.raw...)
			continue
		}

		if !patched[field.name] && !change.raw.isNull() {
			appendKey(field.quotedName)
			dst = appendMergePatched(dst, field, change)
		}
		patched[field.name] = true
	}

	for _, field := range patch.children {
		if change := patch.field(field.name); !patched[field.name] && !change.raw.isNull() {
			patched[field.name] = true
			appendKey(field.quotedName)
			dst = appendMergePatched(dst, nil, change)
		}
	}
	return append(dst, '}')
}

// Difference returns a merge patch that would make j match the desired value, want. The patch
// contains each desired field that is missing from j or has a different value in j. If there are no
// such fields, Difference returns nil. Fields that exist only in j are ignored.
func (j JSON) Difference(want JSON) JSON {
	return diffJSONNodes(parseJSONTree(j, parseArrays), parseJSONTree(want, parseArrays))
}

// diffJSONNodes implements Difference. It compares two objects field by field, and any other values whole.
func diffJSONNodes(have, want *jsonNode) JSON {
	if !want.isObject || !have.isObject {
		if len(want.raw) == 0 || equalJSON(have, want) {
			return nil
		}
		return want.raw
	}

	var patch JSON
	for _, field := range want.children {
		if want.field(field.name) != field {
			continue // if a name is repeated, use only the last field with that name
		}
		change := field.raw
		if value := have.field(field.name); value != nil {
			change = diffJSONNodes(value, field)
		}
		if change == nil {
			continue
		}
		if patch == nil {
			patch = append(patch, '{')
		} else {
			patch = append(patch, ',')
		}
		patch = append(patch, field.quotedName...)
		patch = append(patch, ':')
		patch = append(patch, change...)
	}

	if patch != nil {
		patch = append(patch, '}')
	}
	return patch
}

// Equal reports whether two valid JSON documents have the same value. It ignores white space, the
// order of keys, and different spellings of the same string or number.
//
// To limit memory use, Equal does not parse large documents. If either document has more than about
// 100,000 values, Equal compares the documents byte for byte.
func (j JSON) Equal(other JSON) bool {
	const maxValues = 100_000
	if bytes.Equal(j, other) {
		return true
	}
	if max(j.valueCountUpperBound(), other.valueCountUpperBound()) > maxValues {
		return false
	}
	return equalJSON(parseJSONTree(j, parseArrays), parseJSONTree(other, parseArrays))
}

// valueCountUpperBound returns an upper bound of the number of values in j.
func (j JSON) valueCountUpperBound() int {
	return 1 + bytes.Count(j, []byte(",")) + bytes.Count(j, []byte("[")) + bytes.Count(j, []byte("{"))
}

// equalJSON reports whether two nodes have the same JSON value.
func equalJSON(first, second *jsonNode) bool {
	a, b := first.raw, second.raw
	if bytes.Equal(a, b) {
		return true
	}
	if len(a) == 0 || len(b) == 0 {
		return false
	}

	if x, ok := a.number(); ok {
		y, isNumber := b.number()
		// Two different large integers can round to the same float64, so x == y is not enough for
		// integers. Numbers with identical text returned true above. If both numbers are integers
		// here, their text differs, so treat them as unequal.
		bothIntegers := a.isInteger() && b.isInteger()
		return isNumber && x == y && !bothIntegers
	}

	if a[0] != b[0] {
		return false
	}
	switch a[0] {
	case '{':
		return first.isObject && second.isObject && equalObjects(first, second)
	case '[':
		return first.isArray && second.isArray && slices.EqualFunc(first.children, second.children, equalJSON)
	case '"':
		x, errA := jsontext.AppendUnquote(nil, a)
		y, errB := jsontext.AppendUnquote(nil, b)
		return errA == nil && errB == nil && bytes.Equal(x, y)
	}
	return false
}

// equalObjects reports whether two JSON objects have the same fields with equal values. The first
// pass compares the values. The second pass only checks that b has no extra fields. Comparing the
// values again in the second pass would double the work at every level of nesting.
func equalObjects(a, b *jsonNode) bool {
	for _, field := range a.children {
		other := b.field(field.name)
		if other == nil {
			return false
		}
		isLastWithName := a.field(field.name) == field
		if isLastWithName && !equalJSON(field, other) {
			return false
		}
	}
	return !slices.ContainsFunc(b.children, func(f *jsonNode) bool { return a.field(f.name) == nil })
}

func (j JSON) isNull() bool    { return len(j) > 0 && j[0] == 'n' }
func (j JSON) isInteger() bool { return !bytes.ContainsAny(j, ".eE") }

// number parses j as a JSON number. It returns false if j is not a number. It also returns false if
// the exponent has three or more digits, because parsing such a number can take 70 µs. The caller
// compares those numbers as text instead.
func (j JSON) number() (float64, bool) {
	if j[0] != '-' && (j[0] < '0' || j[0] > '9') {
		return 0, false
	}
	if i := bytes.IndexAny(j, "eE"); i >= 0 && len(bytes.TrimLeft(j[i+1:], "+-0")) > 2 {
		return 0, false
	}
	x, err := strconv.ParseFloat(string(j), 64)
	return x, err == nil
}

// jsonNode is a node in the tree of a parsed JSON value. The tree is built in a single pass, so
// that nested values are not parsed again at each level. Speed matters because values are merged
// and compared on single-threaded code paths, where a slow operation delays other work.
type jsonNode struct {
	raw JSON
	// name is the name of an object field, and quotedName is its original text, with quotes.
	name       string
	quotedName JSON
	// isObject and isArray report whether the value was parsed as an object or as an array. If so,
	// children holds its fields or elements. Both are false if the value was kept as raw text.
	isObject, isArray bool
	children          []*jsonNode
	byName            map[string]*jsonNode
}

// arrayMode selects whether parseJSONTree descends into arrays.
type arrayMode bool

const (
	keepArraysRaw arrayMode = false
	parseArrays   arrayMode = true
)

// parseJSONTree parses j into a tree, descending into objects, and optionally arrays, down to
// maxMergeDepth. All other values are kept as raw text.
func parseJSONTree(j JSON, arrays arrayMode) *jsonNode {
	dec := jsontext.NewDecoder(bytes.NewBuffer(j), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	var err error
	// readRaw returns the next value as a slice of j, because the decoder may reuse the slice that it returns.
	readRaw := func() JSON {
		var v jsontext.Value
		v, err = dec.ReadValue()
		end := int(dec.InputOffset())
		return j[end-len(v) : end : end]
	}

	var parse func(depth int) *jsonNode
	parse = func(depth int) *jsonNode {
		kind := dec.PeekKind()
		hasChildren := kind == '{' || (kind == '[' && arrays == parseArrays)
		if depth > maxMergeDepth || !hasChildren {
			return &jsonNode{raw: readRaw()}
		}

		node := &jsonNode{isObject: kind == '{', isArray: kind == '['}
		_, err = dec.ReadToken()
		start := dec.InputOffset() - 1 // include the opening bracket
		for err == nil && dec.PeekKind() != '}' && dec.PeekKind() != ']' {
			var key JSON
			if node.isObject {
				key = readRaw()
			}
			child := parse(depth + 1)
			if node.isObject {
				name, _ := jsontext.AppendUnquote(nil, key)
				child.name = string(name)
				child.quotedName = key
			}
			node.children = append(node.children, child)
		}

		_, err = dec.ReadToken()
		end := dec.InputOffset()
		node.raw = j[start:end:end]
		return node
	}
	return parse(0)
}

// field returns the last field with the given name, or nil. It scans a small object, and indexes a
// larger one on first use.
func (n *jsonNode) field(name string) *jsonNode {
	const small = 8
	if len(n.children) <= small {
		for _, node := range slices.Backward(n.children) {
			if node.name == name {
				return node
			}
		}
		return nil
	}

	if n.byName == nil {
		n.byName = make(map[string]*jsonNode, len(n.children))
		for _, node := range n.children {
			n.byName[node.name] = node
		}
	}
	return n.byName[name]
}
