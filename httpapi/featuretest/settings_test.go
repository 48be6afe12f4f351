package featuretest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/model"
)

// decodeSettingsAndFind decodes a settings response, and also returns the setting with the given
// name.
func (r *testResponse) decodeSettingsAndFind(name string) (api.Settings, api.Setting) {
	r.t.Helper()
	var all api.Settings
	r.decode(&all)
	for _, s := range all.Settings {
		if s.Name == name {
			return all, s
		}
	}
	r.t.Fatalf("setting %s is missing from %s", name, r.body)
	return all, api.Setting{}
}

func TestSettings(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		r := a.get("/v1/settings").wantStatus(200)
		all, s := r.decodeSettingsAndFind("retention_failed")
		if all.Revision != 0 || !strings.HasPrefix(r.header.Get("ETag"), `"0-`) || len(all.Settings) != len(model.AllSettings()) ||
			s.Value != "30d" || s.Default != "30d" || s.Overridden || s.Unit != "duration" || s.Range != "1s to 36500d" || s.Description == "" {
			t.Errorf("got %+v", s)
		}
		r = a.patch("/v1/settings", `{"retention_failed":"7d","event_feed_size":134217728,"max_lost":"2"}`, "If-Match", `"0"`).wantStatus(200)
		all, s = r.decodeSettingsAndFind("retention_failed")
		if s.Value != "7d" || !s.Overridden || all.Revision == 0 || all.UpdatedAt == 0 || !strings.HasPrefix(r.header.Get("ETag"), fmt.Sprintf(`"%d-`, all.Revision)) {
			t.Errorf("got %+v, revision %d", s, all.Revision)
		}
		if _, s = r.decodeSettingsAndFind("event_feed_size"); s.Value != "128MiB" {
			t.Errorf("got %+v", s)
		}
		a.patch("/v1/settings", `{"retention_failed":"8d"}`, "If-Match", `"0"`).wantProblem(412, "precondition_failed")
		r = a.patch("/v1/settings", `{"retention_failed":null,"agent_retention":null}`, "If-Match", fmt.Sprintf(`"%d"`, all.Revision)).wantStatus(200)
		if _, s = r.decodeSettingsAndFind("retention_failed"); s.Value != "30d" || s.Overridden {
			t.Errorf("after a reset with null: got %+v, want the default", s)
		}
		if _, s = a.get("/v1/settings").wantStatus(200).decodeSettingsAndFind("max_lost"); s.Value != "2" {
			t.Errorf("got %+v", s)
		}
		before := a.machine.Settings().Rev
		a.patch("/v1/settings", `{}`, "If-Match", "*").wantStatus(200)
		if a.machine.Settings().Rev != before {
			t.Error("an empty patch changed the revision")
		}
	})
}

func TestSettingsRejectBadInput(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		tests := []struct {
			name, body, pointer, detail string
		}{
			{"an unknown name", `{"retention_fail":"1d"}`, "/retention_fail", `did you mean "retention_failed"`},
			{"an unknown name that is reset", `{"retention_fail":null}`, "/retention_fail", `did you mean "retention_failed"`},
			{"too short", `{"retention_failed":"1ms"}`, "/retention_failed", "is 1ms; it must be 1s to 36500d"},
			{"negative", `{"retention_failed":"-1s"}`, "/retention_failed", "must be 1s to 36500d"},
			{"a number for a duration", `{"retention_failed":5}`, "/retention_failed", `must be a string such as "30d"`},
			{"invalid size", `{"event_feed_size":"much"}`, "/event_feed_size", `"much" is not a valid size; use a size such as 64MiB or 1.5GB, in B, kB, MB, GB, TB, KiB, MiB, GiB or TiB`},
			{"too large", `{"event_feed_size":"65GiB"}`, "/event_feed_size", "is 65GiB; it must be 1MiB to 64GiB"},
			{"a list", `{"max_lost":[1]}`, "/max_lost", `must be a string such as "5"`},
		}
		for _, tt := range tests {
			t.Log(tt.name)
			r := a.patch("/v1/settings", tt.body)
			if r.status != 400 {
				t.Fatalf("got status %d, want 400: %s", r.status, r.body)
			}
			if text := string(r.body); !strings.Contains(text, `"pointer":"`+tt.pointer) || !strings.Contains(strings.ReplaceAll(text, `\"`, `"`), tt.detail) {
				t.Errorf("got %s", text)
			}
			if a.machine.Settings().Rev != 0 {
				t.Error("a rejected request changed the settings")
			}
		}
		a.patch("/v1/settings", `{}`, "If-Match", `5`).wantProblem(400, "invalid_header")
	})
}

// TestUnknownSettingSuggestsNames checks that the error suggests the closest name, or else lists
// all names.
func TestUnknownSettingSuggestsNames(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		for body, want := range map[string]string{
			`{"retention_complted":"1d"}`: `retention_complted is not a setting; did you mean "retention_completed"?`,
			`{"foo":null}`:                "foo is not a setting; valid settings are agent_retention,",
		} {
			if p := decodeProblem(t, a.sendRequest("PATCH", "/v1/settings", body).wantStatus(400)); p.Code != "unknown_field" || !strings.HasPrefix(p.Detail, want) {
				t.Errorf("%s: %s %q, want %q", body, p.Code, p.Detail, want)
			}
		}
	})
}
