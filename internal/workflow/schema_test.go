package workflow_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/internal/lang/schema"
	"github.com/orrery-io/orrery/internal/text/yamldoc"
	"github.com/orrery-io/orrery/internal/workflow"
)

// TestSchema checks that the schema accepts every example, and that both the schema and Parse
// reject invalid definitions.
func TestSchema(t *testing.T) {
	s, fieldErrs := schema.New(workflow.Schema())
	if len(fieldErrs) > 0 {
		t.Fatal(fieldErrs)
	}
	files, err := filepath.Glob("../../examples/workflows/*.yaml")
	if err != nil || len(files) == 0 {
		t.Fatal("found no examples:", err)
	}
	for _, name := range files {
		if strings.HasSuffix(name, ".test.yaml") {
			continue
		}
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range s.Check(yamlToJSON(t, string(text))) {
			t.Errorf("%s: %s %s", filepath.Base(name), f.Pointer, f.Detail)
		}
	}
	for _, text := range []string{
		"workflow: w\nsteps: []", "workflow: w\nstep: [{job: x}]", "workflow: w\nsteps: [{job: x, proirity: 3}]", "workflow: w\nsteps: [{id: a}]",
		"workflow: w\nsteps: [{parallel: {a: [{jobb: x}]}}]", "workflow: w\nsteps: [{job: x, on_error: ignore}]",
		"workflow: w\nsteps: [{job: x, finally: []}]", "workflow: w\nsteps: [{job: x, repeat: {max: 5}}]",
		"workflow: w\ndefaults: {proirity: 3}\nsteps: [{job: x}]", "workflow: w\nsteps: [{job: x, compensate: {job: y, proirity: 3}}]",
	} {
		if len(s.Check(yamlToJSON(t, text))) == 0 {
			t.Errorf("the schema accepted the invalid definition %q", text)
		}
		if d, _ := workflow.Parse([]byte(text), workflow.ParseOptions{}); d != nil {
			t.Errorf("Parse accepted the invalid definition %q", text)
		}
	}
}

// TestSchema_fields checks that the schema declares every field that Parse accepts.
func TestSchema_fields(t *testing.T) {
	var doc struct {
		Properties map[string]any
		Defs       map[string]struct{ Properties map[string]any } `json:"$defs"`
	}
	if err := json.Unmarshal(workflow.Schema(), &doc); err != nil {
		t.Fatal(err)
	}
	top, steps := workflow.KnownFieldNames()
	for _, name := range top {
		if doc.Properties[name] == nil {
			t.Errorf("the schema is missing the top-level field %s", name)
		}
	}
	if len(top) != len(doc.Properties) {
		t.Errorf("Parse accepts %d top-level fields, but the schema declares %d", len(top), len(doc.Properties))
	}
	for _, name := range steps {
		if doc.Defs["step"].Properties[name] == nil {
			t.Errorf("the schema is missing the step field %s", name)
		}
	}
}

func yamlToJSON(t *testing.T, text string) []byte {
	t.Helper()
	docs, err := yamldoc.Read([]byte(text), yamldoc.DefaultLimits())
	if err != nil {
		t.Fatal(err)
	}
	return yamldoc.AppendJSON(nil, docs[0].Content[0])
}
