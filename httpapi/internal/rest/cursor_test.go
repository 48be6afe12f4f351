package rest

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

func TestCursor(t *testing.T) {
	t.Parallel()
	for _, id := range []job.ID{1, 42, 1<<63 - 1} {
		text := encodeCursor(id, "jobs?state=failed")
		if got, ok := decodeCursor(text, "jobs?state=failed"); !ok || got != id {
			t.Errorf("%d: %d, %v", id, got, ok)
		}
		if strings.ContainsAny(text, "+/=&?") {
			t.Errorf("%q must be escaped in a URL", text)
		}
		for _, scope := range []string{"jobs", "jobs?state=failed&queue=x", "dead-letters?state=failed"} {
			if _, ok := decodeCursor(text, scope); ok {
				t.Errorf("a cursor of another list is taken for %q", scope)
			}
		}
		for i := range text {
			changed := []byte(text)
			changed[i] ^= 1
			if _, ok := decodeCursor(string(changed), "jobs?state=failed"); ok {
				t.Errorf("%q is taken", changed)
			}
		}
	}
	for _, text := range []string{"", "x", "AAAAAAAAAAAAAAAAAA", strings.Repeat("A", 1000), "AQ==", encodeCursor(0, ""), encodeCursor(-1, "")} {
		if _, ok := decodeCursor(text, ""); ok {
			t.Errorf("%q is taken", text)
		}
	}
}

func FuzzDecodeCursor(f *testing.F) {
	f.Add("", "jobs")
	f.Add(encodeCursor(42, "jobs"), "jobs")
	f.Fuzz(func(t *testing.T, text, scope string) {
		id, ok := decodeCursor(text, scope)
		if ok && (id <= 0 || encodeCursor(id, scope) != text) {
			t.Fatalf("%q: %d, written as %q", text, id, encodeCursor(id, scope))
		}
	})
}

func TestNameCursor(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"a", "a/b:c", strings.Repeat("x", job.MaxNameBytes)} {
		text := EncodeNameCursor(name, "schedules?")
		if got, ok := decodeNameCursor(text, "schedules?"); !ok || got != name {
			t.Errorf("%s comes back as %s, %v", name, got, ok)
		}
		if _, ok := decodeNameCursor(text, "schedules?state=paused"); ok {
			t.Errorf("%s is taken for another list", name)
		}
		for i := range len(text) {
			changed := []byte(text)
			changed[i] ^= 1
			if got, ok := decodeNameCursor(string(changed), "schedules?"); ok && got != name {
				t.Errorf("%s, changed, is %s", name, got)
			}
		}
	}
	for _, text := range []string{"", "x", strings.Repeat("A", 1000), "AgAAAAA", encodeCursor(7, "schedules?"), EncodeNameCursor("", "schedules?")} {
		if got, ok := decodeNameCursor(text, "schedules?"); ok {
			t.Errorf("%q is %q", text, got)
		}
	}
	if _, ok := decodeCursor(EncodeNameCursor("aaaaaaaa", "jobs?"), "jobs?"); ok {
		t.Error("the cursor of a list by name is taken for one by id")
	}
}
