package logstore

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/orrery-io/orrery/internal/shared/atomicfs"
	"github.com/orrery-io/orrery/internal/sys/bulkio"
)

// A segment is an immutable file of the retained log. It has n entries in the journal's encoding,
// each after its checksum, and ends with the n+1 offsets at which they start and end.
type segment struct {
	first, last uint64
	size        int64
}

const (
	segmentNameFormat = "%020d-%020d"
	offsetBytes       = 4
)

func (s segment) path(dir string) string {
	return filepath.Join(dir, fmt.Sprintf(segmentNameFormat, s.first, s.last))
}

func parseSegment(file os.DirEntry) (seg segment, ok bool) {
	info, err := file.Info()
	if err != nil {
		return seg, false
	}
	seg.size = info.Size()
	_, err = fmt.Sscanf(file.Name(), segmentNameFormat, &seg.first, &seg.last)
	return seg, err == nil && seg.path("") == file.Name()
}

// writeSegment copies the entries from first to last into a new segment. It stops early when the
// segment is full.
func writeSegment(dir string, log raft.LogStore, first, last uint64) (segment, error) {
	seg := segment{first: first}
	var data, entry []byte
	offsets := byteOrder.AppendUint32(nil, 0)
	for index := first; index <= last && len(data) < bulkio.SyncBytes; index++ {
		var l raft.Log
		if err := log.GetLog(index, &l); err != nil {
			return seg, err
		}
		entry = appendEntry(entry[:0], &l)
		data = append(data, CommandChecksum(entry)...)
		data = append(data, entry...)
		offsets = byteOrder.AppendUint32(offsets, uint32(len(data)))
		seg.last = index
	}

	data = append(data, offsets...)
	seg.size = int64(len(data))
	if err := atomicfs.MkdirAll(dir); err != nil {
		return seg, err
	}
	return seg, atomicfs.WriteFile(seg.path(dir), data)
}

// read reads an entry, which must be in the segment's range.
func (s segment) read(dir string, index uint64, l *raft.Log) error {
	file, err := os.Open(s.path(dir))
	if err != nil {
		return err
	}
	defer file.Close()

	var bounds [2 * offsetBytes]byte
	offsetsToEnd := int64(s.last - index + 2) // from this entry's start to the last entry's end
	if _, err := file.ReadAt(bounds[:], s.size-offsetsToEnd*offsetBytes); err != nil {
		return err
	}
	start := int64(byteOrder.Uint32(bounds[:]))
	end := int64(byteOrder.Uint32(bounds[offsetBytes:]))
	if end < start+crc32.Size || end > s.size {
		return errCorruptFile
	}

	record := make([]byte, end-start)
	if _, err := file.ReadAt(record, start); err != nil {
		return err
	}
	checksum, entry := record[:crc32.Size], record[crc32.Size:]
	if !bytes.Equal(checksum, CommandChecksum(entry)) {
		return errCorruptFile
	}

	logs, err := decodeEntries(entry, 1)
	if err != nil || logs[0].Index != index {
		return errCorruptFile
	}
	*l = *logs[0]
	return nil
}
