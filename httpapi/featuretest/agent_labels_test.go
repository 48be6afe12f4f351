package featuretest

import (
	"strings"
	"testing"
)

func TestLabelKeyWithSpacesIsRefused(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.addOfflineAgent("a1")
		for _, r := range []struct{ method, path, body string }{
			{"POST", "/v1/join-tokens", `{"grant":{"labels":{"role ":" web"}}}`},
			{"PATCH", "/v1/agents/a1", `{"server_labels":{"my role":"web"}}`},
			{"PATCH", "/v1/agents?selector=id%3Da1", `{"server_labels":{" role":"web"}}`},
		} {
			if body := string(a.sendRequest(r.method, r.path, r.body).wantStatus(400).body); !strings.Contains(body, "cannot contain spaces") {
				t.Errorf("%s %s: got %s", r.method, r.path, body)
			}
		}

		a.patch("/v1/agents/a1", `{"server_labels":{"role ":null,"site":"New York"}}`).wantStatus(200)
		a.post("/v1/jobs", `{"type":"echo","metadata":{"order number":"7"}}`).wantStatus(201)
	})
}
