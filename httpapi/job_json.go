package httpapi

import (
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/jsonobject"
)

// Jobs, and the answers to their submission, are written as the tags of their types say, but
// without reflection for what every job has. TestAppendJSON fails when a field is missing here.

// appendJob appends the JSON of a job.
func appendJob(b []byte, j *job.Job) ([]byte, error) {
	o := new(jsonobject.Open(b))
	jsonobject.Int(o, "id", j.ID)
	o.OptionalString("namespace", j.Namespace)
	addSpec(o, j.Spec)
	o.String("state", j.State.String())
	jsonobject.Int(o, "revision", j.Rev)
	jsonobject.Text(o, "created_at", j.CreatedAt, true)
	addTime(o, "ready_at", j.ReadyAt)
	addTime(o, "started_at", j.StartedAt)
	addTime(o, "finished_at", j.FinishedAt)
	jsonobject.OptionalInt(o, "fence", j.Fence)
	o.OptionalString("agent", j.Agent)
	jsonobject.Int(o, "failures", j.Failures)
	jsonobject.Int(o, "lost", j.Lost)
	jsonobject.OptionalInt(o, "snoozed", j.Snoozed)
	jsonobject.Any(o, "attempts", j.Attempts, len(j.Attempts) > 0)
	jsonobject.OptionalInt(o, "attempts_dropped", j.AttemptsDropped)
	o.Raw("result", j.Result)
	jsonobject.Any(o, "result_bytes", j.ResultBytes, len(j.ResultBytes) > 0)
	jsonobject.Optional(o, "error", j.Error)
	o.OptionalString("error_group", j.ErrorGroup)
	jsonobject.Optional(o, "progress", j.Progress)
	jsonobject.Optional(o, "cancel_requested", j.CancelRequested)
	o.OptionalString("cancel_reason", j.CancelReason)
	jsonobject.Optional(o, "paused", j.Paused)
	o.OptionalString("schedule", j.Schedule)
	addTime(o, "tick", j.Tick)
	jsonobject.Optional(o, "of", j.RunStep)
	jsonobject.OptionalInt(o, "callback_of", j.CallbackOf)
	jsonobject.Optional(o, "checkpoint", j.Checkpoint)
	jsonobject.Optional(o, "steps", j.Steps)
	jsonobject.Any(o, "waiting_for", j.WaitingFor, len(j.WaitingFor) > 0)
	jsonobject.Optional(o, "collected", j.Collected)
	return o.Close()
}

func addSpec(o *jsonobject.Object, s *job.Spec) {
	o.String("type", s.Type)
	o.String("queue", s.Queue)
	o.Raw("payload", s.Payload)
	jsonobject.Any(o, "payload_bytes", s.PayloadBytes, len(s.PayloadBytes) > 0)
	jsonobject.Int(o, "priority", s.Priority)
	jsonobject.Int(o, "max_attempts", s.MaxAttempts)
	jsonobject.Any(o, "retry", s.Retry, !s.Retry.IsZero())
	jsonobject.Optional(o, "timeout", s.Timeout)
	jsonobject.Optional(o, "lease", s.Lease)
	addTime(o, "expires_at", s.ExpiresAt)
	addTime(o, "run_at", s.RunAt)
	jsonobject.Any(o, "tags", s.Tags, len(s.Tags) > 0)
	jsonobject.Any(o, "metadata", s.Metadata, len(s.Metadata) > 0)
	o.OptionalString("correlation_id", s.CorrelationID)
	o.OptionalString("traceparent", s.Traceparent)
	o.OptionalString("idempotency_key", s.IdempotencyKey)
	jsonobject.Optional(o, "retention", s.Retention)
	jsonobject.Any(o, "concurrency", s.Concurrency, len(s.Concurrency) > 0)
	jsonobject.Any(o, "rate", s.Rate, len(s.Rate) > 0)
	o.OptionalString("fairness_key", s.FairnessKey)
	o.OptionalString("requires", s.Requires)
	o.OptionalString("placement", s.Placement)
	jsonobject.Optional(o, "unique", s.Unique)
	jsonobject.Optional(o, "debounce", s.Debounce)
	jsonobject.Optional(o, "collect", s.Collect)
	jsonobject.Optional(o, "depends_on", s.DependsOn)
	jsonobject.OptionalInt(o, "batch", s.Batch)
}

// addTime adds a time unless it is unset.
func addTime(o *jsonobject.Object, name string, t job.Time) { jsonobject.Text(o, name, t, t != 0) }

// appendBatchAnswer appends the JSON of the answer to many submissions.
func appendBatchAnswer(b []byte, a *api.BatchResult) ([]byte, error) {
	o := new(jsonobject.Open(b))
	jsonobject.List(o, "items", a.Items, appendBatchItem)
	jsonobject.Int(o, "accepted", a.Accepted)
	jsonobject.Int(o, "refused", a.Refused)
	return o.Close()
}

func appendBatchItem(b []byte, item *api.BatchItem) ([]byte, error) {
	o := new(jsonobject.Open(b))
	jsonobject.Int(o, "index", item.Index)
	jsonobject.Int(o, "status", item.Status)
	jsonobject.OptionalInt(o, "id", item.ID)
	jsonobject.Optional(o, "existing", item.Existing)
	o.OptionalString("joined", item.Joined.String())
	jsonobject.With(o, "job", item.Job, appendJob)
	jsonobject.Optional(o, "problem", item.Problem)
	return o.Close()
}
