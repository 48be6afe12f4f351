package httpapi

import (
	"bytes"
	"fmt"
	"net/http"

	"github.com/danielgtaylor/huma/v2"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/jsonscan"
	"github.com/orrery-io/orrery/internal/schema"
)

// JobTypeBody is what a user says of a type of jobs. It is read by decodeType; the struct is
// what the OpenAPI document says of it, and a test compares the two.
type JobTypeBody struct {
	Description string            `json:"description,omitempty" doc:"For people." maxLength:"1000"`
	Schema      schemaText        `json:"schema,omitzero" doc:"The JSON Schema of the payload (draft 4 to 2020-12), up to 64 KiB. It can refer only to itself. Jobs that don't fit are refused."`
	Defaults    TypeDefaults      `json:"defaults,omitzero" doc:"What jobs of the type get that don't say it themselves."`
	Errors      []ErrorPolicyBody `json:"errors,omitempty" doc:"What follows certain failures; the first that matches counts." maxItems:"50"`
	Retention   retentionText     `json:"retention,omitzero" doc:"How long jobs of the type are kept after they ended."`
}

// TypeDefaults are the fields of a submission for which a type may have a default.
type TypeDefaults struct {
	Queue       string       `json:"queue,omitempty" maxLength:"200"`
	Priority    *int         `json:"priority,omitempty" minimum:"0" maximum:"9"`
	MaxAttempts int          `json:"max_attempts,omitempty" minimum:"1" maximum:"100"`
	Retry       RetryPolicy  `json:"retry,omitzero"`
	Timeout     durationText `json:"timeout,omitzero"`
	Lease       durationText `json:"lease,omitzero"`
	Tags        []string     `json:"tags,omitempty" maxItems:"32"`

	Concurrency     []job.Concurrency `json:"concurrency,omitempty" maxItems:"8"`
	Rate            []job.Rate        `json:"rate,omitempty" maxItems:"8"`
	FairnessKey     string            `json:"fairness_key,omitempty" maxLength:"200"`
	FairnessKeyFrom string            `json:"fairness_key_from,omitempty" maxLength:"500"`
	Requires        string            `json:"requires,omitempty" maxLength:"2000"`
	Placement       string            `json:"placement,omitempty" maxLength:"200"`
}

// ErrorPolicyBody says what follows certain failures.
type ErrorPolicyBody struct {
	Match string       `json:"match" doc:"A kind of error such as timeout; or a pattern, in which * is any text, for the kind or for kind and message as \"kind: message\"." example:"smtp: 4*"`
	Do    actionText   `json:"do" doc:"retry counts the failure and tries again after delay; fail ends the job; snooze counts no failure and tries again after delay."`
	Delay durationText `json:"delay,omitzero" doc:"Until the next attempt; without it the job's retry policy says."`
}

func errorPolicyDocs() map[string]string {
	return map[string]string{
		"match": "Which failures: by their kind, or by \"kind: message\"; * is any text.",
		"do":    "What follows.",
		"delay": "Until the next attempt; absent for what the job's retry policy says.",
	}
}

// schemaText is a JSON Schema.
type schemaText struct{}

// Schema implements huma.SchemaProvider.
func (schemaText) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{OneOf: []*huma.Schema{{Type: huma.TypeObject}, {Type: huma.TypeBoolean}}}
}

func jobTypeNames() []string {
	return []string{"description", "schema", "defaults", "errors", "retention"}
}

// shownTypeNames are fields that only answers have: see shownNames.
func shownTypeNames() []string {
	return []string{
		"namespace", "name", "revision", "created_at", "updated_at", "updated_by", "paused", "pause_reason", "paused_at", "paused_by", "paused_until", "agents",
	}
}

// readType reads what is said of a type.
func (a *API) readType(w *response, r *http.Request) (*job.TypeSpec, error) {
	if _, err := contentType(r, typeJSON); err != nil {
		return nil, err
	}
	b, err := a.read(w, r, 4*job.MaxSchema)
	if err != nil {
		return nil, err
	}
	defer a.buffers.put(b)
	if f := checkJSON("the body", b.Bytes()); f != nil {
		return nil, f
	}
	s, err := decodeType(b.Bytes())
	if err != nil {
		return nil, err
	}
	if faults := a.admitter.CheckDefaults(s.Defaults); len(faults) > 0 {
		return nil, invalidFields("invalid_value", below(path{parent: "/defaults"}, faults))
	}
	return s, nil
}

// decodeType reads a definition. What it returns is checked and shares no memory with raw,
// which must have passed checkJSON.
func decodeType(raw []byte) (*job.TypeSpec, error) {
	var d decoder
	s := new(job.TypeSpec)
	known := jobTypeNames()
	names := append(known, shownTypeNames()...)
	d.object(path{}, raw, names, func(n int, value []byte) {
		p := path{"", names[n]}
		switch names[n] {
		case "description":
			s.Description = d.text(p, value)
		case "schema":
			s.Schema = bytes.Clone(jsonscan.Trim(value))
		case "defaults":
			s.Defaults = d.defaults(p, value)
		case "errors":
			d.list(p, value, "policies", job.MaxErrorPolicies, func(p path, raw []byte) { s.Errors = append(s.Errors, d.errorPolicy(p, raw)) })
		case "retention":
			s.Retention = d.retention(p, value)
		default:
			d.fail("read_only_field", p, "is not for you to set; leave it out%s", insteadOf(names[n]))
		}
	})
	if len(d.fields) == 0 {
		for _, f := range s.Validate() {
			d.add("invalid_value", f)
		}
	}
	if len(d.fields) == 0 && len(s.Schema) > 0 {
		_, faults := schema.New(s.Schema)
		for _, f := range faults {
			d.add("invalid_schema", job.FieldError{Pointer: "/schema" + f.Pointer, Detail: f.Detail})
		}
	}
	return s, d.err()
}

// typed are the fields of a submission for which a type may have a default.
var typed, typedNames = func() (fields []*SubmissionField, names []string) {
	for i := range submissionFields {
		if f := &submissionFields[i]; f.typed != 0 {
			fields, names = append(fields, f), append(names, f.Name)
		}
	}
	return fields, names
}()

// defaults reads them with the decoders of submissions.
func (d *decoder) defaults(p path, raw []byte) *job.Defaults {
	var s submission
	var named job.FieldSet
	parent := p.String()
	d.object(p, raw, typedNames, func(n int, value []byte) {
		f := typed[n]
		named |= f.typed
		f.read(d, path{parent, f.Name}, value, f.at(&s))
	})
	out := job.DefaultsOf(&s.spec, named)
	if out != nil {
		out.FairnessKeyFrom = s.fairnessFrom
	}
	return out
}

func (d *decoder) errorPolicy(p path, raw []byte) (e job.ErrorPolicy) {
	names, parent := []string{"match", "do", "delay"}, p.String()
	d.object(p, raw, names, func(n int, value []byte) {
		at := path{parent, names[n]}
		switch names[n] {
		case "match":
			e.Match = d.text(at, value)
		case "do":
			d.parse(at, value, &e.Action)
		case "delay":
			e.Delay = d.duration(at, value, false)
		}
	})
	return e
}

// endStates are those in which jobs are kept for a while.
var endStates = []job.State{job.Completed, job.Failed, job.TimedOut, job.Cancelled, job.Expired}

// retention reads how long jobs are kept: one duration for all, or one for each end state.
func (d *decoder) retention(p path, raw []byte) *job.Retention {
	r := new(job.Retention)
	if raw[0] == '"' {
		keep := d.duration(p, raw, false)
		for _, s := range endStates {
			*r.Field(s) = keep
		}
		return r.OrNil()
	}
	names := make([]string, len(endStates))
	for i, s := range endStates {
		names[i] = s.String()
	}
	parent := p.String()
	d.object(p, raw, names, func(n int, value []byte) {
		*r.Field(endStates[n]) = d.duration(path{parent, names[n]}, value, false)
	})
	return r.OrNil()
}

func retentionDocs() map[string]string {
	docs := map[string]string{}
	for _, s := range endStates {
		docs[s.String()] = fmt.Sprintf("For jobs that ended as %s; absent for what is said less specifically.", s)
	}
	return docs
}

// retentionText is how long jobs are kept after they ended.
type retentionText struct{}

// Schema implements huma.SchemaProvider.
func (retentionText) Schema(r huma.Registry) *huma.Schema {
	one := durationText{}.Schema(r)
	each := &huma.Schema{Type: huma.TypeObject, Properties: map[string]*huma.Schema{}, AdditionalProperties: false}
	for _, s := range endStates {
		each.Properties[s.String()] = one
	}
	return &huma.Schema{OneOf: []*huma.Schema{one, each}, Examples: []any{map[string]any{"completed": "1h", "failed": "30d"}}}
}
