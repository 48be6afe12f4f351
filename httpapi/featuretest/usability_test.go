package featuretest

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
)

// TestProblemDetailIsFirstFieldError checks that a problem's detail message is enough on its own to
// identify the field to fix.
func TestProblemDetailIsFirstFieldError(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		for _, tc := range []struct{ name, method, target, body, want string }{
			{"a parameter", "GET", "/v1/jobs?stat=failed", "", `stat is not a known parameter; did you mean "state"?`},
			{"a field", "POST", "/v1/jobs", `{"typ":"echo"}`, `typ is not a known field; did you mean "type"?`},
			{"two fields", "POST", "/v1/jobs", `{"type":"x","priority":10,"delay":"x"}`, "priority is 10; it must be 0 to 9 (and 1 more error)"},
			{"the body", "POST", "/v1/jobs", `[]`, "the body must be an object, not an array"},
			{"not an object", "PUT", "/v1/limits/a", `{"rate":"10/s"}`, "rate must be an object, not a string; valid fields are n, per, burst"},
			{"no similar field", "PUT", "/v1/limits/a", `{"rate":{"limit":1}}`, "rate/limit is not a known field; valid fields are n, per, burst"},
			{"within", "POST", "/v1/jobs", `{"type":"x","retry":{"max":1}}`, "retry/max must be"},
			{"too large", "POST", "/v1/jobs", `{"type":"x","payload":"` + strings.Repeat("x", 1<<20) + `"}`, "payload is 1048578 bytes"},
			{"mutually exclusive fields", "POST", "/v1/jobs", `{"type":"x","delay":"1s","run_at":"2100-01-01T00:00:00Z"}`, "delay cannot be combined with run_at; specify only one of them"},
			{"an atomic batch", "POST", "/v1/jobs/batch?atomic=true", `[{"type":"x"},{"typ":"x"}]`, "1/typ is not a known field"},
		} {
			t.Log(tc.name)
			p := decodeProblem(t, a.sendRequest(tc.method, tc.target, tc.body))
			if p.Status < 400 || !strings.HasPrefix(p.Detail, tc.want) {
				t.Errorf("got %d %q, want %q", p.Status, p.Detail, tc.want)
			}
		}
	})
}

func decodeProblem(t *testing.T, r *testResponse) *api.Problem {
	t.Helper()
	p := new(api.Problem)
	if err := json.Unmarshal(r.body, p); err != nil {
		t.Fatal(err)
	}
	return p
}

// TestGetNotModified checks that a matching If-None-Match header returns 304 without a body.
func TestGetNotModified(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		id := a.createDeadLetter()
		a.put("/v1/schedules/s", nightlyScheduleJSON).wantStatus(201)
		for _, target := range []string{fmt.Sprintf("/v1/jobs/%d", id), "/v1/schedules/s", "/v1/settings", "/openapi.json", "/docs"} {
			tag := a.get(target).wantStatus(200).header.Get("ETag")
			if tag == "" {
				t.Errorf("%s has no ETag", target)
			}
			for _, method := range []string{"GET", "HEAD"} {
				r := a.sendRequest(method, target, "", "If-None-Match", `"other", W/`+tag).wantStatus(304)
				if len(r.body) > 0 || r.header.Get("ETag") != tag || r.header.Get("Content-Type") != "" {
					t.Errorf("%s %s: got body %q and headers %v, want the ETag without content", method, target, r.body, r.header)
				}
			}
			a.get(target, "If-None-Match", `"other"`).wantStatus(200)
		}
		// A schedule's ETag covers both its definition and its status. If-None-Match compares the whole
		// ETag, so it detects a manual run. If-Match compares only the revision of the definition, so
		// it ignores a manual run.
		before := a.get("/v1/schedules/s").header.Get("ETag")
		a.post("/v1/schedules/s/run", "").wantStatus(201)
		after := a.get("/v1/schedules/s", "If-None-Match", before).wantStatus(200).header.Get("ETag")
		a.post("/v1/schedules/s/pause", "", "If-Match", before).wantStatus(200)
		a.post("/v1/schedules/s/resume", "", "If-Match", after).wantStatus(412)
		// An unsupported precondition must be rejected instead of ignored.
		a.post("/v1/jobs", `{"type":"x"}`, "If-None-Match", "*").wantProblem(400, "invalid_header")
		a.post(fmt.Sprintf("/v1/jobs/%d/cancel", id), "", "If-None-Match", `"1"`).wantProblem(400, "invalid_header")
	})
}

func TestRootRedirectsToDocs(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		if r := a.get("/").wantStatus(302); r.header.Get("Location") != "/docs" {
			t.Errorf("got Location %q, want /docs", r.header.Get("Location"))
		}
		if r := a.sendRequest("POST", "/", "").wantStatus(405); r.header.Get("Allow") != "GET, HEAD" {
			t.Errorf("got Allow %q, want GET and HEAD", r.header.Get("Allow"))
		}
	})
}

func TestUnknownRouteSuggestsNearest(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		for path, want := range map[string]string{
			"/v1/jobs/42/log":          "/v1/jobs/42/logs",
			"/v1/jobs/42/":             "/v1/jobs/42",
			"/jobs/42":                 "/v1/jobs/42",
			"/v1/schedule/nightly/nxt": "/v1/schedules/nightly/next",
			"/v1/workers":              "/v1/agents",
			"/v1/job":                  "/v1/jobs",
			"/openapi":                 "/openapi.json",
			"/v1/deadletters":          "/v1/dead-letters",
			"/v1/status":               "/v1/health",
		} {
			p := decodeProblem(t, a.get(path).wantStatus(404))
			if !strings.HasPrefix(p.Hint, "did you mean "+want+"?") {
				t.Errorf("%s: got hint %q, want it to suggest %s", path, p.Hint, want)
			}
		}
		for verb, want := range map[string]bool{"pauze": true, "unpause": false} {
			p := decodeProblem(t, a.post("/v1/queues/mail/"+verb, "").wantStatus(404))
			if got := strings.Contains(p.Hint, "/v1/queues/mail/pause?"); got != want {
				t.Errorf("%s: suggested pause = %t, want %t", verb, got, want)
			}
		}
		for _, path := range []string{"/v1/brokers", "/v1/pods", "/v1/schedules/nightly/runs", "/v1/jobs/42/kill"} {
			if p := decodeProblem(t, a.get(path).wantStatus(404)); strings.Contains(p.Hint, "did you mean") {
				t.Errorf("%s: got hint %q, want no suggestion", path, p.Hint)
			}
		}
	})
}

// TestHeadRequests compares HEAD with GET on the routes that respond immediately.
func TestHeadRequests(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		id := a.createDeadLetter()
		a.put("/v1/schedules/s", nightlyScheduleJSON).wantStatus(201)
		for i := range a.Internals().Routes {
			rt := &a.Internals().Routes[i]
			if rt.Method != "GET" || rt.Path == "/v1/agents/connect" || rt.Path == "/v1/agents/{id}/messages" || strings.HasPrefix(rt.Path, "/v1/cluster") {
				continue
			}
			name := "s"
			if strings.HasPrefix(rt.Path, "/v1/queues") {
				name = "default"
			}
			jobID := fmt.Sprint(id)
			if strings.HasPrefix(rt.Path, "/v1/agents") {
				jobID = "a1"
			}
			target := strings.NewReplacer("{id}", jobID, "{name}", name).Replace(rt.Path)
			want := a.get(target)
			if r := a.sendRequest("HEAD", target, ""); r.status != want.status || r.header.Get("Content-Type") != want.header.Get("Content-Type") {
				t.Errorf("HEAD %s: %d %v, GET %d %v", target, r.status, r.header, want.status, want.header)
			}
		}
	})
}

func TestDeepObjectQueryParameters(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.post("/v1/jobs", `{"type":"x","metadata":{"env":"prod"}}`).wantStatus(201)
		a.post("/v1/jobs", `{"type":"x","metadata":{"env":"test"}}`).wantStatus(201)
		for _, q := range []string{"meta.env=prod", "meta[env]=prod", "meta%5Benv%5D=prod"} {
			var list api.JobList
			a.get("/v1/jobs?" + q).wantStatus(200).decode(&list)
			if len(list.Jobs) != 1 {
				t.Errorf("%s: got %d jobs, want 1", q, len(list.Jobs))
			}
		}
		a.get("/v1/jobs?meta[env]=prod&meta.env=test").wantStatus(400)
		a.get("/v1/jobs?meta[]=prod").wantStatus(400)
		a.get("/v1/jobs?state[a]=failed").wantStatus(400)
	})
}

// schemaKeywords lists the standard JSON Schema and OpenAPI keywords that the document may use.
var schemaKeywords = []string{
	"$ref", "type", "format", "description", "properties", "required", "additionalProperties", "items", "enum", "oneOf", "default", "example", "examples",
	"minimum", "maximum", "minLength", "maxLength", "minItems", "maxItems", "maxProperties", "pattern", "contentEncoding", "readOnly",
}

// TestOpenAPIWorksWithCodeGenerators checks that the OpenAPI document meets the requirements of
// OpenAPI linters and client generators.
func TestOpenAPIWorksWithCodeGenerators(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		doc, raw := loadOpenAPI(t, a)
		var all map[string]any
		if err := json.Unmarshal(raw, &all); err != nil {
			t.Fatal(err)
		}
		if s, _ := all["servers"].([]any); len(s) == 0 {
			t.Error("the document lists no servers")
		}
		var check func(at string, schema any)
		check = func(at string, schema any) {
			object, _ := schema.(map[string]any)
			for word, v := range object {
				if !slices.Contains(schemaKeywords, word) {
					t.Errorf("%s has the unknown keyword %q", at, word)
				}
				switch word {
				case "properties":
					for name, p := range v.(map[string]any) {
						check(at+"."+name, p)
						if _, has := p.(map[string]any)["default"]; has {
							t.Errorf("%s.%s has a default, which makes it required in clients", at, name)
						}
					}
				case "items", "additionalProperties":
					check(at+" "+word, v)
				case "oneOf":
					for _, one := range v.([]any) {
						check(at+" oneOf", one)
					}
				}
			}
		}
		for name, s := range all["components"].(map[string]any)["schemas"].(map[string]any) {
			check(name, s)
		}
		for path, item := range doc.Paths {
			for method, op := range item {
				checkErrorStatusesDocumented(t, method+" "+path, path, &op)
				for _, p := range op.Parameters {
					check(method+" "+path+" "+p.Name, p.Schema)
					if p.Schema["type"] == "object" && p.Style != "deepObject" {
						t.Errorf("%s %s: object parameter %s has style %q, want deepObject", method, path, p.Name, p.Style)
					}
				}
			}
		}
	})
}

// checkErrorStatusesDocumented checks that an operation documents the error statuses that it can
// return.
func checkErrorStatusesDocumented(t *testing.T, at, path string, op *openAPIOperation) {
	t.Helper()
	want := []string{"400", "403", "429", "default"}
	if !regexp.MustCompile(`^/(healthz|readyz|openapi.json|docs|v1/ca)$`).MatchString(path) {
		want = append(want, "401")
	}
	if strings.Contains(path, "{") && !strings.Contains(path, "/queues/") {
		want = append(want, "404")
	}
	if path == "/v1/agents/connect" {
		want = append(want, "426")
	}
	for _, status := range want {
		if _, ok := op.Responses[status]; !ok && !strings.HasPrefix(at, "put ") {
			t.Errorf("%s does not document %s", at, status)
		}
	}
}

// TestDocsHavePayloadsOfBuiltInHandlers checks that the OpenAPI document mentions every payload
// field in docs/reference/builtin-handlers.md.
func TestDocsHavePayloadsOfBuiltInHandlers(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		_, raw := loadOpenAPI(t, a)
		text, err := os.ReadFile("../../docs/reference/builtin-handlers.md")
		if err != nil {
			t.Fatal(err)
		}
		found := 0
		for line := range strings.Lines(string(text)) {
			if line == "| Error kind | Cause |\n" {
				break
			}
			if m := regexp.MustCompile("^\\| `([a-z]+)` \\|").FindStringSubmatch(line); m != nil {
				found++
				if !strings.Contains(string(raw), `\"`+m[1]+`\":`) {
					t.Errorf("the OpenAPI document does not mention the field %s", m[1])
				}
			}
		}
		if found < 10 {
			t.Errorf("found only %d fields in docs/reference/builtin-handlers.md, want at least 10", found)
		}
	})
}
