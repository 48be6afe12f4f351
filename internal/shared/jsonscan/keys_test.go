package jsonscan

import (
	"encoding/json"
	"reflect"
	"testing"
)

type embeddedUser struct {
	User string `json:"user"`
}

type keysPayload struct {
	*embeddedUser
	Argv   []string `json:"argv"`
	Count  int
	Env    map[string]string          `json:"env"`
	Nested map[string][]*embeddedUser `json:"nested"`
	Raw    json.RawMessage            `json:"raw"`
}

var keyCheckCases = map[string]bool{
	`{"argv":["false"],"user":"u","other":1}`: true,
	`{"count":1}`:                             true,
	`{"env":{"path":"a","PATH":"b"}}`:         true,
	`{"raw":{"USER":1}}`:                      true,
	`{"argv":7}`:                              true,
	`{"argv":[`:                               true,
	`{"argv":["false"],"ARGV":["echo"]}`:      false,
	`{"ARGV":["echo"]}`:                       false,
	`{"argv":["false"],"\u0061rgv":["echo"]}`: false,
	`{"u\u017fer":"root"}`:                    false,
	`{"count":1,"Count":2}`:                   false,
	`{"env":{"a":"1"},"env":{}}`:              false,
	`{"nested":{"k":[{},{"User":"root"}]}}`:   false,
	`{"raw":{"a":1,"a":2}}`:                   false,
}

func TestCheckKeys(t *testing.T) {
	for text, valid := range keyCheckCases {
		if err := RejectAmbiguousKeys([]byte(text), reflect.TypeFor[*keysPayload]()); (err == nil) != valid {
			t.Errorf("RejectAmbiguousKeys(%s) = %v, want valid = %t", text, err, valid)
		}
	}
}

// FuzzCheckKeys checks that RejectAmbiguousKeys catches keys such as "USER", which encoding/json
// would treat as "user". For any accepted input, encoding/json must fill the User field only from
// the key that is spelled exactly "user".
func FuzzCheckKeys(f *testing.F) {
	for text := range keyCheckCases {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var typed embeddedUser
		var exact map[string]any
		if RejectAmbiguousKeys(data, reflect.TypeFor[embeddedUser]()) != nil || json.Unmarshal(data, &typed) != nil || json.Unmarshal(data, &exact) != nil {
			return
		}
		if want, _ := exact["user"].(string); typed.User != want {
			t.Errorf("%s: decoded %q, want %q", data, typed.User, want)
		}
	})
}
