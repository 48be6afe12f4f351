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

func errorPolicyDocs() map[string]string {
	return map[string]string{
		"match": "Which failures: by their kind, or by \"kind: message\"; * is any text.",
		"do":    "What follows.",
		"delay": "Until the next attempt; absent for what the job's retry policy says.",
	}
}

// jsonSchemaSchema is a JSON Schema.
type jsonSchemaSchema struct{}

// Schema implements huma.SchemaProvider.
func (jsonSchemaSchema) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{OneOf: []*huma.Schema{{Type: huma.TypeObject}, {Type: huma.TypeBoolean}}}
}

func jobTypeFields() []string {
	return []string{"description", "schema", "defaults", "errors", "retention"}
}

// readOnlyTypeFields are fields that only answers have: see readOnlyScheduleFields.
func readOnlyTypeFields() []string {
	return []string{
		"namespace", "name", "revision", "created_at", "updated_at", "updated_by", "paused", "pause_reason", "paused_at", "paused_by", "paused_until", "agents",
	}
}

// readType reads what is said of a type.
func (h *typeHandler) readType(w *response, r *http.Request) (*job.TypeSpec, error) {
	b, err := w.readJSON(r, 4*job.MaxSchema, mediaJSON)
	if err != nil {
		return nil, err
	}
	defer putBuffer(b)
	s, err := decodeType(b.Bytes())
	if err != nil {
		return nil, err
	}
	if faults := h.admitter.CheckDefaults(s.Defaults); len(faults) > 0 {
		return nil, errInvalidFields("invalid_value", prefixPointers(fieldPath{parent: "/defaults"}, faults))
	}
	return s, nil
}

// decodeType reads a definition. What it returns is checked and shares no memory with raw,
// which must have passed checkJSON.
func decodeType(raw []byte) (*job.TypeSpec, error) {
	var d decoder
	s := new(job.TypeSpec)
	known := jobTypeFields()
	names := append(known, readOnlyTypeFields()...)
	d.object(fieldPath{}, raw, names, func(n int, value []byte) {
		p := fieldAt("", names[n])
		switch names[n] {
		case "description":
			s.Description = d.string(p, value)
		case "schema":
			s.Schema = bytes.Clone(jsonscan.Trim(value))
		case "defaults":
			s.Defaults = decodeTypeDefaults(&d, p, value)
		case "errors":
			d.array(p, value, "policies", job.MaxErrorPolicies, func(p fieldPath, raw []byte) { s.Errors = append(s.Errors, decodeErrorPolicy(&d, p, raw)) })
		case "retention":
			s.Retention = decodeRetention(&d, p, value)
		default:
			d.fail("read_only_field", p, "is not for you to set; leave it out%s", readOnlyFieldHint(names[n]))
		}
	})
	if len(d.fieldErrors) == 0 {
		for _, f := range s.Validate() {
			d.addError("invalid_value", f)
		}
	}
	if len(d.fieldErrors) == 0 && len(s.Schema) > 0 {
		_, faults := schema.New(s.Schema)
		for _, f := range faults {
			d.addError("invalid_schema", job.FieldError{Pointer: "/schema" + f.Pointer, Detail: f.Detail})
		}
	}
	return s, d.err()
}

func decodeErrorPolicy(d *decoder, p fieldPath, raw []byte) (e job.ErrorPolicy) {
	names, parent := []string{"match", "do", "delay"}, p.String()
	d.object(p, raw, names, func(n int, value []byte) {
		at := fieldAt(parent, names[n])
		switch names[n] {
		case "match":
			e.Match = d.string(at, value)
		case "do":
			d.unmarshalText(at, value, &e.Action)
		case "delay":
			e.Delay = d.duration(at, value, false)
		}
	})
	return e
}

func retentionDocs() map[string]string {
	docs := map[string]string{}
	for _, s := range terminalStates {
		docs[s.String()] = fmt.Sprintf("For jobs that ended as %s; absent for what is said less specifically.", s)
	}
	return docs
}
