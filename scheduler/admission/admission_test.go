package admission

import (
	"strconv"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/model"
)

// fixedTypeStore returns the same definition for every job type.
type fixedTypeStore job.TypeSpec

func (s fixedTypeStore) Type(model.Key) *model.Type {
	return &model.Type{Name: "t", TypeSpec: job.TypeSpec(s)}
}

func TestSimpleJobEvaluatesNothing(t *testing.T) {
	for name, tt := range map[string]struct {
		typ  fixedTypeStore
		want bool
	}{
		"plain defaults": {fixedTypeStore{Defaults: &job.Defaults{Queue: "q"}}, true},
		"schema":         {fixedTypeStore{Schema: job.JSON(`{}`)}, false},
		"selector":       {fixedTypeStore{Defaults: &job.Defaults{Requires: "a=b"}}, false},
		"limit key":      {fixedTypeStore{Defaults: &job.Defaults{Concurrency: []job.Concurrency{{KeyFrom: "queue", Limit: 1}}}}, false},
		"fairness key":   {fixedTypeStore{Defaults: &job.Defaults{FairnessKeyFrom: "queue"}}, false},
	} {
		a, template := New(tt.typ), &model.Template{Spec: model.Spec{Type: "t"}, OmittedFields: ^model.FieldSet(0)}
		if _, rejection := a.AdmitJob(access.Local(), "", template, 1); rejection != nil {
			t.Errorf("%s: %v", name, rejection)
		}
		if got := a.AdmitSimpleJob(access.Local(), "", template, 1) != nil; got != tt.want {
			t.Errorf("%s: admitted = %t, want %t", name, got, tt.want)
		}
	}
}

// A job created from a template must have the same uniqueness digest as the same job submitted
// directly.
func TestTemplateDigestIncludesDefaults(t *testing.T) {
	a := New(fixedTypeStore{Defaults: &job.Defaults{Queue: "mail"}})
	spec := model.Spec{Type: "t", Unique: &model.Unique{By: []string{"queue"}}}
	template := &model.Template{Spec: spec, OmittedFields: model.FieldQueue}
	if rejection := a.AdmitTemplate(access.Local(), "", template, 1); rejection != nil {
		t.Fatal(rejection)
	}
	spec.Queue = "mail"
	c, rejection := a.AdmitJob(access.Local(), "", &model.Template{Spec: spec}, 1)
	if rejection != nil || c.Spec.Unique.Digest != template.Unique.Digest {
		t.Errorf("job digest = %q, template digest = %q, rejection = %v; want equal digests and no rejection", c.Spec.Unique.Digest, template.Unique.Digest, rejection)
	}
}

func TestEditOfCollectedJob(t *testing.T) {
	a := New(fixedTypeStore{Schema: job.JSON(`{"type":"integer"}`)})
	j := &model.Job{Spec: &model.Spec{Type: "t", Collect: &job.Collect{}}}
	for payload, want := range map[string]string{`[1, 2]`: "", `[1, "x"]`: "/payload/1", `1`: "/payload"} {
		got := ""
		if rejection := a.NewEditAdmitter(&job.JobChange{Payload: job.JSON(payload)}).Admit(j); rejection != nil {
			got = rejection.Fields[0].Pointer
		}
		if got != want {
			t.Errorf("%s: rejected at %q, want %q", payload, got, want)
		}
	}
}

// An edit validates only its new values, not the values that are already stored.
func TestEditIgnoresStoredValues(t *testing.T) {
	a := New(fixedTypeStore{Schema: job.JSON(`false`)})
	j := &model.Job{Spec: &model.Spec{Type: "t", Tags: []string{" b"}}}
	if rejection := a.NewEditAdmitter(&job.JobChange{Queue: "q"}).Admit(j); rejection != nil {
		t.Error(rejection)
	}
}

func TestUnreadableSchemaRejects(t *testing.T) {
	if New(fixedTypeStore{Schema: job.JSON(`{"type":5}`)}).AdmitCall(access.Local(), "", "t", job.JSON(`1`), nil) == nil {
		t.Error("a payload was admitted without being validated")
	}
}

func TestJobsShareABudget(t *testing.T) {
	key := func(text string) model.Spec {
		return model.Spec{Concurrency: []job.Concurrency{{KeyFrom: text, Limit: 1}}}
	}
	list := job.JSON("[" + strings.Repeat("1,", 100) + "1]")
	for name, tt := range map[string]struct {
		typ  fixedTypeStore
		spec func(i string) model.Spec
	}{
		"compiling selectors": {spec: func(i string) model.Spec { return model.Spec{Requires: `(id == "` + i + `")`} }},
		"compiling keys":      {spec: func(i string) model.Spec { return key(`"` + i + `"`) }},
		"evaluating keys": {spec: func(string) model.Spec {
			s := key(`string(payload.all(x, x > 0))`)
			s.Payload = list
			return s
		}},
		"checking payloads": {fixedTypeStore{Schema: job.JSON(`{"items":{"type":"integer"}}`)}, func(string) model.Spec { return model.Spec{Payload: list} }},
	} {
		a := New(tt.typ)
		limited := a.WithBudget(budget.WithLimit(20_000))
		var rejection *Rejection
		var template model.Template
		admitted := 0
		for ; admitted < 1000; admitted++ {
			template.Spec = tt.spec(strconv.Itoa(admitted))
			template.Type = "t"
			if _, rejection = limited.AdmitJob(access.Local(), "", &template, 1); rejection != nil {
				break
			}
		}
		if admitted == 0 || rejection == nil || !strings.Contains(rejection.Error(), "work limit") {
			t.Errorf("%s: admitted %d jobs and then got %v, want at least one job and then a work limit error", name, admitted, rejection)
		}
		if _, rejection := a.AdmitJob(access.Local(), "", &template, 1); rejection != nil {
			t.Errorf("%s: the exhausted budget affects another request: %v", name, rejection)
		}
	}
}

// A maximum-size batch of ordinary jobs must fit into the request budget, even if every job has a
// different selector.
func TestOrdinaryBatchFitsTheRequestBudget(t *testing.T) {
	a := New(fixedTypeStore{Schema: job.JSON(`{"type":"object","required":["tenant"],"properties":{"tenant":{"type":"string"},
		"lines":{"items":{"type":"object","properties":{"sku":{"type":"string","pattern":"^[a-z0-9-]+$"},"count":{"type":"integer"},"note":{"type":"string"}}}}}}`)})
	line := `{"sku":"abc-123456","count":3,"note":"` + strings.Repeat("n", 30) + `"}`
	payload := job.JSON(`{"tenant":"acme","lines":[` + strings.Repeat(line+",", 19) + line + `]}`)
	const sample = 200
	b := budget.Unlimited()
	for i := range sample {
		spec := model.Spec{
			Type: "t", Payload: payload, Requires: `labels.host == "h` + strconv.Itoa(i) + `" && labels.env in ["dev", "test"]`,
			Concurrency: []job.Concurrency{{KeyFrom: `"tenant:" + payload.tenant`, Limit: 1}},
		}
		if _, rejection := a.WithBudget(b).AdmitJob(access.Local(), "", &model.Template{Spec: spec}, 1); rejection != nil {
			t.Fatal(rejection)
		}
	}
	if total := b.Used() / sample * job.MaxBatchJobs; total > MaxRequestCost {
		t.Errorf("a full batch takes %d steps; the limit is %d", total, MaxRequestCost)
	}
}

func TestEditCannotChangeKeys(t *testing.T) {
	payload := func(text string) job.JobChange { return job.JobChange{Payload: job.JSON(text)} }
	other, same := payload(`{"tenant":"b","n":1}`), payload(`{"tenant":"a","n":2}`)
	byTenant := []job.Concurrency{{KeyFrom: "payload.tenant", Limit: 1}}
	for name, tt := range map[string]struct {
		template           model.Template
		defaults           *job.Defaults
		rejected, admitted job.JobChange
	}{
		"unique payload": {template: model.Template{Spec: model.Spec{Unique: &model.Unique{}}}, rejected: same, admitted: job.JobChange{Queue: "q"}},
		"unique field":   {template: model.Template{Spec: model.Spec{Unique: &model.Unique{By: []string{"/tenant"}}}}, rejected: other, admitted: same},
		"unique queue":   {template: model.Template{Spec: model.Spec{Unique: &model.Unique{By: []string{"queue"}}}}, rejected: job.JobChange{Queue: "q"}, admitted: other},
		"concurrency":    {template: model.Template{Spec: model.Spec{Concurrency: byTenant}}, rejected: other, admitted: same},
		"missing field":  {template: model.Template{Spec: model.Spec{Concurrency: byTenant}}, rejected: payload(`{}`), admitted: same},
		"rate":           {template: model.Template{Spec: model.Spec{Rate: []job.Rate{{KeyFrom: "string(priority)"}}}}, rejected: job.JobChange{Priority: new(9)}, admitted: other},
		"fairness":       {template: model.Template{FairnessKeyFrom: "payload.tenant"}, rejected: other, admitted: same},
		"type default":   {template: model.Template{OmittedFields: model.FieldConcurrency}, defaults: &job.Defaults{Concurrency: byTenant}, rejected: other, admitted: same},
	} {
		a, template := New(fixedTypeStore{Defaults: tt.defaults}), &tt.template
		template.Type, template.Payload = "t", job.JSON(`{"tenant":"a","n":1}`)
		submit, rejection := a.AdmitJob(access.Local(), "", template, 1)
		if rejection != nil || a.AdmitTemplate(access.Local(), "", template, 1) != nil {
			t.Fatalf("%s: %v", name, rejection)
		}
		for origin, spec := range map[string]model.Spec{"submission": submit.Spec, "template": model.InstantiateTemplate(template, 1, tt.defaults)} {
			j := &model.Job{Spec: &spec}
			if r := a.NewEditAdmitter(&tt.rejected).Admit(j); r == nil || r.Code != codeKeyChanged {
				t.Errorf("%s, from a %s: got %v, want %s", name, origin, r, codeKeyChanged)
			}
			if r := a.NewEditAdmitter(&tt.admitted).Admit(j); r != nil {
				t.Errorf("%s, from a %s: %v", name, origin, r)
			}
		}
	}
}

func TestKeysOfCollectedJobComeFromFirstPayload(t *testing.T) {
	a := New(fixedTypeStore{})
	j := &model.Job{Spec: &model.Spec{Type: "t", Payload: job.JSON(`["a","b"]`), Collect: &job.Collect{}, KeyExpressions: []string{"payload"}}}
	for payload, want := range map[string]bool{`["a"]`: true, `["b"]`: false} {
		if r := a.NewEditAdmitter(&job.JobChange{Payload: job.JSON(payload)}).Admit(j); (r == nil) != want {
			t.Errorf("%s: got rejection %v, want admitted = %t", payload, r, want)
		}
	}
}

func (fixedTypeStore) Declaration(model.Key) *model.Declaration { return nil }
func (fixedTypeStore) Identity(string) *model.Identity          { return nil }
func (fixedTypeStore) SchemaVersion() int                       { return gate.OrderingKeys }
