package requestlog

import (
	"math"

	"github.com/orrery-io/orrery/api/job"
)

// generationDuration is how long a generation of the index accepts new request IDs before the next
// generation starts.
const generationDuration = 2 * job.Minute

// minSlots is the initial size of a generation, and the least by which it grows.
const minSlots = 16

// requestIndex finds the SQLite rows that may contain a request's results, given the request's key.
// It uses about 10 bytes of memory per request.
//
// The index is a series of hash tables, called generations. Each holds the requests from one period
// of time, and is dropped as a whole once all of those requests have expired.
type requestIndex struct{ generations []*indexGeneration }

// indexGeneration is one generation of the index: a hash table with open addressing.
//
// The upper 32 bits of a slot hold the hash of a request's key. The lower 32 bits locate the
// request's row, and hold (row's log index - firstLogIndex + 1). Adding 1 leaves 0 free to mark an
// empty slot.
type indexGeneration struct {
	startedAt     job.Duration // on the expiry clock
	firstLogIndex int64
	lastLogIndex  int64
	slots         []uint64
	usedSlots     int
}

// add records that the row with the given log index contains a result for key.
func (r *requestIndex) add(key requestKey, row int64, now job.Duration) {
	n := len(r.generations)
	if n == 0 || r.generations[n-1].isClosedTo(row, now) {
		r.generations = append(r.generations, &indexGeneration{
			startedAt:     now,
			firstLogIndex: row,
			slots:         make([]uint64, minSlots),
		})
		n++
	}

	g := r.generations[n-1]
	// Keep an eighth of the slots empty, because a probe ends only at an empty slot.
	if g.usedSlots >= len(g.slots)/8*7 {
		g.grow()
	}

	rowOffset := uint64(row - g.firstLogIndex + 1) // positive, because rows are added in log order
	g.put(uint64(key.hash())<<32 | rowOffset)
	g.usedSlots++
	g.lastLogIndex = row
}

// isClosedTo reports whether g is too old for a new row, or cannot locate it with 32 bits.
func (g *indexGeneration) isClosedTo(row int64, now job.Duration) bool {
	return now-g.startedAt >= generationDuration || row-g.firstLogIndex >= math.MaxUint32-1
}

func (g *indexGeneration) nextSlot(i int) int {
	if i+1 == len(g.slots) {
		return 0
	}
	return i + 1
}

// homeSlot returns the slot at which probing for hash starts. Larger hashes map to later slots.
// This order lets the grow method read and write memory sequentially.
func (g *indexGeneration) homeSlot(hash uint32) int {
	return int(uint64(hash) * uint64(len(g.slots)) >> 32)
}

func (g *indexGeneration) put(slot uint64) {
	i := g.homeSlot(uint32(slot >> 32))
	for g.slots[i] != 0 {
		i = g.nextSlot(i)
	}
	g.slots[i] = slot
}

func (g *indexGeneration) grow() {
	old := g.slots
	g.slots = make([]uint64, len(old)+max(len(old)/4, minSlots))
	for _, slot := range old {
		if slot != 0 {
			g.put(slot)
		}
	}
}

// candidateRows appends the log indexes of the rows that may contain results for key. It omits
// consecutive duplicates, and the rows up to and including expiredThrough.
func (r *requestIndex) candidateRows(rows []int64, key requestKey, expiredThrough int64) []int64 {
	for _, g := range r.generations {
		hash := key.hash()
		for i := g.homeSlot(hash); g.slots[i] != 0; i = g.nextSlot(i) {
			slot := g.slots[i]
			if uint32(slot>>32) != hash {
				continue
			}

			row := g.firstLogIndex + int64(uint32(slot)) - 1
			isDuplicate := len(rows) > 0 && rows[len(rows)-1] == row
			if row > expiredThrough && !isDuplicate {
				rows = append(rows, row)
			}
		}
	}
	return rows
}

// dropExpiredGenerations removes the generations whose rows have all expired. Its argument is the
// log index of the last expired row.
func (r *requestIndex) dropExpiredGenerations(expiredThrough int64) {
	for len(r.generations) > 0 && r.generations[0].lastLogIndex <= expiredThrough {
		r.generations[0] = nil
		r.generations = r.generations[1:]
	}
}
