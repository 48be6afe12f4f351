package httpapi

import (
	"bytes"
	"encoding/json"
	"math"
	"reflect"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// fillAllFields sets everything in v.
func fillAllFields(v reflect.Value) {
	switch {
	case !v.CanSet():
	case v.Type() == reflect.TypeFor[job.JSON]():
		v.SetBytes([]byte("{ \"<a>\" :\n[1.0, \"\\u00e4 \\ud800\"], \"<a>\": null }"))
	case v.Kind() == reflect.Uint64:
		v.SetUint(math.MaxUint64)
	case v.CanInt(), v.CanUint(), v.CanFloat():
		v.Set(reflect.ValueOf(1).Convert(v.Type()))
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.Kind() == reflect.String:
		v.SetString("<grüße> \"\\\n\x01")
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fillAllFields(v.Elem())
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		fillAllFields(v.Index(0))
		fillAllFields(v.Index(1))
	case v.Kind() == reflect.Struct:
		for _, field := range v.Fields() {
			fillAllFields(field)
		}
	}
}

// TestAppendJSON compares with encoding/json byte for byte: with no field set, each alone, and all.
func TestAppendJSON(t *testing.T) {
	t.Parallel()
	j := &job.Job{Spec: new(job.Spec)}
	answer := &api.BatchResult{Items: make([]api.BatchItem, 1)}
	check := func() {
		t.Helper()
		for _, v := range []any{j, answer} {
			var got, want bytes.Buffer
			enc := json.NewEncoder(&want)
			enc.SetEscapeHTML(false)
			if err := enc.Encode(v); err != nil {
				t.Fatal(err)
			}
			if err := encodeJSON(&got, v); err != nil || got.String() != want.String() {
				t.Errorf("got  %swant %serror %v", &got, &want, err)
			}
		}
	}
	check()
	for _, part := range []any{j, j.Spec, &j.Retry, answer, &answer.Items[0]} {
		for _, field := range reflect.ValueOf(part).Elem().Fields() {
			before := reflect.ValueOf(field.Interface())
			fillAllFields(field)
			check()
			field.Set(before)
		}
	}
	fillAllFields(reflect.ValueOf(j).Elem())
	j.Priority = -1
	check()

	j.Result, answer.Items[0].Job = job.JSON("{"), j
	if err := encodeJSON(new(bytes.Buffer), answer); err == nil {
		t.Error("a result that is not JSON was written")
	}
}
