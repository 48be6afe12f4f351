package rest

import (
	"github.com/danielgtaylor/huma/v2"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// MaxReasonBytes is the maximum length of the reason text that a client gives for an action.
const MaxReasonBytes = 500

// SignalPayloadSchema documents the body that SignalPayload decodes.
type SignalPayloadSchema struct{}

// Schema implements huma.SchemaProvider.
func (SignalPayloadSchema) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{
		Description: "Any JSON value, which is passed to the handler. Defaults to null if the request has no body.",
		Examples:    []any{map[string]any{"by": "ann"}},
	}
}

// RetentionDoc describes the routes that set a retention policy.
const RetentionDoc = "The policy applies to jobs that do not set their own retention, including jobs that have already finished. " +
	"The most specific policy takes precedence, in this order: job, job type, queue, namespace, cluster " +
	"(retention_completed and the related settings). If you omit a state, its retention period is cleared and the next policy in this order applies."

// RetentionPatchDoc describes the routes that change a part of a retention policy.
const RetentionPatchDoc = "Omitted states are unchanged. Set a state to null to remove its retention period, so that a less specific policy applies. " +
	"The change also applies to jobs that have already finished."

// TerminalStates lists the states for which a retention period can be set.
var TerminalStates = []job.State{job.Completed, job.Failed, job.TimedOut, job.Cancelled, job.Expired}

// DecodeRetention decodes a retention policy: one duration, or an object with a duration for each
// terminal state.
func DecodeRetention(d *Decoder, p FieldPath, raw []byte) *job.Retention {
	retention := new(job.Retention)
	if raw[0] == '"' {
		period := d.Duration(p, raw, false)
		for _, state := range TerminalStates {
			*retention.FieldForState(state) = period
		}
		return retention.OrNil()
	}

	var fields Fields
	for _, state := range TerminalStates {
		fields = append(fields, DurationField(state.String(), retention.FieldForState(state)))
	}
	d.Object(p, raw, fields)
	return retention.OrNil()
}

// RetentionSchema documents the values that DecodeRetention accepts.
type RetentionSchema struct{}

// Schema implements huma.SchemaProvider.
func (RetentionSchema) Schema(r huma.Registry) *huma.Schema {
	duration := DurationSchema{}.Schema(r)
	perState := &huma.Schema{Type: huma.TypeObject, Properties: map[string]*huma.Schema{}, AdditionalProperties: false}
	for _, state := range TerminalStates {
		perState.Properties[state.String()] = duration
	}
	return &huma.Schema{
		OneOf:    []*huma.Schema{duration, perState},
		Examples: []any{map[string]any{"completed": "1h", "failed": "30d"}},
	}
}

// readOnlyFieldHint returns extra text for the error that a client gets for setting a read-only
// field. The text explains how that field is set instead. It is "" for most fields.
func readOnlyFieldHint(name string) string {
	switch name {
	case "paused", "pause_reason", "paused_until", "pauses":
		return " and use POST …/pause or …/resume instead"
	case "command":
		return " and set template.payload instead"
	case "host":
		return " and set template.requires instead"
	case "name":
		return " because the URL path sets it"
	}
	return ""
}

// Reason decodes a body of the form {"reason": "..."}.
func (b RawJSON) Reason() (reason string, err error) {
	err = b.Decode(Fields{ReasonField(&reason)})
	return reason, err
}

// SignalPayload returns the body as the payload of a signal. If there is no body, it returns JSON null.
func (b RawJSON) SignalPayload() (job.JSON, error) {
	if len(b) == 0 {
		return job.JSON("null"), nil
	}
	if job.JSON(b).Depth() > job.MaxJSONDepth {
		return nil, BadRequest("too_deep", "the body is nested more than %d levels deep", job.MaxJSONDepth)
	}
	return job.JSON(b), nil
}

// Retention decodes and validates a retention policy.
func (b RawJSON) Retention() (*job.Retention, error) {
	var d Decoder
	retention := DecodeRetention(&d, FieldPath{}, b)
	d.AddInvalid(FieldPath{}, model.ValidateRetention(retention, ""))
	return retention, d.Err()
}
