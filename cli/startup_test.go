//go:build !race

package cli

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// Every command pays for the initialization of every package in the binary.
func TestStartupIsCheap(t *testing.T) {
	const maxAllocs = 46_000
	cmd := exec.CommandContext(t.Context(), "orrery", "version") // TestMain puts it on the PATH
	cmd.Env = append(cmd.Environ(), "GODEBUG=inittrace=1")
	trace, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, trace)
	}
	total := 0
	for line := range strings.Lines(string(trace)) {
		var allocs int
		if _, rest, ok := strings.Cut(line, " bytes, "); ok {
			_, _ = fmt.Sscan(rest, &allocs)
		}
		total += allocs
	}
	if total == 0 || total > maxAllocs {
		t.Errorf("got %d allocations, want 1 to %d; use lazyregexp or sync.OnceValue for new globals\n%s", total, maxAllocs, trace)
	}
}

func TestOnlyTheNamedCommandIsBuilt(t *testing.T) {
	a := newApp(Env{Getenv: func(string) string { return "" }})
	for _, want := range newRootCmd(a).Commands() {
		if want.GroupID == "" {
			continue
		}
		got := slices.DeleteFunc(newRootCmd(a, want.Name()).Commands(), func(c *cobra.Command) bool { return c.Name() == "help" || c.Name() == "completion" })
		if len(got) != 1 || got[0].Name() != want.Name() {
			t.Errorf("orrery %s built %d commands, want only itself", want.Name(), len(got))
		}
	}
}
