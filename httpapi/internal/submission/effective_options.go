package submission

import (
	"cmp"
	"encoding/json"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// EffectiveOptions lists the options that a job takes from its type's defaults and from its task's declaration,
// in the order of a submission's fields. It lists only the options in fromType and fromTask.
func EffectiveOptions(defaults *job.Defaults, fromType model.OptionSet, task *model.TaskOptions, fromTask model.OptionSet) []api.EffectiveOption {
	typeValues := membersOf(defaults)
	taskValues := membersOf(cmp.Or(task, new(model.TaskOptions)).Values.Public())

	options := []api.EffectiveOption{}
	for _, name := range FieldNames {
		switch bit := model.OptionNamed(name); {
		case bit&fromType != 0 && typeValues[name] != nil:
			options = append(options, api.EffectiveOption{Name: name, Value: typeValues[name], Source: api.SourceType})
		case bit&fromTask&task.Options() != 0 && taskValues[name] != nil:
			options = append(options, api.EffectiveOption{Name: name, Value: taskValues[name], Source: api.SourceTask})
		}
	}
	return options
}

// membersOf returns the members of a struct's JSON encoding.
func membersOf(v any) (members map[string]job.JSON) {
	text, _ := json.Marshal(v) // options that were decoded and validated can be encoded
	_ = json.Unmarshal(text, &members)
	return members
}
