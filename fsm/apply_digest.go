package fsm

import "github.com/orrery-io/orrery/fsm/command"

// Digest is a running checksum of the results of all log entries up to a position. Two nodes that
// have applied the same entries have the same Sum, unless one of them has diverged.
type Digest struct {
	// Index and Term identify the last entry that is included. Index is 0 if there is none.
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
	Sum   uint64 `json:"sum"`
}

// extendDigest adds the entry's results, events and allocated IDs to the digest. It leaves out
// payloads and messages to stay cheap; the state hash covers those. Nodes compare digests across builds, so
// a change here needs a new cluster version.
func (a *entryApplier) extendDigest(term uint64, results []command.Result) {
	sum := digestSum(a.digest.Sum).add(a.index).add(uint64(a.lastID)).add(uint64(a.lastChunkID))
	for i := range results {
		r := &results[i]
		sum = sum.add(r.Index).add(uint64(r.Job)).add(uint64(r.Run)).add(uint64(r.AffectedCount)).add(uint64(r.LastLogLineSeq))
		sum = sum.add(uint64(r.DedupOutcome)<<4 | boolBit(r.Existing)<<3 | boolBit(r.Dispatched)<<2 | boolBit(r.Transitioned)<<1 | boolBit(r.Replayed))
		for _, id := range r.Jobs {
			sum = sum.add(uint64(id))
		}
		if r.Err != nil {
			for _, c := range []byte(r.Err.Code) {
				sum = sum.add(uint64(c))
			}
		}
	}
	for i := range a.events.list {
		e := &a.events.list[i]
		sum = sum.add(uint64(e.Type)<<8 | uint64(e.State)).add(uint64(e.Subject.ID)).add(uint64(e.Fence))
		if e.Row != nil {
			sum = sum.add(e.Row.Rev)
		}
	}
	a.digest = Digest{Index: a.index, Term: term, Sum: uint64(sum)}
}

// digestSum is a non-cryptographic hash of a sequence of integers.
type digestSum uint64

// add is a bijection for each x, so two different checksums stay different while the same values
// are added to both.
func (s digestSum) add(x uint64) digestSum {
	s = ((s ^ digestSum(x)) + 1) * 0x9e3779b97f4a7c15
	return s ^ s>>32
}

func boolBit(b bool) uint64 {
	if b {
		return 1
	}
	return 0
}
