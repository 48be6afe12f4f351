package featuretest

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func TestJobBlobs(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		id := a.submitJob(func(s *model.Spec) { s.Payload = job.JSON(`{"a":1}`) })
		at := "/v1/jobs/" + id.String()
		f := a.dispatchJob(id)
		a.propose(&command.SaveCheckpoint{Job: id, Fence: f, Seq: 1, Data: []byte("0123456789")})
		if r := a.get(at + "/checkpoint").wantStatus(200); string(r.body) != "0123456789" || r.header.Get("Content-Type") != "application/octet-stream" {
			t.Errorf("got body %q and headers %v, want the binary checkpoint", r.body, r.header)
		}
		part := a.get(at+"/checkpoint", "Range", "bytes=2-4").wantStatus(206)
		if string(part.body) != "234" || part.header.Get("Content-Range") != "bytes 2-4/10" {
			t.Errorf("got body %q and headers %v, want bytes 2-4", part.body, part.header)
		}
		if r := a.get(at+"/checkpoint", "Range", "bytes=2-4", "If-Range", `"another"`).wantStatus(200); len(r.body) != 10 {
			t.Errorf("%q", r.body)
		}
		a.get(at+"/checkpoint", "If-None-Match", part.header.Get("ETag")).wantStatus(304)
		if r := a.get(at+"/checkpoint", "Range", "bytes=10-"); r.header.Get("Content-Range") != "bytes */10" {
			t.Errorf("%v", r.header)
		} else {
			r.wantProblem(416, "range_not_satisfiable")
		}
		a.get(at+"/checkpoint", "Accept", "application/json").wantProblem(406, "not_acceptable")
		if r := a.get(at + "/payload").wantStatus(200); !job.JSON(r.body).Valid() || r.header.Get("Content-Type") != "application/json" {
			t.Errorf("got body %q and headers %v, want a JSON payload", r.body, r.header)
		}
		a.get(at+"/result").wantProblem(404, "no_result")
		a.get("/v1/jobs/99/result").wantProblem(404, "job_not_found")
		a.finishJob(id, f, job.Completed)
		a.get(at+"/checkpoint").wantProblem(404, "no_checkpoint")
	})
}

func TestJobBlobPreconditionsAndRanges(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		id := a.submitJob(func(s *model.Spec) { s.Payload = job.JSON(`{"a":1}`) })
		path := "/v1/jobs/" + id.String() + "/payload"
		whole := a.get(path).wantStatus(200)

		if got := a.get(path, "Range", "bytes=0-0,2-2"); got.header.Get("Content-Type") != "application/json" || string(got.body) != string(whole.body) {
			t.Errorf("got body %q and headers %v for several ranges, want the whole payload", got.body, got.header)
		}

		a.get(path, "If-Match", whole.header.Get("ETag")).wantStatus(200)
		a.get(path, "If-Match", `"another"`).wantProblem(412, "precondition_failed")
	})
}
