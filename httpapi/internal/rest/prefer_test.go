package rest

import (
	"net/http"
	"testing"
	"time"
)

func TestPreferredWait(t *testing.T) {
	t.Parallel()
	tests := []struct {
		header string
		want   time.Duration
		ok     bool
	}{
		{"", 0, false},
		{"wait=5", 5 * time.Second, true},
		{`wait="5"`, 5 * time.Second, true},
		{"wait=1m", time.Minute, true},
		{"return=minimal, wait=5", 5 * time.Second, true},
		{"wait=999999", MaxWait, true},
		{"wait=-5", 0, false},
		{"wait", 0, false},
		{"waiting=5", 0, false},
	}
	for _, tt := range tests {
		r := &http.Request{Header: http.Header{}}
		if tt.header != "" {
			r.Header.Set("Prefer", tt.header)
		}
		if got, ok := parsePreferWait(r); got != tt.want || ok != tt.ok {
			t.Errorf("Prefer: %q: got unexpected result %v, %v", tt.header, got, ok)
		}
	}
}
