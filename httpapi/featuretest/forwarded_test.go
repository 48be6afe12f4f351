package featuretest

import (
	"testing"

	"github.com/orrery-io/orrery/internal/shared/wire"
)

func TestNodeWithoutTokenRejectsProxies(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		viewer := a.signInAs("ann", "viewer")
		for _, header := range []string{"Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Real-IP"} {
			a.post("/v1/jobs", `{"type":"echo"}`, header, "x").wantProblem(401, "missing_token")
			for _, path := range []string{"/v1/queues", "/metrics", wire.ConnectPath} {
				a.get(path, header, "x").wantProblem(401, "missing_token")
			}

			a.get("/healthz", header, "x").wantStatus(200)
			a.get("/v1/queues", header, "x", viewer[0], viewer[1]).wantStatus(200)
		}
	})
}
