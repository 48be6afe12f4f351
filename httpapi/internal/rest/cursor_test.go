package rest

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

func TestNameCursor(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"a", "a/b:c", strings.Repeat("x", job.MaxNameBytes)} {
		text := EncodeNameCursor(name, "schedules?")
		if got, ok := decodeNameCursor(text, "schedules?"); !ok || got != name {
			t.Errorf("cursor for name %s decoded to %s, %v", name, got, ok)
		}
		if _, ok := decodeNameCursor(text, "schedules?state=paused"); ok {
			t.Errorf("cursor for name %s was accepted for the wrong scope", name)
		}
		for i := range len(text) {
			changed := []byte(text)
			changed[i] ^= 1
			if got, ok := decodeNameCursor(string(changed), "schedules?"); ok && got != name {
				t.Errorf("corrupted cursor for name %s decoded to %s", name, got)
			}
		}
	}
	for _, text := range []string{"", "x", strings.Repeat("A", 1000), "AgAAAAA", EncodeNameCursor("", "schedules?")} {
		if got, ok := decodeNameCursor(text, "schedules?"); ok {
			t.Errorf("invalid cursor %q decoded to %q, want a failure", text, got)
		}
	}
}
