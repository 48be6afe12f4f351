package model

import "github.com/orrery-io/orrery/api/job"

//go:generate go run ../cmd/apigen

// ToPublicEvents converts events to their public type. A nil slice stays nil.
func ToPublicEvents(events []Event) []job.Event { return convertSlice(events, (*Event).publicValue) }

// convertSlice converts each element. A nil slice stays nil, and an empty slice stays empty. The
// difference matters because JSON encodes them as null and [].
func convertSlice[From, To any](from []From, convert func(*From) To) []To {
	if from == nil {
		return nil
	}
	to := make([]To, len(from))
	for i := range from {
		to[i] = convert(&from[i])
	}
	return to
}
