package fsm

import (
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// Where policies meet. TestReplicasConverge has all of them in any combination.

func TestOperationOnDuplicateJobs(t *testing.T) {
	t.Parallel()
	b := newHarnessWithLatestSchema(t)
	var ids []job.ID
	for range 2 {
		id := b.mustApply(uniqueSubmit("a", nil)).Job
		b.mustApply(&command.Cancel{Job: id})
		ids = append(ids, id)
	}
	for _, action := range []job.BulkAction{job.BulkRetry, job.BulkRedrive} {
		if action == job.BulkRedrive {
			b.dispatchAndFinish(ids[0], job.OutcomeFailed, job.Failed)
		}
		id := b.mustApply(&command.StartOperation{Action: action}).Job
		b.mustApply(b.stepOperationCommand(id, ids...))
		if one, two := b.job(ids[0]).State, b.job(ids[1]).State; one != job.Pending || two != job.Cancelled {
			t.Errorf("after a %s of two that are the same they are %s and %s", action, one, two)
		}
	}
	b.checkConsistency()
}

func TestReplaceKeepsJobIdentity(t *testing.T) {
	t.Parallel()
	b := newHarnessWithLatestSchema(t)
	on := b.mustApply(submitCommand(nil)).Job
	first := b.mustApply(submitCommand(func(s *job.Spec) {
		s.Unique = &job.Unique{Digest: "a", Period: job.Hour}
		s.DependsOn = &job.DependsOn{Jobs: []job.ID{on}}
	})).Job
	b.mustApply(&command.PauseJob{Job: first, Paused: true})
	b.mustApply(uniqueSubmit("a", withConflictPolicy(job.ConflictReplace)))
	j := b.job(first)
	if j.Paused == nil || !slices.Equal(j.WaitingFor, []job.ID{on}) || j.Unique.Period != job.Hour || j.Unique.OnConflict != job.ConflictReplace {
		t.Errorf("replaced it is %+v, unique %+v", j, j.Unique)
	}
	b.checkConsistency()
	b.dispatchAndFinish(on, job.OutcomeCompleted, job.Completed)
	if j := b.job(first); j.State != job.Scheduled || j.ReadyAt == 0 || len(j.WaitingFor) > 0 {
		t.Errorf("it is paused, and waits for nobody: %+v", j)
	}
	b.mustApply(&command.PauseJob{Job: first})
	b.dispatchAndFinish(first, job.OutcomeCompleted, job.Completed)
	if r := b.mustApply(uniqueSubmit("a", nil)); r.Job != first {
		t.Errorf("within the hour job %d was made", r.Job)
	}
	b.checkConsistency()
}

// TestEditCollectingJob gives a job that has collected its payload another one.
func TestEditCollectingJob(t *testing.T) {
	t.Parallel()
	b := newHarnessWithLatestSchema(t)
	c := submitCommand(func(s *job.Spec) { s.Collect = &job.Collect{Max: 2, Wait: job.Hour} })
	id := b.mustApply(c).Job
	b.mustReject(&command.SetJob{Job: id, Change: job.Change{PayloadBytes: []byte{1}}}, "collecting")
	b.mustApply(&command.SetJob{Job: id, Change: job.Change{Queue: "other"}})
	if r := b.mustApply(c); r.Job != id { // the key is that of the submissions
		t.Errorf("the second payload made job %d", r.Job)
	}
	if j := b.job(id); j.State != job.Pending || j.Queue != "other" || !j.QueueChanged {
		t.Errorf("it is %+v", j)
	}
	b.mustApply(&command.SetJob{Job: id, Change: job.Change{PayloadBytes: []byte{1}}})
	b.checkConsistency()
}

// TestCallbackUsesTypeDefaults gives a callback what is said of its type when it is made.
func TestCallbackUsesTypeDefaults(t *testing.T) {
	t.Parallel()
	b := newHarnessWithLatestSchema(t)
	c := &command.CreateBatch{KeepOpen: true, Spec: job.BatchSpec{OnComplete: callbackTemplate("report")}}
	c.Spec.OnComplete.OmittedFields = job.FieldQueue
	id := b.mustApply(c).Job
	b.mustApply(&command.SetType{Name: "report", Spec: job.TypeSpec{Defaults: &job.Defaults{Queue: "reports", Priority: new(9)}}})
	b.mustApply(&command.CloseBatch{Batch: id})
	j := b.job(b.batch(id).Callbacks.Complete)
	if j.Queue != "reports" || j.Priority != job.DefaultPriority {
		t.Errorf("the callback is %+v", j)
	}
}

// TestNotifyLargeDependents bounds what the end of one job brings into memory.
func TestNotifyLargeDependents(t *testing.T) {
	t.Parallel()
	b := newHarnessWithLatestSchema(t)
	on := b.mustApply(submitCommand(nil)).Job
	const size, n = 512 << 10, 40
	for range n {
		b.mustApply(submitCommand(func(s *job.Spec) {
			s.Payload = job.JSON(`"` + strings.Repeat("x", size) + `"`)
			s.DependsOn = &job.DependsOn{Jobs: []job.ID{on}}
		}))
	}
	b.dispatchAndFinish(on, job.OutcomeCompleted, job.Completed)
	notified := 0
	for b.job(on).NotifyingDependents() {
		if now := b.machine.Stats().Jobs[job.Pending]; now-int64(notified) < 1 || (now-int64(notified))*size > 2*maxNotifyCostPerEntry*bytesPerNotifyCost {
			t.Fatalf("%d jobs have heard of it in one entry", now-int64(notified))
		} else {
			notified = int(now)
		}
		b.mustApply(&command.Release{Job: on})
	}
	if got := b.machine.Stats().Jobs[job.Pending]; notified == 0 || got != n {
		t.Errorf("%d are ready", got)
	}
	b.checkConsistency()
}

// TestRateChargesOnOldSchema is an entry that a leader of this version writes before the upgrade.
func TestRateChargesOnOldSchema(t *testing.T) {
	t.Parallel()
	b := newHarness(t, Config{})
	id := b.mustApply(submitCommand(nil)).Job
	to := testAssignment()
	to.RateCharges = []command.RateCharge{{Key: "k", DelayMicros: 5}}
	b.mustApply(&command.Dispatch{Job: id, Assign: to})
	b.flush()
	if b.machine.NextRateStartMicros("k") != 0 {
		t.Error("there is a row that other nodes don't have")
	}
}
