package fsm

import (
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/jobs"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// The tests in this file cover interactions between job policies. TestReplicasConverge tests them
// in random combinations.

func TestOperationOnDuplicateJobs(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	var ids []job.ID
	for range 2 {
		id := h.mustApply(uniqueSubmit("a", nil)).Job
		h.mustApply(&command.Cancel{Job: id})
		ids = append(ids, id)
	}
	for _, first := range []job.State{job.Cancelled, job.Failed} {
		if first == job.Failed {
			h.dispatchAndFinish(ids[0], job.OutcomeFailed, job.Failed)
		}
		id := h.mustApply(&command.StartOperation{Action: job.BulkRetry}).Job
		h.mustApply(h.advanceOperationCommand(id, ids...))
		if one, two := h.job(ids[0]).State, h.job(ids[1]).State; one != job.Pending || two != job.Cancelled {
			t.Errorf("after a bulk retry of a %s job and its duplicate: got states %s and %s, want pending and cancelled", first, one, two)
		}
	}
	h.checkConsistency()
}

func TestReplaceKeepsJobIdentity(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	on := h.mustApply(submitCommand(nil)).Job
	first := h.mustApply(submitCommand(func(s *model.Spec) {
		s.Unique = &model.Unique{Digest: "a", Period: job.Hour}
		s.DependsOn = &job.DependsOn{Jobs: []job.ID{on}}
	})).Job
	h.mustApply(&command.PauseJob{Job: first, Paused: true})
	h.mustApply(uniqueSubmit("a", withConflictPolicy(job.ConflictReplace)))
	j := h.job(first)
	if j.Paused == nil || !slices.Equal(j.WaitingFor, []job.ID{on}) || j.Unique.Period != job.Hour || j.Unique.OnConflict != job.ConflictReplace {
		t.Errorf("replacement lost the pause, dependencies or period: job %+v, unique %+v", j, j.Unique)
	}
	h.checkConsistency()
	h.dispatchAndFinish(on, job.OutcomeCompleted, job.Completed)
	if j := h.job(first); j.State != job.Scheduled || j.ReadyAt == 0 || len(j.WaitingFor) > 0 {
		t.Errorf("got %+v, want a paused job with no remaining dependencies", j)
	}
	h.mustApply(&command.PauseJob{Job: first})
	h.dispatchAndFinish(first, job.OutcomeCompleted, job.Completed)
	if r := h.mustApply(uniqueSubmit("a", nil)); r.Job != first {
		t.Errorf("duplicate job %d was created within the uniqueness period", r.Job)
	}
	h.checkConsistency()
}

// TestEditCollectingJob edits a job that is still collecting payloads from later submissions. Its
// payload cannot be replaced until the collection has ended.
func TestEditCollectingJob(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	c := submitCommand(func(s *model.Spec) { s.Collect = &job.Collect{Max: 2, Wait: job.Hour} })
	id := h.mustApply(c).Job
	h.mustReject(&command.EditJob{Job: id, Change: job.JobChange{PayloadBytes: []byte{1}}}, "job_collecting")
	h.mustApply(&command.EditJob{Job: id, Change: job.JobChange{Queue: "other"}})
	if r := h.mustApply(c); r.Job != id { // moving the job kept its deduplication key, so a submission to the original queue still merges into it
		t.Errorf("the second payload created job %d instead of being collected", r.Job)
	}
	if j := h.job(id); j.State != job.Pending || j.Queue != "other" || !j.QueueChanged {
		t.Errorf("got %+v, want a pending job in the new queue", j)
	}
	h.mustApply(&command.EditJob{Job: id, Change: job.JobChange{PayloadBytes: []byte{1}}})
	h.checkConsistency()
}

// TestCallbackUsesTypeDefaults checks that a callback job gets the defaults that its job type has
// at the time the callback job is created.
func TestCallbackUsesTypeDefaults(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	c := &command.CreateBatch{KeepOpen: true, Spec: model.BatchSpec{OnComplete: callbackTemplate("report")}}
	c.Spec.OnComplete.OmittedFields = model.FieldQueue
	id := h.mustApply(c).Job
	h.mustApply(&command.SetJobType{Name: "report", Spec: job.TypeSpec{Defaults: &job.Defaults{Queue: "reports", Priority: new(9)}}})
	h.mustApply(&command.CloseBatch{Batch: id})
	j := h.job(h.batch(id).Callbacks.Complete)
	if j.Queue != "reports" || j.Priority != job.DefaultPriority {
		t.Errorf("got callback %+v, want the type's queue and the template's priority", j)
	}
}

// TestNotifyLargeDependents finishes a job that has many large dependents. Notifying the dependents
// must take several log entries, because each entry may process only a limited number of bytes.
func TestNotifyLargeDependents(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	h := newHarness(t, Config{})
	on := h.mustApply(submitCommand(nil)).Job
	const size, n = 512 << 10, 40
	for range n {
		h.mustApply(submitCommand(func(s *model.Spec) {
			s.Payload = job.JSON(`"` + strings.Repeat("x", size) + `"`)
			s.DependsOn = &job.DependsOn{Jobs: []job.ID{on}}
		}))
	}
	h.dispatchAndFinish(on, job.OutcomeCompleted, job.Completed)
	notified := 0
	for h.job(on).NotifyingDependents() {
		if now := h.machine.Stats().Jobs[job.Pending]; now-int64(notified) < 1 || (now-int64(notified))*size > 2*jobs.MaxNotifyCostPerEntry*jobs.BytesPerNotifyCost {
			t.Fatalf("one entry notified %d jobs, want at least 1 and no more than the budget allows", now-int64(notified))
		} else {
			notified = int(now)
		}
		h.mustApply(&command.NotifyDependents{Job: on})
	}
	if got := h.machine.Stats().Jobs[job.Pending]; notified == 0 || got != n {
		t.Errorf("got %d ready jobs, want all of them after several entries", got)
	}
	h.checkConsistency()
}
