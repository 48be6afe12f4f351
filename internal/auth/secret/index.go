package secret

import (
	"index/suffixarray"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
)

const (
	// longFragmentBytes is the shortest part of a form that is masked wherever it appears. A lower
	// limit would corrupt results, because values contain ordinary text such as "https://" or a host name.
	longFragmentBytes = 32
	// minFragmentBytes is the shortest part of a form that is masked next to a cut.
	minFragmentBytes = 4
	// separator surrounds each form in an index. It never occurs in UTF-8.
	separator = "\xff"
)

// formIndex finds forms and their fragments in a text. A form is one way to print a secret's value (see
// forms.go), and a cut is a place where the text was truncated or split.
//
// The size of the index is linear in the size of the forms. No lookup compares more than
// longFragmentBytes bytes, so a search takes time linear in the text.
type formIndex struct {
	substrings *suffixarray.Index
	// short holds the forms that are shorter than longFragmentBytes. shortLengths maps a prefix of
	// minFragmentBytes bytes to the distinct lengths of the short forms that start with it.
	short        map[string]bool
	shortLengths map[string][]int
	// filter is a Bloom filter of all substrings of minFragmentBytes bytes. It avoids most lookups.
	filter []uint32
}

// newFormIndex indexes the forms that formsOf returns for the confidential parts of the values.
func newFormIndex(values []string, formsOf func(string) []string) *formIndex {
	var forms []string
	for _, value := range values {
		for _, part := range confidentialParts(value) {
			forms = append(forms, formsOf(part)...)
		}
	}
	slices.Sort(forms)
	forms = slices.DeleteFunc(slices.Compact(forms), func(form string) bool { return len(form) < job.MinSecretBytes })

	joined := separator + strings.Join(forms, separator) + separator
	x := &formIndex{
		substrings:   suffixarray.New([]byte(joined)),
		short:        map[string]bool{},
		shortLengths: map[string][]int{},
		filter:       make([]uint32, len(joined)/2), // about 16 bits for each substring
	}

	for i := 0; i+minFragmentBytes <= len(joined); i++ {
		word, bit := x.filterBit(joined[i:])
		*word |= bit
	}

	for _, form := range forms {
		if len(form) >= longFragmentBytes {
			continue
		}
		x.short[form] = true
		if start := form[:minFragmentBytes]; !slices.Contains(x.shortLengths[start], len(form)) {
			x.shortLengths[start] = append(x.shortLengths[start], len(form))
		}
	}
	return x
}

// filterBit returns the position in the Bloom filter of the first minFragmentBytes bytes of s.
func (x *formIndex) filterBit(s string) (word *uint32, bit uint32) {
	const fibonacciMultiplier = 0x9e3779b97f4a7c15 // 2^64 divided by the golden ratio
	prefix := uint64(s[0]) | uint64(s[1])<<8 | uint64(s[2])<<16 | uint64(s[3])<<24
	hash := (prefix * fibonacciMultiplier) >> 32

	index := (hash * uint64(len(x.filter))) >> 32 // scales the 32-bit hash to the filter's length
	return &x.filter[index], 1 << (hash % 32)
}

// mayContain returns false only if no form contains the first minFragmentBytes bytes of s.
func (x *formIndex) mayContain(s string) bool {
	word, bit := x.filterBit(s)
	return *word&bit != 0
}

// contains reports whether s occurs in the joined forms. A separator at the start or end of s anchors it
// to the start or end of a form. s must have at least minFragmentBytes bytes.
func (x *formIndex) contains(s string) bool {
	return x.mayContain(s[len(s)-minFragmentBytes:]) && len(x.substrings.Lookup([]byte(s), 1)) > 0
}

// markAnywhere marks the whole forms and the long fragments in s. marks has an element for each byte of s.
func (x *formIndex) markAnywhere(s string, marks []bool) {
	for i := 0; i+minFragmentBytes <= len(s); i++ {
		if !x.mayContain(s[i:]) {
			continue
		}
		if end := i + longFragmentBytes; end <= len(s) && x.contains(s[i:end]) {
			mark(marks[i:end])
			continue
		}
		for _, n := range x.shortLengths[s[i:i+minFragmentBytes]] {
			if i+n <= len(s) && x.short[s[i:i+n]] {
				mark(marks[i : i+n])
			}
		}
	}
}

// markEdges marks the short fragments, of at least minBytes bytes, that cuts have left at the edges of s.
func (x *formIndex) markEdges(s string, marks []bool, cut Edges, minBytes int) {
	if len(s) < minBytes {
		return
	}

	atStart := cut.Start && x.mayContain(s)
	atEnd := cut.End && x.mayContain(s[len(s)-minFragmentBytes:])
	isMiddleOfForm := atStart && atEnd && len(s) < longFragmentBytes && x.contains(s)
	if isMiddleOfForm {
		mark(marks[:len(s)])
	}

	// Look for the end of a form at the start of s, and for the start of a form at its end.
	for n := minBytes; n <= len(s) && n < longFragmentBytes; n++ {
		if atStart && x.contains(s[:n]+separator) {
			mark(marks[:n])
		}
		if atEnd && x.contains(separator+s[len(s)-n:]) {
			mark(marks[len(s)-n : len(s)])
		}
	}
}

// trailingFragment returns the length of the longest short fragment at the end of s, or 0 if that is
// less than minFragmentBytes.
func (x *formIndex) trailingFragment(s string) int {
	longest := 0
	for n := minFragmentBytes; n <= len(s) && n < longFragmentBytes && x.contains(s[len(s)-n:]); n++ {
		longest = n
	}
	return longest
}

func mark(marks []bool) {
	for i := range marks {
		marks[i] = true
	}
}
