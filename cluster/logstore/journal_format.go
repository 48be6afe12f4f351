package logstore

import (
	"bytes"
	"cmp"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// A journal file is a header page followed by records, each padded to a whole number of pages:
//
//	header: magic (4 bytes) | salt (16)
//	record: magic (4) | salt (16) | body size (4) | entry count (4) | body | checksum (16)
//
// A file is reused by overwriting it from the start. Each such pass is called a generation. Pages
// that the current generation has not reached still hold old bytes. Those bytes can come from a
// client's payload, and must not be mistaken for a record. To prevent that, each generation has a
// random salt, as in SQLite's WAL. A record is valid only if it contains the salt and its checksum
// matches.
//
// The checksum is a GMAC of the record and its offset, with the salt as the key. A salted CRC would
// be too weak, because a CRC is linear. Even without knowing the salt, a client could craft a
// payload whose CRC still matches after a partial (torn) write.
const (
	journalMagic      = "orj2"
	magicAndSaltBytes = len(journalMagic) + 16
	recordHeaderBytes = magicAndSaltBytes + 8
	checksumBytes     = 16
	// The offsets of two fields within a record.
	bodySizeOffset   = magicAndSaltBytes
	entryCountOffset = magicAndSaltBytes + 4
)

var byteOrder = binary.LittleEndian

// saltedChecksummer identifies one generation of a journal file and computes its checksums.
type saltedChecksummer struct {
	magicAndSalt []byte
	gmac         cipher.AEAD
}

func newSaltedChecksummer() saltedChecksummer {
	prefix := make([]byte, magicAndSaltBytes)
	_, _ = rand.Read(prefix) // never fails
	copy(prefix, journalMagic)
	return saltFromPrefix(prefix)
}

func saltFromPrefix(prefix []byte) saltedChecksummer {
	block, err := aes.NewCipher(prefix[len(journalMagic):magicAndSaltBytes])
	if err != nil {
		panic(err) // the key size is constant
	}
	gmac, err := cipher.NewGCM(block)
	if err != nil {
		panic(err) // the block size is constant
	}
	return saltedChecksummer{magicAndSalt: prefix[:magicAndSaltBytes], gmac: gmac}
}

func (s saltedChecksummer) checksum(data []byte, offset int64) []byte {
	nonce := make([]byte, s.gmac.NonceSize())
	byteOrder.PutUint64(nonce, uint64(offset))
	return s.gmac.Seal(nil, nonce, nil, data)
}

// sealRecord writes the salt and the checksum into a record that will be stored at offset.
func (s saltedChecksummer) sealRecord(record []byte, offset int64) {
	copy(record, s.magicAndSalt)
	end := recordHeaderBytes + int(byteOrder.Uint32(record[bodySizeOffset:]))
	copy(record[end:], s.checksum(record[:end], offset))
}

// verifyRecord returns the body and entry count of the record at offset in file. The ok result is
// true only if a complete record with this salt starts at that offset.
func (s saltedChecksummer) verifyRecord(file []byte, offset int) (body []byte, entries int, ok bool) {
	record := file[offset:]
	if len(record) < recordHeaderBytes+checksumBytes || !bytes.HasPrefix(record, s.magicAndSalt) {
		return nil, 0, false
	}
	size := byteOrder.Uint32(record[bodySizeOffset:])
	if int64(size) > int64(len(record)-recordHeaderBytes-checksumBytes) {
		return nil, 0, false
	}

	end := recordHeaderBytes + int(size)
	ok = bytes.HasPrefix(record[end:], s.checksum(record[:end], int64(offset)))
	entries = int(byteOrder.Uint32(record[entryCountOffset:]))
	return record[recordHeaderBytes:end], entries, ok
}

// appendRecord appends a record to b, leaving the salt and checksum for sealRecord to fill in. The
// length of b must be a multiple of journalPageBytes.
func appendRecord(b []byte, logs []*raft.Log) []byte {
	start := len(b)
	b = append(b, make([]byte, recordHeaderBytes)...)
	for _, l := range logs {
		b = appendEntry(b, l)
	}

	bodySize := len(b) - start - recordHeaderBytes
	// A size that overflows is never written, because such a large record bypasses the journal.
	byteOrder.PutUint32(b[start+bodySizeOffset:], uint32(bodySize))
	byteOrder.PutUint32(b[start+entryCountOffset:], uint32(len(logs)))

	// Leave room for the checksum, and round up to a whole number of pages.
	padded := (len(b) + checksumBytes + journalPageBytes - 1) / journalPageBytes * journalPageBytes
	return append(b, make([]byte, padded-len(b))...)
}

func appendEntry(b []byte, l *raft.Log) []byte {
	appendedAt := int64(0)
	if !l.AppendedAt.IsZero() {
		appendedAt = l.AppendedAt.UnixNano()
	}

	b = binary.AppendUvarint(b, l.Index)
	b = binary.AppendUvarint(b, l.Term)
	b = append(b, byte(l.Type))
	b = binary.AppendVarint(b, appendedAt)
	b = binary.AppendUvarint(b, uint64(len(l.Data)))
	b = append(b, l.Data...)
	b = binary.AppendUvarint(b, uint64(len(l.Extensions)))
	return append(b, l.Extensions...)
}

// recoverEntries returns the entries after the given log index. It reads them from the contents of
// both journal files.
//
// If the final record was only partly written, recoverEntries ignores it, because the record was
// never acknowledged. If entries are missing before a valid record, it returns an error. Such a gap
// means that acknowledged entries were lost.
func recoverEntries(files [2][]byte, last uint64) ([]*raft.Log, error) {
	var missing []*raft.Log
	for _, file := range files {
		logs, err := readValidJournalEntries(file)
		if err != nil {
			return nil, err
		}
		missing = append(missing, slices.DeleteFunc(logs, func(l *raft.Log) bool { return l.Index <= last })...)
	}

	slices.SortFunc(missing, func(a, b *raft.Log) int { return cmp.Compare(a.Index, b.Index) })
	for _, l := range missing {
		// last is zero if the backend is empty. The first entry may then have any index.
		if last > 0 && l.Index != last+1 {
			return nil, fmt.Errorf("%w: entry %d of its journal follows entry %d", errCorruptFile, l.Index, last)
		}
		last = l.Index
	}
	return missing, nil
}

// readValidJournalEntries returns the entries of all valid records in a journal file.
func readValidJournalEntries(file []byte) ([]*raft.Log, error) {
	// The salt is stored in the header and again at the start of the first record. Try both copies,
	// so that the records stay readable if one copy is damaged. Do not take a salt from any later
	// page, because that page may hold leftover payload bytes.
	var salts []saltedChecksummer
	for _, offset := range []int{0, journalPageBytes} {
		if len(file) >= offset+magicAndSaltBytes && bytes.HasPrefix(file[offset:], []byte(journalMagic)) {
			salts = append(salts, saltFromPrefix(file[offset:]))
		}
	}

	var allLogs []*raft.Log
	// Try every page, and do not stop at an invalid one. If a valid record follows a damaged one,
	// recoverEntries must see it to detect the gap.
	for offset := journalPageBytes; offset < len(file); offset += journalPageBytes {
		for _, salt := range salts {
			body, entries, ok := salt.verifyRecord(file, offset)
			if !ok {
				continue
			}
			logs, err := decodeEntries(body, entries)
			if err != nil {
				return nil, err
			}
			allLogs = append(allLogs, logs...)
			break
		}
	}
	return allLogs, nil
}

// decodeEntries decodes the body of a record. The checksum has already been verified, so an error
// indicates a bug.
func decodeEntries(b []byte, count int) ([]*raft.Log, error) {
	var logs []*raft.Log
	// readNumber and readBytes consume the start of b. On failure, they set malformed.
	malformed := false
	readNumber := func() uint64 {
		v, size := binary.Uvarint(b)
		if size <= 0 {
			malformed = true
			return 0
		}
		b = b[size:]
		return v
	}

	readBytes := func() []byte {
		size := readNumber()
		if size > uint64(len(b)) {
			malformed = true
			return nil
		}
		if size == 0 {
			return nil
		}
		v := slices.Clone(b[:size])
		b = b[size:]
		return v
	}

	for range count {
		entry := &raft.Log{Index: readNumber(), Term: readNumber()}
		if malformed || len(b) == 0 {
			return nil, errMalformedRecord
		}
		entry.Type = raft.LogType(b[0])
		b = b[1:]

		appendedAt, size := binary.Varint(b)
		if size <= 0 {
			return nil, errMalformedRecord
		}
		b = b[size:]
		if appendedAt != 0 {
			entry.AppendedAt = time.Unix(0, appendedAt)
		}

		entry.Data = readBytes()
		entry.Extensions = readBytes()
		if malformed {
			return nil, errMalformedRecord
		}
		logs = append(logs, entry)
	}
	return logs, nil
}

var errMalformedRecord = errors.New("a journal record is malformed")
