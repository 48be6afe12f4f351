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
// definition in a response does not show: which values are the job type's defaults, and the implicit run_as.
func (h *Handler) decodeEdit(x *rest.Exchange, old *model.Schedule, body []byte) (*model.ScheduleSpec, error) {
	shown, err := json.Marshal(h.withTypeDefaults(old).ScheduleSpec)
	if err != nil {
		return nil, err
	}
	var before, after struct {
		Template map[string]json.RawMessage `json:"template"`
	}
	if err := errors.Join(json.Unmarshal(shown, &before), json.Unmarshal(body, &after)); err != nil {
		return nil, err
	}

	isEdited := func(name string) bool { return !rest.SameJSON(before.Template[name], after.Template[name]) }
	if after.Template != nil {
		inherited := old.Template.InheritedFields() &^ submission.DefaultFieldsWhere(isEdited)
		if isEdited("type") {
			inherited &= model.FieldMaxAttempts // the former type's default must not make a command repeat
		}
		if string(before.Template["max_attempts"]) == "1" && (isEdited("type") || isEdited("retry")) {
			inherited &^= model.FieldMaxAttempts // the edit would raise the default, but the body allows one attempt
		}
		body = job.JSON(body).MergePatch(submission.PatchRemovingInheritedFields(inherited))
		if own := old.Template.Resources; len(own) > 0 && !isEdited("resources") { // the body also has the type's resources
			patch, _ := json.Marshal(map[string]any{"template": map[string]any{"resources": own}}) // numbers can be encoded
			body = replaceField(body, patch, []string{"template", "resources"})
		}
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
