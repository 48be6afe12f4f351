package cli

import (
	"regexp"
	"slices"
	"testing"

	"github.com/spf13/cobra"
)

// TestArgumentsAreCompleted checks that every command that takes the name or ID of an existing
// resource has shell completion.
func TestArgumentsAreCompleted(t *testing.T) {
	// These commands take files, addresses, new names or free text.
	free := []string{
		"orrery backup", "orrery backup keygen", "orrery backup ls", "orrery backup open",
		"orrery debug bundle", "orrery restore", "orrery batch create", "orrery cluster join", "orrery namespace create",
		"orrery schedule create", "orrery job search save", "orrery cp", "orrery workflow validate", "orrery events emit", "orrery artifact upload", "orrery cluster ca",
	}
	argument := regexp.MustCompile(`^[a-z-]+ \[?@?[A-Z]`)
	a := newApp(Env{Getenv: func(string) string { return "" }})
	root := newRootCmd(a)
	a.registerCompletions(root)
	walkCommands(root, func(cmd *cobra.Command) {
		path := cmd.CommandPath()
		wants := argument.MatchString(cmd.Use) && !slices.Contains(free, path)
		if wants && cmd.ValidArgsFunction == nil {
			t.Errorf("`%s` has no completion for its arguments: %s", path, cmd.Use)
		}
	})
}

// TestCompleteFlags checks shell completion of flag values: limit keys, namespaces and option
// names. An example of an option name is "wait" in --debounce key=a,wait=10s.
func TestCompleteFlags(t *testing.T) {
	f := newFixture(t)
	f.stubResponse("GET /v1/limits", 200, `{"limits":[{"key":"tenant:acme","concurrency":3,"declared":true}]}`)
	f.stubResponse("GET /v1/namespaces", 200, `{"namespaces":[{"name":"team-a","description":"Team A"}]}`)
	for _, tt := range []struct {
		name string
		args []string
		want string
	}{
		{"flag options", []string{"job", "submit", "x", "--debounce", "key=a,w"}, "key=a,wait=\n"},
		{"limit key in flag", []string{"job", "submit", "x", "--concurrency", ""}, "tenant:acme\tconcurrency 3\n"},
		{"limit key as argument", []string{"limit", "show", "ten"}, "tenant:acme\tconcurrency 3\n"},
		{"namespaces", []string{"job", "ls", "--namespace", "t"}, "team-a\tTeam A\n"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			_, out, _ := f.runCLI(append([]string{"__complete"}, tt.args...)...)
			if !regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(tt.want)).MatchString(out) {
				t.Errorf("got %q, want %q", out, tt.want)
			}
		})
	}
}
