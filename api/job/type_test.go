package job

import (
	"strings"
	"testing"
)

func TestMatchWildcard(t *testing.T) {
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
		if got := MatchWildcard(tt.pattern, tt.text); got != tt.want {
			t.Errorf("Like(%q, %q) is %t", tt.pattern, tt.text, got)
		}
	}
}

func TestErrorPolicies(t *testing.T) {
	s := TypeSpec{Errors: []ErrorPolicy{
		{Match: "smtp: 4*", Action: ErrorSnooze}, {Match: "smtp", Action: ErrorFail}, {Match: "*quota*", Action: ErrorRetry, Delay: Hour},
	}}
	for _, tt := range []struct {
		failure Failure
		want    ErrorAction
	}{
		{Failure{Kind: "smtp", Message: "450 busy"}, ErrorSnooze},
		{Failure{Kind: "smtp", Message: "550 no"}, ErrorFail},
		{Failure{Kind: "error", Message: "over quota"}, ErrorRetry},
		{Failure{Kind: "error", Message: "boom"}, 0},
	} {
		got := ErrorAction(0)
		if p := s.ErrorPolicyFor(&tt.failure); p != nil {
			got = p.Action
		}
		if got != tt.want {
			t.Errorf("%+v: %d, want %d", tt.failure, got, tt.want)
		}
	}
}

func TestDefaults(t *testing.T) {
	said := Spec{Queue: "mail", Priority: 0, MaxAttempts: 3, Retry: Retry{Initial: Second}, Timeout: Minute, Lease: Hour, Tags: []string{"a"}}
	all := ^FieldSet(0)
	d := DefaultsOf(&said, all)
	var got Spec
	got.Normalize()
	got.Priority = DefaultPriority
	d.ApplyTo(&got, all)
	if got.Queue != "mail" || got.Priority != 0 || got.MaxAttempts != 3 || got.Retry.Initial != Second || got.Timeout != Minute || got.Lease != Hour || len(got.Tags) != 1 {
		t.Errorf("%+v", got)
	}
	got = Spec{Queue: "default", Priority: 7, MaxAttempts: 1}
	if d.ApplyTo(&got, all&^(FieldQueue|FieldPriority)); got.Queue != "default" || got.Priority != 7 || got.MaxAttempts != 3 {
		t.Errorf("what was said is %+v", got)
	}
	d = DefaultsOf(&said, FieldTimeout)
	got = Spec{Queue: "default", Priority: 7, MaxAttempts: 1}
	if d.ApplyTo(&got, all); got.Queue != "default" || got.Priority != 7 || got.MaxAttempts != 1 || got.Retry.Initial != 0 || got.Timeout != Minute {
		t.Errorf("one default gives %+v", got)
	}
	(*Defaults)(nil).ApplyTo(&got, all)
	if DefaultsOf(&said, 0) != nil {
		t.Error("there are defaults of nothing")
	}
}

func TestTypeSpecValidate(t *testing.T) {
	good := TypeSpec{
		Description: "two\nlines", Schema: JSON(`{}`), Defaults: &Defaults{Queue: "mail", Priority: new(9), Timeout: Second},
		Errors: []ErrorPolicy{{Match: "*", Action: ErrorRetry, Delay: Day}}, Retention: &Retention{Failed: Day},
	}
	if faults := good.Validate(); len(faults) > 0 {
		t.Errorf("a good one: %v", faults)
	}
	bad := TypeSpec{
		Description: "\a", Schema: JSON(strings.Repeat("[", MaxDepth+1)), Defaults: &Defaults{Priority: new(10), Lease: Second},
		Errors: []ErrorPolicy{{}, {Match: "a", Action: ErrorFail, Delay: 1}}, Retention: &Retention{Failed: MaxDuration + 1},
	}
	want := []string{"/description", "/schema", "/defaults/priority", "/defaults/lease", "/errors/0/match", "/errors/0/do", "/errors/1/delay", "/retention/failed"}
	faults := bad.Validate()
	for i, f := range faults {
		if i >= len(want) || f.Pointer != want[i] {
			t.Errorf("fault %d is %v", i, f)
		}
	}
	if len(faults) != len(want) {
		t.Errorf("%d faults, want %d", len(faults), len(want))
	}
}

func TestRetention(t *testing.T) {
	r := &Retention{Completed: 1, Failed: 2, TimedOut: 3, Cancelled: 4, Expired: 5}
	for i, s := range []State{Completed, Failed, TimedOut, Cancelled, Expired} {
		if r.ForState(s) != Duration(i+1) || (*Retention)(nil).ForState(s) != 0 {
			t.Errorf("%s: %d", s, r.ForState(s))
		}
	}
	if r.ForState(Pending) != 0 || r.OrNil() != r || new(Retention).OrNil() != nil || (*Retention)(nil).OrNil() != nil {
		t.Error("it says something of what has not ended, or nothing")
	}
}
