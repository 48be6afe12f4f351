package rest

import (
	"bytes"
	"net/http"

	"github.com/danielgtaylor/huma/v2"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/jsonscan"
	"github.com/orrery-io/orrery/internal/model"
)

// MaxReasonBytes is the maximum length of the reason text that a client gives for an action.
const MaxReasonBytes = 500

// ReadReasonBody decodes an optional body of the form {"reason": "..."}.
func (re *Response) ReadReasonBody(r *http.Request) (reason string, err error) {
	err = re.DecodeBody(r, MaxSmallBodyBytes, true, Fields{ReasonField(&reason)})
	return reason, err
}

// ReadSignalPayload returns the request body as the payload of a signal. If there is no body, it
// returns JSON null.
func (re *Response) ReadSignalPayload(r *http.Request) (job.JSON, error) {
	if r.ContentLength == 0 {
		return job.JSON("null"), nil
	}
	b, err := re.ReadJSONBody(r, job.MaxStepsSize, MediaJSON)
	if err != nil {
		return nil, err
	}
	defer PutBuffer(b)
	payload := job.JSON(bytes.Clone(jsonscan.Trim(b.Bytes())))
	if payload.Depth() > job.MaxJSONDepth {
		return nil, BadRequest("too_deep", "the body is nested more than %d levels deep", job.MaxJSONDepth)
	}
	return payload, nil
}

// SignalPayloadSchema documents the body that ReadSignalPayload reads.
type SignalPayloadSchema struct{}

// Schema implements huma.SchemaProvider.
func (SignalPayloadSchema) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{Description: "Any JSON value, which is passed to the handler. Defaults to null if the request has no body.", Examples: []any{map[string]any{"by": "ann"}}}
}

// RetentionDoc describes the routes that set a retention policy.
const RetentionDoc = "The policy applies to jobs that do not set their own retention, including jobs that have already finished. " +
	"The most specific policy takes precedence, in this order: job, job type, queue, namespace, cluster " +
	"(retention_completed and the related settings). If you omit a state, its retention period is cleared and the next policy in this order applies."

// TerminalStates lists the states for which a retention period can be set.
var TerminalStates = []job.State{job.Completed, job.Failed, job.TimedOut, job.Cancelled, job.Expired}

// ReadRetention decodes and validates a request body that contains a retention policy.
func (re *Response) ReadRetention(r *http.Request) (*job.Retention, error) {
	b, err := re.ReadJSONBody(r, MaxSmallBodyBytes, MediaJSON)
	if err != nil {
		return nil, err
	}
	defer PutBuffer(b)
	var d Decoder
	retention := DecodeRetention(&d, FieldPath{}, jsonscan.Trim(b.Bytes()))
	for _, f := range model.ValidateRetention(retention, "") {
		d.AddError("invalid_value", f)
	}
	return retention, d.Err()
}

// DecodeRetention decodes a retention policy: one duration, or an object with a duration for each
// terminal state.
func DecodeRetention(d *Decoder, p FieldPath, raw []byte) *job.Retention {
	r := new(job.Retention)
	if raw[0] == '"' {
		period := d.Duration(p, raw, false)
		for _, s := range TerminalStates {
			*r.FieldForState(s) = period
		}
		return r.OrNil()
	}
	var fields Fields
	for _, s := range TerminalStates {
		fields = append(fields, DurationField(s.String(), r.FieldForState(s)))
	}
	d.Object(p, raw, fields)
	return r.OrNil()
}

// RetentionSchema documents the values that DecodeRetention accepts.
type RetentionSchema struct{}

// Schema implements huma.SchemaProvider.
func (RetentionSchema) Schema(r huma.Registry) *huma.Schema {
	one := DurationSchema{}.Schema(r)
	each := &huma.Schema{Type: huma.TypeObject, Properties: map[string]*huma.Schema{}, AdditionalProperties: false}
	for _, s := range TerminalStates {
		each.Properties[s.String()] = one
	}
	return &huma.Schema{OneOf: []*huma.Schema{one, each}, Examples: []any{map[string]any{"completed": "1h", "failed": "30d"}}}
}

// readOnlyFieldHint returns extra text for the error that a client gets for setting a read-only
// field. The text explains how that field is set instead. It is "" for most fields.
func readOnlyFieldHint(name string) string {
	switch name {
	case "paused", "pause_reason", "paused_until":
		return " and use POST …/pause or …/resume instead"
	case "name":
		return " because the URL path sets it"
	}
	return ""
}
