package featuretest

import (
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
)

func operationRow(ha *machinetest.Harness, id job.ID) *model.Operation {
	ha.T.Helper()
	o, err := ha.Machine.Operation(model.BulkOperationKey("", id))
	if err != nil {
		ha.T.Fatal(err)
	}
	return o
}

// advanceOperationCommand returns a command that applies the bulk operation with the given ID to the
// given jobs, at their current revisions.
func advanceOperationCommand(ha *machinetest.Harness, id job.ID, jobs ...job.ID) *command.AdvanceOperation {
	ha.T.Helper()
	o := operationRow(ha, id)
	c := &command.AdvanceOperation{Operation: id, ExpectedRev: o.Rev, Jobs: jobs, ScannedThroughID: o.Position}
	for _, j := range jobs {
		c.JobRevs, c.ScannedThroughID = append(c.JobRevs, ha.Job(j).Rev), max(c.ScannedThroughID, j)
	}
	return c
}

func TestOperation(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	var ids []job.ID
	for range 6 {
		ids = append(ids, h.MustApply(machinetest.SubmitCommand(nil)).Job)
	}
	r := h.ApplyItems(command.Item{Actor: "file:ops", Command: &command.StartOperation{Action: job.BulkCancel, Filter: "state=pending", Reason: "why", MatchedJobCount: 6}})[0]
	id := r.Job
	o := operationRow(h, id)
	if o.ID != 7 || o.MaxJobID != 6 || o.State != job.OperationRunning || o.Rev != 1 || o.CreatedBy != "file:ops" || o.Total != 6 {
		t.Fatalf("wrong operation after starting: %+v", o)
	}

	// One job changes after the step is built but before it is applied.
	step := advanceOperationCommand(h, id, ids[0], ids[1], ids[2])
	h.MustApply(&command.EditJob{Job: ids[1], Change: job.JobChange{Priority: new(9)}})
	if r := h.MustApply(step); r.AffectedCount != 2 {
		t.Errorf("the step changed %d jobs, want 2", r.AffectedCount)
	}
	o = operationRow(h, id)
	if o.Done != 2 || !slices.Equal(o.JobsToRevisit, []job.ID{ids[1]}) || o.Position != ids[2] || o.Rev != 2 {
		t.Errorf("got operation %+v, want 2 jobs done and 1 to revisit", o)
	}
	if j := h.Job(ids[0]); j.State != job.Cancelled || j.CancelReason != "why" {
		t.Errorf("got first job %+v, want it cancelled with the operation's reason", j)
	}
	t.Run("a duplicate step is rejected", func(t *testing.T) {
		h.MustReject(step, "revision_conflict")
		if now := operationRow(h, id); now != o {
			t.Errorf("the rejected step changed the operation: %+v", now)
		}
	})

	last := advanceOperationCommand(h, id, ids[1], ids[3], ids[4], ids[5])
	last.IsLastStep = true
	h.MustApply(&command.Cancel{Job: ids[5]})
	h.MustApply(last)
	o = operationRow(h, id)
	if o.State != job.OperationRunning || o.Done != 5 || len(o.JobsToRevisit) != 1 {
		t.Errorf("got operation %+v, want it running with 1 job to revisit", o)
	}
	h.MustApply(&command.AdvanceOperation{Operation: id, ExpectedRev: o.Rev, ScannedThroughID: ids[5], IsLastStep: true})
	o = operationRow(h, id)
	if o.State != job.OperationCompleted || o.FinishedAt != h.Now || o.Done != 5 || o.Skipped != 0 {
		t.Errorf("got operation %+v, want it completed with 5 jobs done", o)
	}
	h.MustReject(&command.StopOperation{Operation: id}, "operation_ended")
	h.MustReject(&command.AdvanceOperation{Operation: id, ExpectedRev: o.Rev}, "operation_ended")
	h.Reopen()
	if again := operationRow(h, id); again.Done != 5 || again.State != job.OperationCompleted {
		t.Errorf("after a restart: got operation %+v, want it completed with 5 jobs done", again)
	}
	if r := h.MustApply(&command.PruneOperations{Keys: []string{string(o.Key())}}); r.AffectedCount != 1 || len(h.Machine.Operations()) != 0 {
		t.Errorf("deleted %d operations, leaving %+v; want 1 deleted and none left", r.AffectedCount, h.Machine.Operations())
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
			h := machinetest.New(t, fsm.Config{})
			j := jobInState(h, tt.in)
			if tt.counts[2] > 0 {
				j = h.Job(h.MustApply(machinetest.SubmitCommand(func(s *model.Spec) { s.ExpiresAt = h.Now.Add(job.Hour) })).Job)
			}
			id := h.MustApply(&command.StartOperation{Action: tt.action, JobChange: tt.set}).Job
			h.MustApply(advanceOperationCommand(h, id, j.ID))
			o := operationRow(h, id)
			if got := [3]int64{o.Done, o.Skipped, o.Failed}; got != tt.counts || len(o.Errors) != int(o.Failed) {
				t.Errorf("wrong done, skipped and failed counts %v, with errors %v", got, o.Errors)
			}
			now, err := h.Machine.Job(t.Context(), j.ID)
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
	h := machinetest.New(t, fsm.Config{})
	h.MustReject(&command.StartOperation{Action: 99}, "unknown_action")
	h.MustReject(&command.StopOperation{Operation: 99}, "operation_not_found")
	h.MustApply(&command.SetNamespace{Name: "team-a"})
	id := applyInNamespace(h, "team-a", &command.StartOperation{Action: job.BulkCancel}).Job
	h.MustReject(&command.StopOperation{Operation: id}, "operation_not_found") // the operation is in another namespace
	applyInNamespace(h, "team-a", &command.StopOperation{Operation: id, Error: "invalid filter"})
	o, err := h.Machine.Operation(model.BulkOperationKey("team-a", id))
	if err != nil || o.State != job.OperationFailed || o.Error != "invalid filter" {
		t.Errorf("got %+v, %v; want a failed operation", o, err)
	}
	// Deleting a namespace deletes its operations.
	h.MustApply(&command.DeleteNamespace{Name: "team-a"})
	if _, err := h.Machine.Operation(model.BulkOperationKey("team-a", id)); err == nil {
		t.Error("the operation still exists after its namespace was deleted")
	}
	for range job.MaxRunningOperations {
		h.MustApply(&command.StartOperation{Action: job.BulkCancel})
	}
	h.MustReject(&command.StartOperation{Action: job.BulkCancel}, "too_many_operations")
}
