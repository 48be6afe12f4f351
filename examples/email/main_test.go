package main

import (
	"go/scanner"
	"go/token"
	"os"
	"strings"
	"testing"
)

// scripts/docs.sh runs the guide's copy against a node and checks its jobs, log and schedule.
func TestProgramOpensTheGuide(t *testing.T) {
	_, rest, _ := strings.Cut(read(t, "../../docs/sdks/go.md"), "```go")
	if !strings.HasPrefix(rest, ` title="email/main.go"`+"\n"+read(t, "main.go")+"```") {
		t.Error("the first Go block in docs/sdks/go.md differs from main.go")
	}
}

// To see both sizes, run "go test -v ./examples/email".
func TestNoLongerThanRiver(t *testing.T) {
	lines, tokens := measure(read(t, "main.go"))
	riverLines, riverTokens := measure(read(t, "../../scripts/bench/peers/apps/river-email/main.go"))
	t.Logf("Orrery: %d lines, %d tokens; River: %d lines, %d tokens", lines, tokens, riverLines, riverTokens)
	if lines > riverLines || tokens > riverTokens {
		t.Error("the program is longer than its River equivalent")
	}
}

// measure ignores comments and blank lines.
func measure(source string) (lines, tokens int) {
	file := token.NewFileSet().AddFile("", -1, len(source))
	var s scanner.Scanner
	s.Init(file, []byte(source), nil, 0)
	seen := make(map[int]bool)
	for {
		pos, kind, _ := s.Scan()
		if kind == token.EOF {
			return len(seen), tokens
		}
		seen[file.Line(pos)] = true
		tokens++
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}
