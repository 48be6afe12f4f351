package model

import (
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
)

// ImportedFrom is the metadata key under which an imported job records the ID of its original.
// Any submitter can set it, so it must not confer a permission.
const ImportedFrom = "imported_from"

// callStyleKey is the metadata key in which an SDK records how many arguments were passed by position.
const callStyleKey = "orrery.positional"

// ApplicationMetadata returns the metadata without the keys that only record how the job was submitted.
func (s *Spec) ApplicationMetadata() job.Labels {
	var labels job.Labels
	for _, l := range s.Metadata {
		if isApplicationLabel(l) {
			labels = append(labels, l)
		}
	}
	return labels
}

// HasSameMetadata reports whether s and other have the same application metadata. If not, one job cannot
// stand in for the other, because the metadata may name a tenant. Metadata that only the task has set names none.
func (s *Spec) HasSameMetadata(other *Spec) bool {
	return slices.Equal(s.ApplicationMetadata(), other.ApplicationMetadata()) || s.sharesTaskOptions(other, OptionMetadata)
}

func isApplicationLabel(l job.Label) bool { return l.Key != ImportedFrom && l.Key != callStyleKey }

// MergeLabels returns the labels of base and overrides, sorted by key. If both have a key, overrides wins.
func MergeLabels(base, overrides job.Labels) job.Labels {
	merged := slices.Concat(overrides, base)
	slices.SortStableFunc(merged, func(a, b job.Label) int { return strings.Compare(a.Key, b.Key) })
	return slices.CompactFunc(merged, func(a, b job.Label) bool { return a.Key == b.Key })
}
