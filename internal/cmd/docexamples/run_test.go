//go:build unix

package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestMatches(t *testing.T) {
	for _, tt := range []struct {
		want, got string
		match     bool
	}{
		{"ID  STATE\n1   done", "ID STATE\n\n1 done\n", true},
		{"job 1 done", "job 2 done", false},
		{"a", "a\nb", false},
		{"a\n...\nd", "a\nb\nc\nd", true},
		{"a\n...\nd", "a\nd", true},
		{"b\n...\na", "a\nb", false},
		{`{"id":1,...}`, `{"id":1,"x":2}`, true},
		{"a ... d", "a b\nc d", false},
		{"after 3ms at 2026-01-02T03:04:05Z", "after 1m2.5s at 2027-11-12T13:14:15.678Z", true},
		{"09:08:19.198 group 455abad4e368", "10:00:00.000 group 00ff00ff00ff", true},
		{"n-cr7d43csnm leads Y5KNHU55ZEBP6DHBFMDPWVE4BM", "n-kiunsv7w73 leads VA2BUAGWOAM7V3B6YG4C3XIAMG", true},
		{"after 3ms", "after failure", false},
	} {
		if got := outputMatches(tt.want, tt.got); got != tt.match {
			t.Errorf("matches(%q, %q) = %v", tt.want, tt.got, got)
		}
	}
}

// TestRunPage runs pages with a shell script in place of the orrery binary.
func TestRunPage(t *testing.T) {
	binary := filepath.Join(t.TempDir(), "orrery")
	if err := os.WriteFile(binary, []byte("#!/bin/sh\necho \"$* /docs\"\nexec sleep 600\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	for name, tt := range map[string]struct{ page, wantErr string }{
		"file":              {"~~~text title=\"a/b\"\nhi\n~~~\n~~~console\n$ cat a/b\nhi\n~~~", ""},
		"shell state":       {"- item\n\n  ~~~console\n  $ X='a\n  b'\n  $ cat <<E\n  $X\n  E\n  a\n  b\n  ~~~", ""},
		"own node":          {"~~~console\n$ orrery dev\ndev --http 127.0.0.1:7700 /docs\n~~~", ""},
		"background":        {"~~~console background\n$ sleep 600\n~~~\n~~~console\n$ kill %1\n~~~", ""},
		"retry":             {"~~~console retry\n$ echo >>n; wc -l <n\n2\n~~~", ""},
		"skipped":           {"<!-- not run: why -->\n~~~console\n$ false\n~~~\n~~~sh\nfalse\n~~~", ""},
		"expected failure":  {"~~~console\n$ false  # fails\n~~~", ""},
		"wrong output":      {"~~~console\n$ echo actual\nexpected\n~~~", "line 2: the output does not match this line: expected"},
		"extra output":      {"~~~console\n$ seq 2\n1\n~~~", "--- actual\n1\n2"},
		"failure":           {"~~~console\n$ false | cat\n~~~", "exit status 1"},
		"missing failure":   {"~~~console\n$ true # fails\n~~~", "but succeeded"},
		"API error":         {"~~~console\n$ echo curl '{\"status\":404}'\n~~~", "the API returned an error"},
		"crashed worker":    {"~~~console\n$ false &\n$ while kill -0 $!; do sleep 0.01; done\n~~~", "on line 2 exited with status 1"},
		"missing prompt":    {"~~~console\nls\n~~~", "must start with"},
		"unfinished quote":  {"~~~console\n$ echo '\n~~~", "incomplete"},
		"file outside root": {"~~~text title=\"../x\"\n~~~", "relative path"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			file := filepath.Join(t.TempDir(), "page.md")
			if err := os.WriteFile(file, []byte(tt.page), 0o600); err != nil {
				t.Fatal(err)
			}
			_, err := runPage(t.Context(), config{binary: binary, timeout: time.Minute, retryTimeout: time.Minute}, file, io.Discard)
			if (err == nil) != (tt.wantErr == "") || err != nil && !strings.Contains(err.Error(), tt.wantErr) {
				t.Errorf("got error %v, want %q", err, tt.wantErr)
			}
		})
	}
}
