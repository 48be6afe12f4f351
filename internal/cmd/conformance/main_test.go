package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestCommandLine(t *testing.T) {
	for args, want := range map[string]string{
		"--list --case hello":          "hello\n    ",
		"--case hello,cancel -- false": "2 of 2 cases failed",
		"--case hello --json -- false": `"passed":false`,
		"--case helo -- true":          `unknown case "helo"`,
		"--case hello -- ./nobody":     "nobody",
		"":                             "no agent command",
	} {
		var out strings.Builder
		err := runCommand(t.Context(), &out, strings.Fields(args))
		if got := fmt.Sprint(out.String(), err); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", args, got, want)
		}
	}
}
