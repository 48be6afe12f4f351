package httpapi

import (
	"bytes"
	"net/http"

	"github.com/danielgtaylor/huma/v2"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/jsonscan"
)

// schedulePatchSchema is what the OpenAPI document says of the body of PATCH.
type schedulePatchSchema struct{}

// Schema implements huma.SchemaProvider.
func (schedulePatchSchema) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{
		Type:        huma.TypeObject,
		Description: "A JSON merge patch on a ScheduleBody: fields that are named are changed, null takes one away, lists are replaced as a whole.",
		Examples:    []any{map[string]any{"overlap": "skip", "jitter": nil}},
	}
}

func (h *scheduleHandler) patchSchedule(w *response, r *http.Request, _ *query) error {
	if _, err := checkContentType(r, mediaMergePatch, mediaJSON); err != nil {
		return err
	}
	b, err := w.readBody(r, maxSubmissionBody)
	if err != nil {
		return err
	}
	defer putBuffer(b)
	patch := b.Bytes()
	if f := checkJSON("the body", patch); f != nil {
		return f
	}
	if err := checkSchedulePatch(patch); err != nil {
		return err
	}
	name := r.PathValue("name")
	return h.setSchedule(w, r, func(old *job.Schedule) (*job.ScheduleSpec, error) {
		if old == nil {
			if err := h.backend.catchUp(r.Context()); err != nil {
				return nil, err
			}
			if old, err = h.machine.Schedule(w.namespacedKey(name)); err != nil {
				return nil, wrapScheduleNotFound(name, err)
			}
		}
		// Patching copies the whole schedule several times, however small the patch is.
		if size := old.Msgsize(); size > unmeteredBodyBytes && !w.reserveBody(int64(2*len(patch)+6*size)) {
			return nil, errNoMemory
		}
		return applySchedulePatch(&old.ScheduleSpec, patch)
	})
}

// checkSchedulePatch refuses names that no schedule has: a null for one of them would go
// unnoticed otherwise.
func checkSchedulePatch(patch []byte) error {
	var d decoder
	top := scheduleFields()
	none := func(int, []byte) {}
	d.object(fieldPath{}, patch, append(top, readOnlyScheduleFields()...), func(n int, value []byte) {
		if n >= len(top) || value[0] != '{' {
			return // decodeSchedule says what is wrong with it
		}
		switch top[n] {
		case "catch_up":
			d.object(fieldAt("", "catch_up"), value, catchUpFields(), none)
		case "template":
			d.object(fieldAt("", "template"), value, submissionNames, func(n int, value []byte) {
				if names := nestedFields(submissionNames[n]); names != nil && value[0] == '{' {
					d.object(fieldAt("/template", submissionNames[n]), value, names, none)
				}
			})
		}
	})
	return d.err()
}

// applySchedulePatch applies a merge patch to a definition.
func applySchedulePatch(old *job.ScheduleSpec, patch []byte) (*job.ScheduleSpec, error) {
	var b bytes.Buffer
	if err := encodeJSON(&b, old); err != nil {
		return nil, err
	}
	said := job.JSON(b.Bytes()).MergePatch(clearInheritedPatch(old.Template.Omitted))
	spec, err := decodeSchedule(said.MergePatch(patch))
	if err != nil {
		return nil, err
	}
	if p := old.Template.Payload; bytes.Equal(jsonscan.Canonical(p), jsonscan.Canonical(spec.Template.Payload)) {
		spec.Template.Payload = p // as it was sent
	}
	return spec, nil
}
