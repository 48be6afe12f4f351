package featuretest

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/secret"
)

func newTestKeyring(t testing.TB) *secret.Keyring {
	t.Helper()
	keys, err := secret.Load(filepath.Join(t.TempDir(), "key"), true)
	if err != nil {
		t.Fatal(err)
	}
	return keys
}

func TestSecretsBelongToTheirNamespace(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.put("/v1/namespaces/n", `{}`).wantStatus(http.StatusCreated)
		a.put("/v1/secrets/S?namespace=n", `{"value":"hunter2"}`, rest.RequestIDHeader, "r").wantStatus(http.StatusCreated)
		a.put("/v1/secrets/S?namespace=n", `{"value":"hunter3"}`, rest.RequestIDHeader, "r").wantProblem(http.StatusUnprocessableEntity, "request_id_reused")
		a.put("/v1/secrets/S", `{"value":"short"}`).wantProblem(http.StatusBadRequest, "invalid_value")
		a.put("/v1/secrets/a-b", `{"value":"hunter2"}`).wantProblem(http.StatusBadRequest, "invalid_name")
		if body := a.sendRequest(http.MethodGet, "/v1/secrets", "").wantStatus(http.StatusOK).body; strings.Contains(string(body), `"S"`) {
			t.Errorf("the default namespace lists %s", body)
		}
		a.sendRequest(http.MethodDelete, "/v1/secrets/S", "").wantProblem(http.StatusNotFound, "secret_not_found")
		a.sendRequest(http.MethodDelete, "/v1/namespaces/n", "").wantStatus(http.StatusNoContent)
		if left := a.machine.Secrets(); len(left) > 0 {
			t.Errorf("%s outlived its namespace", left[0].Name)
		}
		newTestAPI(t, func(c *httpapi.Config) { c.SecretKeys = nil }).put("/v1/secrets/S", `{"value":"hunter2"}`).wantProblem(http.StatusConflict, "no_secrets_key")
	})
}

func TestRotationKeepsAConcurrentChange(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.put("/v1/secrets/S", `{"value":"hunter2"}`).wantStatus(http.StatusCreated)
		old := a.machine.Secret("S")
		a.put("/v1/secrets/S", `{"value":"hunter3"}`).wantStatus(http.StatusOK)
		stale := &command.ReencryptSecret{Name: "S", OldCiphertext: old.Ciphertext, KeyID: "new", Ciphertext: old.Ciphertext}
		if _, err := a.node.Propose(t.Context(), command.Item{Command: stale}); err != nil || a.machine.Secret("S").KeyID == "new" {
			t.Errorf("a stale rotation replaced the value, or failed: %v", err)
		}
	})
}

func TestUsingASecretNeedsAGrant(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		for i, c := range []struct {
			roles  string
			status int
		}{
			{`{"role":"submitter","namespace":"default"}`, http.StatusForbidden},
			{`{"role":"submitter","namespace":"default","secrets":["DB_*"]}`, http.StatusCreated},
			{`{"role":"submitter","namespace":"default","secrets":["OTHER"]}`, http.StatusForbidden},
			{`{"role":"submitter","namespace":"default"},{"role":"submitter","namespace":"default","queues":["other"],"secrets":["*"]}`, http.StatusForbidden},
			{`{"role":"operator","namespace":"default","queues":["default"]}`, http.StatusForbidden},
			{`{"role":"operator","namespace":"default"}`, http.StatusCreated},
		} {
			name := "user" + string(rune('a'+i))
			auth := a.signInAs(name, "viewer")
			a.put("/v1/identities/"+name, `{"roles":[`+c.roles+`]}`).wantStatus(http.StatusOK)
			a.post("/v1/jobs", `{"type":"echo","secrets":["DB_URL"]}`, auth...).wantStatus(c.status)
			if c.status == http.StatusForbidden {
				a.post("/v1/batches", `{"jobs":[{"type":"echo"}],"on_success":{"type":"echo","secrets":["DB_URL"]}}`, auth...).wantStatus(c.status)
				a.put("/v1/schedules/s", `{"expressions":["@daily"],"template":{"type":"echo","secrets":["DB_URL"]}}`, auth...).wantStatus(c.status)
			}
		}
	})
}

func TestSecretsAreRejectedWhereTheyWouldLeak(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		for line, want := range map[string]string{
			`POST /v1/jobs {"type":"echo","secrets":["S"],"collect":{"wait":"1s"}}`:                                                     "cannot be combined with collect",
			`PUT /v1/workflows/w {"workflow":"w","steps":[{"job":"echo","secrets":["${{ 'S' }}"]}]}`:                                    "cannot contain an expression",
			`PUT /v1/workflows/w {"workflow":"w","defaults":{"secrets":"${{ ['S'] }}"},"steps":[{"job":"echo"}]}`:                       "cannot contain an expression",
			`PUT /v1/workflows/w {"workflow":"w","steps":[{"notify":{"url":"https://a.example${{ '.b' }}/","signing_secret":"S"}}]}`:    "needs a literal host",
			`PUT /v1/workflows/w {"workflow":"w","steps":[{"notify":{"url":"https://a.example","secret_headers":{"A":"${{ 'S' }}"}}}]}`: "cannot contain an expression",
		} {
			part := strings.SplitN(line, " ", 3)
			if r := a.sendRequest(part[0], part[1], part[2], "Content-Type", "application/json"); r.status < http.StatusBadRequest || !strings.Contains(string(r.body), want) {
				t.Errorf("%s: status %d: %s", line, r.status, r.body)
			}
		}
	})
}

func TestSettingTheSameSecretValueChangesNothing(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.put("/v1/secrets/S", `{"value":"hunter2"}`, a.signInAs("ann", "admin")...).wantStatus(http.StatusCreated)
		for _, c := range [][2]string{{"hunter2", "ann"}, {"hunter3", "bob"}} {
			a.put("/v1/secrets/S", `{"value":"`+c[0]+`"}`, a.signInAs("bob", "admin")...).wantStatus(http.StatusOK)
			if got := a.machine.Secret("S").UpdatedBy; got != c[1] {
				t.Errorf("after setting %s, the secret was last updated by %s, want %s", c[0], got, c[1])
			}
		}
	})
}
