package backup

import "github.com/orrery-io/orrery/cluster/backup/archive"

// match is the result of comparing segments with this node's log. A higher value is worse.
type match int

const (
	matchEqual   match = iota
	matchUnknown       // the entries are no longer in the log
	matchDifferent
)

// compareTimeline looks for segments from a copy of this cluster. A copy of a running leader uploads
// without claiming the timeline, but its segments either come last or overlap this node's.
// The result is matchUnknown only for an overlap that a restore of the latest state would compare.
//
// equal caches the overlapping segments that have matched, so that compaction does not matter for them.
func (t *term) compareTimeline(timeline *archive.Timeline, equal map[archive.Object]bool) (worst match) {
	if timeline.Mixed {
		return matchDifferent
	}
	if n := len(timeline.Segments); n > 0 && t.compareSegment(timeline.Segments[n-1]) == matchDifferent {
		return matchDifferent
	}

	for earlier, later := range timeline.Overlaps(1) {
		bases := timeline.Bases
		superseded := len(bases) > 0 && min(earlier.Last, later.Last) < bases[len(bases)-1].Last
		for _, segment := range []archive.Object{earlier, later} {
			if equal[segment] {
				continue
			}
			result := t.compareSegment(segment)
			equal[segment] = result == matchEqual
			if result == matchDifferent || !superseded {
				worst = max(worst, result)
			}
		}
	}
	return worst
}

func (t *term) compareSegment(segment archive.Object) match {
	if segment.Last > t.appliedIndex() {
		return matchDifferent
	}

	entries, err := t.cfg.ReadLog(segment.First, segment.Last, segmentBytes)
	switch {
	case err != nil:
		return matchUnknown
	case archive.Digest(entries) != segment.Digest:
		return matchDifferent
	}
	return matchEqual
}
