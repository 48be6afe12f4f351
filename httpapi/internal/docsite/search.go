package docsite

import (
	"cmp"
	"iter"
	"math"
	"slices"
	"strings"
	"unicode"

	"github.com/orrery-io/orrery/internal/text/textutil"
)

// These constants limit the cost of a search and the size of its response. The limits matter
// because anyone can search without authentication.
const (
	maxQueryRunes = 100
	maxQueryTerms = 8
	maxResults    = 15
	snippetRunes  = 220
)

// These weights rank the search results. A page can declare search keywords in an HTML comment. If
// the whole query equals one of those keywords, the page gets exactKeywordScore and outranks pages
// without such a match.
const (
	exactKeywordScore = 1000
	titleWeight       = 8
	keywordWeight     = 5
	headingWeight     = 4
	// secondaryPageFactor scales down the score of pages under api/, decisions/ and internals/, so
	// that they rank below the guides.
	secondaryPageFactor = 0.4
)

// stopWords are ignored in queries and pages.
var stopWords = strings.Fields("a an and are can do does for how i in is it my of on or the to what with")

// searchIndex is an inverted index that maps each word stem to the sections that contain it.
type searchIndex struct {
	entries  []indexEntry
	postings map[string][]posting
	// byKeyword maps each declared keyword to the pages that declare it. The map key consists of
	// the keyword's stems, joined by spaces.
	byKeyword map[string][]*page
}

type indexEntry struct {
	page    *page
	section *section
}

type posting struct {
	entry  int32
	weight float32
}

// searchResult is one search result: a matching page and its highest-scoring section.
type searchResult struct {
	url, title string
	snippet    []snippetPart

	indexEntry
	score float64
}

type snippetPart struct {
	text  string
	match bool
}

func (x *searchIndex) addPage(p *page) {
	for _, keyword := range p.keywords {
		key := strings.Join(stems(keyword), " ")
		x.byKeyword[key] = append(x.byKeyword[key], p)
	}
	for _, s := range p.sections {
		if s.heading != "" || len(s.text)+len(s.code) > 0 {
			s.text, s.code = slices.Clone(s.text), slices.Clone(s.code) // release the unused capacity
			x.add(p, s)
		}
	}
}

func (x *searchIndex) add(p *page, s *section) {
	weights := map[string]float64{}
	for _, term := range stems(s.fullText()) {
		weights[term]++
	}
	for term, count := range weights {
		weights[term] = 3 * count / (count + 2) // each further occurrence of a term adds less weight than the one before
	}
	boost := func(text string, weight float64) {
		for _, term := range slices.Compact(slices.Sorted(slices.Values(stems(text)))) {
			weights[term] += weight
		}
	}
	boost(p.title, titleWeight)
	boost(strings.Join(p.keywords, " "), keywordWeight)
	boost(s.heading, headingWeight)
	for term, weight := range weights {
		term = strings.Clone(term) // copy the term, so that the index does not keep the whole text in memory
		x.postings[term] = append(x.postings[term], posting{int32(len(x.entries)), float32(weight)})
	}
	x.entries = append(x.entries, indexEntry{p, s})
}

// search returns the best pages for a query. The more query terms a section contains, the higher it
// ranks.
func (x *searchIndex) search(query string) []searchResult {
	terms := stems(textutil.TruncateRunes(query, maxQueryRunes))
	terms = terms[:min(len(terms), maxQueryTerms)]
	scores, matched := make([]float64, len(x.entries)), make([]int, len(x.entries))
	for _, term := range terms {
		rarity := math.Log(1 + float64(len(x.entries))/float64(1+len(x.postings[term])))
		for _, p := range x.postings[term] {
			scores[p.entry] += rarity * float64(p.weight)
			matched[p.entry]++
		}
	}
	declared := x.byKeyword[strings.Join(terms, " ")]
	var results []searchResult
	for i, e := range x.entries {
		if matched[i] == 0 {
			continue
		}
		r := searchResult{indexEntry: e, score: scores[i] * math.Pow(float64(matched[i])/float64(len(terms)), 3)}
		if slices.Contains(declared, e.page) {
			r.score += exactKeywordScore
		} else if dir, _, _ := strings.Cut(e.page.name, "/"); dir == "api" || dir == "decisions" || dir == "internals" {
			r.score *= secondaryPageFactor
		}
		// Keep only the best section of each page. A page's sections are adjacent in the index, so
		// any earlier result for this page is the last element of results.
		if last := len(results) - 1; last < 0 || results[last].page != e.page {
			results = append(results, r)
		} else if r.score > results[last].score {
			results[last] = r
		}
	}
	slices.SortStableFunc(results, func(a, b searchResult) int { return cmp.Compare(b.score, a.score) })
	results = slices.Clone(results[:min(len(results), maxResults)])
	for i := range results {
		r := &results[i]
		r.url, r.title, r.snippet = pageURL(r.page.name), r.page.title, snippet(r.section.fullText(), terms)
		if r.section.level > 1 {
			r.url, r.title = r.url+"#"+r.section.anchor, r.title+" › "+r.section.heading
		}
	}
	return results
}

// snippet returns an excerpt of text that starts a few words before the first match.
func snippet(text string, terms []string) []snippetPart {
	var starts []int
	for start, word := range words(text) {
		starts = append(starts, start)
		if slices.Contains(terms, stem(word)) {
			if len(starts) > 10 {
				text = "… " + text[starts[len(starts)-8]:]
			}
			break
		}
	}
	text = textutil.TruncateRunes(text, snippetRunes)
	var parts []snippetPart
	end := 0
	for start, word := range words(text) {
		if slices.Contains(terms, stem(word)) {
			parts = append(parts, snippetPart{text: text[end:start]}, snippetPart{text: word, match: true})
			end = start + len(word)
		}
	}
	return append(parts, snippetPart{text: text[end:]})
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

// stem removes common English endings, so that "retry", "retries" and "retrying" are the same term.
func stem(word string) string {
	word = strings.ToLower(word)
	trim := func(suffixes ...string) {
		for _, suffix := range suffixes {
			if rest, ok := strings.CutSuffix(word, suffix); ok && len(rest) >= 3 {
				word = rest
				return
			}
		}
	}
	trim("s")
	trim("ing", "ed", "ion", "e")
	trim("y", "i")
	if n := len(word); n > 3 && word[n-1] == word[n-2] {
		word = word[:n-1]
	}
	return word
}
