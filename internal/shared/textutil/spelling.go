package textutil

import "strings"

// ClosestMatch returns the known word that is most similar to word, for a spelling suggestion. It
// returns "" if no known word is close.
func ClosestMatch(word string, known []string) string {
	const longest = 64
	if word == "" || len(word) > longest {
		return ""
	}
	word = normalizeSpelling(word)
	best, bestDistance := "", 1+max(1, len(word)/3)
	for _, k := range known {
		p := normalizeSpelling(k[:min(len(k), 2*longest)]) // limit the work, because the known words may be user input too
		d := max(len(word)-len(p), len(p)-len(word))       // the edit distance is at least the difference in length
		if d < bestDistance {
			d = EditDistance(word, p)
		}
		// A prefix counts as a close match, such as "prio" for "priority".
		if n := min(len(word), len(p)); n >= 3 && word[:n] == p[:n] {
			d = min(d, 1)
		}
		if d < bestDistance {
			best, bestDistance = k, d
		}
	}
	return best
}

// normalizeSpelling lowercases s and removes separators, so that maxAttempts, max-attempts and
// max_attempts are equal.
func normalizeSpelling(s string) string { return separatorRemover.Replace(strings.ToLower(s)) }

var separatorRemover = strings.NewReplacer("_", "", "-", "", " ", "")

// EditDistance returns the Levenshtein distance between a and b, counting a transposition of two
// adjacent bytes as one edit.
func EditDistance(a, b string) int {
	before := make([]int, len(b)+1)
	last := make([]int, len(b)+1)
	row := make([]int, len(b)+1)
	for j := range last {
		last[j] = j
	}
	for i := 1; i <= len(a); i++ {
		row[0] = i
		for j := 1; j <= len(b); j++ {
			cost := 1
			if a[i-1] == b[j-1] {
				cost = 0
			}
			row[j] = min(last[j]+1, row[j-1]+1, last[j-1]+cost)
			if min(i, j) > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				row[j] = min(row[j], before[j-2]+1)
			}
		}
		oldest := before
		before, last = last, row
		row = oldest // reuse its memory for the next row
	}
	return last[len(b)]
}

// DidYouMean returns a suffix such as `; did you mean "payload"?` for an error about an unknown
// word. It returns "" if no known word is close.
func DidYouMean(word string, known []string) string {
	if match := ClosestMatch(word, known); match != "" {
		return `; did you mean "` + match + `"?`
	}
	return ""
}
