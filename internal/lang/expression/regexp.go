package expression

import (
	"io"
	"iter"
	"strings"
	"unicode/utf8"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/lang/pattern"
)

// compiledRegexp is the compiled regular expression that one function call uses.
type compiledRegexp struct {
	*pattern.Pattern
	// afterOneRune is "(?s:.)(PATTERN)": any character, followed by the pattern as group 1. It is
	// used to resume a search in the middle of a text. The search starts one character early,
	// because ^ and \b depend on the previous character. The field is nil for functions that need
	// only the first match.
	afterOneRune *pattern.Pattern
}

func compileRegexp(text string, findsAll bool, b *budget.Budget) (*compiledRegexp, error) {
	p, err := pattern.Compile(text, b)
	re := &compiledRegexp{Pattern: p}
	if err == nil && findsAll {
		re.afterOneRune, err = pattern.Compile("(?s:.)("+text+")", b)
	}
	return re, err
}

// meteredReader feeds text to a regular expression search, and charges the budget for each
// character that the search reads.
//
// Charging in advance would have to assume the worst case. Finding all matches can take quadratic
// time, because each search may read to the end of the text. Most searches stop early, so such a
// high charge would reject ordinary expressions.
type meteredReader struct {
	state       *evalState
	rest        string
	costPerRune int
}

// ReadRune implements io.RuneReader.
func (r *meteredReader) ReadRune() (c rune, size int, err error) {
	r.state.spendOrAbort(r.costPerRune)
	if r.rest == "" {
		return 0, 0, io.EOF
	}
	c, size = utf8.DecodeRuneInString(r.rest)
	r.rest = r.rest[size:]
	return c, size, nil
}

// find returns the offsets of the first match that starts at or after from, followed by the
// offsets of its groups. It returns nil if there is no match.
func (re *compiledRegexp) find(s *evalState, text string, from int) []int {
	// A search that records groups copies their offsets as it goes, so many groups make each character cost more.
	reader := &meteredReader{state: s, rest: text, costPerRune: re.MatchCost(0) * (1 + re.GroupCount()/8)}
	if from == 0 {
		return re.FindSubmatchIndex(reader)
	}

	// Start one character early (see afterOneRune). The offsets of the match are relative to that start.
	_, size := utf8.DecodeLastRuneInString(text[:from])
	start := from - size
	reader.rest = text[start:]
	match := re.afterOneRune.FindSubmatchIndex(reader)
	if match == nil {
		return nil
	}

	for i := range match {
		if match[i] >= 0 {
			match[i] += start
		}
	}
	return match[2:] // group 1 of afterOneRune is the pattern's whole match
}

// findAll yields successive matches. Like package regexp, it ignores an empty match that directly
// follows another match.
func (re *compiledRegexp) findAll(s *evalState, text string) iter.Seq[[]int] {
	return func(yield func([]int) bool) {
		for from, previousEnd := 0, -1; from <= len(text); {
			match := re.find(s, text, from)
			if match == nil {
				return
			}
			isEmptyAfterMatch := match[1] == previousEnd
			if !isEmptyAfterMatch && !yield(match) {
				return
			}

			from, previousEnd = match[1], match[1]
			if match[0] == match[1] { // step over one character, or the same empty match would be found forever
				_, size := utf8.DecodeRuneInString(text[from:])
				from += max(size, 1)
			}
		}
	}
}

// submatchText returns the text of group n of a match, or "" if the group did not participate.
func submatchText(text string, match []int, n int) string {
	return text[max(match[2*n], 0):max(match[2*n+1], 0)]
}

func celMatches(c call) ref.Val {
	text, ok := c.args[0].(types.String)
	if !ok {
		return c.wrongTypes()
	}
	c.spendOrAbort(c.node.regexp.MatchCost(len(text)))
	return types.Bool(c.node.regexp.MatchString(string(text)))
}

// celExtract returns the first match. A pattern has at most one group, so group number GroupCount is that
// group if there is one, and otherwise the whole match.
func celExtract(c call) ref.Val {
	re := c.node.regexp
	match := re.find(c.evalState, c.stringArg(0), 0)
	if match == nil {
		return types.OptionalNone
	}
	return types.OptionalOf(types.String(submatchText(c.stringArg(0), match, re.GroupCount())))
}

func celExtractAll(c call) ref.Val {
	matches := []string{}
	for match := range c.node.regexp.findAll(c.evalState, c.stringArg(0)) {
		matches = append(matches, submatchText(c.stringArg(0), match, c.node.regexp.GroupCount()))
		if len(matches) > maxListLength {
			return types.NewErr("regex.extractAll() would return more than %d matches", maxListLength)
		}
	}
	return toList(matches)
}

func celReplacePattern(c call) ref.Val {
	text := c.stringArg(0)
	replacement := c.stringArg(2)
	remaining := types.IntNegOne // a negative count replaces every match
	if len(c.args) == 4 {
		var ok bool
		remaining, ok = c.args[3].(types.Int)
		if !ok {
			return types.NewErr("the count of regex.replace() must be an integer, not %s", valueExcerpt(c.args[3]))
		}
	}

	var b strings.Builder
	copied := 0
	for match := range c.node.regexp.findAll(c.evalState, text) {
		if remaining == 0 {
			break
		}
		b.WriteString(text[copied:match[0]])
		if err := c.expandReplacement(&b, replacement, match); err != nil {
			return err
		}
		copied = match[1]
		remaining--
	}
	return types.String(b.String() + text[copied:])
}

// expandReplacement appends the replacement text for one match to b. It expands \0 to the whole
// match, and \1 to \9 to the match's groups. It returns nil on success and a CEL error value on
// failure.
func (c call) expandReplacement(b *strings.Builder, replacement string, match []int) ref.Val {
	for replacement != "" {
		piece, rest, escaped := strings.Cut(replacement, `\`)
		switch {
		case !escaped || piece != "": // literal text, up to the next backslash
			rest = replacement[len(piece):]
		case strings.HasPrefix(rest, `\`): // an escaped backslash
			piece, rest = `\`, rest[1:]
		case rest != "" && isDigit(rest[0]) && int(rest[0]-'0') <= c.node.regexp.GroupCount():
			piece, rest = submatchText(c.stringArg(0), match, int(rest[0]-'0')), rest[1:]
		default:
			return types.NewErr(`the replacement %q is invalid: \ must be followed by \ or by the number of a group`,
				valueExcerpt(c.args[2]))
		}

		c.spendOrAbort(1 + len(piece)/bytesPerStep)
		if b.Len()+len(piece) > MaxJSONBytes {
			return c.resultTooLarge()
		}
		b.WriteString(piece)
		replacement = rest
	}
	return nil
}
