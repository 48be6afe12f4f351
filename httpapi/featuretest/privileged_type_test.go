package featuretest

import (
	"strings"
	"testing"
)

func TestDenialOfAPrivilegedPrefixHasARemedy(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		app := a.signInAs("app", "submitter")
		for path, body := range map[string]string{
			"/v1/jobs":                   `{"type":"agent.chat"}`,
			"/v1/jobs/batch?atomic=true": `[{"type":"agent.chat"}]`,
		} {
			response := a.post(path, body, app...)
			response.wantStatus(403)
			if text := string(response.body); !strings.Contains(text, "rename your own task, or grant its type") {
				t.Errorf("%s returned %s, want both remedies", path, text)
			}
		}
	})
}
