package client_test

import (
	"encoding/json"
	"reflect"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// fillEveryField sets every field of v, so that tests know of those that are added later.
func fillEveryField(v reflect.Value) {
	for _, sample := range []any{job.JSON(`{"a":1}`), time.Second, time.Unix(1e9, 0).UTC(), map[string]string{"k": "v"}} {
		if v.Type() == reflect.TypeOf(sample) {
			v.Set(reflect.ValueOf(sample))
			return
		}
	}
	switch v.Kind() {
	case reflect.Struct:
		for _, field := range v.Fields() {
			fillEveryField(field)
		}
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fillEveryField(v.Elem())
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fillEveryField(v.Index(0))
	case reflect.String, reflect.Interface:
		v.Set(reflect.ValueOf("a \"b\"\n<ü>").Convert(v.Type()))
	case reflect.Bool:
		v.SetBool(true)
	default:
		v.Set(reflect.ValueOf(2).Convert(v.Type()))
	}
}

func jsonRoundTrip[T any](t *testing.T, v *T) *T {
	t.Helper()
	back := new(T)
	text, err := json.Marshal(v)
	if err == nil {
		err = json.Unmarshal(text, back)
	}
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return back
}

func TestSubmissionEncodesEveryField(t *testing.T) {
	for field := range reflect.TypeFor[api.Submission]().Fields() {
		s := new(api.Submission)
		fillEveryField(reflect.ValueOf(s).Elem().FieldByIndex(field.Index))
		if back := jsonRoundTrip(t, s); !reflect.DeepEqual(back, s) {
			t.Errorf("%s: got %+v, want %+v", field.Name, back, s)
		}
	}
}

func TestSubmissionRawPayload(t *testing.T) {
	for payload, want := range map[string]string{
		"":                                      `{"type":"a"}`,
		"{ \"b\": 1.0,\n\"b\": \"<\\u00fc> \"}": `{"type":"a","payload":{"b":1.0,"b":"<\u00fc> "}}`,
		`1},{"type":"b"`:                        "",
		`{`:                                     "",
	} {
		got, err := api.Submission{Type: "a", Payload: json.RawMessage(payload)}.MarshalJSON()
		if (err != nil) != (want == "") || err == nil && string(got) != want {
			t.Errorf("%s: got %s, %v; want %s", payload, got, err, want)
		}
	}
}

// TestMessagePackRowsMatchJSON also fails for a new field that JSON hides and rows would show.
func TestMessagePackRowsMatchJSON(t *testing.T) {
	var j, before job.Job
	fillEveryField(reflect.ValueOf(&j).Elem())
	fillEveryField(reflect.ValueOf(&before).Elem())
	rows, err := job.AppendRows(nil, []*job.Job{&j})
	if err != nil || !reflect.DeepEqual(j, before) {
		t.Fatalf("encoding has changed the job, or failed: %v", err)
	}
	got, err := job.DecodeRows(rows)
	if want := jsonRoundTrip(t, &j); err != nil || !reflect.DeepEqual(got, []*job.Job{want}) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}
