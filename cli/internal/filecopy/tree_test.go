package filecopy

import (
	"context"
	"io/fs"
	"maps"
	"strings"
	"sync"
	"testing"
)

// memoryTree is a destination that compares names with equal.
type memoryTree struct {
	files listing
	equal func(a, b string) bool
}

func (m memoryTree) storedName(name string) string {
	for stored := range m.files {
		if m.equal(stored, name) {
			return stored
		}
	}
	return name
}

func (m memoryTree) lookup(_ context.Context, name string) (*entry, error) {
	return m.files[m.storedName(name)], nil
}

func (memoryTree) ensureDir(context.Context, string, fs.FileMode) error { return nil }

func (m memoryTree) remove(_ context.Context, name string) error {
	delete(m.files, m.storedName(name))
	return nil
}

func TestMirrorNamesThatDifferInCase(t *testing.T) {
	list := func(names string) listing {
		l := listing{".": {kind: "directory"}}
		for name := range strings.FieldsSeq(names) {
			l[name] = &entry{kind: "file"}
		}
		return l
	}
	exact := func(a, b string) bool { return a == b }
	for _, tt := range []struct {
		source, existing string
		equal            func(a, b string) bool
		rejected         bool
	}{
		{"A", "a", strings.EqualFold, false},
		{"A a", "", strings.EqualFold, true},
		{"A a", "a", strings.EqualFold, true},
		{"A a", "A", strings.EqualFold, true},
		{"A", "a", exact, false},
		{"A a", "a", exact, false},
	} {
		c := copier{opts: Options{DeleteExtraneous: true}}
		source, dest := list(tt.source), memoryTree{list(tt.existing), tt.equal}
		var mu sync.Mutex
		err := c.copyTree(t.Context(), source, list(tt.existing), dest, func(name string, _ *entry) error {
			mu.Lock()
			defer mu.Unlock()
			dest.files[dest.storedName(name)] = source[name]
			return nil
		})
		dest.files["."] = source["."]
		if (err != nil) != tt.rejected || err == nil && !maps.Equal(dest.files, source) {
			t.Errorf("copying %q over %q left %q and returned %v", tt.source, tt.existing, dest.files.names(), err)
		}
	}
}

func TestDestinationMode(t *testing.T) {
	for _, tt := range []struct {
		kind              string
		source, old, want fs.FileMode
	}{
		{"file", 0o644, 0o755, 0o755},
		{"file", 0o644, 0o700, 0o700},
		{"file", 0o600, 0o750, 0o710},
		{"file", 0o755, 0o640, 0o750},
		{"file", 0o600, 0o644, 0o600},
		{"directory", 0o700, 0o755, 0o700},
	} {
		if got := destinationMode(&entry{kind: tt.kind, mode: tt.source}, &entry{kind: tt.kind, mode: tt.old}); got != tt.want {
			t.Errorf("a %s with mode %o over one with %o: got %o, want %o", tt.kind, tt.source, tt.old, got, tt.want)
		}
	}
}
