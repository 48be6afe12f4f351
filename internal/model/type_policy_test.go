package model

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

func TestErrorPolicies(t *testing.T) {
	s := job.TypeSpec{ErrorRules: []job.ErrorPolicy{
		{Match: "smtp: 4*", Action: job.ErrorSnooze},
		{Match: "smtp", Action: job.ErrorFail},
		{Match: "*quota*", Action: job.ErrorRetry, Delay: job.Hour},
		{Match: "http:5xx", Action: job.ErrorSnooze},
		{Match: "exit:2", Action: job.ErrorFail},
	}}
	for _, tt := range []struct {
		failure job.Failure
		want    job.ErrorAction
	}{
		{job.Failure{Kind: "smtp", Message: "450 busy"}, job.ErrorSnooze},
		{job.Failure{Kind: "smtp", Message: "550 no"}, job.ErrorFail},
		{job.Failure{Kind: "error", Message: "over quota"}, job.ErrorRetry},
		{job.Failure{Kind: "status", HTTPStatus: 503}, job.ErrorSnooze},
		{job.Failure{Kind: "exit", ExitCode: new(2)}, job.ErrorFail},
		{job.Failure{Kind: "error", Message: "boom"}, 0},
	} {
		got := job.ErrorAction(0)
		if p := ErrorPolicyFor(&s, &tt.failure); p != nil {
			got = p.Action
		}
		if got != tt.want {
			t.Errorf("%+v: got action %d, want %d", tt.failure, got, tt.want)
		}
	}
}

func TestDefaults(t *testing.T) {
	explicit := Spec{Queue: "mail", Priority: 0, MaxAttempts: 3, Retry: job.Retry{Initial: job.Second}, Timeout: job.Minute, Lease: job.Hour, Tags: []string{"a"}}
	all := ^FieldSet(0)
	d := DefaultsOf(&explicit, all)
	var got Spec
	NormalizeSpec(&got)
	got.Priority = job.DefaultPriority
	ApplyDefaults(d, &got, all)
	if got.Queue != "mail" || got.Priority != 0 || got.MaxAttempts != 3 || got.Retry.Initial != job.Second || got.Timeout != job.Minute || got.Lease != job.Hour || len(got.Tags) != 1 {
		t.Errorf("%+v", got)
	}
	got = Spec{Queue: "default", Priority: 7, MaxAttempts: 1}
	if ApplyDefaults(d, &got, all&^(FieldQueue|FieldPriority)); got.Queue != "default" || got.Priority != 7 || got.MaxAttempts != 3 {
		t.Errorf("got %+v, want the explicit queue and priority to be kept", got)
	}
	d = DefaultsOf(&explicit, FieldTimeout)
	got = Spec{Queue: "default", Priority: 7, MaxAttempts: 1}
	if ApplyDefaults(d, &got, all); got.Queue != "default" || got.Priority != 7 || got.MaxAttempts != 1 || got.Retry.Initial != 0 || got.Timeout != job.Minute {
		t.Errorf("got %+v, want only the timeout default to be applied", got)
	}
	ApplyDefaults((*job.Defaults)(nil), &got, all)
	if DefaultsOf(&explicit, 0) != nil {
		t.Error("DefaultsOf returned defaults for an empty field set, want nil")
	}
}
