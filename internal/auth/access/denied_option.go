package access

import "github.com/orrery-io/orrery/internal/model"

// DeniedOption returns the option that may be the reason why the principal cannot submit a job.
func (p Principal) DeniedOption(namespace string, spec *model.Spec) model.OptionSet {
	switch {
	case p.CheckJob(namespace, &model.Spec{Type: spec.Type, Queue: spec.Queue}) != nil:
		return model.OptionQueue
	case p.CheckJob(namespace, spec) != nil:
		return model.OptionSecrets
	}
	return model.OptionOnFailure
}
