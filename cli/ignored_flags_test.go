package cli

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/cli/internal/exit"
)

// TestIneffectiveFlagsAreRejected checks that a command fails with a usage error, and sends no
// request, in two cases:
//   - One of its flags would have no effect.
//   - A flag or path is empty, which would select a default such as every job.
func TestIneffectiveFlagsAreRejected(t *testing.T) {
	for line, want := range map[string]string{
		"agent start --watch-settle 1s":                             "--watch-settle requires --watch",
		"agent cordon a1 --dry-run":                                 "--dry-run requires --selector",
		"agent uncordon a1 --dry-run":                               "--dry-run requires --selector",
		"agent drain a1 --dry-run":                                  "--dry-run requires --selector",
		"agent shutdown a1 --dry-run":                               "--dry-run requires --selector",
		"agent restart a1 --dry-run":                                "--dry-run requires --selector",
		"agent label a1 env=prod --dry-run":                         "--dry-run requires --selector",
		"twin set a1 mode=night --dry-run":                          "--dry-run requires --selector",
		"job set --filter type=a --queue q --if-revision 3":         "--if-revision cannot be combined with --filter",
		"job cancel --yes --filter=":                                "--filter is empty",
		"job cancel --yes --filter=type=a --filter=&":               "--filter is empty",
		"job cancel --yes --filter=state=failed;x":                  "invalid filter",
		"exec --on= -- true":                                        "--on is empty",
		"exec --selector= --all -- true":                            "--selector is empty",
		"job submit a --requires=":                                  "--requires is empty",
		"queue rm q --namespace=":                                   "--namespace is empty",
		"rollout start --on=id=* --health-command= -- true":         "--health-command is empty",
		"rollout start --on=id=* --batch= -- true":                  "--batch is empty",
		"job set 1 --priority=3 --queue=":                           "--queue is empty",
		"agent start --id=":                                         "--id is empty",
		"cp -r --delete site a1:":                                   "--delete requires a path",
		"dead purge --yes --filter=":                                "--filter is empty",
		"dead purge --yes --type=":                                  "--type is empty",
		"dead purge --yes --type=a --queue=":                        "--queue is empty",
		"dead retry --yes --error-group=":                           "--error-group is empty",
		"schedule create s @daily --type a --input {}":              "--input requires --workflow",
		"schedule create s @daily --workflow w --payload {}":        "--payload applies only to jobs",
		"schedule create s @daily --workflow w --queue q --dry-run": "--queue applies only to jobs",
	} {
		f := newFixture(t)
		code, _, errs := f.runCLI(strings.Fields(line)...)
		if code != exit.Usage || !strings.Contains(errs, want) || len(f.requests()) > 0 {
			t.Errorf("%s: got exit code %d, %q and the requests %q; want the usage error %q", line, code, errs, f.requests(), want)
		}
	}
}

func TestDrainWaitsOnlyForSelectedAgents(t *testing.T) {
	f := newFixture(t)
	f.stubResponse("POST /v1/agents/drain", 200, `{"agents":["a1"],"changed":1}`)
	f.stubResponse("GET /v1/agents", 200, `{"agents":[{"id":"a1","status":"left"},{"id":"other","status":"draining","pending_stop":{"action":"drain"}}]}`)
	code, out, errs := f.runCLI("agent", "drain", "--selector", "group=web", "--wait", "--dry-run=false")
	if code != 0 || !strings.HasSuffix(out, "changed: 1\nall agents are drained\n") {
		t.Errorf("got exit code %d, %q, %q", code, out, errs)
	}
}

func TestMissingFlagValueKeepsItsName(t *testing.T) {
	_, _, errs := newFixture(t).runCLI("server", "--http")
	if want := "--http requires a value: address\n"; !strings.Contains(errs, want) {
		t.Errorf("got %q, want %q", errs, want)
	}
}

func TestCopyRejectsEmptyPath(t *testing.T) {
	if code, _, errs := newFixture(t).runCLI("cp", "-r", "--delete", "a1:site", ""); code != exit.Usage || !strings.Contains(errs, "a path is empty") {
		t.Errorf("got exit code %d and %q, want a usage error", code, errs)
	}
}
