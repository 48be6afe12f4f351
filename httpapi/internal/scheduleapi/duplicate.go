package scheduleapi

import (
	"errors"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wording"
)

// explainDuplicate replaces the hint of the error for a manual tick that duplicates a unique job. The usual hint
// suggests unique.on_conflict, which has no effect on a schedule. It returns other errors unchanged. s may be nil.
func explainDuplicate(err error, s *model.Schedule) error {
	rejection, ok := errors.AsType[*job.Error](err)
	if !ok || rejection.Code != "not_unique" || rejection.Job == 0 || s == nil {
		return err
	}

	const advice = "a schedule never creates a duplicate; see the existing job with %s, and try again when it no longer holds the key"
	rejection, show := wording.Error(rejection), job.ActionShowJob.On(rejection.Job)
	if s.Template.Unique != nil {
		return rejection.WithHint(advice+", or remove unique from the schedule's template", show)
	}
	return rejection.WithHint(advice+`; the task %s declares unique, which you can turn off with "without": ["unique"] in the schedule's template`,
		show, s.Template.Type)
}
