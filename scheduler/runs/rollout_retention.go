package runs

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// defaultRolloutRetention is the minimum time for which a finished rollout can be rolled back, unless its
// workflow sets a retention.
const defaultRolloutRetention = 30 * job.Day

// setRolloutRetention applies defaultRolloutRetention to a new run of the named workflow. It also covers a run
// whose rollout is in a child workflow, because a rollback starts at the top-level run.
func (d *DefinitionCache) setRolloutRetention(ctx context.Context, name model.Key, spec *model.RunSpec) error {
	if spec.Retention != 0 {
		return nil
	}

	mayRollOut, err := d.MayRollOut(ctx, name, spec.Version)
	if mayRollOut {
		spec.Retention = defaultRolloutRetention
		spec.RetentionIsDefault = true
	}
	return err
}
