package main

import (
	"bytes"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

func TestKeyIsStableAcrossVersions(t *testing.T) {
	got := format{keyScope: "s", jobType: "t"}.key(&message{origin: "o", id: "i", body: []byte("1")})
	if want := "relay-bcc75a9e837d8c906bf0356307b4d7ac2850d02c"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestPayloadIsPreserved(t *testing.T) {
	const payload = `{"z":12345678901234567890,"a":[1.0,"<\u00e9>","\ud83d"]}`
	for _, tt := range []struct {
		format     format
		body, want string
	}{
		{format{}, ` {"type":"t","payload":` + payload + `}`, `"payload":` + payload},
		{format{jobType: "t"}, payload, `"payload":` + payload},
		{format{jobType: "t"}, "\ufeff" + payload, `"payload":` + payload},
		{format{jobType: "t", binary: true}, "\xff", `"payload_bytes":"/w=="`},
	} {
		got, err := tt.format.encode(&message{id: "1", body: []byte(tt.body)})
		if err != nil || !bytes.Contains(got, []byte(tt.want)) {
			t.Errorf("%q: got %s, %v", tt.body, got, err)
		}
	}
}

func TestMergingIsRejectedByDefault(t *testing.T) {
	for options, merges := range map[string]bool{
		`"debounce":{"wait":"1s"}`:                        true,
		`"collect":{"wait":"1s"}`:                         true,
		`"unique":true`:                                   true,
		`"unique":{},"idempotency_key":"k"`:               true,
		`"unique":{"on_conflict":"replace"}`:              true,
		`"unique":{"by":["type"],"on_conflict":"reject"}`: false,
		`"unique": null ,"debounce":null,"collect":null`:  false,
		`"payload":{"unique":true}`:                       false,
	} {
		_, err := format{}.encode(&message{id: "1", body: []byte(`{"type":"t",` + options + `}`)})
		if (err != nil) != merges || merges && !strings.Contains(err.Error(), "--allow-merging") {
			t.Errorf("%s: got the error %v", options, err)
		}
	}
}

// FuzzEncode checks that no message can make the request for its batch malformed.
func FuzzEncode(f *testing.F) {
	for _, seed := range []string{"", "null", "{}", "{},{}", `1,"type":"exec"`, "\"\xff\""} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		for _, format := range []format{{}, {jobType: "t"}} {
			if got, err := format.encode(&message{id: "1", body: body}); err == nil && !job.JSON(got).Valid() {
				t.Errorf("invalid submission %q", got)
			}
		}
	})
}
