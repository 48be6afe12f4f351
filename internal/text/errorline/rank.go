package errorline

import (
	"regexp"
	"strings"

	"github.com/orrery-io/orrery/internal/text/lazyregexp"
)

// rank is how well a line explains a failure.
type rank int

const (
	noise   rank = iota // a stack frame, source code or a progress meter
	aside               // a warning, or a detail of another line's error
	plain               // any other line
	vague               // reports a failure without its cause
	likely              // has a word that is typical of errors
	certain             // an exception, or a line that is labeled as an error
)

// anyOf compiles its patterns on first use.
func anyOf(patterns ...string) func() *regexp.Regexp {
	return lazyregexp.New("(?:" + strings.Join(patterns, ")|(?:") + ")")
}

var (
	colorCode   = anyOf(`\x1b\[[0-9;]*[A-Za-z]`)
	pythonFrame = anyOf(`^[ |]+File ".*", line \d+`)
	rubyError   = anyOf(`^\S+:\d+:in .*: `)
	jsonError   = anyOf(`(?i)^\s+"errors?": ?[{\[]$`)
	jsonMessage = anyOf(`(?i)^\s+"message": ?"`)
	// afterSource matches the line below a line of source code: a caret, or the location of a Go frame.
	afterSource = anyOf(`^\s*\^+\s*$`, `^\t\S+\.(go|s):\d+`)

	noiseLine = anyOf(
		`^[^\pL\pN*]*$`, `^\*{4,}$`, // three asterisks are a masked secret
		`^\s+(at |from \S+:\d|thrown in |\.\.\. \d+ )`, `^\t\S+\.(go|s):\d+`, `^\t.* called at `, `^#\d+ (/|\{main|\[internal)`,
		`Traceback \(most recent call last\):$`, `^(PHP )?Stack trace:$`, `^goroutine \d+ `,
		`^During handling of the above exception`, `^The above exception was`,
		`^(/|node:|file:)\S+:\d+$`, `^Node\.js v\d`, `^\(Use .node --trace`,
		`^\++ `,                                                                      // set -x
		`^\s+% Total `, `^[ \d.kMG]+( +[-\d]+:[-\d]+:[-\d]+){3}[ \d.kMG]+$`, `\d%\|`, // curl and tqdm
	)
	detailLine = anyOf(
		`^\s*(Caused by|Suppressed|\[cause\]|code): `, `(?i)^(\S+: )?(hint|detail|context|note): `, `^Try '.*--help'`,
		`^\[(signal |SQL: |parameters: )`, `^\(Background on this error`, `^Emitted 'error' event`,
	)
	warningLine = anyOf(
		`\b(WARN|WARNING|NOTICE|DEBUG)\b`, `(?i)(warning|deprecated|notice)[:\]]`,
		`^Use of uninitialized value`, `^tar: Removing leading`, `^Picked up \w*JAVA`,
	)
	harmlessLine = anyOf(`\bINFO\b`, `(?i)\b(0|no|without) (errors?|fail)`, `(?i)\b(errors?|failed|failures)"?[:=] ?(0|null)\b`)
	vagueLine    = anyOf(
		`(?i)\bexit(ed with|ing with)? (status|code):? \d+\W*$`, `(?i)^(error: )?[\w ./-]* failed[.!]?$`,
		`previous errors`, `^rsync error: `, `^rsync: connection unexpectedly closed`, `^make\S* \*\*\* \[`, `^tar: (Error is not|Child returned)`,
		`^(BEGIN|Compilation) failed`, `^Execution of .* aborted`, `^npm (ERR!|error) `,
		`^fatal: Could not read from remote repository`,
	)
	exceptionLine = anyOf(
		`^[ |]*[\w.\\$]*(Error|Exception)( \[\w+\])?(:|$)`, `^Exception in thread `,
		`^(PHP )?(Fatal|Parse) error: `, `^(panic|fatal error): `, `^thread .* panicked at `,
	)
	labeledLine = anyOf(`\b(ERROR|FATAL|CRITICAL)\b`, `(?i)^(\S+: )?(error|fatal)( \[\w+\])?:`, `curl: \(\d+\) `)
	likelyLine  = anyOf(
		`(?i)(^|[\s\[("=])(errors?|fatal|fail(ed|ure)?|exception|cannot|can't|could not|couldn't|unable to|invalid|missing|denied|refused|`+
			`not (found|permitted|set)|no such|no space|does not exist|timed out|unreachable|out of memory|killed|segmentation fault)([\s\])":,!]|\.?$)`,
		`: line \d+: `, ` at \S+ line \d+[.,]`, // Bash and Perl
	)
)

// ranker ranks consecutive lines. Some lines can be recognized only by those before them.
type ranker struct {
	previous                   rank
	followsText                bool
	inPythonTrace, inRubyTrace bool
	inJSONError                bool
}

// rank returns the rank of a line, given the line after it.
func (r *ranker) rank(text, next string) rank {
	isIndented := strings.HasPrefix(text, " ") || strings.HasPrefix(text, "\t")
	isPythonFrame := pythonFrame().MatchString(text)
	isRubyError := rubyError().MatchString(text)

	var result rank
	switch {
	case isPythonFrame, noiseLine().MatchString(text), afterSource().MatchString(next):
		result = noise
	case detailLine().MatchString(text), isRubyError && r.inRubyTrace: // Ruby prints an exception before its causes
		result = aside
	case exceptionLine().MatchString(text), isRubyError, r.inPythonTrace && !isIndented:
		result = certain
	case r.inJSONError && jsonMessage().MatchString(text):
		result = likely
	case isIndented && r.followsText && r.previous != plain: // a continuation
		result = min(r.previous, aside)
	default:
		result = rankByWords(text)
	}

	r.previous = result
	r.followsText = text != "" && text != "{" // the fields of a JSON object are not continuations

	// Track the multi-line structures. A Python trace lasts through its indented lines, and the first line after
	// them is the exception. A Ruby trace lasts until an unindented line that looks like another error. A JSON
	// error lasts while the lines are indented.
	r.inPythonTrace = isPythonFrame || r.inPythonTrace && isIndented && result == noise
	r.inRubyTrace = isRubyError || r.inRubyTrace && (isIndented || result <= plain)
	r.inJSONError = jsonError().MatchString(text) || r.inJSONError && isIndented
	return result
}

func rankByWords(text string) rank {
	switch {
	case vagueLine().MatchString(text) && !harmlessLine().MatchString(text):
		return vague
	case labeledLine().MatchString(text):
		return certain
	case warningLine().MatchString(text):
		return aside
	case likelyLine().MatchString(text) && !harmlessLine().MatchString(text):
		return likely
	}
	return plain
}
