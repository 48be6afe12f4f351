package featuretest

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/internal/model"
)

type openAPIParam struct {
	Name, In, Style string
	Required        bool
	Schema          map[string]any
}

type openAPIOperation struct {
	OperationID string `json:"operationId"`
	Summary     string
	Tags        []string
	Parameters  []openAPIParam
	RequestBody *struct {
		Content map[string]struct{ Schema map[string]any }
	} `json:"requestBody"`
	Responses map[string]struct {
		Description string
		Content     map[string]struct{ Schema map[string]any }
	}
	CurlExample string `json:"x-curl"`
	Permission  string `json:"x-permission"`
}

type openAPIDocument struct {
	OpenAPI    string `json:"openapi"`
	Info       struct{ Title, Version string }
	Paths      map[string]map[string]openAPIOperation
	Components struct {
		Schemas map[string]struct {
			Properties           map[string]map[string]any
			Required             []string
			AdditionalProperties any `json:"additionalProperties"`
		}
	}
	Tags []struct{ Name string }
}

func loadOpenAPI(t *testing.T, a *testAPI) (*openAPIDocument, []byte) {
	t.Helper()
	r := a.get("/openapi.json").wantStatus(200)
	doc := new(openAPIDocument)
	r.decode(doc)
	return doc, r.body
}

// TestOpenAPIListsEveryRoute checks that every route is documented and that every documented route
// exists.
func TestOpenAPIListsEveryRoute(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		doc, _ := loadOpenAPI(t, a)
		var listed []string
		for path, item := range doc.Paths {
			for method := range item {
				listed = append(listed, strings.ToUpper(method)+" "+path)
			}
		}
		for _, pattern := range listed {
			method, path, _ := strings.Cut(pattern, " ")
			path = strings.NewReplacer("{id}", "1", "{name}", "x", "{key}", "x").Replace(path)
			r, err := http.NewRequestWithContext(t.Context(), method, path, http.NoBody)
			if err != nil {
				t.Fatal(err)
			}
			if _, got := a.Internals().Mux.Handler(r); got != pattern {
				t.Errorf("%s is documented, but is routed to %q", pattern, got)
			}
		}
		for i := range a.Internals().Routes {
			if p := a.Internals().Routes[i].Pattern; !slices.Contains(listed, p) {
				t.Errorf("%s is not documented", p)
			}
		}
		// These routes are part of the public API and must not disappear.
		for _, p := range []string{
			"POST /v1/jobs", "POST /v1/jobs/batch", "GET /v1/jobs", "GET /v1/jobs/{id}", "GET /v1/jobs/{id}/logs", "GET /v1/jobs/{id}/events",
			"POST /v1/jobs/{id}/cancel", "POST /v1/jobs/{id}/retry", "POST /v1/jobs/{id}/promote", "GET /v1/queues", "GET /v1/queues/{name}",
			"GET /v1/batches", "POST /v1/batches", "GET /v1/batches/{id}", "POST /v1/batches/{id}/jobs", "POST /v1/batches/{id}/close", "POST /v1/batches/{id}/cancel",
			"POST /v1/queues/{name}/pause", "POST /v1/queues/{name}/resume", "DELETE /v1/queues/{name}",
			"GET /v1/schedules", "PUT /v1/schedules/{name}", "PATCH /v1/schedules/{name}", "GET /v1/schedules/{name}", "DELETE /v1/schedules/{name}",
			"POST /v1/schedules/{name}/run", "POST /v1/schedules/{name}/pause", "POST /v1/schedules/{name}/resume", "POST /v1/schedules/{name}/backfill",
			"GET /v1/schedule-timeline", "POST /v1/schedules/pause", "POST /v1/schedules/resume",
			"GET /v1/schedules/{name}/next", "GET /v1/schedules/{name}/ticks", "POST /v1/schedules/preview", "GET /v1/dead-letters", "POST /v1/dead-letters/retry",
			"POST /v1/dead-letters/purge", "GET /v1/operations", "POST /v1/operations", "GET /v1/operations/{id}", "POST /v1/operations/{id}/cancel",
			"POST /v1/explain", "GET /v1/limits", "GET /v1/limits/{key}", "PUT /v1/limits/{key}", "DELETE /v1/limits/{key}", "POST /v1/limits/{key}/pause", "POST /v1/limits/{key}/resume", "GET /v1/types", "PUT /v1/types/{name}",
			"PATCH /v1/jobs/{id}", "DELETE /v1/jobs/{id}", "GET /v1/stats", "GET /v1/overview", "GET /v1/health", "GET /v1/agents", "GET /v1/agents/{id}", "GET /v1/agents/connect", "GET /v1/events", "POST /v1/events", "GET /v1/cluster",
			"POST /v1/cluster/join", "POST /v1/cluster/remove", "POST /v1/cluster/transfer", "POST /v1/cluster/drain",
			"GET /v1/history", "POST /v1/cluster/verify", "POST /v1/cluster/snapshot", "POST /v1/cluster/backup", "POST /v1/cluster/restore", "POST /v1/cluster/resume",
			"GET /healthz", "GET /readyz", "GET /metrics", "GET /openapi.json", "GET /docs",
		} {
			if !slices.Contains(listed, p) {
				t.Errorf("%s is missing", p)
			}
		}
	})
}

func TestOpenAPIIsValid(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		doc, raw := loadOpenAPI(t, a)
		if doc.OpenAPI != "3.1.0" || doc.Info.Title == "" || doc.Info.Version != "1.2.3" {
			t.Errorf("%+v", doc)
		}
		for _, ref := range regexp.MustCompile(`"\$ref": ?"([^"]*)"`).FindAllSubmatch(raw, -1) {
			name, ok := strings.CutPrefix(string(ref[1]), "#/components/schemas/")
			if _, known := doc.Components.Schemas[name]; !ok || !known {
				t.Errorf("reference %s cannot be resolved", ref[1])
			}
		}
		var tags []string
		for _, tag := range doc.Tags {
			tags = append(tags, tag.Name)
		}
		ids := map[string]bool{}
		for path, item := range doc.Paths {
			for method, op := range item {
				at := method + " " + path
				if op.OperationID == "" || ids[op.OperationID] {
					t.Errorf("%s: operationId %q is empty or a duplicate", at, op.OperationID)
				}
				ids[op.OperationID] = true
				if op.Summary == "" || len(op.Tags) != 1 || !slices.Contains(tags, op.Tags[0]) {
					t.Errorf("%s: got summary %q and tags %q, want a summary and one declared tag", at, op.Summary, op.Tags)
				}
				if op.CurlExample == "" && op.OperationID != "docs" && op.OperationID != "connectAgent" {
					t.Errorf("%s has no example", at)
				}
				if op.Permission == "" || strings.Contains(op.Permission, " ") {
					t.Errorf("%s has the invalid permission %q", at, op.Permission)
				}
				checkOperationDocumented(t, at, path, &op)
			}
		}
	})
}

func checkOperationDocumented(t *testing.T, at, path string, op *openAPIOperation) {
	t.Helper()
	seen := map[string]bool{}
	for _, p := range op.Parameters {
		if seen[p.In+p.Name] || p.Schema == nil || !slices.Contains([]string{"path", "query", "header"}, p.In) {
			t.Errorf("%s: invalid or duplicate parameter %+v", at, p)
		}
		seen[p.In+p.Name] = true
		if p.In == "path" && (!p.Required || !strings.Contains(path, "{"+p.Name+"}")) {
			t.Errorf("%s: path parameter %+v is optional or is not in the path", at, p)
		}
	}
	for _, name := range regexp.MustCompile(`{(\w+)}`).FindAllStringSubmatch(path, -1) {
		if !seen["path"+name[1]] {
			t.Errorf("%s: %s is not documented", at, name[0])
		}
	}
	if op.RequestBody != nil && len(op.RequestBody.Content) == 0 {
		t.Errorf("%s: the request body has no media type", at)
	}
	good := false
	for status, r := range op.Responses {
		if r.Description == "" {
			t.Errorf("%s: %s has no description", at, status)
		}
		if status[0] <= '2' || status == "304" {
			good = true
		} else if _, ok := r.Content["application/problem+json"]; !ok {
			t.Errorf("%s: response %s is not application/problem+json", at, status)
		}
	}
	if !good {
		t.Errorf("%s documents no successful response", at)
	}
}

func TestSubmissionFieldsAreDocumented(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		doc, _ := loadOpenAPI(t, newTestAPI(t))
		for _, f := range api.SubmissionFields() {
			if _, ok := doc.Components.Schemas["Submission"].Properties[f.Name]; !ok || f.Doc == "" {
				t.Errorf("%s is not documented", f.Name)
			}
			if _, ok := doc.Components.Schemas["ScheduleTemplate"].Properties[f.Name]; ok == f.NotInTemplate {
				t.Errorf("%s: got presence %v in ScheduleTemplate, want the opposite", f.Name, ok)
			}
		}
	})
}

// TestOpenAPIMatchesResponses requests resources that have many optional fields set.
// testAPI.ServeHTTP validates the responses.
func TestOpenAPIMatchesResponses(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newTestAPI(t, func(c *httpapi.Config) { c.Cluster = newFakeCluster() })
		id := a.createDeadLetter(func(s *model.Spec) {
			s.Payload, s.Tags, s.Metadata, s.Timeout = job.JSON(`{}`), []string{"a"}, job.Labels{{Key: "k", Value: "v"}}, job.Second
			s.Retry = job.Retry{Backoff: job.BackoffFixed, Initial: job.Second}
		})
		a.get(fmt.Sprintf("/v1/jobs/%d", id)).wantStatus(200)
		a.get("/v1/queues").wantStatus(200)
		a.explainer[0] = nil
		a.post("/v1/explain", `{"type":"x","concurrency":[{"key":"k","limit":1}]}`).wantStatus(200)
		a.put("/v1/limits/k", `{"description":"d","concurrency":1,"rate":{"n":1,"per":"1s"},"weight":2}`).wantStatus(201)
		a.keyUsage.keyUsages = []api.KeyUsage{{Key: "k", RunningUnits: 1, Waiting: 2, TenantUsageByQueue: []api.TenantUsage{{Queue: "q", Weight: 2}}}}
		a.get("/v1/limits/k").wantStatus(200)
		a.get("/v1/limits").wantStatus(200)
		a.put("/v1/types/t", `{"description":"d","schema":{},"defaults":{"rate":[{"key_from":"queue","n":1,"per":"1s"}]},"error_rules":[{"match":"a","action":"fail"}],"retention":"1h"}`).wantStatus(201)
		a.get("/v1/types/t").wantStatus(200)
		var created map[string]any
		a.post("/v1/batches", `{"description":"d","tags":["a"],"metadata":{"k":"v"},"on_complete":{"type":"x"}}`).wantStatus(201).decode(&created)
		a.get("/v1/batches?consistency=linearizable").wantStatus(200)
		a.get(fmt.Sprintf("/v1/batches/%v/explain", created["id"])).wantStatus(200)
		a.get("/v1/dead-letters?consistency=linearizable").wantStatus(200)
		a.get("/v1/history?consistency=linearizable&group_by=type&compare=true").wantStatus(200)
		a.get("/v1/stats").wantStatus(200)
		a.get("/v1/health").wantStatus(200)
		a.get("/v1/overview").wantStatus(200)
		a.post("/v1/operations", `{"action":"set","filter":{"state":"pending"},"set":{"priority":1,"queue":"q"},"per_second":5}`).wantStatus(202)
		a.get("/v1/operations").wantStatus(200)
		a.get("/v1/agents").wantStatus(200)
		a.get("/v1/agents/a1").wantStatus(200)
		a.propose(&command.ChangeTwin{Agents: []model.Key{"a1"}, Side: model.TwinReported, Patch: job.JSON(`{"a":0}`), SeenDesiredVersion: 1, Error: "e"})
		a.sendRequest("PATCH", "/v1/agents/a1/twin/desired", `{"a":1}`).wantStatus(200)
		a.get("/v1/agents/a1/twin").wantStatus(200)
		a.get("/v1/twins").wantStatus(200)
		a.put("/v1/schedules/s", `{"description":"d","expressions":["@hourly"],"start":"2020-01-01T00:00:00Z","end":"2100-01-01T00:00:00Z","exclude":["12-24"],"jitter":"1m",`+
			`"template":{"type":"x","delay":"1s","expires_in":"1h","payload_bytes":"AA==","tags":["a"],"metadata":{"k":"v"},"retry":{"initial":"1s"}}}`).wantStatus(201)
		a.post("/v1/schedules/s/run", `{"reason":"r"}`).wantStatus(201)
		a.post("/v1/schedules/s/pause", `{"reason":"r","for":"1h"}`).wantStatus(200)
		a.patch("/v1/schedules/s", `{"timezone":"Europe/Berlin"}`).wantStatus(200)
		a.get("/v1/schedules/s").wantStatus(200)
		a.get("/v1/schedules?limit=1").wantStatus(200)
		a.post("/v1/schedules/pause?all=true", `{"reason":"r","for":"1h"}`).wantStatus(200)
		a.post("/v1/schedules/resume?all=true", "").wantStatus(200)
		a.get("/v1/schedule-timeline").wantStatus(200)
		a.get("/v1/schedules/s/next").wantStatus(200)
		a.get("/v1/schedules/s/ticks?consistency=linearizable").wantStatus(200)
		a.post("/v1/schedules/preview", nightlyScheduleJSON).wantStatus(200)
		a.post("/v1/schedules/s/backfill", `{"from":"2020-01-01T00:00:00Z","to":"2020-01-01T02:00:00Z"}`).wantStatus(200)
		a.get("/v1/cluster").wantStatus(200)
		a.sendRequest("POST", "/v1/cluster/verify", "").wantStatus(200)
		a.get("/v1/events").wantStatus(200)
		a.get(fmt.Sprintf("/v1/jobs/%d/logs", id)).wantStatus(200)
	})
}

func TestCommonSchemasAreDocumented(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		doc, _ := loadOpenAPI(t, a)
		// Every field of the most commonly used schemas must have a description.
		for _, name := range []string{
			"Job", "Submission", "Problem", "Batch", "BatchDefinition", "Operation", "OperationPreview", "JobPatch", "ClusterInfo", "Member", "Verification",
			"Schedule", "ScheduleDefinition", "CatchUp", "CatchUpConfig", "ScheduleTemplate", "SubmissionDryRun", "Spec", "Limit", "KeyUsage", "Concurrency", "Rate", "JobType", "JobTypeDefinition", "TickCounts", "Tick", "PlannedTime", "SchedulePreviewRequest", "SchedulePreview", "PauseRequest", "BackfillRequest", "BackfillResult",
		} {
			for field, f := range doc.Components.Schemas[name].Properties {
				if text, _ := f["description"].(string); text == "" && f["$ref"] == nil {
					switch field {
					case "tags", "metadata", "correlation_id", "traceparent", "idempotency_key", "title":
					default:
						t.Errorf("%s.%s has no description", name, field)
					}
				}
			}
		}
		if extra := doc.Components.Schemas["Submission"].AdditionalProperties; extra != false {
			t.Errorf("Submission allows other properties: %v", extra)
		}
		if extra := doc.Components.Schemas["Job"].AdditionalProperties; extra != nil {
			t.Errorf("Job forbids other properties: %v", extra)
		}
	})
}
