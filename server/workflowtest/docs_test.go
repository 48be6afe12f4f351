package workflowtest_test

import (
	"os"
	"regexp"
	"testing"

	"github.com/orrery-io/orrery/internal/workflow"
)

// docsWorkflowPattern matches a code block with a workflow definition. It captures the definition
// and the workflow's name.
var docsWorkflowPattern = regexp.MustCompile("(?s)```yaml[^\n]*\n(workflow: ([^\n]*)\n.*?)```")

// TestDocs checks that the workflow definitions in the syntax reference can be parsed, and that
// together they use every step type. A separate check, scripts/docs.sh, runs the definitions on a
// real node.
func TestDocs(t *testing.T) {
	const page = "docs/reference/workflow-syntax.md"
	text, err := os.ReadFile("../../" + page)
	if err != nil {
		t.Fatal(err)
	}
	shown := make(map[string]bool)
	for _, m := range docsWorkflowPattern.FindAllSubmatch(text, -1) {
		d, problems := workflow.Parse(m[1], workflow.ParseOptions{})
		if d == nil {
			t.Errorf("workflow %s in %s is invalid: %+v", m[2], page, problems)
			continue
		}
		for _, s := range d.Graph() {
			shown[s.Kind] = true
		}
	}
	for _, kind := range workflow.StepKeywords() {
		if !shown[kind] {
			t.Errorf("no definition in %s has a %s step", page, kind)
		}
	}
}
