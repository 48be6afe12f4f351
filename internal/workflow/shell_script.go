package workflow

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// placeholderDelimiter delimits the placeholder of an expression in the text that injectionChecker analyzes. A
// placeholder is placeholderDelimiter, the decimal index of the expression, and placeholderDelimiter again.
const placeholderDelimiter = "\x00"

// scriptScanner finds the places in a POSIX shell script where an expression is unsafe. In some of
// these places, even the single quotes that quote() adds do not protect the value.
//
// The scanner is not a complete parser. After a construct that it cannot parse, it rejects every
// remaining expression in the script.
type scriptScanner struct {
	*injectionChecker
	rest string
	// heredocs are the here-documents whose bodies start after the next newline.
	heredocs []heredoc
}

type heredoc struct {
	delimiter string
	stripTabs bool
}

// take consumes and returns the next n bytes, or the rest of the script if n is out of range.
func (s *scriptScanner) take(n int) string {
	if n < 0 || n > len(s.rest) {
		n = len(s.rest)
	}
	text := s.rest[:n]
	s.rest = s.rest[n:]
	return text
}

func (s *scriptScanner) at(prefix string) bool { return strings.HasPrefix(s.rest, prefix) }

func (s *scriptScanner) giveUp() { s.reject(s.take(-1)) }

// scanCommands scans to the end of the script. If the "nested" argument is true, it stops after the
// closing parenthesis instead.
func (s *scriptScanner) scanCommands(nested bool) {
	if s.depth++; s.depth > maxCommandDepth {
		s.giveUp()
	}
	var words, piped []string // piped holds the words of the earlier commands in the pipeline
	endCommand := func(pipe bool) {
		s.checkScriptCommand(words, piped)
		if piped = append(piped, words...); !pipe {
			piped = nil
		}
		words = nil
	}
	defer func() { endCommand(false); s.depth-- }()
	for s.rest != "" {
		switch c := s.rest[0]; {
		case c == '#':
			s.reject(s.take(strings.IndexByte(s.rest, '\n')))
		case s.at("\\\n"):
			s.take(2)
		case s.at("(("):
			s.skipExpansion("))")
		case s.at("<<<"):
			words = append(words, s.take(3))
		case s.at("<<"):
			s.scanHeredocOperator()
		case c == '<', c == '>', s.at("&>"):
			words = s.scanRedirection(words)
		case c == ' ', c == '\t':
			s.take(1)
		case c == '(' && emptyParensPattern.MatchString(s.rest): // the body of a function follows
			s.take(strings.IndexByte(s.rest, ')') + 1)
			endCommand(false)
		case c == '(':
			s.take(1)
			s.scanCommands(true)
		case strings.IndexByte(";&|)\n", c) >= 0:
			s.take(1)
			endCommand(c == '|')
			if c == ')' && nested {
				return
			}
			if c == '\n' {
				s.skipHeredocBodies()
			}
		default:
			words = append(words, s.scanWord())
			if nested && words[len(words)-1] == "case" { // case patterns have unbalanced parentheses
				s.giveUp()
			}
		}
	}
}

// scanRedirection consumes a redirection operator and returns the updated words of the command. It
// drops the descriptor and the target, so that neither is mistaken for the command's name or an
// argument. It keeps an input file that follows the name, because "sh <file" runs that file.
func (s *scriptScanner) scanRedirection(words []string) []string {
	isInput := s.take(len(redirectionPattern.FindString(s.rest)))[0] == '<'
	before := words
	if n := len(words); n > 0 && strings.Trim(words[n-1], "0123456789") == "" {
		before = words[:n-1]
	}
	if isInput && slices.ContainsFunc(before, func(word string) bool { return !precedesCommandName(word) }) {
		return words
	}
	s.scanWord()
	return before
}

// precedesCommandName reports whether word is a keyword or an assignment, which a command's name
// can follow.
func precedesCommandName(word string) bool {
	return slices.Contains(commandPrefixes, word) || strings.Contains(word, "=")
}

// scanWord consumes one word and returns it without quotes. A command substitution is replaced by
// the placeholders that it contains, because its output may include their values.
func (s *scriptScanner) scanWord() string {
	var word strings.Builder
	inDoubleQuotes := false
	for s.rest != "" && (inDoubleQuotes || strings.IndexByte(" \t\n;&|()<>", s.rest[0]) < 0) {
		switch {
		case s.at(placeholderDelimiter):
			placeholder := s.take(strings.Index(s.rest[1:], placeholderDelimiter) + 2)
			if inDoubleQuotes {
				s.reject(placeholder)
			}
			s.rejectUnlessQuoted(placeholder)
			word.WriteString(placeholder)
		case s.at(`\` + placeholderDelimiter), s.at("$" + placeholderDelimiter), s.at("$["):
			s.giveUp()
		case s.at(`\`):
			word.WriteString(s.take(2)[1:])
		case s.at(`"`):
			s.take(1)
			inDoubleQuotes = !inDoubleQuotes
		case s.at("`"):
			s.skipEscapedUntil(1, '`')
		case s.at("$(("):
			s.skipExpansion("))")
		case s.at("${"):
			s.skipExpansion("}")
		case s.at("$("):
			s.take(2)
			start := s.rest
			s.scanCommands(true)
			for _, index := range placeholderIndexes(start[:len(start)-len(s.rest)]) {
				word.WriteString(placeholderDelimiter + strconv.Itoa(index) + placeholderDelimiter)
			}
		case s.at("$'") && !inDoubleQuotes:
			if strings.Contains(s.skipEscapedUntil(2, '\''), `\'`) { // shells disagree on whether \' ends a $'...' string
				s.giveUp()
			}
		case s.at("'") && !inDoubleQuotes:
			s.take(1)
			text := s.take(strings.IndexByte(s.rest, '\''))
			s.take(1)
			s.reject(text)
			word.WriteString(text)
		default:
			word.WriteString(s.take(1))
		}
	}
	return word.String()
}

// skipEscapedUntil consumes a delimited string and returns it, including both delimiters. It
// reports an error for any workflow expression inside the string. The first argument is the length
// of the opening delimiter. The string ends at the first closing delimiter that is not escaped with
// a backslash.
func (s *scriptScanner) skipEscapedUntil(opening int, closing byte) string {
	i := opening
	for ; i < len(s.rest) && s.rest[i] != closing; i++ {
		if s.rest[i] == '\\' {
			i++
		}
	}
	text := s.take(i + 1)
	s.reject(text)
	return text
}

// skipExpansion consumes a parameter expansion or an arithmetic expression.
func (s *scriptScanner) skipExpansion(closing string) {
	end := strings.Index(s.rest, closing)
	if end < 0 {
		s.giveUp()
		return
	}
	text := s.take(end + len(closing))
	s.reject(text)
	unbalanced := func(left, right string) bool { return strings.Count(text, left) != strings.Count(text, right) }
	if unbalanced("(", ")") || unbalanced("{", "}") || strings.ContainsAny(text, "'\"`\\") {
		s.giveUp()
	}
}

func (s *scriptScanner) scanHeredocOperator() {
	s.take(2)
	stripTabs := s.at("-")
	s.rest = strings.TrimLeft(strings.TrimPrefix(s.rest, "-"), " \t")
	delimiter := s.scanWord()
	s.reject(delimiter)
	s.heredocs = append(s.heredocs, heredoc{delimiter, stripTabs})
}

func (s *scriptScanner) skipHeredocBodies() {
	for _, h := range s.heredocs {
		for continued := false; s.rest != ""; {
			line := s.take(strings.IndexByte(s.rest, '\n'))
			s.take(1)
			s.reject(line)
			if h.stripTabs {
				line = strings.TrimLeft(line, "\t")
			}
			if line == h.delimiter && !continued {
				break
			}
			continued = strings.HasSuffix(line, `\`)
		}
	}
	s.heredocs = nil
}

var (
	// evaluatingBuiltins are shell builtins that evaluate their arguments as code or arithmetic.
	evaluatingBuiltins = []string{"eval", "trap", "let", "alias"}
	// arithmeticTests are the comparison operators that evaluate their operands inside [[ ]]. This
	// also runs any command substitutions in the operands.
	arithmeticTests = []string{"-eq", "-ne", "-lt", "-le", "-gt", "-ge"}
	// commandPrefixes are words that can precede the name of a command.
	commandPrefixes = []string{"!", "{", "if", "then", "elif", "else", "while", "until", "do", "builtin", "command", "coproc", "-p", "--"}
	// emptyParensPattern matches the parentheses after the name of a function.
	emptyParensPattern = regexp.MustCompile(`^\([ \t]*\)`)
	// redirectionPattern matches a redirection operator and the blanks after it.
	redirectionPattern = regexp.MustCompile(`^(?:&>>?|>[>&|]?|<[>&]?)[ \t]*`)
	// subscriptPattern matches the start of an assignment to an array element. If the subscript
	// contains a space, the word ends before the closing bracket.
	subscriptPattern = regexp.MustCompile(`(?s)^\w*\[.*\]\+?=|^\w+\[[^\]]*$`)
)

// rejectVariableNames rejects expressions in the arguments that a builtin reads as variable names.
// Bash evaluates the subscript in a name such as a[$(id)].
func (s *scriptScanner) rejectVariableNames(words []string) {
	name, args := words[0], words[1:]
	switch {
	case name == "unset":
		s.reject(args...)
	case name == "declare", name == "typeset", name == "local":
		evaluatesValues := false
		for _, arg := range args {
			if strings.HasPrefix(arg, "-") && strings.ContainsAny(arg, "inaA") { // an integer, a reference or an array
				evaluatesValues = true
			}
			if !evaluatesValues {
				arg, _, _ = strings.Cut(arg, "=")
			}
			s.reject(arg)
		}
	case name == "printf" && len(args) > 1 && args[0] == "-v":
		s.reject(args[1])
	case name == "printf" && len(args) > 0 && strings.HasPrefix(args[0], "-v"):
		s.reject(args[0])
	case name == "test", name == "[", name == "[[", name == "-v": // -v starts a command after && or || inside [[ ]]
		for i, word := range words[1:] {
			if words[i] == "-v" {
				s.reject(word)
			}
		}
	}
}

// skipCompoundHeader removes the header of a function, loop or case statement if the first command
// of its body follows without a separator, as in "for i do eval".
func skipCompoundHeader(words []string) []string {
	start := slices.IndexFunc(words, func(word string) bool { return !precedesCommandName(word) })
	if start < 0 {
		return words
	}
	switch rest := words[start:]; rest[0] {
	case "function", "for", "select":
		if i := slices.IndexFunc(rest, func(word string) bool { return word == "{" || word == "do" }); i >= 0 {
			return rest[i:]
		}
	case "case": // case WORD in (PATTERN) COMMAND
		if len(rest) > 3 {
			return rest[3:]
		}
	}
	return words
}

// checkScriptCommand checks one command of a script. Some commands, such as eval, run their
// arguments as code. Using quote() does not make such an argument safe, because the shell removes
// the quotes before the command sees it.
func (s *scriptScanner) checkScriptCommand(words, piped []string) {
	words = skipCompoundHeader(words)
	for len(words) > 0 && precedesCommandName(words[0]) {
		s.rejectCodeAssignments(words[:1])
		s.reject(subscriptPattern.FindString(words[0]))
		words = words[1:]
	}
	if len(words) == 0 {
		return
	}
	if words[0] == "time" && s.depth < maxCommandDepth { // a keyword in Bash, but a program with options elsewhere
		s.depth++
		s.checkScriptCommand(words[1:], piped)
		s.depth--
	}
	s.rejectVariableNames(words)
	isArithmetic := slices.ContainsFunc(words, func(w string) bool { return slices.Contains(arithmeticTests, w) })
	if slices.Contains(evaluatingBuiltins, words[0]) || isArithmetic && words[0] != "[" && words[0] != "test" || subscriptPattern.MatchString(words[0]) {
		s.reject(words...)
		return
	}
	inner := *s.injectionChecker
	inner.quotesRemoved = true
	if len(piped) > 0 {
		inner.stdin = strings.Join(piped, " ")
		s.spend(len(inner.stdin) / 16)
	}
	if i := slices.Index(words, "<<<"); i >= 0 {
		words, inner.stdin = words[:i], strings.Join(words[i+1:], " ")
	}
	if len(words) > 1 && (words[0] == "." || words[0] == "source") {
		inner.checkScriptOperand(words[1:], true)
		return
	}
	inner.checkCommand(words)
}
