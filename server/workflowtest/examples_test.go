package workflowtest_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/server/workflowtest"
)

const examplesDir = "../../examples/workflows"

// TestExamples runs the test cases of every example workflow. Each example must have at least one
// case.
func TestExamples(t *testing.T) {
	files, err := filepath.Glob(examplesDir + "/*.yaml")
	if err != nil {
		t.Fatal(err)
	}
	count := 0
	for _, name := range files {
		if strings.HasSuffix(name, ".test.yaml") {
			continue
		}
		count++
		t.Run(strings.TrimSuffix(filepath.Base(name), ".yaml"), func(t *testing.T) {
			cases := strings.TrimSuffix(name, ".yaml") + ".test.yaml"
			if _, err := os.Stat(cases); err != nil {
				t.Fatal("the example has no .test.yaml file")
			}
			results, err := workflowtest.RunFile(cases, workflowtest.Options{})
			if err != nil {
				t.Fatal(err)
			}
			if len(results) == 0 {
				t.Error("the example's test file has no cases")
			}
			for _, r := range results {
				for _, w := range r.Failures {
					t.Errorf("%s: %s", r.Name, w)
				}
			}
		})
	}
	if count < 30 {
		t.Errorf("got %d examples, want at least 30", count)
	}
}
