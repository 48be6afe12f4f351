package archive

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/orrery-io/orrery/fsm"
)

// Overlaps yields each segment that shares log indexes at or after from with earlier segments,
// preceded by the earlier segment that reaches farthest. A retried upload or a failover leaves an
// overlap with equal entries. Two copies of a running leader leave one with different entries.
func (t *Timeline) Overlaps(from uint64) iter.Seq2[Object, Object] {
	return func(yield func(earlier, later Object) bool) {
		var farthest Object
		for _, segment := range t.Segments {
			overlaps := max(segment.First, from) <= min(segment.Last, farthest.Last)
			if overlaps && !yield(farthest, segment) {
				return
			}
			if segment.Last > farthest.Last {
				farthest = segment
			}
		}
	}
}

// dropMixed ends the timeline where the names alone reveal two histories.
func (t *Timeline) dropMixed() {
	for earlier, later := range t.Overlaps(1) {
		if earlier.First == later.First && earlier.Start != later.Start {
			t.markMixed(later.First)
			return
		}
	}
}

// markMixed drops the objects that reach an index at which two histories may differ.
func (t *Timeline) markMixed(index uint64) {
	diverged := func(o Object) bool { return o.Last >= index }
	t.Bases = slices.DeleteFunc(t.Bases, diverged)
	t.Segments = slices.DeleteFunc(t.Segments, diverged)
	t.Mixed = true
}

// findConflict downloads the segments that overlap at or after a base. It returns the start of the
// first overlap whose entries differ, or zero.
func (r *replay) findConflict(ctx context.Context, base Object) (uint64, error) {
	for earlier, later := range r.timeline.Overlaps(base.Last) {
		first := r.cfg.fetchSegment(ctx, earlier)
		second := r.cfg.fetchSegment(ctx, later)
		err := cmp.Or(first.err, second.err)

		switch {
		case isEnvironmental(err):
			return 0, fmt.Errorf("compare %q with %q: %w", earlier.Name(), later.Name(), err)
		case err != nil: // the replay fails if it needs the unreadable segment
			r.cfg.Warn(fmt.Errorf("cannot check that %q and %q have the same history: %w", earlier.Name(), later.Name(), err))
		case !slices.EqualFunc(within(first.entries, later), within(second.entries, earlier), sameEntry):
			return later.First, nil
		}
	}
	return 0, nil
}

// within removes the entries outside a segment's range of indexes.
func within(entries []fsm.Entry, segment Object) []fsm.Entry {
	return slices.DeleteFunc(entries, func(e fsm.Entry) bool { return e.Index < segment.First || e.Index > segment.Last })
}

func sameEntry(a, b fsm.Entry) bool { return a.Index == b.Index && bytes.Equal(a.Data, b.Data) }
