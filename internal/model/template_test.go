package model

import (
	"reflect"
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

func TestTemplateInheritsTypeLimits(t *testing.T) {
	all := FieldConcurrency | FieldRate | FieldFairness
	const withoutTypeDefault = OptionRetention | OptionSecrets | OptionMetadata | OptionExpiry | OptionResources
	d := &job.Defaults{
		Concurrency:     []job.Concurrency{{KeyFrom: "a", Limit: 3}, {Key: "plain", Limit: 4}, {KeyFrom: "new", Limit: 5}},
		Rate:            []job.Rate{{KeyFrom: "a", N: 1, Per: job.Second}},
		FairnessKeyFrom: "b",
	}
	// The job type has changed since this template was saved. Its limits are different now, but it
	// still uses some of the same key expressions.
	template := Template{OmittedFields: all, FairnessKeyFrom: "b", Spec: Spec{
		Type: "x", FairnessKey: "B", Concurrency: []job.Concurrency{{KeyFrom: "a", Key: "A", Limit: 1}},
	}}
	want := Spec{
		Type: "x", FairnessKey: "B", KeyExpressions: []string{"a", "a", "b"}, Unset: withoutTypeDefault,
		Concurrency: []job.Concurrency{{Key: "A", Limit: 3}, {Key: "plain", Limit: 4}}, Rate: []job.Rate{{Key: "A", N: 1, Per: job.Second}},
	}
	if got := InstantiateTemplate(&template, 0, d); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := InstantiateTemplate(&template, 0, nil); !reflect.DeepEqual(got, Spec{Type: "x", Unset: OptionSet(all) | withoutTypeDefault}) {
		t.Errorf("without type defaults: got %+v, want no limits", got)
	}
	// Fields that the template sets explicitly override the type's defaults.
	template.OmittedFields = 0
	want = Spec{Type: "x", FairnessKey: "B", KeyExpressions: []string{"a", "b"}, Concurrency: []job.Concurrency{{Key: "A", Limit: 1}}}
	want.Unset = withoutTypeDefault
	if got := InstantiateTemplate(&template, 0, d); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if template.Concurrency[0].KeyFrom != "a" || d.Concurrency[0].Key != "" {
		t.Error("InstantiateTemplate modified the template or the type's defaults")
	}
}
