package command

import (
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/model"
)

// The commands in this file are those through which an ordering key can enter the cluster. A workflow's keys are
// gated when it is saved.

func orderingVersionIf(isOrdered bool) int {
	if isOrdered {
		return gate.OrderingKeys
	}
	return 0
}

func submitsOrderedJob(c Command) (found bool) {
	EachSubmission(c, func(s *Submit) { found = found || s.Spec.IsOrdered() })
	return found
}

// MinSchemaVersion implements VersionGated.
func (c *Submit) MinSchemaVersion() int { return orderingVersionIf(c.Spec.IsOrdered()) }

// MinSchemaVersion implements VersionGated.
func (c *SubmitAll) MinSchemaVersion() int { return orderingVersionIf(submitsOrderedJob(c)) }

// MinSchemaVersion implements VersionGated.
func (c *StartChildren) MinSchemaVersion() int { return orderingVersionIf(submitsOrderedJob(c)) }

// MinSchemaVersion implements VersionGated.
func (c *CreateBatch) MinSchemaVersion() int {
	isOrdered := submitsOrderedJob(c)
	for _, callback := range []*model.Template{c.Spec.OnSuccess, c.Spec.OnFailure, c.Spec.OnComplete} {
		isOrdered = isOrdered || callback != nil && callback.IsOrdered()
	}
	return orderingVersionIf(isOrdered)
}

// MinSchemaVersion implements VersionGated.
func (c *SetSchedule) MinSchemaVersion() int { return orderingVersionIf(c.Spec.Template.IsOrdered()) }

// MinSchemaVersion implements VersionGated.
func (c *SetJobType) MinSchemaVersion() int {
	return orderingVersionIf(model.DefaultsAreOrdered(c.Spec.Defaults))
}
