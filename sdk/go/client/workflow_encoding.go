package client

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/internal/unused"
)

// Source returns the definition as indented JSON, for use with [WorkflowsService.Put] or
// [WorkflowsService.Validate]. It returns the same errors as MarshalJSON.
func (d WorkflowDefinition) Source() ([]byte, error) {
	text, err := d.MarshalJSON()
	if err != nil {
		return nil, err
	}
	var indented bytes.Buffer
	err = json.Indent(&indented, text, "", "  ")
	return indented.Bytes(), err
}

// MarshalJSON encodes the definition as a workflow document. It returns an error if two Go fields
// set the same field of the document, or if a value cannot be encoded as JSON.
func (d WorkflowDefinition) MarshalJSON() ([]byte, error) {
	return definitionObject{}.marshalWith(d)
}

// MarshalJSON encodes the step as it appears in a workflow document. It returns the same errors as
// [WorkflowDefinition.MarshalJSON].
func (s StepDefinition) MarshalJSON() ([]byte, error) {
	object := definitionObject{}
	if s.NoWait {
		object["wait"] = false
	}
	if s.ContinueOnError {
		object["on_error"] = "continue"
	}
	return object.marshalWith(s)
}

// definitionObject is a JSON object in a workflow document.
type definitionObject map[string]any

// marshalWith adds the fields of a struct to o, and encodes o.
func (o definitionObject) marshalWith(definition any) ([]byte, error) {
	if err := o.addStruct(reflect.ValueOf(definition)); err != nil {
		return nil, err
	}
	return encodeJSON(o)
}

// addStruct adds the nonzero fields of a struct to o, using each field's "workflow" tag as the key.
// If the tag is ",inline", the entries inside the field are added directly to o.
func (o definitionObject) addStruct(v reflect.Value) error {
	for i := range v.NumField() {
		field := v.Type().Field(i)
		name := field.Tag.Get("workflow")
		if name == "" || v.Field(i).IsZero() {
			continue
		}

		value, err := definitionValue(v.Field(i))
		if err != nil {
			return err
		}
		entries := map[string]any{name: value}
		if name == ",inline" {
			entries, _ = value.(map[string]any)
		}

		for _, key := range slices.Sorted(maps.Keys(entries)) {
			if _, ok := o[key]; ok {
				return fmt.Errorf("workflow field %q is set twice; remove it from %s or from the other field that sets it", key, field.Name)
			}
			o[key] = entries[key]
		}
	}
	return nil
}

// definitionValue converts a struct field to the value that represents it in a workflow document. A
// field declared as "any" holds user data, so its value is returned unchanged.
func definitionValue(v reflect.Value) (any, error) {
	if v.Kind() == reflect.Interface {
		return v.Interface(), nil
	}

	switch x := v.Interface().(type) {
	case time.Duration:
		return job.DurationOf(x), nil
	case *api.Submission:
		return submissionFields(x)
	case []StepDefinition, *api.EventRequest: // these types have their own JSON encoding
		return x, nil
	}

	switch v.Kind() {
	case reflect.Pointer:
		return definitionValue(v.Elem())
	case reflect.Struct:
		object := definitionObject{}
		if repeat, ok := reflect.TypeAssert[RepeatDefinition](v); ok && repeat.Unlimited {
			object["max"] = "unlimited"
		}
		err := object.addStruct(v)
		return object, err
	case reflect.Slice:
		items := make([]any, v.Len())
		for i := range items {
			var err error
			items[i], err = definitionValue(v.Index(i))
			if err != nil {
				return nil, err
			}
		}
		return items, nil
	default:
		return v.Interface(), nil
	}
}

// submissionFields returns the fields of a submission as they appear in a step, where "type" is
// named "job" and "payload" is named "with".
func submissionFields(s *api.Submission) (map[string]any, error) {
	unused.CheckRetry(s.Retry)
	raw, err := encodeJSON(s)
	if err != nil {
		return nil, err
	}
	var encoded map[string]json.RawMessage
	if err := json.Unmarshal(raw, &encoded); err != nil {
		return nil, err
	}

	fields := make(map[string]any, len(encoded))
	for name, value := range encoded {
		switch {
		case name == "payload":
			fields["with"] = value
		case name != "type":
			fields[name] = value
		case s.Type != "": // Type is empty in WorkflowDefinition.Defaults, which must not get a "job" field
			fields["job"] = value
		}
	}
	return fields, nil
}
