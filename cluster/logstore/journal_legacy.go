package logstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
)

// Records in the legacy journal format are never replayed. The format has no salt, so a record
// cannot be told apart from payload bytes that look like a record. A legacy record has this layout:
//
//	magic (4 bytes) | CRC-32C of the rest (4) | sequence number (8) | body size (8) | entry count (4) | body
//
// The first file may start with an empty record that holds the lowest valid sequence number.
const (
	legacyHeaderBytes      = 28
	legacyRecordMagic      = "orrj"
	legacyMinSequenceMagic = "orrf"
)

var errLegacyJournal = errors.New("an older version of Orrery did not shut down cleanly, and its journal contains entries that are not in the log yet; " +
	"start that version once, stop it with SIGTERM, then start this version again")

// checkLegacyJournal returns errLegacyJournal if the files hold a valid record in the legacy format
// whose log index is greater than the given index.
func checkLegacyJournal(files [2][]byte, last uint64) error {
	floor, _, _ := readLegacyRecord(files[0], legacyMinSequenceMagic)
	for _, file := range files {
		// The records that are still valid start at the beginning of the file and have consecutive
		// sequence numbers. Everything after the first break in the sequence is stale.
		for offset, next := journalPageBytes, uint64(0); offset < len(file); {
			seq, body, ok := readLegacyRecord(file[offset:], legacyRecordMagic)
			if !ok || offset > journalPageBytes && seq != next {
				break
			}
			if index, _ := binary.Uvarint(body); seq >= floor && index > last {
				return errLegacyJournal
			}
			offset += (legacyHeaderBytes + len(body) + journalPageBytes - 1) / journalPageBytes * journalPageBytes
			next = seq + 1
		}
	}
	return nil
}

func readLegacyRecord(b []byte, magic string) (seq uint64, body []byte, ok bool) {
	if len(b) < legacyHeaderBytes || !bytes.HasPrefix(b, []byte(magic)) {
		return 0, nil, false
	}
	size := byteOrder.Uint64(b[16:])
	if size > uint64(len(b)-legacyHeaderBytes) {
		return 0, nil, false
	}
	b = b[:legacyHeaderBytes+size]
	if crc32.Checksum(b[8:], crc32.MakeTable(crc32.Castagnoli)) != byteOrder.Uint32(b[4:]) {
		return 0, nil, false
	}
	return byteOrder.Uint64(b[8:]), b[legacyHeaderBytes:], true
}
