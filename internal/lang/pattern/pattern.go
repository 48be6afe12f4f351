package pattern

import (
	"errors"
	"io"
	"regexp"
	"regexp/syntax"
	"strings"
	"unicode/utf8"

	"github.com/orrery-io/orrery/internal/lang/budget"
)

// MaxInstructions is the maximum number of instructions in a compiled pattern.
const MaxInstructions = 5000

// fixedInstructions counts the instructions that programSize omits: the fail and match instructions of
// every program, and three for the empty group that Compile adds.
const fixedInstructions = 5

// ErrTooLarge is returned if a compiled pattern would exceed MaxInstructions, or if compiling it
// would exceed the work budget.
var ErrTooLarge = errors.New("the pattern is too large; use smaller repetition counts and fewer Unicode classes")

// Pattern is a compiled regular expression. It is safe for concurrent use.
type Pattern struct {
	re               *regexp.Regexp
	text             string
	instructionCount int
}

// MatchString reports whether s contains a match of the pattern.
func (p *Pattern) MatchString(s string) bool { return p.re.MatchString(s) }

// GroupCount returns the number of capturing groups in the pattern.
func (p *Pattern) GroupCount() int { return p.re.NumSubexp() - 1 }

// FindSubmatchIndex returns the start and end offsets of the first match in r, followed by those of
// each group. It returns nil if there is no match.
func (p *Pattern) FindSubmatchIndex(r io.RuneReader) []int {
	match := p.re.FindReaderSubmatchIndex(r)
	if match == nil {
		return nil
	}
	return append(match[:2], match[4:]...) // remove the empty group that Compile adds
}

// String returns the text of the pattern.
func (p *Pattern) String() string { return p.text }

// Compile compiles a pattern in RE2 syntax and charges the work to the budget b. If it fails, the
// error is either a syntax error or ErrTooLarge.
func Compile(text string, b *budget.Budget) (*Pattern, error) {
	if !b.Spend(parseCost(text)) {
		return nil, ErrTooLarge
	}
	parsed, err := syntax.Parse(text, syntax.Perl)
	if err != nil {
		return nil, err
	}

	size, ranges := programSize(parsed)
	if size > MaxInstructions || !b.Spend(10*size+ranges) {
		return nil, ErrTooLarge
	}

	// Prepend an empty group to disable the "one-pass" optimization that package regexp uses for
	// anchored patterns. That optimization copies character classes into every instruction, which
	// can take a hundred times as much memory.
	re, err := regexp.Compile("()" + text)
	if err != nil {
		return nil, err
	}
	return &Pattern{re: re, text: text, instructionCount: size + fixedInstructions}, nil
}

// MatchCost returns the worst-case number of work units needed to match a string of n bytes. At worst,
// every instruction runs at each of the n+1 positions in the string.
func (p *Pattern) MatchCost(n int) int {
	const instructionsPerUnit = 6
	return 1 + (n+1)*p.instructionCount/instructionsPerUnit
}

// parseCost estimates the cost of parsing a pattern, without parsing it. Two constructs are charged
// extra. For each Unicode class, the parser copies and sorts a table. For a case-insensitive range,
// the parser looks up the case variants of every code point.
func parseCost(text string) int {
	unicodeClasses := strings.Count(text, `\p`) + strings.Count(text, `\P`)
	cost := 50 + 10*len(text) + 3000*unicodeClasses
	if !caseInsensitiveFlagPattern.MatchString(text) {
		return cost
	}

	// Any hyphen may be part of a range. Its cost is the range's last code point.
	const maxCasedCodePoint = 130_000 // approximately; higher code points have no case mapping
	for rest, ok := text, true; ok; {
		_, rest, ok = strings.Cut(rest, "-")
		if strings.HasPrefix(rest, `\x{`) {
			cost += maxCasedCodePoint // assume that the range is as wide as possible
		} else if rest != "" {
			last, _ := utf8.DecodeRuneInString(rest)
			// The range may end in an escape such as \777, so assume at least the code points that those can reach.
			cost += min(max(int(last), 512), maxCasedCodePoint)
		}
	}
	return cost
}

var caseInsensitiveFlagPattern = regexp.MustCompile(`\(\?[a-zA-Z]*i`)

// programSize returns upper bounds for the number of instructions and the number of character
// ranges in the compiled pattern. A repetition such as x{100} counts as 100 copies of x. The
// results cannot overflow, because the parser limits the product of nested repetition counts to
// 1000.
func programSize(re *syntax.Regexp) (size, ranges int) {
	for _, sub := range re.Sub {
		subSize, subRanges := programSize(sub)
		size += subSize
		ranges += subRanges
	}

	switch re.Op {
	case syntax.OpLiteral:
		return len(re.Rune), 0
	case syntax.OpCharClass:
		return 1, len(re.Rune) / 2
	case syntax.OpRepeat:
		copies := max(re.Min, re.Max, 1)
		optionalCopies := copies - re.Min // each needs an instruction that can skip it
		return copies*size + optionalCopies + 2, copies * ranges
	case syntax.OpConcat:
		return size, ranges
	default:
		return size + len(re.Sub) + 1, ranges
	}
}
