package client

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/jsonobject"
)

// appendSubmission appends what the tags of Submission say. Most of its fields are empty, and finding
// that out by reflection took longer than all else that Submit does.
func appendSubmission(b []byte, s *api.Submission) (rawBody, error) {
	if s.Unique != nil || s.Debounce != nil || s.Collect != nil || !s.StartBy.IsZero() || !reflect.ValueOf(&s.Retry).Elem().IsZero() {
		text, err := encodeJSON(s)
		return append(b, text...), err
	}
	o := new(jsonobject.Open(slices.Grow(b, 256)))
	o.String("type", s.Type)
	o.OptionalString("queue", s.Queue)
	switch p := s.Payload.(type) {
	case json.RawMessage:
		o.Raw("payload", p)
	case job.JSON:
		o.Raw("payload", p)
	default:
		jsonobject.Any(o, "payload", p, p != nil)
	}
	jsonobject.Any(o, "payload_bytes", s.PayloadBytes, len(s.PayloadBytes) > 0)
	jsonobject.Optional(o, "priority", s.Priority)
	jsonobject.Any(o, "run_at", s.RunAt, !s.RunAt.IsZero())
	jsonobject.Optional(o, "max_attempts", s.MaxAttempts)
	jsonobject.Any(o, "tags", s.Tags, len(s.Tags) > 0)
	jsonobject.Any(o, "metadata", s.Metadata, len(s.Metadata) > 0)
	o.OptionalString("correlation_id", s.CorrelationID)
	o.OptionalString("traceparent", s.Traceparent)
	o.OptionalString("idempotency_key", s.IdempotencyKey)
	jsonobject.Any(o, "concurrency", s.Concurrency, len(s.Concurrency) > 0)
	jsonobject.Any(o, "rate", s.Rate, len(s.Rate) > 0)
	o.OptionalString("fairness_key", s.FairnessKey)
	o.OptionalString("fairness_key_from", s.FairnessKeyFrom)
	o.OptionalString("requires", s.Requires)
	o.OptionalString("placement", s.Placement)
	jsonobject.Optional(o, "depends_on", s.DependsOn)
	jsonobject.Optional(o, "batch", s.Batch)
	jsonobject.Optional(o, "delay", job.DurationOf(s.Delay))
	jsonobject.Optional(o, "timeout", job.DurationOf(s.Timeout))
	jsonobject.Optional(o, "expires_in", job.DurationOf(s.ExpiresIn))
	jsonobject.Optional(o, "lease", job.DurationOf(s.Lease))
	jsonobject.Optional(o, "retention", job.DurationOf(s.Retention))
	b, err := o.Close()
	if err != nil {
		return nil, fmt.Errorf("encode the request: %w", err)
	}
	return b, nil
}

// encodeSubmissions returns a JSON array.
func encodeSubmissions(jobs []api.Submission) (b rawBody, err error) {
	b = rawBody("[")
	for i := range jobs {
		if i == 1 { // the others are probably like the first
			b = slices.Grow(b, min(len(b)*len(jobs), maxBatchBytes))
		}
		if i > 0 {
			b = append(b, ',')
		}
		if b, err = appendSubmission(b, &jobs[i]); err != nil {
			return nil, err
		}
	}
	return append(b, ']'), nil
}
