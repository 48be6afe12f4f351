package record

import "github.com/orrery-io/orrery/api/job"

// SlidingWindowCounts holds event counts for recent ten-second time slots. The upper 32 bits of each
// element identify the slot, as the number of ten-second periods since the Unix epoch. The lower 32
// bits hold the slot's count.
type SlidingWindowCounts [RecentSlotCount]uint64

const (
	RecentSlotCount = 7 // the current slot and six complete slots
	RecentSlotWidth = 10 * job.Second
)

// LastMinute returns the total count for the last minute. It adds up the six most recent complete
// ten-second slots, so the result omits up to ten seconds before now.
func (c SlidingWindowCounts) LastMinute(now job.Time) (n int64) {
	slot := uint64(now / job.Time(RecentSlotWidth))
	for _, v := range c {
		if at := v >> 32; at < slot && at+RecentSlotCount > slot {
			n += int64(v & (1<<32 - 1))
		}
	}
	return n
}

// CountRecent adds an event to counts that have the layout of SlidingWindowCounts.
func CountRecent(c *[RecentSlotCount]uint64, now job.Time) {
	slot := uint64(now / job.Time(RecentSlotWidth))
	at := &c[slot%RecentSlotCount]
	if *at>>32 != slot {
		*at = slot << 32
	}
	*at++
}
