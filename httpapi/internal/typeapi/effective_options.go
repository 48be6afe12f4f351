package typeapi

import (
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/httpapi/internal/submission"
	"github.com/orrery-io/orrery/internal/model"
)

// declarationsOf returns the declarations of a job type that have options.
func (h *Handler) declarationsOf(namespace, jobType string) []*model.Declaration {
	return h.Machine.Declarations(func(d *model.Declaration) bool {
		return d.Namespace == namespace && d.Type == jobType && d.Options != nil
	})
}

// effectiveOptions returns the options of a job that sets none, for each group of queues with the same declaration.
func effectiveOptions(row *model.Type, declarations []*model.Declaration) (groups []api.QueueOptions) {
	empty := &model.Template{OmittedFields: ^model.FieldSet(0)}
	fromType := model.OptionsFromType(empty, row.Defaults)
	fromTask := model.OptionsLeftToTask(empty, row.Defaults)
	if row.Retention != nil {
		fromTask &^= model.OptionRetention
	}

	groupByOptions := map[string]int{}
	for _, d := range declarations {
		encoded := string(d.Options.Encode())
		i, exists := groupByOptions[encoded]
		if !exists {
			i = len(groups)
			groupByOptions[encoded] = i
			groups = append(groups, api.QueueOptions{Options: submission.EffectiveOptions(row.Defaults, fromType, d.Options, fromTask)})
		}
		groups[i].Queues = append(groups[i].Queues, d.Queue)
	}

	if fromType != 0 {
		groups = append(groups, api.QueueOptions{Options: submission.EffectiveOptions(row.Defaults, fromType, nil, 0)})
	}
	return groups
}
