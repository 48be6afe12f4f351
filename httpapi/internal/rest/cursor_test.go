package rest

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

func TestCursor(t *testing.T) {
	t.Parallel()
	for _, id := range []job.ID{1, 42, 1<<63 - 1} {
		text := encodeIDCursor(id, "jobs?state=failed")
		if got, ok := decodeIDCursor(text, "jobs?state=failed"); !ok || got != id {
			t.Errorf("%d: %d, %v", id, got, ok)
		}
		if strings.ContainsAny(text, "+/=&?") {
			t.Errorf("%q must be escaped in a URL", text)
		}
		for _, scope := range []string{"jobs", "jobs?state=failed&queue=x", "dead-letters?state=failed"} {
			if _, ok := decodeIDCursor(text, scope); ok {
				t.Errorf("a cursor of another list is taken for %q", scope)
			}
		}
		for i := range text {
			changed := []byte(text)
			changed[i] ^= 1
			if _, ok := decodeIDCursor(string(changed), "jobs?state=failed"); ok {
				t.Errorf("%q is taken", changed)
			}
		}
	}
	for _, text := range []string{"", "x", "AAAAAAAAAAAAAAAAAA", strings.Repeat("A", 1000), "AQ==", encodeIDCursor(0, ""), encodeIDCursor(-1, "")} {
		if _, ok := decodeIDCursor(text, ""); ok {
			t.Errorf("%q is taken", text)
		}
	}
}

func FuzzDecodeCursor(f *testing.F) {
	f.Add("", "jobs")
	f.Add(encodeIDCursor(42, "jobs"), "jobs")
	f.Fuzz(func(t *testing.T, text, scope string) {
		id, ok := decodeIDCursor(text, scope)
		if ok && (id <= 0 || encodeIDCursor(id, scope) != text) {
			t.Fatalf("%q: %d, written as %q", text, id, encodeIDCursor(id, scope))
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
	for _, text := range []string{"", "x", strings.Repeat("A", 1000), "AgAAAAA", encodeIDCursor(7, "schedules?"), EncodeNameCursor("", "schedules?")} {
		if got, ok := decodeNameCursor(text, "schedules?"); ok {
			t.Errorf("%q is %q", text, got)
		}
	}
	if _, ok := decodeIDCursor(EncodeNameCursor("aaaaaaaa", "jobs?"), "jobs?"); ok {
		t.Error("the cursor of a list by name is taken for one by id")
	}
}
