package featuretest_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/server/builtin"
)

func TestHTTPHandlerSendsSecretsOnlyToItsOrigin(t *testing.T) {
	ctx, c := t.Context(), startExecAgent(t, builtin.ExecConfig{})
	succeeds(c.Secrets.Put(ctx, "K", canaryMarker))(t)
	echo := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Echo", r.Header.Get("X-Key"))
		if r.URL.RawQuery != "" {
			http.Redirect(w, r, r.URL.RawQuery, http.StatusMovedPermanently)
		} else if r.URL.Path == "/denied" {
			w.WriteHeader(http.StatusUnauthorized)
		}
		fmt.Fprintf(w, "[%s|%s]", r.Header.Get("Authorization"), r.Header.Get("X-Key"))
	})
	origin, other := httptest.NewServer(echo), httptest.NewServer(echo)
	defer origin.Close()
	defer other.Close()
	for path, want := range map[string]string{
		"/":                                  "[Bearer ***|***]",
		"/denied":                            "Unauthorized: [Bearer ***|***]",
		"/?/moved":                           "[Bearer ***|***]",
		"/?" + other.URL:                     "[|]",
		"/?" + other.URL + "/?" + origin.URL: "[|]",
	} {
		payload := job.JSON(`{"url":"` + origin.URL + path + `","secret_headers":{"Authorization":"Bearer K","x-key":"K"}}`)
		j := succeeds(c.SubmitAndWait(ctx, api.Submission{Type: "http", Secrets: []string{"K"}, Payload: payload}))(t)
		if text := succeeds(json.Marshal(j))(t); !strings.Contains(string(text), want) || containsCanary(text) {
			t.Errorf("%s: want %q and no canary; got %s", path, want, text)
		}
	}
}
