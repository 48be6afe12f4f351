package docsite

import (
	"cmp"
	_ "embed"
	"iter"
	"slices"
	"strings"
	"unicode"

	"github.com/blevesearch/snowballstem"
	"github.com/blevesearch/snowballstem/english"

	"github.com/orrery-io/orrery/internal/text/lazyregexp"
)

// stopWords are ignored in queries and pages.
var stopWords = strings.Fields(`
	a ability able about actually am an and any are as at based be been being best bug but by can completely correct correctly could
	currently did do does e easy feature for from happen happens has have having help here how i if in into is issue it its just like me must my
	need of on or our please possibility possible practice practices proper properly proposal q question recommended s should so some
	something suggestion support t that the their them there they this to use using via want was way we what when which why will with
	would you your`)

// products are names that rarely help to find an answer, unless the query is about migrating.
var products = strings.Fields(`agenda airflow ansible argo asynq bull bullmq celery dkron dramatiq hangfire hatchet huey inngest
	kestra oban orrery river rq rundeck salt sidekiq temporal`)

var (
	migrationPattern = lazyregexp.New(`(?i)\b(migrat|switch|compar|equivalent|alternative|vs\b)`)
	camelCasePattern = lazyregexp.New(`(\p{Ll})(\p{Lu})`)
)

//go:embed synonyms.txt
var synonymGroups string

// vocabulary converts text to search terms, by the rules in synonyms.txt.
type vocabulary struct {
	// aliases maps a stem, or two stems joined by a space, to the term that replaces it.
	aliases  map[string]string
	synonyms map[string][]string
}

func loadVocabulary() vocabulary {
	v := vocabulary{aliases: map[string]string{}, synonyms: map[string][]string{}}
	for line := range strings.Lines(synonymGroups) {
		line, _, _ = strings.Cut(line, "#")
		if word, aliases, ok := strings.Cut(line, " = "); ok {
			for alias := range strings.SplitSeq(aliases, ",") {
				v.aliases[strings.Join(v.terms(alias), " ")] = stem(word)
			}
			continue
		}

		group := v.terms(line)
		for _, term := range group {
			v.synonyms[term] = append(v.synonyms[term], group...)
		}
	}
	return v
}

// terms returns the stems of the words in text, without stop words and with aliases replaced.
func (v vocabulary) terms(text string) (terms []string) {
	previous := ""
	for _, word := range words(text) {
		if slices.Contains(stopWords, strings.ToLower(word)) {
			previous = ""
			continue
		}

		term := stem(word)
		term = cmp.Or(v.aliases[term], term)
		if alias, ok := v.aliases[previous+" "+term]; ok {
			terms = terms[:len(terms)-1] // the alias replaces both words
			term = alias
		}
		terms = append(terms, term)
		previous = term
	}
	return terms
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

// stem removes English endings, so that "retry", "retries" and "retrying" are the same term.
func stem(word string) string {
	word = strings.ToLower(word)
	if singular := strings.TrimSuffix(word, "s"); slices.Contains(unstemmed, singular) {
		return singular
	}
	env := snowballstem.NewEnv(word)
	english.Stem(env)
	return env.Current()
}

// unstemmed are nouns whose stem is an unrelated word.
var unstemmed = strings.Fields("container customer exception identity")
