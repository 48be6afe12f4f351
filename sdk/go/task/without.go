package task

import (
	"slices"

	"github.com/orrery-io/orrery/api"
)

// Without turns off the task's "unique", "debounce", "collect", "ordering_key" or "delay" for one job. It also turns
// off an option that the task's agents declare, and that this definition lacks.
func Without(options ...string) Option {
	return func(s *api.Submission) { s.Without = slices.Concat(s.Without, options) }
}
