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
// Resources can have an entry for each source.
func EffectiveOptions(defaults *job.Defaults, fromType model.OptionSet, task *model.TaskOptions, fromTask model.OptionSet) []api.EffectiveOption {
	typeValues := membersOf(defaults)
	declared := cmp.Or(task, new(model.TaskOptions)).Values
	declared.Resources = task.ResourcesLeftBy(defaults)
	taskValues := membersOf(declared.Public())

	options := []api.EffectiveOption{}
	for _, name := range FieldNames {
		bit := model.OptionNamed(name)
		if bit&fromType != 0 && typeValues[name] != nil {
			options = append(options, api.EffectiveOption{Name: name, Value: typeValues[name], Source: api.SourceType})
		}
		if bit&fromTask&task.Options() != 0 && taskValues[name] != nil {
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
