package job

import (
	"strings"
	"testing"
)

func TestValidateErrorPattern(t *testing.T) {
	t.Parallel()
	for _, pattern := range []string{"timeout", "exit", "smtp:4", "exit:1", "exit:255", "http:100", "http:429", "http:5xx", "smtp: 4*", "exit: status 3", "http:*"} {
		if problem := ValidateErrorPattern(pattern); problem != "" {
			t.Errorf("%q was rejected: %s", pattern, problem)
		}
	}
	for _, pattern := range []string{"", "429", "exit:", "exit:0", "exit:075", "exit:-1", "exit:x", "http:42", "http:600", "http:50x", "http:5XX", "http:5*", strings.Repeat("k", MaxKeyBytes+1)} {
		if ValidateErrorPattern(pattern) == "" {
			t.Errorf("%q was accepted", pattern)
		}
	}
}

func TestRetryAllows(t *testing.T) {
	t.Parallel()
	exit75, busy := Failure{Kind: "exit", ExitCode: new(75)}, Failure{Kind: "status", HTTPStatus: 503}
	reset := Failure{Kind: "ConnectionResetError", BaseKinds: []string{"ConnectionError", "OSError"}, Message: "reset by peer"}
	if !reset.Matches("OSError: reset*") || reset.Matches("OSError: refused*") {
		t.Error("a pattern with a base kind must also compare the message")
	}
	for _, tt := range []struct {
		on, except string
		failure    Failure
		want       bool
	}{
		{"", "", busy, true},
		{"exit", "", exit75, true},
		{"timeout exit:75", "", exit75, true},
		{"exit:7", "", exit75, false},
		{"exit:75", "", Failure{Kind: "exit"}, false},
		{"exit:503", "", busy, false},
		{"http:503", "", busy, true},
		{"http:5xx", "", busy, true},
		{"http:4xx http:500", "", busy, false},
		{"OSError", "", reset, true},
		{"OS*", "", reset, false},
		{"OSError", "ConnectionError", reset, false},
		{"stat*", "", busy, true},
		{"smtp", "*quota*", Failure{Kind: "smtp", Message: "over quota"}, false},
		{"", "status", busy, false},
		{"", "http:501", busy, true},
		{"http:5xx", "http:503", busy, false},
	} {
		r := Retry{On: strings.Fields(tt.on), Except: strings.Fields(tt.except)}
		if got := r.Allows(&tt.failure); got != tt.want {
			t.Errorf("on %q, except %q, failure %+v: got %t, want %t", tt.on, tt.except, tt.failure, got, tt.want)
		}
	}
}

func TestMatchWildcard(t *testing.T) {
	t.Parallel()
	tests := []struct {
		pattern, text string
		want          bool
	}{
		{"timeout", "timeout", true},
		{"timeout", "timeouts", false},
		{"timeout", "a timeout", false},
		{"*", "", true},
		{"smtp: 4*", "smtp: 450 try later", true},
		{"smtp: 4*", "smtp: 550 no", false},
		{"*refused*", "error: connection refused by peer", true},
		{"a*b*c", "a-b-b-c", true},
		{"a*b*c", "a-c-b", false},
		{"a*a", "a", false},
		{"*ab", "aab", true},
		{"a**b", "ab", true},
	}
	for _, tt := range tests {
		if got := matchWildcard(tt.pattern, tt.text); got != tt.want {
			t.Errorf("matchWildcard(%q, %q) = %t, want the opposite", tt.pattern, tt.text, got)
		}
	}
}
