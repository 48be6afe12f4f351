//go:build unix

package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestEveryGuideRunsCurl(t *testing.T) {
	t.Parallel()
	guides, err := filepath.Glob("../../../docs/guides/*.md")
	if err != nil || len(guides) == 0 {
		t.Fatalf("found %d guides: %v", len(guides), err)
	}

	for _, guide := range guides {
		source, err := os.ReadFile(guide)
		if err != nil {
			t.Fatal(err)
		}
		steps, err := parsePage(t.Context(), source)
		if err != nil {
			t.Fatalf("%s: %v", guide, err)
		}
		if !slices.ContainsFunc(steps, func(s step) bool { return strings.Contains(s.command, "curl ") }) {
			t.Errorf("%s runs no curl command; add one for its main task to a console block", filepath.Base(guide))
		}
	}
}
