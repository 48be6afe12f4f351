package cli

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/cli/internal/exit"
)

func TestGuesses(t *testing.T) {
	for line, want := range map[string]string{
		"enqueue mail --payload 1":          "`orrery job submit`?",
		"dlq --help":                        "`orrery dead`?",
		"purge":                             "`orrery job cancel --filter",
		"purge -Q mail":                     "`orrery job cancel --filter",
		"del 7":                             "`orrery job delete`?",
		"watch 7":                           "`orrery job watch`?",
		"get jobs":                          "`orrery job ls`?",
		"get worker a":                      "`orrery agent show`?",
		"agents":                            "`orrery agent ls`?",
		"agents drain a --wait":             "`orrery agent drain`?",
		"agent":                             "`orrery agent start`",
		"agent --exec":                      "`orrery agent start --exec`?",
		"agent --addr a:1":                  "`orrery agent start`",
		"agent start --http":                "--http-requests?",
		"run deploy --wait":                 "`orrery workflow run NAME`",
		"settings ls":                       "`orrery settings` lists",
		"secret get a":                      "its commands are",
		"job revoke 7":                      "`orrery job cancel`?",
		"job submit a --retries 3":          "--max-attempts",
		"schedule create s --max-retries 3": "also counts the first attempt",
		"job submit a --eta 1h":             "--run-at?",
		"job submit a --cron x":             "`orrery schedule create`",
		"job submit a --payload file.json":  "@file.json",
		"job ls -o json":                    "--json?",
		"job ls --state dead":               "`orrery dead ls`",
		"job ls --state SUCCESS":            `"completed"?`,
		"job ls --meta a=1 --meta a=2":      `"a" is specified twice`,
		"schedule create s 0 9 a.txt a@b c": "'0 9 * * *'",
	} {
		code, _, errs := newFixture(t).runCLI(strings.Fields(line)...)
		if code != exit.Usage || !strings.Contains(errs, want) {
			t.Errorf("%s: got exit code %d and %q, want 2 and %q", line, code, errs, want)
		}
	}
}

func TestShellSyntaxWarning(t *testing.T) {
	f := newFixture(t)
	for _, command := range []string{"exec --on a --", "job submit exec --", "schedule create nightly @daily --"} {
		for argv, want := range map[string]bool{"ls | wc": true, "echo,a,>,out": true, "sh,-c,ls | wc": false, "grep,|": false} {
			_, _, errs := f.runCLI(append(strings.Fields(command), strings.Split(argv, ",")...)...)
			if got := strings.Contains(errs, "without a shell"); got != want {
				t.Errorf("%s %s: warned = %t, want %t; stderr: %s", command, argv, got, want, errs)
			}
		}
	}
}
