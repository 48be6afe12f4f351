package httpapi

import (
	"bytes"
	"net/http"

	"github.com/danielgtaylor/huma/v2"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/jsonscan"
)

// maxReasonBytes bounds a reason, in bytes.
const maxReasonBytes = 500

// readReason reads an optional body of type Reason.
func (w *response) readReason(r *http.Request) (reason string, err error) {
	err = w.decodeBody(r, maxSmallBody, true, []string{"reason"}, func(d *decoder, p fieldPath, _ string, value []byte) {
		reason = decodeReason(d, p, value)
	})
	return reason, err
}

// decodeReason reads why somebody does something.
func decodeReason(d *decoder, p fieldPath, value []byte) string {
	text := d.string(p, value)
	if len(text) > maxReasonBytes {
		d.fail("out_of_range", p, "is %d bytes long; the limit is %d", len(text), maxReasonBytes)
	}
	return text
}

// readSignal reads a body that is what a signal says, null for none.
func (w *response) readSignal(r *http.Request) (job.JSON, error) {
	if r.ContentLength == 0 {
		return job.JSON("null"), nil
	}
	b, err := w.readJSON(r, job.MaxStepsSize, mediaJSON)
	if err != nil {
		return nil, err
	}
	defer putBuffer(b)
	payload := job.JSON(bytes.Clone(jsonscan.Trim(b.Bytes())))
	if payload.Depth() > job.MaxDepth {
		return nil, errInvalid("too_deep", "the body is nested more than %d levels deep", job.MaxDepth)
	}
	return payload, nil
}

// signalPayloadSchema is what the OpenAPI document says of the body of a signal.
type signalPayloadSchema struct{}

// Schema implements huma.SchemaProvider.
func (signalPayloadSchema) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{Description: "Any JSON value, which the handler gets; null without a body.", Examples: []any{map[string]any{"by": "ann"}}}
}

// retentionDoc is what both routes have in common.
const retentionDoc = "It counts for jobs that don't say it themselves, also for those that have ended already. The most specific one counts: that of the job, of its type, of its queue, of its namespace, of the cluster (the settings retention_completed and so on). What the body leaves out is said no longer."

// terminalStates are those in which jobs are kept for a while.
var terminalStates = []job.State{job.Completed, job.Failed, job.TimedOut, job.Cancelled, job.Expired}

// readRetention reads a body that says how long jobs are kept.
func (w *response) readRetention(r *http.Request) (*job.Retention, error) {
	b, err := w.readJSON(r, maxSmallBody, mediaJSON)
	if err != nil {
		return nil, err
	}
	defer putBuffer(b)
	var d decoder
	keep := decodeRetention(&d, fieldPath{}, jsonscan.Trim(b.Bytes()))
	for _, f := range keep.Validate("") {
		d.addError("invalid_value", f)
	}
	return keep, d.err()
}

// decodeRetention reads how long jobs are kept: one duration for all, or one for each end state.
func decodeRetention(d *decoder, p fieldPath, raw []byte) *job.Retention {
	r := new(job.Retention)
	if raw[0] == '"' {
		keep := d.duration(p, raw, false)
		for _, s := range terminalStates {
			*r.Field(s) = keep
		}
		return r.OrNil()
	}
	names := make([]string, len(terminalStates))
	for i, s := range terminalStates {
		names[i] = s.String()
	}
	parent := p.String()
	d.object(p, raw, names, func(n int, value []byte) {
		*r.Field(terminalStates[n]) = d.duration(fieldAt(parent, names[n]), value, false)
	})
	return r.OrNil()
}

// retentionSchema is how long jobs are kept after they ended.
type retentionSchema struct{}

// Schema implements huma.SchemaProvider.
func (retentionSchema) Schema(r huma.Registry) *huma.Schema {
	one := durationSchema{}.Schema(r)
	each := &huma.Schema{Type: huma.TypeObject, Properties: map[string]*huma.Schema{}, AdditionalProperties: false}
	for _, s := range terminalStates {
		each.Properties[s.String()] = one
	}
	return &huma.Schema{OneOf: []*huma.Schema{one, each}, Examples: []any{map[string]any{"completed": "1h", "failed": "30d"}}}
}

// readOnlyFieldHint says which request sets a field that is no part of the definition.
func readOnlyFieldHint(name string) string {
	switch name {
	case "paused", "pause_reason", "paused_until":
		return ", and POST …/pause or …/resume"
	case "name":
		return ": it stands in the path"
	}
	return ""
}
