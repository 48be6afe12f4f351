package integrity

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/requestlog"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/validate"
)

func (c *checker) checkNamespaces(ctx context.Context, v *dbView) error {
	return database.EachNamedDoc(ctx, v, "namespaces", func(key model.Key, n *model.Namespace) error {
		if model.Key(n.Name) != key || n.Name == "" || n.Name == job.DefaultNamespace {
			return fmt.Errorf("namespace %.40q has a reserved name or does not match its key", key)
		}

		problem := cmp.Or(
			problemIf(model.ValidateNamespace(n.Name) != "", problemInvalidName),
			problemIf(!allTimesInRange(n.CreatedAt), problemBadTimestamp),
		)
		c.reportIfProblem("namespace", key, problem, "move its work to another namespace and run `orrery namespace rm`")
		c.reportIfProblem("namespace", key, validationProblem(model.ValidateRetention(n.Retention, "/retention")),
			"set it again with `orrery namespace retention`")
		return nil
	})
}

func (c *checker) checkOperations(ctx context.Context, v *dbView) error {
	return database.EachNamedDoc(ctx, v, "operations", func(key model.Key, op *model.Operation) error {
		_, filterErr := model.ParseJobFilter(op.Filter)
		switch {
		case op.Key() != key, outside(op.ID, 1, c.lastID) || op.MaxJobID >= op.ID || op.Position > op.MaxJobID:
			return fmt.Errorf("operation %.40q does not match its key or contains an ID that is out of range", key)
		case outside(op.Action, job.BulkCancel, job.BulkSet) || outside(op.State, job.OperationRunning, job.OperationFailed),
			malformedJSON(op.Set.Payload),
			len(op.JobsToRevisit) > model.MaxAcceptedOperationJobs,
			op.Set.Priority != nil && outside(*op.Set.Priority, 0, job.MaxPriority):
			return fmt.Errorf("operation %.40q has an invalid action, state, job list or change", key)
		}

		problem := cmp.Or(
			problemIf(filterErr != nil, "has a filter that is no longer valid"),
			validationProblem(model.ValidateJobEdit(&op.Set)),
			problemIf(!allTimesInRange(op.CreatedAt, op.FinishedAt), problemBadTimestamp),
		)
		c.reportIfProblem("operation", key, problem,
			"if the operation is running, cancel it with `orrery operation cancel`; an operation is deleted automatically a week after it finishes")
		return nil
	})
}

// checkLimits validates the declared limits and the state of the rate limiters.
func (c *checker) checkLimits(ctx context.Context, v *dbView) error {
	err := database.EachNamedDoc(ctx, v, "limits", func(key model.Key, limit *model.Limit) error {
		if limit.ID() != key || limit.Rev > c.lastLogIndex {
			return fmt.Errorf("limit %.40q does not match its key or has a revision beyond the last log entry", key)
		}

		hasBadPause := limit.Paused != nil && !allTimesInRange(limit.Paused.At, limit.Paused.Until)
		problem := cmp.Or(
			validationProblem(model.ValidateLimit(limit)),
			problemIf(!allTimesInRange(limit.UpdatedAt) || hasBadPause, problemBadTimestamp),
		)
		c.reportIfProblem("limit", key, problem, "delete it with `orrery limit rm` and set it again")
		return nil
	})
	if err != nil {
		return err
	}

	return database.EachNamedDoc(ctx, v, "rates", func(key model.Key, r *record.RateLimiterRow) error {
		if r.NextStartMicros < 0 || r.NextStartMicros/1000 > int64(record.MaxTimestamp) {
			c.reportIfProblem("rate limiter", key, problemBadTimestamp, restoreRepairAdvice)
			addCorrection(&c.Findings, "rates", "name", []any{key}, deleteRow[record.RateLimiterRow])
		}
		return nil
	})
}

func (c *checker) checkStickyKeys(ctx context.Context, v *dbView) error {
	return database.EachNamedDoc(ctx, v, "sticky", func(key model.Key, r *record.StickyRow) error {
		if job.ValidateName(r.Agent) != "" || !allTimesInRange(r.UsedAt) {
			c.reportIfProblem("sticky key", key, "has an invalid agent or timestamp", restoreRepairAdvice)
			addCorrection(&c.Findings, "sticky", "name", []any{key}, deleteRow[record.StickyRow])
		}
		return nil
	})
}

// checkTwins validates the twins, each of which holds an agent's desired and reported state.
func (c *checker) checkTwins(ctx context.Context, v *dbView) error {
	return database.EachNamedDoc(ctx, v, "twins", func(key model.Key, twin *model.Twin) error {
		isCorrupt := func(side *job.TwinState) bool { return side.Version > c.lastLogIndex || malformedJSON(side.State) }
		if twin.Key() != key || isCorrupt(&twin.Desired) || isCorrupt(&twin.Reported) {
			return fmt.Errorf("twin %.40q does not match its key, has a version beyond the last log entry, or has a state that is not JSON", key)
		}

		isValid := job.ValidateName(twin.Agent) == "" &&
			twin.ObservedVersion <= c.lastLogIndex &&
			len(twin.Error) <= job.MaxTwinErrorBytes &&
			isValidTwinState(&twin.Desired) && isValidTwinState(&twin.Reported)
		c.reportIfProblem("twin", key, problemIf(!isValid, "has an invalid name, version, timestamp or state"),
			"delete it with `orrery twin rm` and set it again")
		return nil
	})
}

func isValidTwinState(side *job.TwinState) bool {
	if !allTimesInRange(side.UpdatedAt) {
		return false
	}
	if side.Version == 0 { // never set
		return len(side.State) == 0
	}
	return len(side.State) > 0 && validate.TwinState(side.State) == ""
}

func (c *checker) checkTypes(ctx context.Context, v *dbView) error {
	return database.EachNamedDoc(ctx, v, "types", func(key model.Key, jobType *model.Type) error {
		defaults := jobType.Defaults
		switch {
		case jobType.Key() != key:
			return fmt.Errorf("type %.40q does not match its key", key)
		case malformedJSON(jobType.Schema):
			return fmt.Errorf("type %.40q has a schema that is not valid JSON", key)
		case defaults != nil && defaults.Priority != nil && outside(*defaults.Priority, 0, job.MaxPriority):
			return fmt.Errorf("type %.40q has an unknown default priority", key)
		case jobType.Rev > c.lastLogIndex:
			return fmt.Errorf("type %.40q has a revision beyond the last log entry", key)
		}

		problem := cmp.Or(
			validationProblem(model.ValidateTypeSpec(&jobType.TypeSpec)),
			problemIf(job.ValidateName(jobType.Name) != "", problemInvalidName),
			problemIf(!allTimesInRange(jobType.CreatedAt, jobType.UpdatedAt, jobType.PausedAt, jobType.PausedUntil), problemBadTimestamp),
		)
		c.reportIfProblem("type", key, problem, "replace it with `orrery type apply`, or delete it with `orrery type rm`")
		return nil
	})
}

func (c *checker) checkDeclarations(ctx context.Context, v *dbView) error {
	if v.schemaVersion < gate.Declarations {
		return nil
	}
	return database.EachNamedDoc(ctx, v, "declarations", func(key model.Key, d *model.Declaration) error {
		if d.Key() != key {
			return fmt.Errorf("declaration %.40q does not match its key", key)
		}
		return nil
	})
}

// checkQueues compares each queue's stored job counts with the counts from checkJobs. It deletes each queue
// that it finds from jobCountsByQueue, so the remaining entries are the queues whose row is missing.
func (c *checker) checkQueues(ctx context.Context, v *dbView) error {
	recount := func(key model.Key, counts job.StateCounts) {
		c.reportIfProblem("queue", key, "has wrong job counts", restoreRepairAdvice)
		addCorrection(&c.Findings, "queues", "name", []any{key}, func(q *record.QueueInfo) bool {
			q.Namespace, q.Name = key.Split()
			q.CountsByState = counts
			return true
		})
	}

	err := database.EachNamedDoc(ctx, v, "queues", func(key model.Key, q *record.QueueInfo) error {
		if q.Key() != key {
			return fmt.Errorf("queue %.40q does not match its key", key)
		}

		c.reportIfProblem("queue", key, validationProblem(model.ValidateRetention(q.Retention, "/retention")),
			"set it again with `orrery queue retention`")
		c.reportIfProblem("queue", key, problemIf(!allTimesInRange(q.PausedAt, q.PausedUntil), problemBadTimestamp),
			"run `orrery queue resume`")
		if counts := cmp.Or(c.jobCountsByQueue[key], new(job.StateCounts)); q.CountsByState != *counts {
			recount(key, *counts)
		}
		delete(c.jobCountsByQueue, key)
		return nil
	})

	for _, key := range slices.Sorted(maps.Keys(c.jobCountsByQueue)) {
		recount(key, *c.jobCountsByQueue[key]) // the queue has jobs but no row
	}
	return err
}

func (c *checker) checkAgents(ctx context.Context, v *dbView) error {
	return database.EachNamedDoc(ctx, v, "agents", func(key model.Key, agent *model.Agent) error {
		switch {
		case agent.Key() != key:
			return fmt.Errorf("agent %.40q does not match its key", key)
		case outside(agent.Status, job.AgentReady, job.AgentLeft):
			return fmt.Errorf("agent %.40q has an unknown status", key)
		case outside(agent.Slots, 0, job.MaxSlots):
			return fmt.Errorf("agent %.40q has a slot count that is out of range", key)
		case agent.SessionLogIndex > c.lastLogIndex:
			return fmt.Errorf("agent %.40q has a session that starts beyond the last log entry", key)
		}

		problem := cmp.Or(
			problemIf(job.ValidateName(agent.ID) != "", problemInvalidName),
			problemIf(!allTimesInRange(agent.FirstSeenAt, agent.ConnectedAt, agent.DisconnectedAt), problemBadTimestamp),
		)
		c.reportIfProblem("agent", key, problem, "stop the agent and run `orrery agent rm`")
		return nil
	})
}

func (c *checker) checkSettings(ctx context.Context, v *dbView) error {
	return database.EachNamedDoc(ctx, v, "settings", func(name model.Key, row *model.SettingsRow) error {
		corruption := row.Validate()
		switch {
		case corruption != "":
			return fmt.Errorf("the settings have %s", corruption)
		case name != record.SettingsKey || max(row.Rev, row.RestoreIndex, row.ForeignRestoreIndex) > c.lastLogIndex:
			return fmt.Errorf("the settings row has an unexpected name or log index (name %.40q, revision %d)", name, row.Rev)
		}

		if problem := row.DescribeOutOfRange(); problem != "" {
			c.reportAnomaly("settings", "have "+problem, "store an allowed value with `orrery settings set` or `orrery settings reset`")
		}
		return nil
	})
}

func (c *checker) checkRequests(ctx context.Context, v *dbView) error {
	return requestlog.Check(ctx, v, c.lastLogIndex, c.lastID)
}
