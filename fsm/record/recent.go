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
func (c SlidingWindowCounts) LastMinute(now job.Time) (total int64) {
	currentSlot := uint64(now / job.Time(RecentSlotWidth))
	for _, element := range c {
		if elementSlot := element >> 32; elementSlot < currentSlot && elementSlot+RecentSlotCount > currentSlot {
			total += int64(element & (1<<32 - 1))
		}
	}
	return total
}

// CountRecent adds an event to counts that have the layout of SlidingWindowCounts.
func CountRecent(c *[RecentSlotCount]uint64, now job.Time) {
	slot := uint64(now / job.Time(RecentSlotWidth))
	element := &c[slot%RecentSlotCount]
	if *element>>32 != slot {
		*element = slot << 32
	}
	*element++
}
