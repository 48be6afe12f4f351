package builtin

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestPushLimitsProbesThatMayRunAsJobs(t *testing.T) {
	t.Parallel()
	const checks = 720 // one hour
	for _, tt := range []struct {
		status   int
		body     string
		answered bool
		want     int
	}{
		{200, "<h1>Sent</h1>", false, 3},
		{302, "", false, 3},
		{303, "", false, 3},
		{500, `{"error":"no job"}`, false, 34},
		{200, "<h1>Maintenance</h1>", true, checks},
		{500, "", true, checks},
		{500, `{"ready":false}`, false, checks},
		{301, "", false, checks},
		{422, "", false, checks},
		{502, "<h1>Bad Gateway</h1>", false, checks},
	} {
		synctest.Test(t, func(t *testing.T) {
			requests := 0
			p := &pushProber{client: newFakePushClient(func(r *http.Request) (*http.Response, error) {
				if r.Method == http.MethodPost {
					requests++
				}
				return &http.Response{StatusCode: tt.status, Body: io.NopCloser(strings.NewReader(tt.body))}, nil
			})}
			p.answeredProbe.Store(tt.answered)
			var err error
			for range checks {
				err = p.probe(t.Context())
				if err == nil {
					t.Fatalf("%+v: the endpoint is ready", tt)
				}
				time.Sleep(5 * time.Second)
			}
			if requests != tt.want || strings.Contains(err.Error(), "as a job") != (tt.want < checks) {
				t.Errorf("%+v: got %d probes and %q", tt, requests, err)
			}
			tt.status = http.StatusOK
			tt.body = `{"ready":true}`
			time.Sleep(time.Hour)
			if err := p.probe(t.Context()); err != nil {
				t.Errorf("the repaired endpoint is not ready: %v", err)
			}
		})
	}
}

func TestPushReachesEndpointThatParsesEveryBody(t *testing.T) {
	t.Parallel()
	c := newFakePushClient(func(r *http.Request) (*http.Response, error) {
		if err := json.NewDecoder(r.Body).Decode(new(jsonObject)); err != nil {
			return nil, err
		}
		return &http.Response{StatusCode: http.StatusNoContent, Body: http.NoBody}, nil
	})
	if r := c.options(t.Context()); r.isUnreachable() {
		t.Error(r.describe())
	}
}
