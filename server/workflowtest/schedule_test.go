package workflowtest_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/orrery-io/orrery/server/workflowtest"
)

func TestCaseSimulatesASchedule(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"w.yaml":     "{workflow: w, steps: [{workflow: child}]}",
		"child.yaml": `{workflow: child, steps: [{log: hi}], output: "${{ [run.schedule, run.scheduled_at.getFullYear(), run.scheduled_at == run.started_at] }}"}`,
		"w.test.yaml": `
child_workflows: [child.yaml]
cases:
  - {schedule: nightly, scheduled_at: 1999-12-24T03:00:00Z, want: {output: [nightly, 1999, false]}}
`,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	workflowtest.Test(t, filepath.Join(dir, "w.test.yaml"))
}
