package integrity

import (
	"context"
	"database/sql/driver"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/keyindex"
	"github.com/orrery-io/orrery/fsm/internal/segment"
	"github.com/orrery-io/orrery/fsm/internal/tally"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// jobCorruption describes the first corrupt value in a job, or returns "" if there is none. A value
// counts as corrupt only if both of these are true:
//   - The value would break a node.
//   - The state machine could not have stored the value.
//
// The index argument is the index of the last applied log entry.
func jobCorruption(j *model.Job, index uint64) string {
	attemptCount := len(j.Attempts)
	switch {
	case outside(j.State, job.Scheduled, job.Expired):
		return "has an unknown state"
	case outside(j.Priority, 0, job.MaxPriority):
		return "has an unknown priority"
	case malformedJSON(j.Payload), malformedJSON(j.Result),
		j.Collected != nil && !record.CollectedPayload(j.Collected).Valid():
		return "has a payload or result that is not JSON"
	case len(j.EventIndexes) > 0 && j.EventIndexes[len(j.EventIndexes)-1] > index,
		uint64(j.Fence) > index:
		return "refers to a log entry that has not been applied"
	case j.State.Active() && (attemptCount == 0 || j.Attempts[attemptCount-1].Fence != j.Fence),
		j.AttemptsDropped < 0:
		return "is missing its latest attempt"
	case slices.ContainsFunc(j.Attempts, func(at job.Attempt) bool { return at.Outcome > job.OutcomeNotReady }):
		return "has an attempt with an unknown outcome"
	case j.HeldOutcome != nil &&
		(j.State != job.Running || outside(j.HeldOutcome.Outcome, job.OutcomeCompleted, job.OutcomeNotReady)):
		return "has an invalid hold"
	case !record.InlineLogsAreValid(j):
		return "has a damaged log"
	}
	return ""
}

// jobAnomaly describes the first rule that a stored job breaks, or returns "".
func jobAnomaly(j *model.Job) string {
	spec := *j.Spec
	// RunAt may since have been postponed past ExpiresAt, so these times are not validated.
	spec.RunAt, spec.ExpiresAt = 0, 0
	if j.Collected == nil {
		spec.Collect = nil // the job has finished collecting payloads, so validate its payload like any other
	}
	if u := spec.Unique; u != nil && u.OnConflict == job.ConflictReplace {
		// Validation forbids dependencies with ConflictReplace, but a stored job may have inherited some.
		spec.Unique = new(*u)
		spec.Unique.OnConflict = job.ConflictReturn
	}

	if problem := validationProblem(model.ValidateSpec(&spec)); problem != "" {
		return problem
	}

	canWake := j.ReadyAt != 0 || len(j.WaitingFor) > 0 || j.Steps.IsSuspended() || j.IsRollingBack()
	switch {
	case !allTimesInRange(j.RunAt, j.ExpiresAt, j.CreatedAt, j.ReadyAt, j.StartedAt, j.FinishedAt, j.Tick, j.HeldUntil):
		return problemBadTimestamp
	case j.Collected != nil && (j.State != job.Scheduled || j.Collect == nil):
		return "has collected payloads, but is not waiting to collect more"
	case len(j.Attempts) > job.MaxAttemptsKept || len(j.EventIndexes) > job.MaxEventIndexes:
		return "has more history than is normally kept"
	case j.State == job.Scheduled && !canWake:
		return "is scheduled but has no start time or dependency"
	case j.Paused != nil && (j.State != job.Scheduled || !allTimesInRange(j.Paused.At, j.Paused.Until)):
		return "has an invalid pause"
	}
	return attemptsAnomaly(j)
}

// attemptsAnomaly describes the first problem with a job's attempts, or returns "". The attempts
// must be in order. If the job is active, its last attempt must be unfinished. All other attempts
// must be finished.
func attemptsAnomaly(j *model.Job) string {
	n := len(j.Attempts)
	for i := range j.Attempts {
		att := &j.Attempts[i]
		isOpen := i == n-1 && j.State.Active()
		switch {
		case i > 0 && att.Fence < j.Attempts[i-1].Fence,
			i == n-1 && att.Fence != j.Fence:
			return "has attempts that are not in order"
		case isOpen != (att.Outcome == 0):
			return fmt.Sprintf("is %s, which contradicts its attempt %d", j.State, att.Number)
		case isOpen && att.Agent != j.Agent:
			return "is assigned to a different agent than its current attempt"
		case !allTimesInRange(att.DispatchedAt, att.StartedAt, att.FinishedAt):
			return problemBadTimestamp
		}
	}
	return ""
}

// checkJobs validates every job, and matches it with the counters and indexes that should include it.
func (c *checker) checkJobs(ctx context.Context, v *dbView) error {
	visitor := segment.Visitor{ExpiryEntry: c.retention.expectEntry}
	if v.trustTallies {
		visitor.Tally = c.addTally
	}
	visitor.Job = func(j *model.Job) error {
		if problem := jobCorruption(j, c.lastLogIndex); problem != "" {
			return fmt.Errorf("job %d %s", j.ID, problem)
		}
		c.reportIfProblemByID("job", "delete", j.Namespace, j.ID, jobAnomaly(j))

		c.countJobs(j.State, tally.CountOf(j), j.HasLiveBytes())
		c.balance.AddJob(j)
		if !j.State.Terminal() {
			c.subtractFromSchedule(j.ScheduleKey(), j.ID, j.AwaitsTurn)
			if j.Parent != nil || j.RunStep != nil {
				c.subtractStraggler(j.ID)
			}
		}
		return c.retention.addJob(ctx, v, j)
	}
	return v.visitJobs(ctx, visitor)
}

// addTally counts the jobs of a segment from its stored tally. A segment holds only completed jobs.
func (c *checker) addTally(t *tally.Tally) {
	c.balance.Merge(&t.Balance)
	for _, n := range t.Counts {
		c.countJobs(job.Completed, n, notLive)
	}
}

// countJobs matches jobs with every counter that includes them.
func (c *checker) countJobs(state job.State, count tally.Count, isLive bool) {
	queue := count.QueueKey()
	if c.jobCountsByQueue[queue] == nil {
		c.jobCountsByQueue[queue] = new(job.StateCounts)
	}
	c.jobCountsByQueue[queue][state] += count.Jobs

	if counts := c.unmatchedBatchCounts[count.Batch]; counts != nil {
		counts[state] -= count.Jobs
	}
	c.subtractJobs(state, count)
	c.subtractBytes(count.Namespace, count.Bytes, isLive)
}

// visitJobs visits the segments and the job rows, and checks that their columns match their documents.
func (v *dbView) visitJobs(ctx context.Context, visitor segment.Visitor) error {
	names := strings.Split(record.JobColumnsSQL, ", ")
	expected := make([]driver.NamedValue, len(names))
	if err := segment.Check(ctx, v, visitor); err != nil {
		return err
	}

	var terms segment.RowTermsChecker
	names[record.DocColumnIndex] = record.JobDocSQL
	return v.forEachRow(ctx, "SELECT "+strings.Join(names, ", ")+" FROM jobs", func(r database.RowScanner) error {
		stored, err := database.ScanAll[any](r)
		if err != nil {
			return err
		}
		doc, _ := stored[record.DocColumnIndex].([]byte)
		plain, err := record.VerifyChecksum(doc)
		if err != nil {
			return err
		}
		j, err := record.DecodeDoc[model.Job](plain)
		if err != nil {
			return err
		}

		record.BindJobColumns(expected, j, nil)
		for i := range expected {
			if i != record.DocColumnIndex && !reflect.DeepEqual(stored[i], expected[i].Value) {
				return fmt.Errorf("column %s of job %d is %v, but the job's document has %v", names[i], j.ID, stored[i], expected[i].Value)
			}
		}
		if err := terms.Check(ctx, v, v.schemaVersion, j); err != nil {
			return err
		}
		return visitor.Job(j)
	})
}

// checkIdempotencyKeys subtracts the stored keys from the balance, to which their jobs and runs add them.
//
// A deduplication key that expires is exempt. Another job can acquire it after it has expired, so several
// jobs may refer to the same key. If its job ID was never issued, it is subtracted anyway, which fails the check.
func (c *checker) checkIdempotencyKeys(ctx context.Context, v *dbView) error {
	return keyindex.ForEach(ctx, v, func(e *keyindex.Entry) {
		expires := e.Key.IsDedupKey() && e.Owner.ExpiresAt() != 0
		hasIssuedOwner := !outside(e.Owner.ID, 1, c.lastID)
		if !expires || !hasIssuedOwner {
			c.balance.SubtractKey(e.Key, e.Owner.ID)
		}
	})
}
