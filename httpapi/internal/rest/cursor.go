package rest

import (
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
)

// EncodeNameCursor returns an opaque cursor that continues a list after the named item. It consists of
// a checksum and the name. The checksum also covers the scope, which identifies the list and its filter.
func EncodeNameCursor(name, scope string) string {
	sum := binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE([]byte(name+scope)))
	return base64.RawURLEncoding.EncodeToString(append(sum, name...))
}

// decodeNameCursor reverses EncodeNameCursor. It reports false if the cursor is malformed or belongs
// to another list.
func decodeNameCursor(text, scope string) (string, bool) {
	b, _ := base64.RawURLEncoding.DecodeString(text)
	name := string(b[min(len(b), crc32.Size):])
	return name, name != "" && text == EncodeNameCursor(name, scope)
}
