package channel

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/internal/model"
)

func TestValidateChannel(t *testing.T) {
	const email = `"type":"email","smtp":"h:25","from":"a@b.c","to":["D <d@b.c>"]`
	for _, c := range [][2]string{
		{email, ""},
		{`"type":"webhook","url":"https://h/p"`, ""},
		{`"type":"TOKEN"`, "/type"},
		{`"type":"webhook"`, "/url"},
		{`"type":"webhook","url":"file:///TOKEN"`, "/url"},
		{`"type":"webhook","url":"https://u:TOKEN@h/"`, "/url"},
		{`"type":"webhook","url":"https://h/?sig=TOKEN"`, "/url"},
		{`"type":"slack","url":"https://h/TOKEN"`, "/url_secret/url"},
		{`"type":"teams","url_secret":"https://h/TOKEN"`, "/url_secret"},
		{email + `,"smtp":"u:TOKEN@h:25"`, "/smtp"},
		{email + `,"smtp":"h"`, "/smtp"},
		{email + `,"to":["a@b.c\r\nBcc: x@b.c"]`, "/to/0"},
		{email + `,"to":[]`, "/to"},
		{email + `,"username":"u"`, "/username"},
		{email + `,"username":"u","password_secret":"P","tls":"none"`, "/tls"},
	} {
		var s model.ChannelSpec
		if err := json.Unmarshal([]byte("{"+c[0]+"}"), &s); err != nil {
			t.Fatal(err)
		}
		var got strings.Builder
		for _, e := range Validate(&s) {
			if got.WriteString(e.Pointer); strings.Contains(e.Detail, "TOKEN") {
				t.Errorf("%s: the error quotes a value: %s", c[0], e.Detail)
			}
		}
		if got.String() != c[1] {
			t.Errorf("%s: got errors at %q, want %q", c[0], got.String(), c[1])
		}
	}
}
