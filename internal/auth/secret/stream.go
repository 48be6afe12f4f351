package secret

import "strings"

// contextBytes is the size of the longest text that one match can span. In the worst case, every byte of a
// long fragment is escaped, and surrounded by ANSI codes that set and reset its color.
const contextBytes = longFragmentBytes * (maxEscapeBytes + len("\x1b[38;2;255;255;255m\x1b[39m"))

// Stream masks bytes that arrive in chunks. If a chunk ends in a fragment of a value, the Stream holds the
// fragment back until the following bytes show whether to mask it. It does not delay a fragment of less
// than minFragmentBytes, because almost every chunk ends in one.
//
// A Stream retains at most 2*contextBytes bytes. The zero value is a stream at offset 0.
type Stream struct {
	// recent holds the unmasked bytes before the offset end. The last heldBytes have not been returned.
	recent    string
	heldBytes int
	end       int64
	// afterGap is set if the bytes just before recent were never seen.
	afterGap bool
	changed  bool
}

// Changed reports whether any of the bytes returned so far were masked.
func (s *Stream) Changed() bool { return s.changed }

// Next adds the chunk at the given offset, and returns the masked bytes that are ready and their offset.
// An offset beyond the end of the previous chunk leaves a gap. A lower offset is treated as that end.
//
// A fragment next to a gap may or may not belong to a value. Next omits it, which widens the gap, so that
// readers neither see part of a value nor receive altered data.
func (s *Stream) Next(m *Masker, offset int64, chunk []byte) (start int64, masked []byte) {
	if offset > s.end {
		*s = Stream{end: offset, afterGap: true, changed: s.changed}
	}

	s.recent += string(chunk)
	s.heldBytes += len(chunk)
	s.end += int64(len(chunk))

	// An empty chunk decides nothing, so everything that is held stays held.
	if len(chunk) == 0 {
		return s.release(m, s.heldBytes)
	}
	undecided := m.undecidedBytes(lastBytes(s.recent, contextBytes))
	return s.release(m, min(s.heldBytes, undecided))
}

// Flush returns the bytes that were held back, and their offset. The stream continues after skip bytes
// that the caller masks separately.
func (s *Stream) Flush(m *Masker, skip int64) (start int64, masked []byte) {
	start, masked = s.release(m, 0)
	*s = Stream{end: s.end + skip, changed: s.changed}
	return start, masked
}

// release masks and returns the held bytes, except for the last keep bytes, which stay held. It also returns
// the offset of the first returned byte.
func (s *Stream) release(m *Masker, keep int) (start int64, masked []byte) {
	if s.heldBytes == keep {
		return s.end - int64(keep), nil
	}

	marks := m.find(s.recent, Edges{Start: s.afterGap}, nil)
	from, to := len(s.recent)-s.heldBytes, len(s.recent)-keep
	// Omit the marked bytes that directly follow a gap (see Next).
	for i := 0; s.afterGap && i < to && marks[i]; i++ {
		from = max(from, i+1)
	}

	start = s.end - int64(len(s.recent)-from)
	masked = []byte(s.recent[from:to])
	for i := range masked {
		if marks[from+i] {
			masked[i] = '*'
			s.changed = true
		}
	}

	s.heldBytes = keep

	// Forget the text that no later match can reach. Cloning lets the old string be freed.
	if to > contextBytes {
		s.recent = strings.Clone(s.recent[to-contextBytes:])
		s.afterGap = false
	}
	return start, masked
}

// undecidedBytes returns the size of the fragment at the end of s that further text could turn into a match.
func (m *Masker) undecidedBytes(s string) int {
	longest := m.undecidedEscapedBytes(s)
	visible, offsets := stripANSI(s)
	if n := m.undecidedEscapedBytes(visible); n > 0 {
		longest = max(longest, len(s)-offsets[len(visible)-n])
	}
	return longest
}

// undecidedEscapedBytes is like undecidedBytes, but treats ANSI codes as text.
func (m *Masker) undecidedEscapedBytes(s string) int {
	text, base64 := m.indexes()
	fragment := func(s string) int { return max(text.trailingFragment(s), base64.trailingFragment(s)) }
	longest := fragment(s)

	for _, escaping := range escapings {
		// The text may end in the middle of an escape sequence, which cannot be decoded yet.
		incomplete := escaping.incomplete.FindString(lastBytes(s, maxEscapeBytes))
		decoded := escaping.decode(strings.TrimSuffix(s, incomplete))
		fragmentBytes := fragment(decoded)
		if fragmentBytes == 0 {
			continue
		}

		// Find where the fragment starts in the encoded text.
		rest := s
		for range len(decoded) - fragmentBytes {
			_, size := escaping.decodeFirst(rest)
			rest = rest[size:]
		}
		longest = max(longest, len(rest))
	}
	return longest
}

func lastBytes(s string, n int) string { return s[max(0, len(s)-n):] }
