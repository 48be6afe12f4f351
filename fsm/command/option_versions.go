package command

import (
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/model"
)

// The commands in this file are those through which a job option that needs a cluster version can enter the
// cluster. A workflow's options are gated when it is saved.

func versionOfOptions(isOrdered, hasResources bool) int {
	switch {
	case hasResources:
		return gate.Resources
	case isOrdered:
		return gate.OrderingKeys
	}
	return 0
}

func versionOfSpec(s *model.Spec) int { return versionOfOptions(s.IsOrdered(), len(s.Resources) > 0) }

func versionOfSubmissions(c Command) (version int) {
	EachSubmission(c, func(s *Submit) { version = max(version, versionOfSpec(&s.Spec)) })
	return version
}

// MinSchemaVersion implements VersionGated.
func (c *Submit) MinSchemaVersion() int { return versionOfSpec(&c.Spec) }

// MinSchemaVersion implements VersionGated.
func (c *SubmitAll) MinSchemaVersion() int { return versionOfSubmissions(c) }

// MinSchemaVersion implements VersionGated.
func (c *StartChildren) MinSchemaVersion() int { return versionOfSubmissions(c) }

// MinSchemaVersion implements VersionGated.
func (c *CreateBatch) MinSchemaVersion() int {
	version := versionOfSubmissions(c)
	for _, callback := range []*model.Template{c.Spec.OnSuccess, c.Spec.OnFailure, c.Spec.OnComplete} {
		if callback != nil {
			version = max(version, versionOfSpec(&callback.Spec))
		}
	}
	return version
}

// MinSchemaVersion implements VersionGated.
func (c *SetSchedule) MinSchemaVersion() int { return versionOfSpec(&c.Spec.Template.Spec) }

// MinSchemaVersion implements VersionGated.
func (c *SetJobType) MinSchemaVersion() int {
	return versionOfOptions(model.DefaultsAreOrdered(c.Spec.Defaults), model.DefaultsHaveResources(c.Spec.Defaults))
}
