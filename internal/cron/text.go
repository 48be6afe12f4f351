package cron

import (
	"strconv"
	"strings"
)

// quoteTruncated shows what somebody wrote, cut where it is too long to show.
func quoteTruncated(s string) string {
	const longest = 40
	if len(s) > longest {
		s = s[:longest] + "..."
	}
	return strconv.Quote(s)
}

// joinWithAnd joins words as a sentence does: "a, b and c".
func joinWithAnd(words []string) string {
	switch n := len(words); n {
	case 0:
		return ""
	case 1:
		return words[0]
	default:
		return strings.Join(words[:n-1], ", ") + " and " + words[n-1]
	}
}

// didYouMean returns an error suffix that suggests the known word closest to word, or fallback if
// none is close.
func didYouMean(word string, known []string, fallback string) string {
	lower := strings.ToLower(word)
	best, bestDistance := "", 1+max(1, len(word)/3)
	if len(word) <= 64 {
		for _, k := range known {
			if d := editDistance(lower, strings.ToLower(k)); d < bestDistance {
				best, bestDistance = k, d
			}
		}
		// The last part of a name is what people remember: "Berlin".
		for _, k := range known {
			if best == "" && len(word) >= 3 && strings.HasSuffix(strings.ToLower(k), "/"+strings.ReplaceAll(lower, " ", "_")) {
				best = k
			}
		}
	}
	if best == "" {
		return fallback
	}
	return "; did you mean " + best + "?"
}

// editDistance is Levenshtein's: how many letters must be added, dropped or changed.
func editDistance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := 1
			if a[i] == b[j] {
				cost = 0
			}
			diagonal, row[j+1] = row[j+1], min(row[j+1]+1, row[j]+1, diagonal+cost)
		}
	}
	return row[len(b)]
}
