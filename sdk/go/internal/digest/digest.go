package digest

import (
	"encoding/json"
	"fmt"
	"hash"
	"hash/fnv"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/internal/shared/jsonvalue"
)

// A digest names at most maxFields fields, each with a name of at most maxNameBytes. The other fields
// share one hash, which bounds the size of a digest.
const (
	maxFields    = 12
	maxNameBytes = 48
)

// propertyPrefix marks the names that are not fields of a payload. Field names have it escaped.
const propertyPrefix = "@"

// Builder computes a digest, which is a list of name=hash pairs. The zero value is ready to use.
type Builder struct {
	hashes map[string]hash.Hash32
}

// AddProperty adds a value that is not part of a payload, such as a child's type.
func (b *Builder) AddProperty(name, value string) { b.add(propertyPrefix+name, 0, []byte(value)) }

// AddPayload adds the payload of the child at the given position. It ignores the order of keys. It also
// ignores fields with zero values, so that adding a field to a struct does not break running jobs.
func (b *Builder) AddPayload(position int, payload any) error {
	text, err := jsonvalue.Encode(payload)
	if err != nil {
		return err
	}
	if text[0] != '{' && text[0] != '[' {
		b.add(propertyPrefix+"payload", position, text)
		return nil
	}

	// Decode objects and arrays and encode them again, which sorts their keys. Each top-level field of an
	// object gets its own hash, so that Difference can name the field that has changed.
	var value any
	if err := jsonvalue.Decode(text, &value); err != nil {
		return err
	}
	removeZeroFields(value)

	fields, isObject := value.(map[string]any)
	if !isObject {
		b.add(propertyPrefix+"payload", position, canonical(value))
		return nil
	}
	for name, field := range fields {
		b.add(url.QueryEscape(name), position, canonical(field))
	}
	return nil
}

func canonical(decoded any) []byte {
	text, _ := json.Marshal(decoded) // a decoded value can always be encoded
	return text
}

func removeZeroFields(value any) {
	switch v := value.(type) {
	case []any:
		for _, element := range v {
			removeZeroFields(element)
		}
	case map[string]any:
		for name, field := range v {
			removeZeroFields(field)
			if isZero(field) {
				delete(v, name)
			}
		}
	}
}

func isZero(value any) bool {
	const zeroTime = "0001-01-01T00:00:00Z"
	switch v := value.(type) {
	case []any:
		return len(v) == 0
	case map[string]any:
		return len(v) == 0
	}
	return slices.Contains([]any{nil, false, 0.0, "", zeroTime}, value)
}

func (b *Builder) add(name string, position int, value []byte) {
	if b.hashes == nil {
		b.hashes = make(map[string]hash.Hash32)
	}
	if b.hashes[name] == nil {
		b.hashes[name] = fnv.New32a()
	}
	_, _ = fmt.Fprintf(b.hashes[name], "%d %s\n", position, value)
}

// String returns the digest.
func (b *Builder) String() string {
	var properties, fields, others []string
	for _, name := range slices.Sorted(maps.Keys(b.hashes)) {
		pair := fmt.Sprintf("%s=%08x", name, b.hashes[name].Sum32())
		switch {
		case strings.HasPrefix(name, propertyPrefix):
			properties = append(properties, pair)
		case len(fields) < maxFields && len(name) <= maxNameBytes:
			fields = append(fields, pair)
		default:
			others = append(others, pair)
		}
	}

	// Replace the pairs that exceed the limits with a single pair, "@fields=hash".
	if len(others) > 0 {
		var folded Builder
		folded.AddProperty("fields", strings.Join(others, ","))
		fields = append(fields, folded.String())
	}
	return strings.Join(append(properties, fields...), ",")
}

// IsForeign reports whether another SDK computed a digest, which therefore cannot be compared with a Builder's.
// The digest of every child step starts with a property.
func IsForeign(digest string) bool { return digest != "" && !strings.HasPrefix(digest, propertyPrefix) }

// Difference names a part in which two unequal digests differ, as in `the field "to"` or "the type".
func Difference(a, b string) string {
	first, second := strings.Split(a, ","), strings.Split(b, ",")
	for _, pair := range slices.Concat(first, second) {
		if slices.Contains(first, pair) && slices.Contains(second, pair) {
			continue
		}
		name, _, _ := strings.Cut(pair, "=")
		if property, ok := strings.CutPrefix(name, propertyPrefix); ok {
			return "the " + property
		}
		if field, err := url.QueryUnescape(name); err == nil {
			return fmt.Sprintf("the field %q", field)
		}
	}
	return "the input"
}
