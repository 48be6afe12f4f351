package admission

import (
	"testing"

	"github.com/orrery-io/orrery/job"
)

// oneType defines every job type in the same way.
type oneType job.TypeSpec

func (s oneType) Type(job.Key) *job.Type { return &job.Type{Name: "t", TypeSpec: job.TypeSpec(s)} }

func TestSimpleJobEvaluatesNothing(t *testing.T) {
	for name, tt := range map[string]struct {
		typ  oneType
		want bool
	}{
		"plain defaults": {oneType{Defaults: &job.Defaults{Queue: "q"}}, true},
		"schema":         {oneType{Schema: job.JSON(`{}`)}, false},
		"selector":       {oneType{Defaults: &job.Defaults{Requires: "a=b"}}, false},
		"limit key":      {oneType{Defaults: &job.Defaults{Concurrency: []job.Concurrency{{KeyFrom: "queue", Limit: 1}}}}, false},
		"fairness key":   {oneType{Defaults: &job.Defaults{FairnessKeyFrom: "queue"}}, false},
	} {
		a, template := New(tt.typ), &job.Template{Spec: job.Spec{Type: "t"}, Unsaid: ^job.Fields(0)}
		if _, rejection := a.Job("", template, 1); rejection != nil {
			t.Errorf("%s: %v", name, rejection)
		}
		if got := a.SimpleJob("", template, 1) != nil; got != tt.want {
			t.Errorf("%s: admitted is %t, want %t", name, got, tt.want)
		}
	}
}

// A job from a template must conflict with the same job submitted directly.
func TestTemplateDigestIncludesDefaults(t *testing.T) {
	a := New(oneType{Defaults: &job.Defaults{Queue: "mail"}})
	spec := job.Spec{Type: "t", Unique: &job.Unique{By: []string{"queue"}}}
	template := &job.Template{Spec: spec, Unsaid: job.FieldQueue}
	if rejection := a.Template("", template, 1); rejection != nil {
		t.Fatal(rejection)
	}
	spec.Queue = "mail"
	c, rejection := a.Job("", &job.Template{Spec: spec}, 1)
	if rejection != nil || c.Spec.Unique.Digest != template.Unique.Digest {
		t.Errorf("digests %q and %q, %v", c.Spec.Unique.Digest, template.Unique.Digest, rejection)
	}
}

func TestEditOfCollectedJob(t *testing.T) {
	a := New(oneType{Schema: job.JSON(`{"type":"integer"}`)})
	j := &job.Job{Spec: &job.Spec{Type: "t", Collect: &job.Collect{}}}
	for payload, want := range map[string]string{`[1, 2]`: "", `[1, "x"]`: "/payload/1", `1`: "/payload"} {
		got := ""
		if rejection := a.Edit(&job.Change{Payload: job.JSON(payload)}).Admit(j); rejection != nil {
			got = rejection.Fields[0].Pointer
		}
		if got != want {
			t.Errorf("%s: rejected at %q, want %q", payload, got, want)
		}
	}
}

// Stored data is not validated again: only the new values of an edit are.
func TestEditIgnoresStoredValues(t *testing.T) {
	a := New(oneType{Schema: job.JSON(`false`)})
	j := &job.Job{Spec: &job.Spec{Type: "t", Tags: []string{" b"}}}
	if rejection := a.Edit(&job.Change{Queue: "q"}).Admit(j); rejection != nil {
		t.Error(rejection)
	}
}

func TestUnreadableSchemaRejects(t *testing.T) {
	if New(oneType{Schema: job.JSON(`{"type":5}`)}).Payload("", "t", job.JSON(`1`), nil) == nil {
		t.Error("a payload was admitted without being validated")
	}
}
