package backup

import (
	"fmt"
	"slices"
	"time"

	"github.com/orrery-io/orrery/cluster/backup/archive"
)

// auditInterval returns the time between two listings of a timeline. It limits their cost to about
// one request of 1,000 names every ten seconds.
func auditInterval(objects int) time.Duration {
	return min(probeInterval+time.Duration(objects)*10*time.Millisecond, time.Hour)
}

// inventory finds lost objects by comparing consecutive listings of a timeline.
type inventory struct {
	timeline        string
	intact, damaged []archive.Object
}

// update returns an error if an object was lost or damaged since the previous call. Objects that end
// before the index keepFrom have expired.
func (inv *inventory) update(timeline *archive.Timeline, keepFrom uint64) error {
	previous := *inv
	expired := func(o archive.Object) bool { return o.Last < keepFrom }
	inv.timeline = timeline.Name
	inv.intact = slices.DeleteFunc(slices.Concat(timeline.Bases, timeline.Segments), expired)
	inv.damaged = timeline.Damaged

	if o, found := firstNotIn(inv.damaged, previous.damaged); found {
		return fmt.Errorf("the object %s/%s has the wrong size", timeline.Name, o.Name())
	}

	expected := slices.DeleteFunc(previous.intact, expired)
	if o, found := firstNotIn(expected, inv.intact); found && previous.timeline == timeline.Name {
		return fmt.Errorf("the object %s/%s is missing", timeline.Name, o.Name())
	}
	return nil
}

func firstNotIn(objects, others []archive.Object) (archive.Object, bool) {
	present := make(map[archive.Object]bool, len(others))
	for _, o := range others {
		present[o] = true
	}

	for _, o := range objects {
		if !present[o] {
			return o, true
		}
	}
	return archive.Object{}, false
}
