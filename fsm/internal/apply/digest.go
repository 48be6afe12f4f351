package apply

import (
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/internal/model"
)

// Checksum adds an entry's results, events and allocated IDs to the previous checksum. For speed, it
// omits payloads and messages. The separate state hash covers that data.
//
// Nodes that run different builds compare their digests, so every build must compute the same sum.
// Any change to this function therefore requires a new cluster version.
func Checksum(previous, index uint64, meta *entry.Meta, results []command.Result, events []model.Event) uint64 {
	sum := digestHasher(previous).mix(index).mix(uint64(meta.LastIssuedID)).mix(uint64(meta.LastLogChunkID))

	for i := range results {
		r := &results[i]
		sum = sum.mix(r.Index).mix(uint64(r.Job)).mix(uint64(r.Run))
		sum = sum.mix(uint64(r.AffectedCount)).mix(uint64(r.LastLogLineSeq))
		flags := boolBit(r.Existing)<<3 | boolBit(r.Dispatched)<<2 | boolBit(r.Transitioned)<<1 | boolBit(r.Replayed)
		sum = sum.mix(uint64(r.DedupOutcome)<<4 | flags)
		for _, id := range r.Jobs {
			sum = sum.mix(uint64(id))
		}
		if r.Err != nil {
			for _, c := range []byte(r.Err.Code) {
				sum = sum.mix(uint64(c))
			}
		}
	}

	for i := range events {
		e := &events[i]
		typeAndState := uint64(model.EventTypeCode(e.Type))<<8 | uint64(e.State)
		sum = sum.mix(typeAndState).mix(uint64(e.Subject.ID)).mix(uint64(e.Fence))
		if e.Row != nil {
			sum = sum.mix(e.Row.Rev)
		}
	}
	return uint64(sum)
}

// digestHasher is a non-cryptographic hash of a sequence of integers.
type digestHasher uint64

// mix adds x to the hash. Adding the same x to two different hashes gives two different results. So
// once the checksums of two nodes differ, they stay different as the nodes add the same values.
func (s digestHasher) mix(x uint64) digestHasher {
	s = ((s ^ digestHasher(x)) + 1) * 0x9e3779b97f4a7c15
	return s ^ s>>32
}

func boolBit(b bool) uint64 {
	if b {
		return 1
	}
	return 0
}
