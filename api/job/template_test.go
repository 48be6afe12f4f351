package job

import (
	"reflect"
	"testing"
)

func TestTemplateInheritsTypeLimits(t *testing.T) {
	all := FieldConcurrency | FieldRate | FieldFairness
	d := &Defaults{
		Concurrency:     []Concurrency{{KeyFrom: "a", Limit: 3}, {Key: "plain", Limit: 4}, {KeyFrom: "new", Limit: 5}},
		Rate:            []Rate{{KeyFrom: "a", N: 1, Per: Second}},
		FairnessKeyFrom: "b",
	}
	// As it is set while the type says the same for other numbers.
	x := Template{Omitted: all, FairnessKeyFrom: "b", Spec: Spec{
		Type: "x", FairnessKey: "B", Concurrency: []Concurrency{{KeyFrom: "a", Key: "A", Limit: 1}},
	}}
	want := Spec{
		Type: "x", FairnessKey: "B", KeyExpressions: []string{"a", "a", "b"},
		Concurrency: []Concurrency{{Key: "A", Limit: 3}, {Key: "plain", Limit: 4}}, Rate: []Rate{{Key: "A", N: 1, Per: Second}},
	}
	if got := InstantiateTemplate(&x, 0, d); !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, want %+v", got, want)
	}
	if got := InstantiateTemplate(&x, 0, nil); !reflect.DeepEqual(got, Spec{Type: "x"}) {
		t.Errorf("when nothing is said of the type any more: %+v", got)
	}
	// What it says itself stays.
	x.Omitted = 0
	want = Spec{Type: "x", FairnessKey: "B", KeyExpressions: []string{"a", "b"}, Concurrency: []Concurrency{{Key: "A", Limit: 1}}}
	if got := InstantiateTemplate(&x, 0, d); !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, want %+v", got, want)
	}
	if x.Concurrency[0].KeyFrom != "a" || d.Concurrency[0].Key != "" {
		t.Error("the template was changed, or the type")
	}
}
