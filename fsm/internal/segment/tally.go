package segment

import (
	"bytes"

	"github.com/tinylib/msgp/msgp"

	"github.com/orrery-io/orrery/fsm/internal/tally"
	"github.com/orrery-io/orrery/fsm/record"
)

// A segment's tally block follows the blocks of its jobs. It holds a checksum of the segment's
// other columns and index rows, followed by the tally of its jobs.

// tallyBlock returns the uncompressed tally block.
func (b *segmentBuilder) tallyBlock() []byte {
	return b.tally.Append(checksumOf(b.derivedValues()))
}

// matchingTally returns the tally in a block, or nil if it was written with other derived values.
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
