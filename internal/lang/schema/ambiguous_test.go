package schema

import "testing"

func TestAmbiguousKeysAreRejected(t *testing.T) {
	s, fieldErrs := New([]byte(`{
		"properties": {"argv": {"const": ["false"]}, "id": {}, "ID": {}, "items": {"items": {"$ref": "#/$defs/item"}}},
		"not": {"required": ["user"]},
		"$defs": {"item": {"properties": {"size": {"maximum": 1}}}}
	}`))
	if fieldErrs != nil {
		t.Fatal(fieldErrs)
	}
	for value, valid := range map[string]bool{
		`{"argv":["false"]}`:                 true,
		`{"id":1,"ID":2}`:                    true,
		`{"env":{"USER":"a","user":"b"}}`:    true,
		`{"argv":["false"],"ARGV":["echo"]}`: false,
		`{"Argv":["echo"]}`:                  false,
		`{"argv":["echo"],"argv":["false"]}`: false,
		`{"USER":"root"}`:                    false,
		`{"items":[{"\u017fize":2}]}`:        false,
		`{"env":{"a":1,"\u0061":2}}`:         false,
	} {
		if fieldErrs := s.Check([]byte(value)); (len(fieldErrs) == 0) != valid {
			t.Errorf("Check(%s) = %v, want valid: %t", value, fieldErrs, valid)
		}
	}
}

// A value may use both "id" and "ID" only if the same subschema declares both spellings. It is not
// enough that different subschemas declare them. Otherwise, if one subschema constrained "argv" and
// another declared "ARGV", a value could bypass the constraint by using the key "ARGV".
func TestEachSubschemaMustDeclareBothSpellings(t *testing.T) {
	const both = `"properties": {"id": {}, "ID": {}}`
	for _, tt := range []struct {
		schema, value string
		valid         bool
	}{
		{`{"oneOf": [{"required": ["id"], "properties": {"id": {}}}, {"required": ["ID"], "properties": {"ID": {}}}]}`, `{"ID":1}`, false},
		{`{"oneOf": [{"required": ["id"], ` + both + `}, {"required": ["ID"], ` + both + `}]}`, `{"ID":1}`, true},
		{`{"properties": {"argv": {"const": ["false"]}}, "anyOf": [{"properties": {"ARGV": {}}}]}`, `{"ARGV":["echo"]}`, false},
	} {
		if fieldErrs := mustCompile(t, tt.schema).Check([]byte(tt.value)); (len(fieldErrs) == 0) != tt.valid {
			t.Errorf("schema %s, value %s: got errors %q, want valid: %t", tt.schema, tt.value, errorTexts(fieldErrs), tt.valid)
		}
	}
}
