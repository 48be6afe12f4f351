package cli

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/cli/internal/exit"
)

func TestRepeatedFlagsAreRejected(t *testing.T) {
	for _, line := range []string{
		"job submit echo --queue a --queue b",
		"job submit echo --payload 1 --payload 2",
		"job submit echo --timeout 1s --timeout 2s",
		"job submit echo --meta k=1 --meta k=2",
		"job submit echo --debounce wait=1s --debounce wait=2s",
		"job submit echo --concurrency k=5,units=1,units=2",
		"--namespace a job ls --namespace b",
		"job ls --json --json=false",
		"server --data a --data b",
	} {
		f := newFixture(t)
		code, _, errs := f.runCLI(strings.Fields(line)...)
		if code != exit.Usage || !strings.Contains(errs, "specified twice") || len(f.requests()) > 0 {
			t.Errorf("%s: got exit code %d and unexpected output:\n%s", line, code, errs)
		}
	}
}
