package agent

import (
	"slices"
	"time"
)

// allocator tracks the units that running attempts hold, by resource. It is guarded by executor.mu.
type allocator map[string]*resourceUnits

type resourceUnits struct {
	free int
	ids  []string
	// holders has the holder of each unit by position, because an ID may be listed twice.
	holders []*attempt
}

func newAllocator(resources []Resource) allocator {
	al := make(allocator, len(resources))
	for _, r := range resources {
		al[r.Name] = &resourceUnits{free: r.Units, ids: r.IDs, holders: make([]*attempt, len(r.IDs))}
	}
	return al
}

// fits reports whether the units that an attempt needs are free. A lost attempt can still hold units that the
// leader counts as free.
func (al allocator) fits(at *attempt) bool {
	for name, count := range at.neededUnits {
		if units := al[name]; units == nil || count > units.free {
			return false
		}
	}
	return true
}

// acquire gives an attempt that fits the first free units, and returns their IDs.
func (al allocator) acquire(at *attempt) map[string][]string {
	if len(at.neededUnits) == 0 {
		return nil
	}

	held := make(map[string][]string, len(at.neededUnits))
	for name, count := range at.neededUnits {
		units := al[name]
		units.free -= count

		ids := []string{}
		for i, holder := range units.holders {
			if holder == nil && len(ids) < count {
				units.holders[i] = at
				ids = append(ids, units.ids[i])
			}
		}
		held[name] = ids
	}
	return held
}

func (al allocator) release(at *attempt) {
	for name, count := range at.neededUnits {
		units := al[name]
		units.free += count
		for i, holder := range units.holders {
			if holder == at {
				units.holders[i] = nil
			}
		}
	}
}

// rejectAttemptsWithoutUnits hands back the queued attempts that have waited for units for maxSlotWait.
// The caller holds e.mu.
func (e *executor) rejectAttemptsWithoutUnits(now time.Time) {
	isOverdue := func(at *attempt) bool { return !e.allocator.fits(at) && now.Sub(at.receivedAt) >= maxSlotWait }
	if !slices.ContainsFunc(e.startQueue, isOverdue) || !e.lease.validAt(0, now) {
		return
	}
	e.rejectQueued("an earlier attempt that has not stopped yet still holds the resources", func(at *attempt) bool {
		return isOverdue(at) && slices.Contains(e.startQueue, at)
	})
}
