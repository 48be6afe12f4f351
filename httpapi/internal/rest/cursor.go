package rest

import (
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"

	"github.com/orrery-io/orrery/api/job"
)

// An ID cursor marks the position where a list continues. It is opaque to clients and has three
// parts:
//   - A format byte.
//   - The last ID of the previous page (8 bytes).
//   - A checksum (4 bytes) of the format byte, the ID and the scope.
//
// The scope is a string that identifies the list, so a cursor from a different list fails the
// checksum.
const (
	idCursorFormatByte = 1
	idCursorBytes      = 1 + 8 + 4
)

// encodeIDCursor returns a cursor for the position just after id. The scope argument identifies the
// list.
func encodeIDCursor(id job.ID, scope string) string {
	b := make([]byte, 0, idCursorBytes)
	b = append(b, idCursorFormatByte)
	b = binary.BigEndian.AppendUint64(b, uint64(id)) //nolint:gosec // IDs are positive
	b = binary.BigEndian.AppendUint32(b, cursorChecksum(b, scope))
	return base64.RawURLEncoding.EncodeToString(b)
}

// decodeIDCursor reverses encodeIDCursor. It reports false if the cursor is malformed or belongs to
// another list.
func decodeIDCursor(text, scope string) (job.ID, bool) {
	b, err := base64.RawURLEncoding.Strict().DecodeString(text)
	if err != nil || len(b) != idCursorBytes || b[0] != idCursorFormatByte {
		return 0, false
	}
	if binary.BigEndian.Uint32(b[9:]) != cursorChecksum(b[:9], scope) {
		return 0, false
	}
	id := job.ID(binary.BigEndian.Uint64(b[1:9])) //nolint:gosec // checked below
	return id, id > 0
}

func cursorChecksum(b []byte, scope string) uint32 {
	return crc32.Update(crc32.ChecksumIEEE(b), crc32.IEEETable, []byte(scope))
}

// A name cursor is used for lists sorted by name. It consists of a format byte, a checksum (4
// bytes) and the last name of the previous page.
const (
	nameCursorFormatByte = 2
	nameCursorHeaderSize = 1 + 4
)

// EncodeNameCursor returns a pagination cursor that continues after the item with the given name.
// The scope identifies the list. The cursor is valid only with the same scope.
func EncodeNameCursor(name, scope string) string {
	b := make([]byte, 0, nameCursorHeaderSize+len(name))
	b = append(b, nameCursorFormatByte)
	b = binary.BigEndian.AppendUint32(b, cursorChecksum([]byte(name), scope))
	return base64.RawURLEncoding.EncodeToString(append(b, name...))
}

// decodeNameCursor reverses EncodeNameCursor. It reports false if the cursor is malformed or belongs
// to another list.
func decodeNameCursor(text, scope string) (string, bool) {
	b, err := base64.RawURLEncoding.Strict().DecodeString(text)
	if err != nil || len(b) <= nameCursorHeaderSize || b[0] != nameCursorFormatByte {
		return "", false
	}
	name := b[nameCursorHeaderSize:]
	return string(name), binary.BigEndian.Uint32(b[1:]) == cursorChecksum(name, scope)
}
