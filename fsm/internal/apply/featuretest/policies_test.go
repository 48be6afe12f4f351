package featuretest

import (
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/jobs"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// The tests in this file cover interactions between job policies. TestReplicasConverge tests them
// in random combinations.

func TestOperationOnDuplicateJobs(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	var ids []job.ID
	for range 2 {
		id := h.MustApply(uniqueSubmit("a", nil)).Job
		h.MustApply(&command.Cancel{Job: id})
		ids = append(ids, id)
	}
	for _, first := range []job.State{job.Cancelled, job.Failed} {
		if first == job.Failed {
			dispatchAndFinish(h, ids[0], job.OutcomeFailed, job.Failed)
		}
		id := h.MustApply(&command.StartOperation{Action: job.BulkRetry}).Job
		h.MustApply(advanceOperationCommand(h, id, ids...))
		if one, two := h.Job(ids[0]).State, h.Job(ids[1]).State; one != job.Pending || two != job.Cancelled {
			t.Errorf("after a bulk retry of a %s job and its duplicate: got states %s and %s, want pending and cancelled", first, one, two)
		}
	}
	h.CheckConsistency()
}

func TestReplaceKeepsJobIdentity(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	on := h.MustApply(machinetest.SubmitCommand(nil)).Job
	first := h.MustApply(machinetest.SubmitCommand(func(s *model.Spec) {
		s.Unique = &model.Unique{Digest: "a", Period: job.Hour}
		s.DependsOn = &job.DependsOn{Jobs: []job.ID{on}}
	})).Job
	h.MustApply(&command.PauseJob{Job: first, Paused: true})
	h.MustApply(uniqueSubmit("a", withConflictPolicy(job.ConflictReplace)))
	j := h.Job(first)
	if j.Paused == nil || !slices.Equal(j.WaitingFor, []job.ID{on}) || j.Unique.Period != job.Hour || j.Unique.OnConflict != job.ConflictReplace {
		t.Errorf("replacement lost the pause, dependencies or period: job %+v, unique %+v", j, j.Unique)
	}
	h.CheckConsistency()
	dispatchAndFinish(h, on, job.OutcomeCompleted, job.Completed)
	if j := h.Job(first); j.State != job.Scheduled || j.ReadyAt == 0 || len(j.WaitingFor) > 0 {
		t.Errorf("got %+v, want a paused job with no remaining dependencies", j)
	}
	h.MustApply(&command.PauseJob{Job: first})
	dispatchAndFinish(h, first, job.OutcomeCompleted, job.Completed)
	if r := h.MustApply(uniqueSubmit("a", nil)); r.Job != first {
		t.Errorf("duplicate job %d was created within the uniqueness period", r.Job)
	}
	h.CheckConsistency()
}

// TestEditCollectingJob edits a job that is still collecting payloads from later submissions. Its
// payload cannot be replaced until the collection has ended.
func TestEditCollectingJob(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	c := machinetest.SubmitCommand(func(s *model.Spec) { s.Collect = &job.Collect{Max: 2, Wait: job.Hour} })
	id := h.MustApply(c).Job
	h.MustReject(&command.EditJob{Job: id, Change: job.JobChange{PayloadBytes: []byte{1}}}, "job_collecting")
	h.MustApply(&command.EditJob{Job: id, Change: job.JobChange{Queue: "other"}})
	if r := h.MustApply(c); r.Job != id { // moving the job kept its deduplication key, so a submission to the original queue still merges into it
		t.Errorf("the second payload created job %d instead of being collected", r.Job)
	}
	if j := h.Job(id); j.State != job.Pending || j.Queue != "other" || !j.QueueChanged {
		t.Errorf("got %+v, want a pending job in the new queue", j)
	}
	h.MustApply(&command.EditJob{Job: id, Change: job.JobChange{PayloadBytes: []byte{1}}})
	h.CheckConsistency()
}

// TestCallbackUsesTypeDefaults checks that a callback job gets the defaults that its job type has
// at the time the callback job is created.
func TestCallbackUsesTypeDefaults(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	c := &command.CreateBatch{KeepOpen: true, Spec: model.BatchSpec{OnComplete: machinetest.CallbackTemplate("report")}}
	c.Spec.OnComplete.OmittedFields = model.FieldQueue
	id := h.MustApply(c).Job
	h.MustApply(&command.SetJobType{Name: "report", Spec: job.TypeSpec{Defaults: &job.Defaults{Queue: "reports", Priority: new(9)}}})
	h.MustApply(&command.CloseBatch{Batch: id})
	j := h.Job(batchRow(h, id).Callbacks.Complete)
	if j.Queue != "reports" || j.Priority != job.DefaultPriority {
		t.Errorf("got callback %+v, want the type's queue and the template's priority", j)
	}
}

// TestNotifyLargeDependents finishes a job that has many large dependents. Notifying the dependents
// must take several log entries, because each entry may process only a limited number of bytes.
func TestNotifyLargeDependents(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	h := machinetest.New(t, fsm.Config{})
	on := h.MustApply(machinetest.SubmitCommand(nil)).Job
	const size, n = 512 << 10, 40
	for range n {
		h.MustApply(machinetest.SubmitCommand(func(s *model.Spec) {
			s.Payload = job.JSON(`"` + strings.Repeat("x", size) + `"`)
			s.DependsOn = &job.DependsOn{Jobs: []job.ID{on}}
		}))
	}
	dispatchAndFinish(h, on, job.OutcomeCompleted, job.Completed)
	notified := 0
	for h.Job(on).NotifyingDependents() {
		if now := h.Machine.Stats().Jobs[job.Pending]; now-int64(notified) < 1 || (now-int64(notified))*size > 2*jobs.MaxNotifyCostPerEntry*jobs.BytesPerNotifyCost {
			t.Fatalf("one entry notified %d jobs, want at least 1 and no more than the budget allows", now-int64(notified))
		} else {
			notified = int(now)
		}
		h.MustApply(&command.NotifyDependents{Job: on})
	}
	if got := h.Machine.Stats().Jobs[job.Pending]; notified == 0 || got != n {
		t.Errorf("got %d ready jobs, want all of them after several entries", got)
	}
	h.CheckConsistency()
}
