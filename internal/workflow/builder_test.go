package workflow_test

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// TestGoBuilderHasEveryField checks that client.WorkflowDefinition can set every field that Parse
// accepts, without using its Fields maps.
func TestGoBuilderHasEveryField(t *testing.T) {
	settable := make(map[string][]string)
	for _, v := range singleFieldValues(reflect.TypeFor[client.WorkflowDefinition](), nil) {
		text, err := json.Marshal(v.Interface())
		if err != nil {
			t.Fatal(err)
		}
		var doc any
		if err := json.Unmarshal(text, &doc); err != nil {
			t.Fatal(err)
		}
		collectFieldNames(doc, "workflow", settable)
	}
	top, steps := workflow.KnownFieldNames()
	accepted := map[string][]string{"workflow": top, "steps": steps}
	// Each probe is a definition in which ? marks a nested object. validFields puts an unknown
	// field there, which makes the parser list the object's valid fields in its error.
	probes := map[string]string{
		"concurrency": "concurrency: ?", "triggers": "triggers: [?]", "event": "triggers: [{event: ?}]", "webhook": "triggers: [{webhook: ?}]",
		"catch": "steps: [{job: x, catch: [?]}]", "switch": "steps: [{switch: [?]}]", "retry": "steps: [{call: x, retry: ?}]",
		"repeat": "steps: [{job: x, repeat: ?}]", "agents": "steps: [{job: x, agents: ?}]",
		"compensate": "steps: [{job: x, compensate: {workflow: w, qqqqqqqq: 1}}]",
	}
	for object, text := range probes {
		if accepted[object] = validFields(text); accepted[object] == nil {
			t.Errorf("the parser did not list the valid fields of %s", object)
		}
	}
	for _, kind := range workflow.StepKeywords() {
		accepted[kind] = append(accepted[kind], validFields("steps: [{"+kind+": ?}]")...)
	}
	for object, names := range accepted {
		for _, name := range names {
			if !slices.Contains(settable[object], name) {
				t.Errorf("the Go builder cannot set %s.%s; add the field to sdk/go/client/workflow_definition.go", object, name)
			}
		}
	}
}

// validFields returns the field names that the parser accepts at one place in a workflow
// definition. A "?" in the text marks the place. The function replaces the "?" with an object that
// has an unknown field. The parser's error then lists the valid fields.
func validFields(text string) []string {
	_, problems := workflow.Parse([]byte(strings.Replace(text, "?", "{qqqqqqqq: 1}", 1)), workflow.ParseOptions{})
	for _, p := range problems {
		if _, list, ok := strings.Cut(p.Message, "; valid fields: "); ok {
			return strings.Split(list, ", ")
		}
	}
	return nil
}

// collectFieldNames adds the field names of every object in doc to the names map, keyed by the
// field that contains the object. For {"retry": {"on": 1}}, it adds "on" to names["retry"].
func collectFieldNames(doc any, parent string, names map[string][]string) {
	switch doc := doc.(type) {
	case []any:
		for _, element := range doc {
			collectFieldNames(element, parent, names)
		}
	case map[string]any:
		for name, value := range doc {
			names[parent] = append(names[parent], name)
			collectFieldNames(value, name, names)
		}
	}
}

// singleFieldValues returns a list of values of type t, each with exactly one field set. There is
// one value for every field, including nested fields.
//
// The second argument lists the struct types that are already being expanded. It prevents endless
// recursion on recursive types.
func singleFieldValues(t reflect.Type, enclosing []reflect.Type) (values []reflect.Value) {
	add := func() reflect.Value {
		values = append(values, reflect.New(t).Elem())
		return values[len(values)-1]
	}
	switch kind := t.Kind(); {
	case t == reflect.TypeFor[api.Submission]():
		add().Set(reflect.ValueOf(api.Submission{Type: "x"}))
	case slices.Contains(enclosing, t):
		add()
	case kind == reflect.Struct:
		for i := range t.NumField() {
			for _, field := range singleFieldValues(t.Field(i).Type, append(slices.Clip(enclosing), t)) {
				add().Field(i).Set(field)
			}
		}
	case kind == reflect.Pointer:
		for _, element := range singleFieldValues(t.Elem(), enclosing) {
			add().Set(element.Addr())
		}
	case kind == reflect.Slice:
		for _, element := range singleFieldValues(t.Elem(), enclosing) {
			add().Set(reflect.Append(reflect.Zero(t), element))
		}
	case kind == reflect.Map:
		add().Set(reflect.MakeMap(t))
	case kind == reflect.String, kind == reflect.Interface:
		add().Set(reflect.ValueOf("x").Convert(t))
	case kind == reflect.Bool:
		add().SetBool(true)
	default:
		add().Set(reflect.ValueOf(1).Convert(t))
	}
	return values
}
