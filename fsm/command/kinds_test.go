package command

import (
	"reflect"
	"strings"
	"testing"
	"unicode"
)

// TestKindTable checks that every kind has a consistent row in kindTable and a sample command.
func TestKindTable(t *testing.T) {
	sampled := map[Kind]bool{}
	for _, c := range sampleCommands() {
		sampled[c.Kind()] = true
	}
	names := map[string]Kind{}
	minVersion := 1
	for _, k := range Kinds() {
		c := New(k)
		if c == nil {
			t.Errorf("the table has no row for kind %d", k)
			continue
		}
		if c.Kind() != k {
			t.Errorf("New(%d) returned a %T, which has kind %d", k, c, c.Kind())
		}
		if want := snakeCase(reflect.TypeOf(c).Elem().Name()); k.String() != want {
			t.Errorf("%T has the name %q, want %q", c, k, want)
		}
		if other := names[k.String()]; other != 0 {
			t.Errorf("kinds %d and %d are both named %q", other, k, k)
		}
		names[k.String()] = k
		// Kinds are numbered in the order in which they were added, so each kind must require the
		// same schema version as the previous kind or a later one.
		if k.MinSchemaVersion() < minVersion {
			t.Errorf("%s requires schema version %d, want at least %d like the previous kind", k, k.MinSchemaVersion(), minVersion)
		}
		minVersion = k.MinSchemaVersion()
		if !sampled[k] {
			t.Errorf("sampleCommands has no %s command", k)
		}
	}
	for _, k := range []Kind{0, kindEnd, 255} {
		if New(k) != nil || k.IsNewWork() || k.MinSchemaVersion() != 0 || !strings.HasPrefix(k.String(), "kind ") {
			t.Errorf("kind %d is treated as valid, want unknown", k)
		}
	}
}

func snakeCase(name string) string {
	var b strings.Builder
	for i, r := range name {
		if unicode.IsUpper(r) && i > 0 {
			b.WriteByte('_')
		}
		b.WriteRune(unicode.ToLower(r))
	}
	return b.String()
}

// TestSamplesAreComplete checks that the samples set every field, so that the round-trip tests
// catch a field that is not encoded.
func TestSamplesAreComplete(t *testing.T) {
	for _, c := range sampleCommands() {
		v := reflect.ValueOf(c).Elem()
		for i := range v.NumField() {
			if v.Field(i).IsZero() {
				t.Errorf("%T: field %s is not set", c, v.Type().Field(i).Name)
			}
		}
	}
}

// TestClearPrepared checks that every command with optional assignments implements Preparable, and that
// ClearPrepared removes all of them.
func TestClearPrepared(t *testing.T) {
	for _, sample := range sampleCommands() {
		// ClearPrepared a copy, because other tests share the samples.
		entry, err := Decode(mustEncodeEntry(t, &Entry{Items: []Item{{Command: sample}}}))
		if err != nil {
			t.Fatal(err)
		}
		c := entry.Items[0].Command
		set := countAssigned(reflect.ValueOf(c))
		x, ok := c.(Preparable)
		if ok != (set > 0) {
			t.Errorf("%T has %d assignments, but implements Preparable = %v", c, set, ok)
		}
		if !ok {
			continue
		}
		x.ClearPrepared()
		if left := countAssigned(reflect.ValueOf(c)); left > 0 {
			t.Errorf("%T has %d assignments after ClearPrepared, want 0", c, left)
		}
	}
}

// countAssigned counts the optional assignments (non-nil *Assign fields) reachable from v.
func countAssigned(v reflect.Value) (n int) {
	switch v.Kind() {
	case reflect.Pointer:
		if v.Type() == reflect.TypeFor[*Assignment]() && !v.IsNil() {
			return 1
		}
		return countAssigned(v.Elem())
	case reflect.Struct:
		for _, field := range v.Fields() {
			n += countAssigned(field)
		}
	case reflect.Slice:
		for i := range v.Len() {
			n += countAssigned(v.Index(i))
		}
	default:
	}
	return n
}
