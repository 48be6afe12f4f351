package jobimport

import (
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
)

// Differences names the ways in which a caller can allow a copy to differ from its original.
var Differences = []string{
	"artifacts", "at-most-once", "attempts", "batch", "deduplication", "dependencies", "order", "pause", "schedule",
}

// A difference is one way in which a copy would not behave like its original.
type difference struct {
	name   string // one of Differences
	effect string
}

// checkCopyable rejects a job for which no copy is safe.
func checkCopyable(j *job.Job, now job.Time) error {
	const restore = "finish its work by hand, or restore the whole backup"
	switch {
	case j.RunStep != nil:
		return rejectf("it is a step of run %d, which would not see a copy; retry the run, or restore the whole backup", j.RunStep.Run)
	case j.Parent != nil:
		return rejectf("it is a child of job %d, which would not see a copy; retry the parent, or restore the whole backup", j.Parent.Job)
	case j.FailureOf != nil:
		return rejectf("it handles the failure of job %d, and a copy would not know that; %s", j.FailureOf.ID, restore)
	case j.Steps != nil:
		return rejectf("a copy would repeat its completed steps and lose its signals; %s", restore)
	case j.Checkpoint != nil:
		return rejectf("a copy would repeat the work before its checkpoint; %s", restore)
	case j.Trimmed:
		return rejectf("its payload was removed; open an earlier backup")
	case j.HeldUntil > now:
		return rejectf("the work of its last attempt may continue until %s; import it after that", j.HeldUntil)
	}
	return nil
}

// checkOwner rejects a job that anyone but the caller caused. An identity may not approve a run that
// it initiated. A copy records only the caller as its initiator, so the original initiators would be
// able to approve the copy's runs.
func checkOwner(j *job.Job, caller string) error {
	isThirdParty := func(name string) bool { return name != caller && name != j.CreatedBy }
	if i := slices.IndexFunc(j.Initiators, isThirdParty); i >= 0 {
		return rejectf("a job of %[1]s started it, and %[1]s could approve the runs of a copy; repeat that job, or restore the whole backup",
			j.Initiators[i])
	}

	if caller != "" && j.CreatedBy != "" && j.CreatedBy != caller {
		return rejectf("a copy would be yours, so %[1]s could lose access to it and could approve its runs; import it with a token of %[1]s",
			j.CreatedBy)
	}
	return nil
}

// differencesOf returns the differences that do not depend on the cluster's contents.
func differencesOf(j *job.Job, now job.Time) (found []difference) {
	add := func(name, format string, args ...any) {
		found = append(found, difference{name, fmt.Sprintf(format, args...)})
	}

	if hasRun(j) {
		add("attempts", "it has already started or failed, and a copy would start over with a new ID and all of its attempts")
	}
	if j.MaxAttempts == 1 && (hasRun(j) || j.ReadyAt <= now) {
		add("at-most-once", "it must run at most once, and may have run before it was deleted")
	}
	if j.Paused != nil && (j.Paused.Until == 0 || j.Paused.Until > now) {
		add("pause", "it was paused, and a copy would run")
	}
	if j.Schedule != "" {
		add("schedule", "a copy would have no tick and could overlap other jobs of schedule %s (run or backfill the schedule)", j.Schedule)
	}
	if j.Batch != 0 || j.CallbackOf != 0 {
		add("batch", "a copy would not be part of batch %d", max(j.Batch, j.CallbackOf))
	}
	if j.Debounce != nil {
		add("deduplication", "a copy would run in addition to newer jobs with its debounce key")
	}
	if j.Unique != nil && j.Unique.Period != 0 {
		add("deduplication", "a copy would block duplicates for another %s", j.Unique.Period)
	}
	if j.OrderingKey != "" {
		add("order", "a copy would run after newer jobs with the ordering key %q", j.OrderingKey)
	}
	for _, c := range j.Concurrency {
		if c.WhenFull == job.CancelOldest || c.WhenFull == job.KeepNewest {
			add("order", "a copy would cancel newer jobs with the concurrency key %q", c.Key)
		}
	}
	return found
}

// hasRun reports whether j has failed, or a handler may have received it.
func hasRun(j *job.Job) bool {
	reachedHandler := func(a job.Attempt) bool { return a.Outcome != job.OutcomeRevoked }
	return !j.State.Waiting() || j.AttemptsDropped > 0 || slices.ContainsFunc(j.Attempts, reachedHandler)
}

func rejectf(format string, args ...any) error {
	return job.Errorf(job.Invalid, "not_importable", format, args...)
}
