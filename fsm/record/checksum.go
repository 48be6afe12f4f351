package record

import (
	"encoding/binary"
	"hash/crc32"
	"slices"
)

// SQLite pages have no checksums, so a bit flipped by the disk would go undetected. Every document
// therefore ends with a big-endian CRC-32C, which is verified whenever the document is read.

// ChecksumSize is the length of a checksum in bytes.
const ChecksumSize = 4

// errBadChecksum is returned when a document does not match its checksum.
const errBadChecksum = DamageError("row checksum mismatch")

// AppendChecksum appends doc's checksum to doc and returns the extended slice.
func AppendChecksum(doc []byte) []byte {
	return binary.BigEndian.AppendUint32(doc, crc32.Checksum(doc, crc32.MakeTable(crc32.Castagnoli)))
}

// CopyWithChecksum returns a copy of doc with its checksum, or nil if doc is nil.
func CopyWithChecksum(doc []byte) []byte {
	if doc == nil {
		return nil
	}
	return AppendChecksum(slices.Clone(doc))
}

// VerifyChecksum verifies the checksum at the end of a document, and returns the document without
// the checksum. For a nil document, it returns nil.
func VerifyChecksum(sealed []byte) ([]byte, error) {
	if sealed == nil {
		return nil, nil
	}
	docLen := len(sealed) - ChecksumSize
	if docLen < 0 ||
		crc32.Checksum(sealed[:docLen], crc32.MakeTable(crc32.Castagnoli)) != binary.BigEndian.Uint32(sealed[docLen:]) {
		return nil, errBadChecksum
	}
	return sealed[:docLen:docLen], nil
}

// DamageError reports that stored bytes are damaged.
type DamageError string

func (e DamageError) Error() string { return string(e) }
