package featuretest

import (
	"fmt"
	"testing"
)

func tenantJob(option, tenant, requestID string) string {
	return fmt.Sprintf(`{"type":"sync",%s,"metadata":{"tenant":%q},"correlation_id":%q}`, option, tenant, requestID)
}

func TestDeduplicationNeverMergesTenants(t *testing.T) {
	for option, code := range map[string]string{
		`"unique":true`: "metadata_differs",
		`"unique":{"by":["type"],"on_conflict":"replace"}`: "metadata_differs",
		`"debounce":{"key":"k","wait":"1h"}`:               "metadata_differs",
		`"collect":{"key":"k","wait":"1h"}`:                "metadata_differs",
		`"idempotency_key":"k"`:                            "idempotency_key_reused",
	} {
		t.Run(option, func(t *testing.T) {
			withAPI(t, func(_ *testing.T, a *testAPI) {
				ada, bob := tenantJob(option, "ada", "1"), tenantJob(option, "bob", "1")
				a.post("/v1/jobs/batch?atomic=true", "["+ada+","+bob+"]").wantProblem(422, code)
				a.post("/v1/jobs", ada).wantStatus(201)
				a.post("/v1/jobs", bob).wantProblem(422, code)
				a.post("/v1/jobs", tenantJob(option, "ada", "2")).wantStatus(200)
			})
		})
	}
}

func TestUniqueByMetadata(t *testing.T) {
	withAPI(t, func(_ *testing.T, a *testAPI) {
		const option = `"unique":{"by":["payload","metadata"]}`
		a.post("/v1/jobs", tenantJob(option, "ada", "1")).wantStatus(201)
		a.post("/v1/jobs", tenantJob(option, "bob", "1")).wantStatus(201)
		a.post("/v1/jobs", `{"type":"sync",`+option+`,"metadata":{"tenant":"ada","orrery.positional":"0"}}`).wantStatus(200)
	})
}

func TestUniqueByCorrelationID(t *testing.T) {
	withAPI(t, func(_ *testing.T, a *testAPI) {
		const option = `"unique":{"by":["correlation_id"]}`
		a.post("/v1/jobs", tenantJob(option, "ada", "1")).wantStatus(201)
		a.post("/v1/jobs", tenantJob(option, "ada", "2")).wantStatus(201)
		a.post("/v1/jobs", tenantJob(option+`,"payload":7`, "ada", "1")).wantStatus(200)

		a.post("/v1/jobs", tenantJob(option, "ada", "")).wantProblem(400, "invalid_value")
		a.post("/v1/jobs", `{"type":"sync",`+option+`}`).wantProblem(400, "invalid_value")
	})
}
