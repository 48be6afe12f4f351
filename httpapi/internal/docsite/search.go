package docsite

import (
	"cmp"
	"math"
	"path"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// These constants limit the cost of a search and the size of its response. The limits matter
// because anyone can search without authentication.
const (
	maxQueryRunes   = 200
	maxQueryTerms   = 16
	maxResults      = 10
	maxMoreSections = 2
	snippetRunes    = 220
)

// Sections are ranked with BM25F (Robertson and Zaragoza, "The Probabilistic Relevance Framework").
// A weight is the value of a match, relative to one in the prose of a section of typical length.
const (
	headingWeight = 3.0 // the section's heading and keywords
	pageWeight    = 1.5 // the page's title and keywords
	codeWeight    = 0.3
	synonymWeight = 0.6
	phraseWeight  = 0.5 // see phraseScore
	rarityPower   = 0.7 // below 1, because the rarest word of a question is often incidental

	saturation          = 2.0 // k1
	lengthEffect        = 0.6 // b
	typicalSectionBytes = 500.0

	// secondSectionWeight is the share of its second-best section's score that a page gains.
	secondSectionWeight = 0.2
	// minSectionShare is the share of the best section's score that another needs to be listed.
	minSectionShare = 0.5

	// pageKeywordScore puts a page first if the whole query is one of the page's keywords.
	pageKeywordScore = 1000
)

// directoryDiscounts rank guides above other pages. Each is the share of a score that is removed.
var directoryDiscounts = map[string]float64{
	"sdks": 0.08, "operations": 0.08, "getting-started": 0.15, "reference": 0.3, "internals": 0.4, "api": 0.45, "decisions": 0.6,
}

// searchIndex is an inverted index that maps each term to the sections that contain it.
type searchIndex struct {
	vocabulary
	entries  []indexEntry
	postings map[string][]posting
	// byKeyword maps the stems of a page keyword, joined by spaces, to the pages that declare it.
	byKeyword map[string][]*page
}

type indexEntry struct {
	page    *page
	section *section
	// phrases holds the terms of the heading and of each keyword.
	phrases [][]string
}

type posting struct {
	entry  int32
	weight float32 // from 0 to 1
}

// searchResult is a page that matches a query, represented by its best section.
type searchResult struct {
	url, title string
	snippet    []snippetPart
	more       []*section // the next best sections of the page

	indexEntry
	score float64
}

type snippetPart struct {
	text  string
	match bool
}

func newSearchIndex() *searchIndex {
	return &searchIndex{postings: map[string][]posting{}, vocabulary: loadVocabulary(), byKeyword: map[string][]*page{}}
}

func (x *searchIndex) addPage(p *page) {
	for _, keyword := range p.keywords {
		key := strings.Join(x.terms(keyword), " ")
		x.byKeyword[key] = append(x.byKeyword[key], p)
	}

	for _, s := range p.sections {
		if s.heading != "" || len(s.text)+len(s.code) > 0 {
			s.text, s.code = slices.Clone(s.text), slices.Clone(s.code) // release the unused capacity
			x.addSection(p, s)
		}
	}
}

// addSection adds a section to the index. A term's weight is the sum of its weighted matches. Matches in
// the text count for less in a long section, and the sum saturates, so that repetition adds little.
func (x *searchIndex) addSection(p *page, s *section) {
	weights := map[string]float64{}
	add := func(weight float64, terms []string) {
		for _, term := range terms {
			weights[term] += weight
		}
	}

	weightedBytes := float64(len(s.text)) + codeWeight*float64(len(s.code))
	lengthNorm := 1 - lengthEffect + lengthEffect*weightedBytes/typicalSectionBytes
	add(1/lengthNorm, x.terms(string(s.text)))
	add(codeWeight/lengthNorm, x.terms(string(s.code)))

	phrases := [][]string{sliceutil.SortedSet(x.terms(s.heading))}
	for _, keyword := range s.keywords {
		phrases = append(phrases, sliceutil.SortedSet(x.terms(keyword)))
	}
	add(headingWeight, sliceutil.SortedSet(slices.Concat(phrases...)))
	if s.level > 1 {
		add(pageWeight, sliceutil.SortedSet(x.terms(p.title+" "+strings.Join(p.keywords, " "))))
	}

	for term, weight := range weights {
		term = strings.Clone(term) // copy the term, so that the index does not keep the whole text in memory
		saturated := weight / (weight + saturation)
		x.postings[term] = append(x.postings[term], posting{entry: int32(len(x.entries)), weight: float32(saturated)})
	}
	x.entries = append(x.entries, indexEntry{page: p, section: s, phrases: phrases})
}

// rarity returns the damped inverse document frequency of a term.
func (x *searchIndex) rarity(term string) float64 {
	return math.Pow(math.Log(1+float64(len(x.entries))/float64(1+len(x.postings[term]))), rarityPower)
}

// score returns the score of each entry. A term counts once for an entry, through its best synonym.
func (x *searchIndex) score(terms []string) []float64 {
	scores := make([]float64, len(x.entries))
	best := make([]float64, len(x.entries)) // what the current term has added to each score
	values := map[string]float64{}
	// match scores the current term, or one of its synonyms. An entry gains only the amount by which
	// this match exceeds its best one so far.
	match := func(term string, value float64) {
		values[term] = max(values[term], value)
		for _, p := range x.postings[term] {
			gain := max(0, value*float64(p.weight)-best[p.entry])
			best[p.entry] += gain
			scores[p.entry] += gain
		}
	}

	for _, term := range sliceutil.SortedSet(terms) {
		clear(best)
		match(term, x.rarity(term))
		for _, synonym := range x.synonyms[term] {
			match(synonym, synonymWeight*min(x.rarity(term), x.rarity(synonym)))
		}
	}

	for i, e := range x.entries {
		if scores[i] > 0 {
			scores[i] += phraseWeight * x.phraseScore(e.phrases, values)
		}
	}
	return scores
}

// phraseScore rewards the phrase that the query covers best, given the value of each term that the
// query matches. For "cancel job", it ranks "Cancel a job" above "Cancel jobs instead of waiting".
func (x *searchIndex) phraseScore(phrases [][]string, values map[string]float64) (best float64) {
	for _, phrase := range phrases {
		var matched, total float64
		for _, term := range phrase {
			matched += values[term]
			total += x.rarity(term)
		}
		if matched > 0 {
			// Scale the matched value by the share of the phrase that it covers.
			best = max(best, matched*matched/total)
		}
	}
	return best
}

// queryTerms returns the terms that describe a query's subject. It drops the names of products, unless
// the query is about migrating or comparing. It splits names such as removeOnFail into words, unless a
// page contains the whole name.
func (x *searchIndex) queryTerms(query string) []string {
	var subject []string
	migrating := migrationPattern().MatchString(query)
	for _, word := range words(query) {
		if !migrating && slices.Contains(products, strings.ToLower(word)) {
			continue
		}
		if x.postings[stem(word)] == nil {
			word = camelCasePattern().ReplaceAllString(word, "$1 $2")
		}
		subject = append(subject, word)
	}

	terms := x.terms(strings.Join(subject, " "))
	if len(terms) == 0 {
		terms = x.terms(query)
	}
	return sliceutil.First(terms, maxQueryTerms)
}

// rank returns the sections that match any of the terms, best first.
func (x *searchIndex) rank(terms []string) (results []searchResult) {
	declared := x.byKeyword[strings.Join(terms, " ")]
	for i, score := range x.score(terms) {
		entry := x.entries[i]
		if slices.Contains(declared, entry.page) {
			score += pageKeywordScore
		}
		if score > 0 {
			discount := directoryDiscounts[path.Dir(entry.page.name)]
			results = append(results, searchResult{indexEntry: entry, score: score * (1 - discount)})
		}
	}
	slices.SortStableFunc(results, byScore)
	return results
}

func byScore(a, b searchResult) int { return cmp.Compare(b.score, a.score) }

// groupByPage merges ranked sections into one result for each page, best first. A result is the page's
// best section. It gains a share of the second-best section's score, and lists the next best sections if
// they score nearly as well.
func groupByPage(ranked []searchResult) (results []searchResult) {
	sections := map[*page][]searchResult{}
	for _, r := range ranked {
		if sections[r.page] == nil {
			results = append(results, r)
		}
		if len(sections[r.page]) <= maxMoreSections {
			sections[r.page] = append(sections[r.page], r)
		}
	}

	for i, best := range results {
		others := sections[best.page][1:]
		if len(others) > 0 {
			results[i].score += secondSectionWeight * others[0].score
		}
		for _, r := range others {
			if r.score >= minSectionShare*best.score {
				results[i].more = append(results[i].more, r.section)
			}
		}
	}
	slices.SortStableFunc(results, byScore)
	return results
}

// search returns the best pages for a query, which may be a whole question.
func (x *searchIndex) search(query string) []searchResult {
	terms := x.queryTerms(textutil.TruncateRunes(query, maxQueryRunes))
	results := groupByPage(x.rank(terms))
	results = sliceutil.First(results, maxResults)

	for i := range results {
		r := &results[i]
		r.url = sectionURL(r.page, r.section)
		r.title = r.page.title
		r.snippet = x.snippet(r.section.fullText(), terms)
		if r.section.level > 1 {
			r.title += " › " + r.section.heading
		}
	}
	return results
}

func sectionURL(p *page, s *section) string {
	if s.level > 1 {
		return pageURL(p.name) + "#" + s.anchor
	}
	return pageURL(p.name)
}

// snippet returns an excerpt of text that starts a few words before the first match.
func (x *searchIndex) snippet(text string, terms []string) []snippetPart {
	const maxLeadingWords, keptWords = 10, 8 // both include the match
	// If the first match is too far into the text, drop all but the few words before it.
	matches := func(word string) bool { return slices.Contains(terms, strings.Join(x.terms(word), "")) }

	var starts []int
	for start, word := range words(text) {
		starts = append(starts, start)
		if matches(word) {
			if len(starts) > maxLeadingWords {
				text = "… " + text[starts[len(starts)-keptWords]:]
			}
			break
		}
	}

	text = textutil.TruncateRunes(text, snippetRunes)
	var parts []snippetPart
	end := 0
	for start, word := range words(text) {
		if matches(word) {
			parts = append(parts, snippetPart{text: text[end:start]}, snippetPart{text: word, match: true})
			end = start + len(word)
		}
	}
	return append(parts, snippetPart{text: text[end:]})
}
