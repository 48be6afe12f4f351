package jobimport

import (
	"context"
	"net/http"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/model"
)

// withoutTaskOptions keeps a copy from being merged, ordered or delayed by an option of its task that the original
// did not have. It changes only the jobs of tasks with options, because older nodes reject the field.
func (im *Importer) withoutTaskOptions(ctx context.Context, submission *api.Submission) error {
	hasOptions, isKnown := im.typeHasTaskOptions[submission.Type]
	if !isKnown {
		jobType, err := im.client.Types.Get(ctx, submission.Type)
		switch {
		case err == nil:
			hasOptions = slices.ContainsFunc(jobType.EffectiveOptions, func(o api.QueueOptions) bool { return len(o.Queues) > 0 })
		case !hasStatus(err, http.StatusNotFound) && !hasStatus(err, http.StatusForbidden):
			return err
		}
		im.typeHasTaskOptions[submission.Type] = hasOptions
	}

	if hasOptions {
		submission.Without = model.RemovableOptions.Names()
	}
	return nil
}
