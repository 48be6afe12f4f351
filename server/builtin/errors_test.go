package builtin

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/sdk/go/agent"
)

func TestTooManyRedirectsKeepsErrorKind(t *testing.T) {
	req := httptest.NewRequest(http.MethodGet, "https://a.example/", nil)
	cause := new(redirectPolicy).checkRedirect(req, make([]*http.Request, defaultMaxRedirects+1))
	err := transportError(t.Context(), req, &url.Error{Op: "Get", URL: req.URL.String(), Err: cause})
	if e, ok := errors.AsType[*agent.Error](err); !ok || e.Kind != "redirects" {
		t.Errorf("got %v, want an error of kind redirects", err)
	}
}

func TestParseLimitsErrorsDoNotMentionPayload(t *testing.T) {
	for name, value := range map[string]string{"cpus": "-1", "memroy": "1GiB", "memory": "much", "processes": "1.5"} {
		if _, err := ParseLimits(map[string]string{name: value}); err == nil || strings.Contains(err.Error(), "payload") {
			t.Errorf("%s=%s: got the error %v", name, value, err)
		}
	}
}

func TestRegisterWorkerRejectsEmptyArgv(t *testing.T) {
	if _, err := RegisterWorker(nil, WorkerConfig{}); err == nil {
		t.Error("RegisterWorker accepted an empty Argv")
	}
}
