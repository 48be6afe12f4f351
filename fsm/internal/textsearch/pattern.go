package textsearch

import (
	"bytes"
	"encoding/binary"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/orrery-io/orrery/internal/fact"
)

// caseBits has the bit that distinguishes the case of an ASCII letter in each byte. Setting it without a
// branch also merges other characters, which only adds false positives.
const caseBits = 0x2020202020202020

// Pattern is a search text. The zero value may match everything. It is not safe for concurrent use.
type Pattern struct {
	needle []byte // the longest part of the text that can be compared bytewise, folded
	buf    []byte
}

// NewPattern returns the pattern of a case-insensitive search for text.
func NewPattern(text string) *Pattern {
	p := &Pattern{}
	for part := range strings.FieldsFuncSeq(strings.ToLower(text), needsDecoding) {
		if len(part) > len(p.needle) {
			p.needle = []byte(part)
		}
	}
	fold(p.needle)
	return p
}

// needsDecoding reports whether r matches bytes that fold does not map to those of r.
func needsDecoding(r rune) bool {
	return r == utf8.RuneError || r >= utf8.RuneSelf && unicode.SimpleFold(r) != r
}

// hasASCIILowercase reports whether b has one of the two non-ASCII letters whose lowercase is ASCII.
func hasASCIILowercase(b []byte) bool {
	const dottedI, kelvinSign = "\u0130", "\u212a"
	return bytes.Contains(b, []byte(dottedI)) || bytes.Contains(b, []byte(kelvinSign))
}

func fold(b []byte) {
	for ; len(b) >= 8; b = b[8:] {
		binary.LittleEndian.PutUint64(b, binary.LittleEndian.Uint64(b)|caseBits)
	}
	for i := range b {
		b[i] |= caseBits & 0xff
	}
}

// MayMatchDoc reports whether an encoded job may contain the text, in a string or in the wording of a fact.
func (p *Pattern) MayMatchDoc(doc []byte) bool {
	if len(p.needle) == 0 {
		return true
	}
	p.buf = append(p.buf[:0], doc...)
	fold(p.buf)
	return bytes.Contains(p.buf, p.needle) || hasASCIILowercase(doc) || fact.InDocument(doc)
}
