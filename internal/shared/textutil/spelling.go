package textutil

import (
	"slices"
	"strings"
)

// ClosestMatch returns the known word of which word is a typo, an abbreviation or a variant. It
// returns "" if there is none, or if several match equally well: a wrong suggestion is worse than none.
func ClosestMatch(word string, known []string) string {
	const longest = 64 // limits the work, because the known words may be user input too
	if word == "" || len(word) > longest {
		return ""
	}
	if slices.Contains(known, word) {
		return word
	}

	typed := normalizeSpelling(word)
	best, bestMatch := "", unrelated
	for _, candidate := range known {
		match := compareSpelling(typed, normalizeSpelling(candidate[:min(len(candidate), 2*longest)]))
		switch {
		case match > bestMatch:
			best, bestMatch = candidate, match
		case match == bestMatch && candidate != best:
			best = ""
		}
	}
	return best
}

// spellingMatch is a way in which a word resembles a known word. Higher values are stronger evidence.
type spellingMatch int

const (
	unrelated         spellingMatch = iota
	extraWord                       // "timeout_ms" for "timeout"
	abbreviation                    // "prio" for "priority"
	typo                            // "tpye" for "type"
	lastLetterMissing               // "tag" for "tags"
	sameLetters                     // "runAt" for "run_at"
)

func compareSpelling(typed, known string) spellingMatch {
	missing, isPrefix := strings.CutPrefix(known, typed)
	suffix, hasSuffix := strings.CutPrefix(typed, known)

	switch {
	case typed == known:
		return sameLetters
	case differOnlyInNumber(typed, known):
		return unrelated
	case isPrefix && len(missing) == 1:
		return lastLetterMissing
	case isTypo(typed, known):
		return typo
	case isPrefix && len(typed) >= 3:
		return abbreviation
	case hasSuffix && slices.Contains(neutralSuffixes, suffix):
		return extraWord
	}
	return unrelated
}

// differOnlyInNumber reports whether a and b are members of a series, such as "customer17" and "customer18".
func differOnlyInNumber(a, b string) bool {
	const digits = "0123456789"
	stem := strings.TrimRight(a, digits)
	return stem != a && stem != b && stem == strings.TrimRight(b, digits)
}

// neutralSuffixes do not change what a name refers to. Most other words do, as in "queue_timeout" and "state_not".
var neutralSuffixes = []string{"name", "ms", "millis", "sec", "secs", "seconds", "minutes", "hours", "days"}

// isTypo reports whether a and b differ by one added, replaced or transposed letter. Two edits
// often reach an unrelated word, as from "min_age" to "max_age".
func isTypo(a, b string) bool {
	if len(a) > len(b) {
		a, b = b, a
	}

	i := 0
	for i < len(a) && a[i] == b[i] {
		i++
	}

	if i == len(a) {
		return len(b) == i+1
	}

	isTransposed := i+1 < len(a) && a[i] == b[i+1] && a[i+1] == b[i] && a[i+2:] == b[i+2:]
	switch {
	case isTransposed:
		return true
	case i == 0 && len(a) <= 5: // short words that merely rhyme, such as "get" and "set"
		return false
	}
	return a[i:] == b[i+1:] || a[i+1:] == b[i+1:]
}

// normalizeSpelling lowercases s and removes separators, so that maxAttempts, max-attempts and
// max_attempts are equal.
func normalizeSpelling(s string) string { return separatorRemover.Replace(strings.ToLower(s)) }

var separatorRemover = strings.NewReplacer("_", "", "-", "", " ", "")

// DidYouMean returns a suffix such as `; did you mean "payload"?` for an error about an unknown
// word. It returns "" if no known word is close.
func DidYouMean(word string, known []string) string {
	if match := ClosestMatch(word, known); match != "" {
		return `; did you mean "` + match + `"?`
	}
	return ""
}
