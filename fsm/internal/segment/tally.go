package segment

import (
	"bytes"

	"github.com/tinylib/msgp/msgp"

	"github.com/orrery-io/orrery/fsm/internal/tally"
	"github.com/orrery-io/orrery/fsm/record"
)

// A segment's tally block follows the blocks of its jobs. It holds a checksum of the segment's
// other columns and index rows, followed by the tally of its jobs.

// maxTallyGroups limits the size of a tally. A segment with more groups has no tally block.
const maxTallyGroups = 512

// tallyBlock returns the uncompressed tally block, or nil if the segment has none.
func (b *segmentBuilder) tallyBlock() []byte {
	if len(b.tally.Counts) > maxTallyGroups {
		return nil
	}
	return b.tally.Append(checksumOf(b.derivedValues()))
}

// matchingTally returns the tally in a block, or nil if there is none or it was written with other
// derived values.
func matchingTally(block []byte, derived []any) *tally.Tally {
	encoded, matches := bytes.CutPrefix(block, checksumOf(derived))
	t, err := tally.Decode(encoded)
	if !matches || err != nil {
		return nil
	}
	return t
}

func checksumOf(values []any) []byte {
	encoded, _ := msgp.AppendIntf(nil, values) // supports all of SQLite's types
	return record.AppendChecksum(encoded)[len(encoded):]
}
