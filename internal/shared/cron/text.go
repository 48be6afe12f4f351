package cron

import (
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// quoteTruncated quotes user input for a message, truncating it to 40 bytes.
func quoteTruncated(s string) string {
	const longest = 40
	if len(s) > longest {
		s = s[:longest] + "..."
	}
	return strconv.Quote(s)
}

// formatOrdinal formats n as an English ordinal, such as "2nd" or "11th".
func formatOrdinal(n int) string {
	suffix := "th"
	last, isTeen := n%10, n/10%10 == 1
	if last >= 1 && last <= 3 && !isTeen {
		suffix = [...]string{1: "st", 2: "nd", 3: "rd"}[last]
	}
	return strconv.Itoa(n) + suffix
}

// joinWithAnd joins words in the form "a, b and c".
func joinWithAnd(words []string) string {
	if last := len(words) - 1; last > 0 {
		return strings.Join(words[:last], ", ") + " and " + words[last]
	}
	return strings.Join(words, "")
}

// didYouMean returns an error suffix that suggests the known word most similar to the given word.
// If none is similar, it returns the fallback argument.
func didYouMean(word string, known []string, fallback string) string {
	best := textutil.ClosestMatch(word, known)
	if best == "" {
		return fallback
	}
	return "; did you mean " + best + "?"
}
