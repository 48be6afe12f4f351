package featuretest

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/httpapi/internal/rest"
)

func TestHTTP10RejectsStreamsWithoutEndMarker(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newCallTestAPI(t)
		a.submitJob()
		for _, tt := range []struct {
			method, target, accept string
			rejected               bool
		}{
			{"GET", "/v1/jobs/1/stream", rest.MediaBinary, true},
			{"GET", "/v1/jobs/1/logs?follow=false", rest.MediaText, true},
			{"GET", "/v1/jobs/1/logs?follow=false", rest.MediaSSE, false},
			{"GET", "/v1/jobs/1/logs?follow=false", rest.MediaJSON, false},
			{"GET", "/v1/audit", rest.MediaNDJSON, true},
			{"GET", "/v1/events?follow=false", rest.MediaNDJSON, true},
			{"GET", "/v1/events?follow=false", rest.MediaSSE, false},
			{"POST", "/v1/agents/a1/call/bytes", rest.MediaBinary, true},
			{"POST", "/v1/agents/a1/call/parts", rest.MediaJSON, true},
			{"POST", "/v1/agents/a1/call/parts", rest.MediaNDJSON, false},
			{"POST", "/v1/agents/a1/call/binary", rest.MediaBinary, false},
		} {
			r := httptest.NewRequestWithContext(t.Context(), tt.method, tt.target, nil)
			r.Host, r.Proto, r.ProtoMinor = "127.0.0.1:7700", "HTTP/1.0", 0
			r.Header.Set("Accept", tt.accept)
			w := httptest.NewRecorder()
			a.ServeHTTP(w, r)
			if (w.Code != http.StatusOK) != tt.rejected || strings.Contains(w.Body.String(), "proxy_http_version 1.1") != tt.rejected {
				t.Errorf("%+v: got %d %s", tt, w.Code, w.Body)
			}
		}
	})
}
