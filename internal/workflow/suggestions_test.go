package workflow

import (
	"strings"
	"testing"
)

func TestProblemsSuggestAFix(t *testing.T) {
	for step, want := range map[string]string{
		`{job: a, depends_on: [b]}`:          "use the needs field to list the step's dependencies",
		`{log: a, depends_on: [b]}`:          `did you mean "needs"?`,
		`{job: a, retries: 3}`:               `use "max_attempts", which also counts the first attempt`,
		`{job: a, rollback: {job: b}}`:       `did you mean "compensate"?`,
		`{job: a, for_each: [1]}`:            `did you mean "foreach"?`,
		`{job: a, sleep: 1s}`:                `did you mean "delay"?`,
		`{sleep: 1s}`:                        `unknown step type "sleep"; did you mean "delay"?`,
		`{job: a, with: {b: ${{ run.id }}}}`: "put quotes around",
		"job: a\n\twith: 1":                  "indent with spaces",
	} {
		_, problems := Parse([]byte("workflow: w\nsteps:\n  - "+step+"\n"), ParseOptions{ParseSubmission: ParseSubmission})
		if len(problems) != 1 || !strings.Contains(problems[0].Message, want) {
			t.Errorf("%s: got %v, want one problem with %q", step, problems, want)
		}
	}
}
