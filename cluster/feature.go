package cluster

import (
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/wording"
)

// Feature is a part of a request that needs a cluster version.
type Feature struct {
	// Name is the subject of the error message, such as `the option "resources"`.
	Name string
	// Version is the cluster version that introduced the feature.
	Version int
}

// FeatureOf returns the newest feature that c uses.
func FeatureOf(c command.Command) Feature {
	version := command.MinSchemaVersion(c)
	return Feature{Name: featureName(c, version), Version: version}
}

// featureName names the part of c that needs the given version.
func featureName(c command.Command, version int) string {
	switch c.(type) {
	case *command.Submit, *command.SubmitAll, *command.StartChildren, *command.CreateBatch, *command.SetSchedule, *command.SetJobType:
		switch version {
		case gate.Resources:
			return `the option "resources"`
		case gate.OrderingKeys:
			return `the option "ordering_key"`
		}
	case *command.StartOperation:
		switch version {
		case gate.ErrorFilter:
			return `the filter "error" in a bulk operation`
		case gate.OrderingKeys:
			return `the filter "ordering_key" in a bulk operation`
		}
	case *command.ApproveEnrollment, *command.RevokeEnrollment, *command.DeleteEnrollment:
		return `the parameter "key_id"`
	case *command.UpdateSaga, *command.RollBackJob:
		return "a saga"
	}
	return fmt.Sprintf("a feature of the request (command %s)", c.Kind())
}

// TooNewError rejects a request that uses f before the cluster has its version. risesAt is when the cluster
// version will rise, or zero if that is unknown.
func (f Feature) TooNewError(risesAt job.Time) *job.Error {
	err := wording.Error(fact.CommandTooNew.Reject(f.Name)) // for its kind, code and hint
	err.Message = fmt.Sprintf("%s needs cluster version %d", f.Name, f.Version)
	if risesAt == 0 {
		return err
	}
	return err.WithHint("every node is upgraded, and the cluster version rises at %s; try again then", risesAt)
}
