package textsearch

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"unicode"

	"golang.org/x/text/unicode/rangetable"

	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

const (
	gramBytes      = 4
	maxFilterBytes = 1 << 16 / 8 // one bit for each hash
	// maxTextBytes bounds the work for one filter. More text would usually set most of its bits.
	maxTextBytes = 96 << 10
)

// Filter is a Bloom filter, with one hash function, of every four consecutive bytes in the searchable
// fields of some jobs. Its length is a power of two. An empty filter may match everything.
type Filter []byte

// hashGram hashes the start of b. Filters are stored, so the function must not change.
func hashGram(b []byte) uint16 {
	const goldenRatio = 0x9e3779b1
	return uint16((binary.LittleEndian.Uint32(b) | caseBits&0xffffffff) * goldenRatio >> 16)
}

// toLower follows Unicode 15 in every version of Go, because filters are stored.
func toLower(r rune) rune {
	if lower := unicode.ToLower(r); lower != r && unicode.Is(rangetable.Assigned("15.0.0"), r) {
		return lower
	}
	return r
}

// MayMatch reports whether one of the filter's jobs may contain the text of p.
func (f Filter) MayMatch(p *Pattern) bool {
	for b := p.needle; len(f) > 0 && len(b) >= gramBytes; b = b[1:] {
		hash := hashGram(b)
		if f[int(hash/8)%len(f)]&(1<<(hash%8)) == 0 {
			return false
		}
	}
	return true
}

// FilterBuilder collects the text of a Filter. The zero value is empty.
type FilterBuilder struct {
	text       []byte
	incomplete bool
}

// Add adds the fields that model.JobFilter searches for text.
func (b *FilterBuilder) Add(j *model.Job) {
	hasFact := j.Error != nil && fact.In(j.Error.Message) // its wording depends on the binary
	if b.incomplete || hasFact || len(b.text) > maxTextBytes {
		b.incomplete = true
		return
	}

	b.addStrings(j.Type, j.Queue, j.CorrelationID)
	b.addStrings(j.Tags...)
	for _, l := range j.Metadata {
		b.addStrings(l.Key, l.Value)
	}
	if j.Error != nil {
		b.addStrings(j.Error.Kind, j.Error.Message)
	}
	b.text = append(b.text, j.Payload...)
}

func (b *FilterBuilder) addStrings(list ...string) {
	for _, s := range list {
		b.text = append(b.text, s...)
	}
}

// Build returns a filter of at most maxBytes, or nil if it would rule out too little.
func (b *FilterBuilder) Build(maxBytes int) Filter {
	if b.incomplete || maxBytes == 0 {
		return nil
	}

	text := b.text
	if hasASCIILowercase(text) {
		text = bytes.Map(toLower, text)
	}

	sizeLog2 := bits.Len(uint(min(maxBytes, maxFilterBytes))) - 1
	filter := make(Filter, 1<<sizeLog2)
	for ; len(text) >= gramBytes; text = text[1:] {
		hash := hashGram(text)
		filter[int(hash/8)&(len(filter)-1)] |= 1 << (hash % 8)
	}

	ones := 0
	for _, c := range filter {
		ones += bits.OnesCount8(c)
	}
	if ones > 8*len(filter)*3/4 { // more than three quarters of the bits are set
		return nil
	}
	return filter
}

// Reset empties the builder but keeps its buffer.
func (b *FilterBuilder) Reset() { *b = FilterBuilder{text: b.text[:0]} }
