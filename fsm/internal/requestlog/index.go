package requestlog

import (
	"math"

	"github.com/orrery-io/orrery/api/job"
)

// generationSpan is about how long one generation of the index takes ids in.
const generationSpan = 2 * job.Minute

// requestIndex finds the rows of SQLite that may hold a request: about 10 bytes of
// memory for each request. It is divided into generations by time, so that what has
// expired goes at once.
type requestIndex struct{ generations []*requestGeneration }

// requestGeneration is a hash table with open addressing. The upper half of a slot holds 32 bits of
// a request's key. The lower half holds the row's offset from firstLogIndex plus one, so 0 is an
// empty slot.
type requestGeneration struct {
	startedAt     job.Duration // by the clock of the Log
	firstLogIndex int64
	lastLogIndex  int64
	slots         []uint64
	usedSlots     int
}

// add takes note that a row holds a request.
func (r *requestIndex) add(key requestKey, row int64, now job.Duration) {
	n := len(r.generations)
	if n == 0 || now-r.generations[n-1].startedAt >= generationSpan || row-r.generations[n-1].firstLogIndex >= math.MaxUint32-1 {
		r.generations = append(r.generations, &requestGeneration{startedAt: now, firstLogIndex: row, slots: make([]uint64, 16)})
		n++
	}
	g := r.generations[n-1]
	if g.usedSlots >= len(g.slots)/8*7 {
		g.grow()
	}
	g.put(uint64(key.hash())<<32 | uint64(row-g.firstLogIndex+1)) //nolint:gosec // rows only grow
	g.usedSlots++
	g.lastLogIndex = row
}

// homeSlot is where a key's slots begin: in the order of the keys, so that growing reads
// and writes memory from one end to the other.
func (g *requestGeneration) homeSlot(hash uint32) int {
	return int(uint64(hash) * uint64(len(g.slots)) >> 32) //nolint:gosec // less than the length
}

func (g *requestGeneration) put(slot uint64) {
	i := g.homeSlot(uint32(slot >> 32))
	for g.slots[i] != 0 {
		if i++; i == len(g.slots) {
			i = 0
		}
	}
	g.slots[i] = slot
}

func (g *requestGeneration) grow() {
	old := g.slots
	g.slots = make([]uint64, len(old)+max(len(old)/4, 16))
	for _, slot := range old {
		if slot != 0 {
			g.put(slot)
		}
	}
}

// candidateRows appends those that may hold a key, none twice, without those up to dropped.
func (r *requestIndex) candidateRows(to []int64, key requestKey, dropped int64) []int64 {
	for _, g := range r.generations {
		hash := key.hash()
		for i := g.homeSlot(hash); g.slots[i] != 0; {
			if slot := g.slots[i]; uint32(slot>>32) == hash {
				row := g.firstLogIndex + int64(uint32(slot)) - 1
				if n := len(to); row > dropped && (n == 0 || to[n-1] != row) {
					to = append(to, row)
				}
			}
			if i++; i == len(g.slots) {
				i = 0
			}
		}
	}
	return to
}

// dropExpiredGenerations forgets generations whose rows are all gone.
func (r *requestIndex) dropExpiredGenerations(dropped int64) {
	for len(r.generations) > 0 && r.generations[0].lastLogIndex <= dropped {
		r.generations[0] = nil
		r.generations = r.generations[1:]
	}
}
