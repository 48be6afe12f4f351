package featuretest

import (
	"reflect"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
)

func TestPatchSchedule(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		const full = `{"description":"d","expressions":["0 3 * * *","@every 1h"],"timezone":"Europe/Berlin","start":"2027-01-01T00:00:00Z",` +
			`"exclude":["12-24"],"jitter":"5m","catch_up":{"policy":"all","window":"2h","max":7},"overlap":"skip",` +
			`"template":{"type":"report","queue":"slow","payload":{"b": 1.0, "a":[1,2], "html":"<&>"},"priority":0,"max_attempts":3,"delay":"10s","expires_in":"1h","retry":{"backoff":"fixed","initial":"2s"},` +
			`"timeout":"1m","lease":"30s","tags":["x"],"metadata":{"k":"v"},"correlation_id":"c","retention":"1d"}}`
		spec := func() model.ScheduleSpec { return a.storedSchedule("s").ScheduleSpec }
		tests := []struct {
			name  string
			patch string
			want  func(s *model.ScheduleSpec)
		}{
			{"nothing", `{}`, func(*model.ScheduleSpec) {}},
			{"a field", `{"overlap":"queue_one"}`, func(s *model.ScheduleSpec) { s.Overlap = job.OverlapQueueOne }},
			{"null removes a field", `{"jitter":null,"description":null,"start":null}`, func(s *model.ScheduleSpec) { s.Jitter, s.Description, s.Start = 0, "", 0 }},
			{"null restores a default", `{"catch_up":null,"timezone":null}`, func(s *model.ScheduleSpec) {
				s.CatchUp, s.Timezone = job.CatchUp{Window: job.Day, Max: 100}, "UTC"
			}},
			{"a list is replaced", `{"expressions":"@daily","exclude":["01-01","05-01"]}`, func(s *model.ScheduleSpec) {
				s.Expressions, s.Exclude = []string{"@daily"}, []string{"01-01", "05-01"}
			}},
			{"inside", `{"catch_up":{"max":8},"template":{"queue":null,"priority":9,"metadata":{"k":null,"l":"w"},"retry":{"initial":null}}}`, func(s *model.ScheduleSpec) {
				s.CatchUp.Max = 8
				s.Template.Queue, s.Template.Priority, s.Template.Metadata, s.Template.Retry.Initial = "default", 9, job.Labels{{Key: "l", Value: "w"}}, 0
				s.Template.OmittedFields |= model.FieldQueue
			}},
			{"inside the payload", `{"template":{"payload":{"a":{"x":null,"y":2},"b":null}}}`, func(s *model.ScheduleSpec) {
				s.Template.Payload = job.JSON(`{"a":{"y":2},"html":"<&>"}`)
			}},
			{"another payload", `{"template":{"payload":[null, 1]}}`, func(s *model.ScheduleSpec) { s.Template.Payload = job.JSON(`[null, 1]`) }},
			{"binary payload", `{"template":{"payload":null,"payload_bytes":"AAE="}}`, func(s *model.ScheduleSpec) {
				s.Template.Payload, s.Template.PayloadBytes = nil, []byte{0, 1}
			}},
		}
		for _, tt := range tests {
			t.Log(tt.name)
			a.put("/v1/schedules/s", full)
			want := spec()
			tt.want(&want)
			for _, media := range []string{rest.MediaMergePatch, rest.MediaJSON} {
				a.patch("/v1/schedules/s", tt.patch, "Content-Type", media).wantStatus(200)
				if got := spec(); !reflect.DeepEqual(got, want) {
					t.Errorf("%s: got\n%+v, want\n%+v", media, got, want)
				}
			}
		}
	})
}

func TestPatchScheduleReplacesListedFields(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.put("/v1/schedules/s", `{"expressions":"@daily","template":{"type":"t","payload":{"old":1},"metadata":{"k":"v"},"unique":{"by":["queue"],"period":"10s"}}}`).wantStatus(201)
		want := a.storedSchedule("s").ScheduleSpec
		want.Template.Payload, want.Template.Metadata = job.JSON(`{"new":{"x":null},"html":"<&>"}`), job.Labels{{Key: "l", Value: "w"}}
		a.patch("/v1/schedules/s?replace=template.payload,template.metadata,template.unique,input",
			`{"template":{"payload":{"new":{"x":null},"html":"<&>"},"metadata":{"l":"w"}}}`).wantStatus(200)
		if got := a.storedSchedule("s").ScheduleSpec; !reflect.DeepEqual(got, want) {
			t.Errorf("got\n%+v, want\n%+v", got, want)
		}
		a.patch("/v1/schedules/s?replace=template.metadata", `{"template":{"metadata":null}}`).wantStatus(200)
		if got := a.storedSchedule("s").Template.Metadata; len(got) != 0 {
			t.Errorf("null left the metadata %v", got)
		}
		a.patch("/v1/schedules/s?replace=payload", `{}`).wantProblem(400, "invalid_value")
	})
}

func TestPatchScheduleReplacesResources(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.put("/v1/schedules/s", `{"expressions":"@daily","template":{"type":"t","resources":{"gpu":2,"memory_gb":64}}}`).wantStatus(201)
		a.patch("/v1/schedules/s?replace=template.resources", `{"template":{"resources":{"gpu":1}}}`).wantStatus(200)
		if got := a.storedSchedule("s").Template.Resources.String(); got != "gpu=1" {
			t.Errorf("got the resources %s, want gpu=1", got)
		}
	})
}

func TestScheduleEditDoesNotStoreTheTypesResources(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.put("/v1/types/t", `{"defaults":{"resources":{"gpu":2}}}`).wantStatus(201)
		a.put("/v1/schedules/s", `{"expressions":"@daily","template":{"type":"t","resources":{"memory_gb":64}}}`).wantStatus(201)
		shown := string(a.get("/v1/schedules/s").wantStatus(200).body)
		if want := `"resources":{"gpu":2,"memory_gb":64}`; !strings.Contains(shown, want) {
			t.Fatalf("got %s, want %s", shown, want)
		}

		a.put("/v1/schedules/s", strings.ReplaceAll(shown, "@daily", "@weekly")).wantStatus(200)
		if got := a.storedSchedule("s").Template.Resources.String(); got != "memory_gb=64" {
			t.Errorf("got the resources %s, want memory_gb=64", got)
		}
	})
}

func TestPatchScheduleRejectsBadInput(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.put("/v1/schedules/s", nightlyScheduleJSON).wantStatus(201)
		rev := a.storedSchedule("s").Rev
		tests := []struct{ name, patch, code, pointer string }{
			{"unknown field set to null", `{"overlapp":null}`, "unknown_field", "/overlapp"},
			{"unknown field in template", `{"template":{"payloads":null}}`, "unknown_field", "/template/payloads"},
			{"unknown field in retry", `{"template":{"retry":{"inital":null}}}`, "unknown_field", "/template/retry/inital"},
			{"unknown field in catch_up", `{"catch_up":{"windows":null}}`, "unknown_field", "/catch_up/windows"},
			{"required field removed", `{"expressions":null}`, "invalid_value", "/expressions"},
			{"template removed", `{"template":null}`, "missing_field", "/template"},
			{"type removed", `{"template":{"type":null}}`, "invalid_value", "/template/type"},
			{"invalid expression", `{"expressions":["0 25 * * *"]}`, "invalid_schedule", "/expressions/0"},
			{"duplicate field", `{"overlap":"skip","overlap":"allow"}`, "duplicate_field", "/overlap"},
			{"read-only field", `{"revision":null,"summary":"x"}`, "read_only_field", "/summary"},
			{"not an object", `[1]`, "wrong_type", ""},
			{"template is a string", `{"template":"report"}`, "wrong_type", "/template"},
		}
		for _, tt := range tests {
			t.Log(tt.name)
			if p := a.patch("/v1/schedules/s", tt.patch).wantProblem(400, tt.code); p.Errors[0].Pointer != tt.pointer {
				t.Errorf("%+v", p.Errors)
			}
		}
		a.patch("/v1/schedules/none", `{"overlap":"skip"}`).wantProblem(404, "schedule_not_found")
		a.patch("/v1/schedules/s", `{`, "Content-Type", rest.MediaMergePatch).wantProblem(400, "invalid_json")
		a.patch("/v1/schedules/s", `{}`, "Content-Type", "application/json-patch+json").wantProblem(415, "unsupported_media_type")
		if got := a.storedSchedule("s").Rev; got != rev {
			t.Errorf("got revision %d, want it unchanged at %d", got, rev)
		}
	})
}
