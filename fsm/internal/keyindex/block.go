package keyindex

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/fsm/record"
)

// header describes a block. It repeats the columns of the block's row under the checksum, so that a
// damaged column or a missing bucket causes an error instead of a missed key.
type header struct {
	firstPrefix, lastPrefix uint64 // the range of digests, inclusive
	lastChange              uint64 // the number of the last change that the block includes
}

const (
	headerSize = 24
	// maxChangeNumber is the largest lastChange that a valid header can have.
	maxChangeNumber = 1 << 62
)

func (h header) covers(key Digest) bool {
	return h.firstPrefix <= key.prefix && key.prefix <= h.lastPrefix
}

// block is the document in a row of key_buckets or key_changes.
type block struct {
	header
	entries []Entry // sorted by key
}

// encode returns the document with its checksum. It reuses buf.
func (b *block) encode(buf []byte) []byte {
	buf = binary.BigEndian.AppendUint64(buf[:0], b.firstPrefix)
	buf = binary.BigEndian.AppendUint64(buf, b.lastPrefix)
	buf = binary.BigEndian.AppendUint64(buf, b.lastChange)
	for i := range b.entries {
		buf = b.entries[i].Append(buf)
	}
	return record.AppendChecksum(buf)
}

// decode parses a document without its checksum. It reuses b.entries.
func (b *block) decode(doc []byte) error {
	if len(doc)%entrySize != headerSize {
		return damaged("a row has an invalid length")
	}

	b.header = header{
		firstPrefix: binary.BigEndian.Uint64(doc),
		lastPrefix:  binary.BigEndian.Uint64(doc[8:]),
		lastChange:  binary.BigEndian.Uint64(doc[16:]),
	}
	if b.lastPrefix > maxPrefix || b.firstPrefix > b.lastPrefix || b.lastChange > maxChangeNumber {
		return damaged("a row has an invalid header")
	}

	n := len(doc) / entrySize
	b.entries = slices.Grow(b.entries[:0], n)[:n]
	for i := range b.entries {
		b.entries[i] = decodeEntry(doc[headerSize+i*entrySize:])
		key := b.entries[i].Key
		isAscending := i == 0 || b.entries[i-1].Key.compare(key) < 0
		if !b.covers(key) || !isAscending {
			return damaged("keys are out of order")
		}
	}
	return nil
}

// merge applies sorted changes to the block, and drops the deleted keys.
func (b *block) merge(changes []Entry) {
	b.entries = slices.DeleteFunc(upsert(b.entries, changes), func(e Entry) bool { return e.Owner.ID == 0 })
}

var (
	errBucketMismatch = damaged("a bucket is missing or does not match its columns")
	errMissingChanges = damaged("recent changes are missing")
)

func damaged(detail string) error { return fmt.Errorf("%w: %s", record.ErrDamagedKeyIndex, detail) }
