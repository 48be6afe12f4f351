package workflowtest_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/orrery-io/orrery/server/workflowtest"
)

func TestScalarsArriveAsWritten(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"w.yaml": `
workflow: w
steps: [{id: a, job: exec, with: {argv: [0755, 09, +1, 0x1F, 1.10, True, "${{ input.mode }}", "${{ input.day }}"]}}]
output: ${{ steps.a.output.argv }}`,
		"w.test.yaml": `
cases:
  - input: {mode: 0644, day: 2025-01-01}
    stubs: {a: {echo: true}}
    want: {output: ["0755", "09", "+1", "0x1F", "1.10", "True", "0644", "2025-01-01"]}`,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	workflowtest.Test(t, filepath.Join(dir, "w.test.yaml"))
}
