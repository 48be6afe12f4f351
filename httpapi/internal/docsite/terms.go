package docsite

import (
	_ "embed"
	"iter"
	"slices"
	"strings"
	"unicode"

	"github.com/blevesearch/snowballstem"
	"github.com/blevesearch/snowballstem/english"
)

// stopWords are ignored in queries and pages.
var stopWords = strings.Fields(`a about am an and any are as at be been being best but by can could did do does doesn don
	for from has have how i if in into is it its me my need of on or our possible question s should so some support t that the their them
	there they this to use using via want was way we what when which why will with would you your`)

// synonymGroups has one line for each group of words that people use for the same thing.
//
//go:embed synonyms.txt
var synonymGroups string

// loadSynonyms maps each stem in synonymGroups to the stems in its groups.
func loadSynonyms() map[string][]string {
	synonyms := map[string][]string{}
	for line := range strings.Lines(synonymGroups) {
		group := stems(line)
		for _, term := range group {
			synonyms[term] = append(synonyms[term], group...)
		}
	}
	return synonyms
}

// words yields each word in text together with the word's byte offset. A word is a sequence of
// letters and digits.
func words(text string) iter.Seq2[int, string] {
	return func(yield func(int, string) bool) {
		start := -1
		for i, r := range text {
			inWord := unicode.IsLetter(r) || unicode.IsDigit(r)
			if inWord && start < 0 {
				start = i
			} else if !inWord && start >= 0 {
				if !yield(start, text[start:i]) {
					return
				}
				start = -1
			}
		}
		if start >= 0 {
			yield(start, text[start:])
		}
	}
}

func stems(text string) []string {
	var all []string
	for _, word := range words(text) {
		if word = strings.ToLower(word); !slices.Contains(stopWords, word) {
			all = append(all, stem(word))
		}
	}
	return all
}

// stem removes English endings, so that "retry", "retries" and "retrying" are the same term.
func stem(word string) string {
	env := snowballstem.NewEnv(strings.ToLower(word))
	english.Stem(env)
	return env.Current()
}

// pairs returns each two adjacent stems as one term.
func pairs(terms []string) (all []string) {
	for i := 1; i < len(terms); i++ {
		all = append(all, terms[i-1]+" "+terms[i])
	}
	return all
}
