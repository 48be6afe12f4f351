package fsm

import (
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func (ha *harness) operation(id job.ID) *model.Operation {
	ha.t.Helper()
	o, err := ha.machine.Operation(model.BulkOperationKey("", id))
	if err != nil {
		ha.t.Fatal(err)
	}
	return o
}

// advanceOperationCommand returns a command that applies the bulk operation with the given ID to the
// given jobs, at their current revisions.
func (ha *harness) advanceOperationCommand(id job.ID, jobs ...job.ID) *command.AdvanceOperation {
	ha.t.Helper()
	o := ha.operation(id)
	c := &command.AdvanceOperation{Operation: id, ExpectedRev: o.Rev, Jobs: jobs, ScannedThroughID: o.Position}
	for _, j := range jobs {
		c.JobRevs, c.ScannedThroughID = append(c.JobRevs, ha.job(j).Rev), max(c.ScannedThroughID, j)
	}
	return c
}

func TestOperation(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	var ids []job.ID
	for range 6 {
		ids = append(ids, h.mustApply(submitCommand(nil)).Job)
	}
	r := h.applyItems(command.Item{Actor: "file:ops", Command: &command.StartOperation{Action: job.BulkCancel, Filter: "state=pending", Reason: "why", MatchedJobCount: 6}})[0]
	id := r.Job
	o := h.operation(id)
	if o.ID != 7 || o.MaxJobID != 6 || o.State != job.OperationRunning || o.Rev != 1 || o.CreatedBy != "file:ops" || o.Total != 6 {
		t.Fatalf("wrong operation after starting: %+v", o)
	}

	// One job changes after the step is built but before it is applied.
	step := h.advanceOperationCommand(id, ids[0], ids[1], ids[2])
	h.mustApply(&command.EditJob{Job: ids[1], Change: job.JobChange{Priority: new(9)}})
	if r := h.mustApply(step); r.AffectedCount != 2 {
		t.Errorf("the step changed %d jobs, want 2", r.AffectedCount)
	}
	o = h.operation(id)
	if o.Done != 2 || !slices.Equal(o.JobsToRevisit, []job.ID{ids[1]}) || o.Position != ids[2] || o.Rev != 2 {
		t.Errorf("got operation %+v, want 2 jobs done and 1 to revisit", o)
	}
	if j := h.job(ids[0]); j.State != job.Cancelled || j.CancelReason != "why" {
		t.Errorf("got first job %+v, want it cancelled with the operation's reason", j)
	}
	t.Run("a duplicate step is rejected", func(t *testing.T) {
		h.mustReject(step, "revision_conflict")
		if now := h.operation(id); now != o {
			t.Errorf("the rejected step changed the operation: %+v", now)
		}
	})

	last := h.advanceOperationCommand(id, ids[1], ids[3], ids[4], ids[5])
	last.IsLastStep = true
	h.mustApply(&command.Cancel{Job: ids[5]})
	h.mustApply(last)
	o = h.operation(id)
	if o.State != job.OperationRunning || o.Done != 5 || len(o.JobsToRevisit) != 1 {
		t.Errorf("got operation %+v, want it running with 1 job to revisit", o)
	}
	h.mustApply(&command.AdvanceOperation{Operation: id, ExpectedRev: o.Rev, ScannedThroughID: ids[5], IsLastStep: true})
	o = h.operation(id)
	if o.State != job.OperationCompleted || o.FinishedAt != h.now || o.Done != 5 || o.Skipped != 0 {
		t.Errorf("got operation %+v, want it completed with 5 jobs done", o)
	}
	h.mustReject(&command.StopOperation{Operation: id}, "operation_ended")
	h.mustReject(&command.AdvanceOperation{Operation: id, ExpectedRev: o.Rev}, "operation_ended")
	h.reopen()
	if again := h.operation(id); again.Done != 5 || again.State != job.OperationCompleted {
		t.Errorf("after a restart: got operation %+v, want it completed with 5 jobs done", again)
	}
	if r := h.mustApply(&command.PruneOperations{Keys: []string{string(o.Key())}}); r.AffectedCount != 1 || len(h.machine.Operations()) != 0 {
		t.Errorf("deleted %d operations, leaving %+v; want 1 deleted and none left", r.AffectedCount, h.machine.Operations())
	}
}

func TestOperation_actions(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name   string
		action job.BulkAction
		set    job.JobChange
		in     job.State
		want   job.State // 0 if the job is deleted
		counts [3]int64  // done, skipped, failed
	}{
		{"cancel a waiting job", job.BulkCancel, job.JobChange{}, job.Scheduled, job.Cancelled, [3]int64{1, 0, 0}},
		{"cancel a running job", job.BulkCancel, job.JobChange{}, job.Running, job.Running, [3]int64{1, 0, 0}},
		{"cancel a finished job", job.BulkCancel, job.JobChange{}, job.Completed, job.Completed, [3]int64{0, 1, 0}},
		{"retry", job.BulkRetry, job.JobChange{}, job.Cancelled, job.Pending, [3]int64{1, 0, 0}},
		{"retry a pending job", job.BulkRetry, job.JobChange{}, job.Pending, job.Pending, [3]int64{0, 1, 0}},
		{"retry with changes", job.BulkRetry, job.JobChange{Queue: "q", Payload: job.JSON(`7`)}, job.Failed, job.Pending, [3]int64{1, 0, 0}},
		{"delete", job.BulkDelete, job.JobChange{}, job.Completed, 0, [3]int64{1, 0, 0}},
		{"delete an unfinished job", job.BulkDelete, job.JobChange{}, job.Pending, job.Pending, [3]int64{0, 1, 0}},
		{"set", job.BulkSet, job.JobChange{Queue: "q", Payload: job.JSON(`7`)}, job.Pending, job.Pending, [3]int64{1, 0, 0}},
		{"set the current value", job.BulkSet, job.JobChange{Priority: new(job.DefaultPriority)}, job.Pending, job.Pending, [3]int64{0, 1, 0}},
		{"set a run time after the expiry", job.BulkSet, job.JobChange{Delay: job.Day}, job.Pending, job.Pending, [3]int64{0, 0, 1}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			h := newHarness(t, Config{})
			j := h.jobInState(tt.in)
			if tt.counts[2] > 0 {
				j = h.job(h.mustApply(submitCommand(func(s *model.Spec) { s.ExpiresAt = h.now.Add(job.Hour) })).Job)
			}
			id := h.mustApply(&command.StartOperation{Action: tt.action, JobChange: tt.set}).Job
			h.mustApply(h.advanceOperationCommand(id, j.ID))
			o := h.operation(id)
			if got := [3]int64{o.Done, o.Skipped, o.Failed}; got != tt.counts || len(o.Errors) != int(o.Failed) {
				t.Errorf("wrong done, skipped and failed counts %v, with errors %v", got, o.Errors)
			}
			now, err := h.machine.Job(t.Context(), j.ID)
			switch {
			case tt.want == 0 && err == nil, tt.want != 0 && (err != nil || now.State != tt.want):
				t.Errorf("job has the wrong state: %+v, error %v", now, err)
			case tt.set.Queue != "" && (now.Queue != "q" || string(now.Payload) != "7"):
				t.Errorf("got job %+v, want the new queue and payload", now)
			}
		})
	}
}

func TestOperationRejections(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	h.mustReject(&command.StartOperation{Action: 99}, "unknown_action")
	h.mustReject(&command.StopOperation{Operation: 99}, "operation_not_found")
	h.mustApply(&command.SetNamespace{Name: "team-a"})
	id := h.applyInNamespace("team-a", &command.StartOperation{Action: job.BulkCancel}).Job
	h.mustReject(&command.StopOperation{Operation: id}, "operation_not_found") // the operation is in another namespace
	h.applyInNamespace("team-a", &command.StopOperation{Operation: id, Error: "invalid filter"})
	o, err := h.machine.Operation(model.BulkOperationKey("team-a", id))
	if err != nil || o.State != job.OperationFailed || o.Error != "invalid filter" {
		t.Errorf("got %+v, %v; want a failed operation", o, err)
	}
	// Deleting a namespace deletes its operations.
	h.mustApply(&command.DeleteNamespace{Name: "team-a"})
	if _, err := h.machine.Operation(model.BulkOperationKey("team-a", id)); err == nil {
		t.Error("the operation still exists after its namespace was deleted")
	}
	for range job.MaxRunningOperations {
		h.mustApply(&command.StartOperation{Action: job.BulkCancel})
	}
	h.mustReject(&command.StartOperation{Action: job.BulkCancel}, "too_many_operations")
}
