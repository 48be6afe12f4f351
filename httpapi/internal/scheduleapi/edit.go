package scheduleapi

import (
	"encoding/json"
	"errors"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/submission"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

// decodeEdit decodes a valid definition that the client has derived from a response. It preserves what the
// definition in a response does not show: which values are inherited, and the implicit run_as.
func (h *Handler) decodeEdit(x *rest.Exchange, old *model.Schedule, body []byte) (*model.ScheduleSpec, error) {
	body, err := withoutInherited(body, &old.Template, h.effectiveTemplate(old), x.BodyWasFetched)
	if err != nil {
		return nil, err
	}
	spec, err := DecodeSchedule(body)
	if err != nil {
		return nil, err
	}

	author := access.Resolve(h.Machine, old.UpdatedBy)
	runsAsAuthor := old.RunAs == "" && spec.RunAs == "" && author.HasStoredIdentity()
	if x.BodyWasFetched && runsAsAuthor && author.Name != x.Principal.Name {
		if denied := x.Principal.CheckRunAs(h.Machine, x.Namespace, author.Name); denied != nil {
			return nil, denied.WithHint("the schedule runs as %s, who saved it; set run_as to %q to run it as yourself",
				author.Name, x.Principal.Name)
		}
		spec.RunAs = author.Name
	}
	return spec, nil
}

// withoutInherited removes from a definition the options of its template that are as they were shown, and that came
// from the job type or the task. own is the stored template. wasFetched is false for a body that the client wrote.
func withoutInherited(body job.JSON, own, shown *model.Template, wasFetched bool) (job.JSON, error) {
	var before map[string]json.RawMessage
	var after struct {
		Template map[string]json.RawMessage `json:"template"`
	}
	encoded, err := json.Marshal(shown)
	if err := errors.Join(err, json.Unmarshal(encoded, &before), json.Unmarshal(body, &after)); err != nil || after.Template == nil {
		return body, err
	}

	isEdited := func(name string) bool { return !rest.SameJSON(before[name], after.Template[name]) }
	inherited := optionsNamed(submission.DefaultFieldNames(own.InheritedFields()))
	const attempts = model.OptionSet(model.FieldMaxAttempts)
	if isEdited("type") {
		inherited &= attempts // the former type's default must not make a command repeat
	}
	if len(own.Resources) > 0 {
		inherited |= model.OptionResources
	}

	// A written body states its values, which another declaration would not supply. A fetched body only repeats
	// the task's, such as its secrets, and those must not follow the schedule to another application.
	mayChangeDeclaration := isEdited("type") || isEdited("queue") || isEdited("requires")
	if mayChangeDeclaration && !wasFetched {
		inherited &^= shown.FromTask
	} else {
		inherited |= shown.FromTask
	}

	changesDefault := isEdited("type") || isEdited("retry")
	if shown.FromTask&attempts != 0 {
		changesDefault = mayChangeDeclaration
	}
	if shown.MaxAttempts == 1 && changesDefault {
		inherited &^= attempts // the edit would raise the default, but the body allows one attempt
	}
	isInherited := func(name string) bool { return model.OptionNamed(name)&inherited != 0 && !isEdited(name) }

	// The values of metadata and resources were merged with the schedule's own, which must remain.
	removals, ownParts := map[string]any{}, map[string]any{}
	for name := range after.Template {
		if isInherited(name) {
			removals[name] = nil
		}
	}
	if isInherited("metadata") && len(own.Metadata) > 0 {
		ownParts["metadata"] = own.Metadata
	}
	if isInherited("resources") && len(own.Resources) > 0 {
		ownParts["resources"] = own.Resources
	}
	for _, fields := range []map[string]any{removals, ownParts} {
		patch, _ := json.Marshal(map[string]any{"template": fields}) // strings and numbers can be encoded
		body = body.MergePatch(patch)
	}
	return body, nil
}

func optionsNamed(fields []string) (options model.OptionSet) {
	for _, name := range fields {
		options |= model.OptionNamed(name)
	}
	return options
}
