package record

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// LogLineOverhead is a fixed cost per log line, in bytes. Each line adds the length of its text
// plus this overhead to the size of its log.
const LogLineOverhead = 16

// MaxEventDetailBytes is the length at which an event's detail text is truncated. The row that the
// event describes keeps the full text.
const MaxEventDetailBytes = 256

// TruncateEventDetail returns s unchanged if it fits in MaxEventDetailBytes. Otherwise it truncates s at
// a rune boundary and appends an ellipsis.
func TruncateEventDetail(s string) string {
	return fact.Truncate(s, MaxEventDetailBytes)
}

// JSONOrNull returns payload, or the JSON value null if it is empty.
func JSONOrNull(payload job.JSON) job.JSON {
	if len(payload) == 0 {
		return job.JSON("null")
	}
	return payload
}

// CollectedPayload returns the payloads that a job has collected as one JSON array.
func CollectedPayload(c *model.Collected) job.JSON {
	array := make([]byte, 0, c.Bytes)
	separator := byte('[')
	for _, payload := range c.Payloads {
		array = append(append(array, separator), payload...)
		separator = ','
	}
	return append(array, ']')
}

// JobsToWaitFor returns the jobs that a new job may have to wait for:
//   - Its predecessor, if that ID is nonzero. The predecessor is an existing job with the same
//     deduplication key.
//   - The dependencies in its spec, except those that the last argument lists as completed.
func JobsToWaitFor(spec *model.Spec, predecessor job.ID, completed []job.ID) (ids []job.ID) {
	if predecessor != 0 {
		ids = append(ids, predecessor)
	}
	if spec.DependsOn == nil {
		return ids
	}
	for _, id := range spec.DependsOn.Jobs {
		if id != predecessor && !slices.Contains(completed, id) {
			ids = append(ids, id)
		}
	}
	return ids
}
