package scheduleapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/submission"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
)

// replaceableFields lists the fields of a definition whose values can be objects.
func replaceableFields() []string {
	return []string{"input", "catch_up", "template.payload", "template.metadata", "template.resources", "template.retry", "template.unique"}
}

func replaceParam() rest.Param {
	return rest.Param{
		Name:    "replace",
		Kind:    "list",
		Enum:    replaceableFields(),
		Example: "template.payload",
		Doc:     "The fields to replace completely instead of merging. For these fields, the value in the patch is stored unchanged, including any nulls inside it.",
	}
}

func (h *Handler) patchSchedule(x *rest.Exchange, body rest.Body[api.ScheduleDefinition]) (*api.Schedule, error) {
	replace := x.Query.Choices("replace", "a replaceable field", replaceableFields())
	if err := x.Query.Err(); err != nil {
		return nil, err
	}
	patch := body.RawJSON
	if err := rejectUnknownPatchFields(patch); err != nil {
		return nil, err
	}

	return h.setSchedule(x, func(old *model.Schedule) (*model.ScheduleSpec, error) {
		if old == nil {
			return nil, job.ErrScheduleNotFound
		}
		// Reserve extra memory if the stored schedule is large. Even a small patch makes several
		// copies of the whole schedule.
		if size := old.Msgsize(); !x.TryReserveBodyMemory(int64(2*len(patch) + 6*size)) {
			return nil, rest.ErrNoMemory
		}
		return applySchedulePatch(&old.ScheduleSpec, patch, replace)
	})
}

// rejectUnknownPatchFields returns an error if patch contains an unknown field. This check must
// come before the merge, because the merge drops every field that is null. A misspelled field with
// a null value would otherwise go unnoticed.
func rejectUnknownPatchFields(patch []byte) error {
	var d rest.Decoder
	writable := writableScheduleFields()
	// ForEachFieldIndex records unknown fields itself, so checkNames has nothing to do for the known ones.
	checkNames := func(p rest.FieldPath, object []byte, names []string) {
		d.ForEachFieldIndex(p, object, names, func(int, []byte) {})
	}
	checkTemplateField := func(i int, value []byte) {
		field := submission.FieldNames[i]
		if names := submission.NestedFieldNames(field); names != nil && value[0] == '{' {
			checkNames(rest.FieldAt("/template", field), value, names)
		}
	}

	known := append(writable, readOnlyScheduleFields()...)
	d.ForEachFieldIndex(rest.FieldPath{}, patch, known, func(i int, value []byte) {
		isReadOnly := i >= len(writable)
		if isReadOnly || value[0] != '{' {
			return // DecodeSchedule validates this field after the merge
		}
		switch writable[i] {
		case "catch_up":
			checkNames(rest.FieldAt("", "catch_up"), value, catchUpFields(new(job.CatchUp)).Names())
		case "template":
			d.ForEachFieldIndex(rest.FieldAt("", "template"), value, submission.FieldNames, checkTemplateField)
		}
	})
	return d.Err()
}

// applySchedulePatch applies a merge patch to a definition. The fields in replace are not merged.
func applySchedulePatch(old *model.ScheduleSpec, patch []byte, replace []string) (*model.ScheduleSpec, error) {
	var encoded bytes.Buffer
	if err := rest.AppendJSONLine(&encoded, old); err != nil {
		return nil, err
	}
	// Remove the values that the template inherited from its job type, or decoding would make them explicit.
	removeInherited := submission.PatchRemovingInheritedFields(old.Template.InheritedFields())
	current := job.JSON(encoded.Bytes()).MergePatch(removeInherited)

	merged := current.MergePatch(patch)
	for _, path := range replaceableFields() {
		if slices.Contains(replace, path) {
			merged = replaceField(merged, patch, strings.Split(path, "."))
		}
	}

	spec, err := DecodeSchedule(merged)
	if err != nil {
		return nil, err
	}
	if payload := old.Template.Payload; bytes.Equal(jsonscan.Canonical(payload), jsonscan.Canonical(spec.Template.Payload)) {
		spec.Template.Payload = payload // the payload is unchanged, so keep its original formatting
	}
	return spec, nil
}

// replaceField overwrites one field of a patched document with the value from the patch, instead of
// merging the two values. The merged argument is the patched document, and path locates the field.
// If the patch omits or removes the field, the document is returned unchanged.
func replaceField(merged, patch job.JSON, path []string) job.JSON {
	if len(path) == 0 {
		return patch
	}

	var patchFields, mergedFields map[string]json.RawMessage
	name := path[0]
	err := errors.Join(json.Unmarshal(patch, &patchFields), json.Unmarshal(merged, &mergedFields))
	if err != nil || patchFields[name] == nil || mergedFields[name] == nil {
		return merged // nothing to replace; if a value has the wrong type, DecodeSchedule reports that later
	}
	replaced := replaceField(job.JSON(mergedFields[name]), job.JSON(patchFields[name]), path[1:])
	mergedFields[name] = json.RawMessage(replaced)

	var b bytes.Buffer
	_ = rest.AppendJSONLine(&b, mergedFields) // every value is valid JSON
	return bytes.TrimSpace(b.Bytes())
}
