package archive

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/klauspost/compress/zstd"
	"github.com/tinylib/msgp/msgp"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/record"
)

// A segment is a Zstandard frame followed by its checksum. The frame contains the segment's label,
// and then the index, term and data of each command, in MessagePack.

// maxSegmentBytes limits the size of a segment, before and after compression.
const maxSegmentBytes = 256 << 20

var errRenamed = errors.New("its content belongs to an object with another name")

// EncodeSegment returns the description and the unencrypted content of a segment that covers the
// log indexes from first to last. entries are the commands in that range; there must be at least
// one. A restore holds whole segments in memory, so keep them to a few MiB.
func EncodeSegment(clusterID string, first, last uint64, entries []fsm.Entry) (Object, []byte, error) {
	start, startErr := entryTime(entries[0])
	end, endErr := entryTime(entries[len(entries)-1])
	encoder, err := zstd.NewWriter(nil,
		zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(1<<20))
	if err := errors.Join(startErr, endErr, err); err != nil {
		return Object{}, nil, err
	}

	segment := Object{
		Kind:      Segment,
		ClusterID: clusterID,
		First:     first,
		Last:      last,
		Start:     start,
		End:       end,
		Digest:    Digest(entries),
	}

	content := []byte(segment.label())
	for _, e := range entries {
		content = msgp.AppendUint64(content, e.Index)
		content = msgp.AppendUint64(content, e.Term)
		content = msgp.AppendBytes(content, e.Data)
	}
	return segment, record.AppendChecksum(encoder.EncodeAll(content, nil)), nil
}

// Digest returns a short hash of the entries' indexes and commands.
func Digest(entries []fsm.Entry) uint32 {
	h := sha256.New()
	for _, e := range entries {
		h.Write(binary.BigEndian.AppendUint64(nil, e.Index))
		h.Write(e.Data)
	}
	return binary.BigEndian.Uint32(h.Sum(nil))
}

func decodeSegment(segment Object, data []byte) (entries []fsm.Entry, err error) {
	data, err = record.VerifyChecksum(data)
	if err != nil {
		return nil, ErrDamaged
	}

	decoder, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxSegmentBytes))
	if err != nil {
		return nil, err
	}
	defer decoder.Close()
	data, err = decoder.DecodeAll(data, nil)
	if err != nil {
		return nil, err
	}

	data, ok := bytes.CutPrefix(data, []byte(segment.label()))
	if !ok {
		return nil, errRenamed
	}
	for len(data) > 0 {
		var entry fsm.Entry
		var indexErr, termErr, dataErr error
		entry.Index, data, indexErr = msgp.ReadUint64Bytes(data)
		entry.Term, data, termErr = msgp.ReadUint64Bytes(data)
		entry.Data, data, dataErr = msgp.ReadBytesZC(data)
		if err := cmp.Or(indexErr, termErr, dataErr); err != nil {
			return nil, err
		}
		entries = append(entries, entry)
	}
	return entries, nil
}

// entryTime returns the time at which the leader proposed an entry.
func entryTime(e fsm.Entry) (job.Time, error) {
	decoded, err := command.Decode(e.Data)
	if err != nil {
		return 0, fmt.Errorf("log entry %d: %w", e.Index, err)
	}
	defer decoded.Release()
	return decoded.LeaderTime, nil
}
