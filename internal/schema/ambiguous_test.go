package schema

import "testing"

func TestAmbiguousKeysAreRejected(t *testing.T) {
	s, faults := New([]byte(`{
		"properties": {"argv": {"const": ["false"]}, "id": {}, "ID": {}, "items": {"items": {"$ref": "#/$defs/item"}}},
		"not": {"required": ["user"]},
		"$defs": {"item": {"properties": {"size": {"maximum": 1}}}}
	}`))
	if faults != nil {
		t.Fatal(faults)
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
		if faults := s.Check([]byte(value)); (len(faults) == 0) != valid {
			t.Errorf("%s: %v", value, faults)
		}
	}
}
