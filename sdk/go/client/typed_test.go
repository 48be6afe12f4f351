package client

import (
	"errors"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

func TestResult(t *testing.T) {
	if _, err := Result[string](&job.Job{State: job.Completed, HandlerResult: job.HandlerResult{Result: job.JSON(`7`)}}); err == nil {
		t.Error("decoding a number into a string succeeded, want an error")
	}
	if _, err := Result[string](&job.Job{State: job.Completed, HandlerResult: job.HandlerResult{ResultBytes: []byte("x")}}); err == nil {
		t.Error("decoding raw bytes into a string succeeded, want an error")
	}
	if b, err := Result[[]byte](&job.Job{State: job.Completed, HandlerResult: job.HandlerResult{ResultBytes: []byte("x")}}); string(b) != "x" || err != nil {
		t.Errorf("Result() = %q, %v; want \"x\"", b, err)
	}
	if n, err := Result[int](&job.Job{State: job.Completed}); n != 0 || err != nil {
		t.Errorf("Result() = %d, %v; want 0", n, err)
	}
	_, err := Result[int](&job.Job{ID: 3, State: job.Failed, Error: &job.Failure{Kind: "smtp", Message: "no route"}})
	if e, ok := errors.AsType[*NoResultError](err); !ok || e.Job.ID != 3 || !strings.HasSuffix(err.Error(), "has no result because its state is failed: no route") {
		t.Errorf("got error %v, want a NoResultError for job 3 with the job's message", err)
	}
}

func TestErrorKind(t *testing.T) {
	tests := []struct {
		name string
		err  Error
		want job.ErrorKind
	}{
		{"not found", Error{Status: 404, Code: "job_not_found"}, job.NotFound},
		{"conflict", Error{Status: 409}, job.Conflict},
		{"no leader", Error{Status: 503, Code: "no_leader"}, job.Unavailable},
		{"overloaded", Error{Status: 429}, job.Overloaded},
		{"unreachable", Error{Code: CodeUnreachable}, job.Unavailable},
		{"no response", Error{Code: CodeNoResponse}, job.Unknown},
		{"leadership lost", Error{Status: 503, Code: job.ErrOutcomeUnknown.Code}, job.Unknown},
		{"refused", Error{Status: 422, Code: "invalid"}, job.Invalid},
		{"server is not a node", Error{Status: 502, Code: CodeBadResponse}, job.Internal},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if got := tt.err.Kind(); got != tt.want {
				t.Errorf("got %d, want %d", got, tt.want)
			}
		})
	}
}
