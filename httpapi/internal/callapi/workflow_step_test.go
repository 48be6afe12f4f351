package callapi

import (
	"reflect"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

func TestCallStepReportsTheHandlersError(t *testing.T) {
	t.Parallel()
	reply := &api.CallReply{Outcome: "failed", Error: &job.Failure{Kind: "smtp", Message: "busy", ExitCode: new(75), HTTPStatus: 503}}
	want := job.RunError{Kind: "smtp", Message: "busy", ExitCode: 75, HTTPStatus: 503}
	if got := runErrorFromReply(reply, api.CallEnd{}); !reflect.DeepEqual(*got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	for _, reply := range []*api.CallReply{nil, {Outcome: "timed_out"}} {
		if got := runErrorFromReply(reply, api.CallEnd{}); got.Kind != "timeout" {
			t.Errorf("reply %+v: got the kind %q, want timeout", reply, got.Kind)
		}
	}
}
