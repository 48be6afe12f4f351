package command

import (
	"fmt"
	"slices"
	"sync"

	"github.com/minio/minlz"
)

// packed is the first byte of an entry that is compressed: the rest is a block of MinLZ with
// what Entry.Append has made. Jobs that come together are much alike, and each byte of an
// entry is written, synced and sent to every node (docs/decisions/0017-packed-entries.md).
const packed = 4

const (
	// packLeast is from how many bytes on it pays.
	packLeast = 1 << 10
	// packMost bounds an entry that is packed, and so what reading one may take.
	packMost = minlz.MaxBlockSize
)

// scratch has buffers for packing and unpacking.
var scratch = sync.Pool{New: func() any { return new([]byte) }}

// keepScratch is how large a buffer may be that is used again.
const keepScratch = 4 << 20

func release(buffer *[]byte) {
	if cap(*buffer) <= keepScratch {
		scratch.Put(buffer)
	}
}

// Pack returns an entry as it goes into the log, in a slice of its own that is no larger
// than needed. It is safe for concurrent use.
func Pack(entry []byte) []byte {
	if len(entry) < packLeast || len(entry) > packMost {
		return slices.Clone(entry)
	}
	buffer, _ := scratch.Get().(*[]byte)
	defer release(buffer)
	b, err := minlz.AppendEncoded(append((*buffer)[:0], packed), entry, minlz.LevelFastest)
	if err != nil || len(b) > len(entry)*7/8 {
		return slices.Clone(entry)
	}
	*buffer = b
	return slices.Clone(b)
}

func decodePacked(b []byte) (*Entry, error) {
	n, err := minlz.DecodedLen(b)
	if err != nil || n > packMost || n == 0 {
		return nil, errTruncated
	}
	buffer, _ := scratch.Get().(*[]byte)
	defer release(buffer)
	plain, err := minlz.Decode(slices.Grow((*buffer)[:0], n), b)
	if err != nil {
		return nil, fmt.Errorf("unpack entry: %w", err)
	}
	*buffer = plain
	if len(plain) == 0 || plain[0] == packed {
		return nil, errTruncated
	}
	return Decode(plain)
}
