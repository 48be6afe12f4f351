package command

import (
	"reflect"
	"strings"
	"testing"
	"unicode"
)

// TestKindTable proves that nothing about a kind is left out.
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
			t.Errorf("kind %d makes a %T, whose kind is %d", k, c, c.Kind())
		}
		if want := snakeCase(reflect.TypeOf(c).Elem().Name()); k.String() != want {
			t.Errorf("%T has the name %q, want %q", c, k, want)
		}
		if other := names[k.String()]; other != 0 {
			t.Errorf("kinds %d and %d have the name %q", other, k, k)
		}
		names[k.String()] = k
		// Numbers are given in order, so a newer kind is not known earlier.
		if k.MinSchemaVersion() < minVersion {
			t.Errorf("%s is known since schema %d, and the kind before since %d", k, k.MinSchemaVersion(), minVersion)
		}
		minVersion = k.MinSchemaVersion()
		if !sampled[k] {
			t.Errorf("there is no sample of %s", k)
		}
	}
	for _, k := range []Kind{0, kindEnd, 255} {
		if New(k) != nil || k.CreatesRows() || k.MinSchemaVersion() != 0 || !strings.HasPrefix(k.String(), "kind ") {
			t.Errorf("there is a kind %d", k)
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

// TestSamplesAreComplete finds a field that the encoding could forget.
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

// TestUnassign proves that no command keeps what a leader has assigned that could not
// record it.
func TestUnassign(t *testing.T) {
	for _, c := range sampleCommands() {
		set := countAssigned(reflect.ValueOf(c))
		x, ok := c.(Assignable)
		if ok != (set > 0) {
			t.Errorf("%T has %d assignments; that it is Assignable is %v", c, set, ok)
		}
		if !ok {
			continue
		}
		x.Unassign()
		if left := countAssigned(reflect.ValueOf(c)); left > 0 {
			t.Errorf("%T keeps %d assignments", c, left)
		}
	}
}

// countAssigned counts the assignments below v that may be left out.
func countAssigned(v reflect.Value) (n int) {
	switch v.Kind() {
	case reflect.Pointer:
		if v.Type() == reflect.TypeFor[*Assign]() && !v.IsNil() {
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
