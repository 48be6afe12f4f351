package job

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// TestMergePatch includes the examples from RFC 7396, appendix A.
func TestMergePatch(t *testing.T) {
	for _, tt := range []struct{ target, patch, want string }{
		{`{"a":"b"}`, `{"a":"c"}`, `{"a":"c"}`},
		{`{"a":"b"}`, `{"b":"c"}`, `{"a":"b","b":"c"}`},
		{`{"a":"b"}`, `{"a":null}`, `{}`},
		{`{"a":"b","b":"c"}`, `{"a":null}`, `{"b":"c"}`},
		{`{"a":["b"]}`, `{"a":"c"}`, `{"a":"c"}`},
		{`{"a":"c"}`, `{"a":["b"]}`, `{"a":["b"]}`},
		{`{"a":{"b":"c"}}`, `{"a":{"b":"d","c":null}}`, `{"a":{"b":"d"}}`},
		{`{"a":[{"b":"c"}]}`, `{"a":[1]}`, `{"a":[1]}`},
		{`["a","b"]`, `["c","d"]`, `["c","d"]`},
		{`{"a":"b"}`, `["c"]`, `["c"]`},
		{`{"a":"foo"}`, `null`, `null`},
		{`{"a":"foo"}`, `"bar"`, `"bar"`},
		{`{"e":null}`, `{"a":1}`, `{"e":null,"a":1}`},
		{`[1,2]`, `{"a":"b","c":null}`, `{"a":"b"}`},
		{`{}`, `{"a":{"bb":{"ccc":null}}}`, `{"a":{"bb":{}}}`},
		// Additional cases: preserved formatting, escaped names, duplicate names and an empty
		// target.
		{`{"n": 1.50,  "s":"\u003c"}`, `{"x": [ 1 ]}`, `{"n":1.50,"s":"\u003c","x":[ 1 ]}`},
		{`{"\u0061":1,"b":2}`, `{"a":null}`, `{"b":2}`},
		{`{}`, `{"a":1,"a":2}`, `{"a":2}`},
		{``, `{"a":{"b":null}}`, `{"a":{}}`},
	} {
		if got := string(JSON(tt.target).MergePatch(JSON(tt.patch))); got != tt.want {
			t.Errorf("MergePatch(%s, %s) = %s, want %s", tt.target, tt.patch, got, tt.want)
		}
	}
}

// FuzzMergePatch compares MergePatch with a reference implementation that merges decoded values.
func FuzzMergePatch(f *testing.F) {
	f.Add(`{"a":{"b":[1,{"c":null}]},"d":1e9}`, `{"a":{"b":null,"c":{"d":null}},"d":{"e":1}}`)
	f.Add(`[]`, `{"":null}`)
	f.Fuzz(func(t *testing.T, target, patch string) {
		if !JSON(target).Valid() || !JSON(patch).Valid() || JSON(target).Depth() > maxMergeDepth || JSON(patch).Depth() > maxMergeDepth {
			return
		}
		if hasDuplicateKeys(JSON(target)) || hasDuplicateKeys(JSON(patch)) {
			return // decoders differ in how they treat duplicate names
		}
		var to, by, got any
		mustUnmarshalJSON(t, target, &to)
		mustUnmarshalJSON(t, patch, &by)
		merged := JSON(target).MergePatch(JSON(patch))
		mustUnmarshalJSON(t, string(merged), &got)
		if want := referenceMergePatch(to, by); !reflect.DeepEqual(got, want) {
			t.Errorf("MergePatch(%s, %s) = %s, want %v", target, patch, merged, want)
		}
	})
}

func mustUnmarshalJSON(t *testing.T, text string, to *any) {
	t.Helper()
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	if err := d.Decode(to); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
}

// hasDuplicateKeys reports whether any object in j has a duplicate name.
func hasDuplicateKeys(j JSON) bool {
	var duplicates func(t *jsonNode) bool
	duplicates = func(t *jsonNode) bool {
		return slices.ContainsFunc(t.children, func(f *jsonNode) bool { return t.isObject && t.field(f.name) != f || duplicates(f) })
	}
	return duplicates(parseJSONTree(j, parseArrays))
}

// This test compares two deeply nested values that are equal but differ in their text (1 and 1.0).
// The time taken must not grow exponentially with the depth.
func TestDifferenceOfDeepValues(t *testing.T) {
	nest := func(leaf string) JSON {
		return JSON(`{"a":[` + strings.Repeat(`{"a":`, 60) + leaf + strings.Repeat(`}`, 60) + `]}`)
	}
	if d := nest("1").Difference(nest("1.0")); d != nil {
		t.Errorf("got difference %s for equal values, want none", d)
	}
	if d := nest("1").Difference(nest("2")); !bytes.Equal(d, nest("2")) {
		t.Errorf("got difference %s, want the whole array", d)
	}
}

// referenceMergePatch implements the pseudocode of RFC 7396.
func referenceMergePatch(target, patch any) any {
	by, ok := patch.(map[string]any)
	if !ok {
		return patch
	}
	to, ok := target.(map[string]any)
	if !ok {
		to = map[string]any{}
	}
	for name, value := range by {
		if value == nil {
			delete(to, name)
		} else {
			to[name] = referenceMergePatch(to[name], value)
		}
	}
	return to
}

func TestDifference(t *testing.T) {
	for _, tt := range []struct{ name, have, want, difference string }{
		{"nothing reported", ``, `{"a":1}`, `{"a":1}`},
		{"nothing desired", `{"a":1}`, ``, ``},
		{"equal values", `{"a":{"b":[1,{"c":"d"}]},"more":true}`, `{"a":{"b":[1, {"c":"d"}]}}`, ``},
		{"nested field differs", `{"a":{"b":1,"c":2}}`, `{"a":{"b":1,"c":3}}`, `{"a":{"c":3}}`},
		{"equivalent encodings", `{"a":1.0,"b":"\u0063"}`, `{"a":1,"b":"c"}`, ``},
		{"large numbers", `{"a":9007199254740993}`, `{"a":9007199254740992}`, `{"a":9007199254740992}`},
		{"longer array", `{"a":[1,2]}`, `{"a":[1]}`, `{"a":[1]}`},
		{"extra field in an array element", `{"a":[{"b":1,"c":2}]}`, `{"a":[{"b":1}]}`, `{"a":[{"b":1}]}`},
		{"different JSON type", `{"a":{"b":1}}`, `{"a":[1]}`, `{"a":[1]}`},
		{"an empty object", `{}`, `{"a":{}}`, `{"a":{}}`},
		{"true and false", `{"a":true}`, `{"a":false}`, `{"a":false}`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			have, want := JSON(tt.have), JSON(tt.want)
			got := have.Difference(want)
			if string(got) != tt.difference {
				t.Errorf("got %s, want %s", got, tt.difference)
			}
			if left := have.MergePatch(patchForDifference(got)).Difference(want); left != nil {
				t.Errorf("got difference %s after patching, want none", left)
			}
		})
	}
}

// patchForDifference converts a result of JSON.Difference to a valid merge patch, by replacing nil
// with an empty object.
func patchForDifference(difference JSON) JSON {
	if difference == nil {
		return JSON("{}")
	}
	return difference
}
