package job

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// TestMergePatch has the examples of RFC 7396, appendix A.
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
		// And what is ours: text that stays, names in another spelling, repetitions.
		{`{"n": 1.50,  "s":"\u003c"}`, `{"x": [ 1 ]}`, `{"n":1.50,"s":"\u003c","x":[ 1 ]}`},
		{`{"\u0061":1,"b":2}`, `{"a":null}`, `{"b":2}`},
		{`{}`, `{"a":1,"a":2}`, `{"a":2}`},
		{``, `{"a":{"b":null}}`, `{"a":{}}`},
	} {
		if got := string(JSON(tt.target).MergePatch(JSON(tt.patch))); got != tt.want {
			t.Errorf("%s and %s are %s, want %s", tt.target, tt.patch, got, tt.want)
		}
	}
}

// FuzzMergePatch compares it with a merge of decoded values.
func FuzzMergePatch(f *testing.F) {
	f.Add(`{"a":{"b":[1,{"c":null}]},"d":1e9}`, `{"a":{"b":null,"c":{"d":null}},"d":{"e":1}}`)
	f.Add(`[]`, `{"":null}`)
	f.Fuzz(func(t *testing.T, target, patch string) {
		if !JSON(target).Valid() || !JSON(patch).Valid() || JSON(target).Depth() > maxMergeDepth || JSON(patch).Depth() > maxMergeDepth {
			return
		}
		if hasDuplicateKeys(JSON(target)) || hasDuplicateKeys(JSON(patch)) {
			return // what a repeated name means is left to the decoder
		}
		var to, by, got any
		mustUnmarshalJSON(t, target, &to)
		mustUnmarshalJSON(t, patch, &by)
		merged := JSON(target).MergePatch(JSON(patch))
		mustUnmarshalJSON(t, string(merged), &got)
		if want := referenceMergePatch(to, by); !reflect.DeepEqual(got, want) {
			t.Errorf("%s and %s are %s, want %v", target, patch, merged, want)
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

// hasDuplicateKeys reports whether an object somewhere has a name twice.
func hasDuplicateKeys(j JSON) bool {
	var duplicates func(t *jsonNode) bool
	duplicates = func(t *jsonNode) bool {
		return slices.ContainsFunc(t.children, func(f *jsonNode) bool { return t.isObject && t.field(f.name) != f || duplicates(f) })
	}
	return duplicates(parseJSONTree(j, true))
}

// Equal values with different texts once took time exponential in their depth.
func TestDifferenceOfDeepValues(t *testing.T) {
	nest := func(leaf string) JSON {
		return JSON(`{"a":[` + strings.Repeat(`{"a":`, 60) + leaf + strings.Repeat(`}`, 60) + `]}`)
	}
	if d := nest("1").Difference(nest("1.0")); d != nil {
		t.Errorf("equal values differ by %s", d)
	}
	if d := nest("1").Difference(nest("2")); !bytes.Equal(d, nest("2")) {
		t.Errorf("got %s", d)
	}
}

// referenceMergePatch is the algorithm as the RFC has it.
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
		{"the same", `{"a":{"b":[1,{"c":"d"}]},"more":true}`, `{"a":{"b":[1, {"c":"d"}]}}`, ``},
		{"one field deep below", `{"a":{"b":1,"c":2}}`, `{"a":{"b":1,"c":3}}`, `{"a":{"c":3}}`},
		{"another spelling", `{"a":1.0,"b":"\u0063"}`, `{"a":1,"b":"c"}`, ``},
		{"large numbers", `{"a":9007199254740993}`, `{"a":9007199254740992}`, `{"a":9007199254740992}`},
		{"a list that is longer", `{"a":[1,2]}`, `{"a":[1]}`, `{"a":[1]}`},
		{"an object in a list that has more", `{"a":[{"b":1,"c":2}]}`, `{"a":[{"b":1}]}`, `{"a":[{"b":1}]}`},
		{"another kind", `{"a":{"b":1}}`, `{"a":[1]}`, `{"a":[1]}`},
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
				t.Errorf("after the patch there is still %s", left)
			}
		})
	}
}

// patchForDifference is the patch for a difference.
func patchForDifference(difference JSON) JSON {
	if difference == nil {
		return JSON("{}")
	}
	return difference
}
