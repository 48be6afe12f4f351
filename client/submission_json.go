package client

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/orrery-io/orrery/job"
)

// MarshalJSON writes the body of POST /v1/jobs.
func (s Submission) MarshalJSON() ([]byte, error) { return s.appendJSON(nil) }

// appendJSON appends what the tags of Submission say. Most of its fields are empty, and finding
// that out by reflection took longer than all else that Submit does.
func (s *Submission) appendJSON(b []byte) (encoded, error) {
	o := object{text: append(slices.Grow(b, 256), `{"type":`...)}
	o.quote(s.Type)
	o.string("queue", s.Queue)
	switch p := s.Payload.(type) {
	case json.RawMessage:
		o.raw("payload", p)
	case job.JSON:
		o.raw("payload", p)
	default:
		member(&o, "payload", p, p != nil)
	}
	member(&o, "payload_bytes", s.PayloadBytes, len(s.PayloadBytes) > 0)
	optional(&o, "priority", s.Priority)
	member(&o, "run_at", s.RunAt, !s.RunAt.IsZero())
	optional(&o, "max_attempts", s.MaxAttempts)
	member(&o, "retry", s.Retry, !s.Retry.IsZero())
	member(&o, "tags", s.Tags, len(s.Tags) > 0)
	member(&o, "metadata", s.Metadata, len(s.Metadata) > 0)
	o.string("correlation_id", s.CorrelationID)
	o.string("traceparent", s.Traceparent)
	o.string("idempotency_key", s.IdempotencyKey)
	member(&o, "concurrency", s.Concurrency, len(s.Concurrency) > 0)
	member(&o, "rate", s.Rate, len(s.Rate) > 0)
	o.string("fairness_key", s.FairnessKey)
	o.string("fairness_key_from", s.FairnessKeyFrom)
	o.string("requires", s.Requires)
	o.string("placement", s.Placement)
	optional(&o, "unique", s.Unique)
	optional(&o, "debounce", s.Debounce)
	optional(&o, "collect", s.Collect)
	optional(&o, "depends_on", s.DependsOn)
	optional(&o, "batch", s.Batch)
	optional(&o, "delay", job.For(s.Delay))
	optional(&o, "timeout", job.For(s.Timeout))
	optional(&o, "expires_in", job.For(s.ExpiresIn))
	optional(&o, "lease", job.For(s.Lease))
	optional(&o, "retention", job.For(s.Retention))
	return append(o.text, '}'), o.err
}

// encodeSubmissions returns a JSON array.
func encodeSubmissions(jobs []Submission) (b encoded, err error) {
	b = encoded("[")
	for i := range jobs {
		if i == 1 { // the others are probably like the first
			b = slices.Grow(b, min(len(b)*len(jobs), shareBytes))
		}
		if i > 0 {
			b = append(b, ',')
		}
		if b, err = jobs[i].appendJSON(b); err != nil {
			return nil, err
		}
	}
	return append(b, ']'), nil
}

// object is a JSON object that has its first member and is not closed yet.
type object struct {
	text []byte
	err  error // of some member
}

func (o *object) name(name string) {
	o.text = append(append(append(o.text, `,"`...), name...), `":`...)
}

func (o *object) quote(s string) {
	o.text, _ = jsontext.AppendQuote(o.text, s) // invalid UTF-8 is replaced, as encoding/json does
}

// string adds a member unless it is empty.
func (o *object) string(name, value string) {
	if value != "" {
		o.name(name)
		o.quote(value)
	}
}

// raw adds a member that is JSON already, without its white space, unless it is empty.
func (o *object) raw(name string, value []byte) {
	if len(value) == 0 {
		return
	}
	o.name(name)
	var err error
	o.text, err = jsontext.AppendFormat(o.text, value,
		jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true), jsontext.PreserveRawStrings(true))
	if err != nil {
		o.err = fmt.Errorf("%s: encode the request: %w", name, err)
	}
}

// optional adds a member unless it is zero.
func optional[T comparable](o *object, name string, value T) {
	var zero T
	member(o, name, value, value != zero)
}

// member adds a member if it is set.
func member[T any](o *object, name string, value T, set bool) {
	if !set {
		return
	}
	text, err := encode(value)
	if err != nil {
		o.err = fmt.Errorf("%s: %w", name, err)
	}
	o.name(name)
	o.text = append(o.text, text...)
}
