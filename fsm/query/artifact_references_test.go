package query

import (
	"fmt"
	"maps"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

func TestArtifactReferencesInFinishedJobs(t *testing.T) {
	t.Parallel()
	key := func(id job.ID) model.Key { return model.Key(fmt.Sprintf("sha256:%064d", int64(id))) }
	withResult := func(id job.ID, state job.State, digests model.Key) *model.Job {
		j := testJob(id, state, nil)
		j.Result = job.JSON(`"` + digests + `"`)
		return j
	}
	candidates := map[model.Key]bool{key(0): true}
	var jobs []*model.Job
	for id := job.ID(1); id <= 200; id++ {
		state := job.Completed // stored in a segment
		if id%7 == 0 {
			state = job.Cancelled // stored in a row
		}
		jobs = append(jobs, withResult(id, state, key(id)))
		candidates[key(id)] = true
	}
	var many model.Key // too many digests to index individually
	for id := job.ID(1000); id < 1100; id++ {
		many, candidates[key(id)] = many+key(id), true
	}
	jobs = append(jobs, withResult(201, job.Completed, many))
	got, err := newTestReader(t, jobs...).UnreferencedArtifacts(t.Context(), candidates)
	if err != nil || !maps.Equal(got, map[model.Key]bool{key(0): true}) {
		t.Errorf("got %d unreferenced artifacts and the error %v, want only %s", len(got), err, key(0))
	}
}

func TestArtifactReferencesInPayloads(t *testing.T) {
	t.Parallel()
	digest := fmt.Sprintf("sha256:%064d", 1)
	for name, tt := range map[string]struct {
		state   job.State
		runStep *job.StepRef
		keeps   bool
	}{
		"completed":               {state: job.Completed},
		"completed workflow step": {state: job.Completed, runStep: &job.StepRef{Run: 9, Step: "a"}, keeps: true},
		"failed":                  {state: job.Failed, keeps: true},
		"timed out":               {state: job.TimedOut, keeps: true},
		"cancelled":               {state: job.Cancelled, keeps: true},
		"expired":                 {state: job.Expired, keeps: true},
	} {
		j := testJob(1, tt.state, func(s *model.Spec) { s.Payload = job.JSON(`"` + digest + `"`) })
		j.RunStep = tt.runStep

		unreferenced, err := newTestReader(t, j).UnreferencedArtifacts(t.Context(), map[model.Key]bool{model.Key(digest): true})
		if keeps := len(unreferenced) == 0; err != nil || keeps != tt.keeps {
			t.Errorf("%s: got keeps=%t and the error %v, want %t", name, keeps, err, tt.keeps)
		}
	}
}
