package record

import "github.com/orrery-io/orrery/api/job"

// RecentCounts counts events in slots of ten seconds. The upper half of each element is the slot's
// number since 1970, and the lower half is its count.
type RecentCounts [RecentSlotCount]uint64

const (
	RecentSlotCount = 7 // the one that is being filled, and six that are full
	RecentSlotWidth = 10 * job.Second
)

// LastMinute returns the total of the six full slots before now, a minute that ended up to ten
// seconds ago.
func (c RecentCounts) LastMinute(now job.Time) (n int64) {
	slot := uint64(now / job.Time(RecentSlotWidth)) //nolint:gosec // a time since 1970
	for _, v := range c {
		if at := v >> 32; at < slot && at+RecentSlotCount > slot {
			n += int64(v & (1<<32 - 1)) //nolint:gosec // 32 bits
		}
	}
	return n
}
