package command

import (
	"fmt"
	"slices"
	"sync"

	"github.com/minio/minlz"
)

// compressedFormat is the first byte of an entry that is compressed: the rest is a block of MinLZ with
// what Entry.Append has made. Jobs that come together are much alike, and each byte of an
// entry is written, synced and sent to every node (docs/decisions/0017-packed-entries.md).
const compressedFormat = 4

const (
	// minCompressBytes is from how many bytes on it pays.
	minCompressBytes = 1 << 10
	// maxCompressBytes bounds an entry that is packed, and so what reading one may take.
	maxCompressBytes = minlz.MaxBlockSize
)

// compressionBufferPool has buffers for packing and unpacking.
var compressionBufferPool = sync.Pool{New: func() any { return new([]byte) }}

// maxPooledBufferBytes is how large a buffer may be that is used again.
const maxPooledBufferBytes = 4 << 20

func releaseBuffer(buffer *[]byte) {
	if cap(*buffer) <= maxPooledBufferBytes {
		compressionBufferPool.Put(buffer)
	}
}

// Compress returns an entry as it goes into the log, in a slice of its own that is no larger
// than needed. It is safe for concurrent use.
func Compress(entry []byte) []byte {
	if len(entry) < minCompressBytes || len(entry) > maxCompressBytes {
		return slices.Clone(entry)
	}
	buffer, _ := compressionBufferPool.Get().(*[]byte)
	defer releaseBuffer(buffer)
	b, err := minlz.AppendEncoded(append((*buffer)[:0], compressedFormat), entry, minlz.LevelFastest)
	if err != nil || len(b) > len(entry)*7/8 {
		return slices.Clone(entry)
	}
	*buffer = b
	return slices.Clone(b)
}

func decodeCompressed(b []byte) (*Entry, error) {
	n, err := minlz.DecodedLen(b)
	if err != nil || n > maxCompressBytes || n == 0 {
		return nil, errMalformedEntry
	}
	buffer, _ := compressionBufferPool.Get().(*[]byte)
	defer releaseBuffer(buffer)
	plain, err := minlz.Decode(slices.Grow((*buffer)[:0], n), b)
	if err != nil {
		return nil, fmt.Errorf("unpack entry: %w", err)
	}
	*buffer = plain
	if len(plain) == 0 || plain[0] == compressedFormat {
		return nil, errMalformedEntry
	}
	return Decode(plain)
}
