package crontab

import (
	"errors"
	"maps"
	"strings"

	"github.com/orrery-io/orrery/internal/text/lazyregexp"
)

const blanks = " \t"

var (
	// assignmentPattern captures a double-quoted, single-quoted or unquoted name, and then the value.
	assignmentPattern = lazyregexp.New(`^(?:"([^"=]+)"|'([^'=]+)'|([^\s="'][^\s=]*))\s*=\s*(.*?)\s*$`)
	// commandPattern matches the text before the first unescaped percent sign.
	commandPattern = lazyregexp.New(`^(?:\\.?|[^%\\])*`)
	// shellTokenPattern matches escapes, strings, comments, "wait", "sh -c", the operators that contain
	// "&", and other ways to start a background process.
	shellTokenPattern = lazyregexp.New(`\\.|'[^']*'|"(?:\\.|[^"\\])*"|\s#.*|\swait\s*(?:;|$)|[&<>|]&|&>?|sh\s+-\w*c\b|` +
		`\b(?:coproc|setsid\s+(?:-f|--fork)|screen\s+-d\s*-?m\w*|tmux\s+new(?:-session)?)\s`)
)

// cutWord splits s at its first run of blanks.
func cutWord(s string) (word, rest string) {
	if i := strings.IndexAny(s, blanks); i >= 0 {
		return s[:i], strings.TrimLeft(s[i:], blanks)
	}
	return s, ""
}

func startsWithQuote(s string) bool { return s != "" && (s[0] == '"' || s[0] == '\'') }

// parseValue unquotes the value of an assignment. Cron has no escapes or variable expansion.
func parseValue(value string, dialect Dialect) (string, error) {
	if value == "" && dialect == Debian {
		return "", errors.New(`a missing value makes Debian's cron reject the whole file; write "" for an empty value`)
	}
	if !startsWithQuote(value) {
		return value, nil
	}

	value, after, closed := strings.Cut(value[1:], value[:1])
	if !closed || after != "" {
		return "", errors.New("a quoted value must end at its first matching quote; add the quote, or remove the text after it")
	}

	if dialect == Debian { // Debian's cron trims and unquotes the value a second time
		value = strings.TrimRight(value, blanks)
		if n := len(value); n >= 2 && startsWithQuote(value) && value[0] == value[n-1] {
			value = value[1 : n-1]
		}
	}
	return value, nil
}

// splitCommand separates a command from its standard input and removes cron's escapes from both.
// Shell quotes do not protect a percent sign.
func splitCommand(s string, dialect Dialect) (command, stdin string) {
	command = commandPattern().FindString(s)
	input := strings.TrimPrefix(s[len(command):], "%")
	stdin = strings.NewReplacer(`\%`, "%", "%", "\n").Replace(input)
	// Cron disregards trailing backslashes when it checks whether the input ends with a newline.
	if body := strings.TrimRight(stdin, `\`); body != "" && !strings.HasSuffix(body, "\n") {
		stdin += "\n"
	}

	if dialect == Debian {
		return strings.NewReplacer(`\\`, `\`, `\%`, "%").Replace(command), stdin
	}
	return strings.ReplaceAll(command, `\%`, "%"), stdin
}

// backgroundOperators returns the operators and programs in a command that start a process for which
// the shell does not wait. It ignores strings, except for the argument of "sh -c".
func backgroundOperators(command string) map[string]bool {
	found, isScript := map[string]bool{}, false
	for _, token := range shellTokenPattern().FindAllString(command, -1) {
		word, _ := cutWord(strings.Trim(token, blanks+";"))
		switch word {
		case "&", "&>", "coproc", "setsid", "screen", "tmux":
			found[word] = true
		case "wait": // does not cover a daemon
			delete(found, "&")
			delete(found, "&>")
			delete(found, "coproc")
		}

		if isScript && startsWithQuote(token) {
			nested := backgroundOperators(token[1 : len(token)-1])
			delete(nested, "&>") // the nested shell is usually Bash
			maps.Copy(found, nested)
		}
		isScript = word == "sh"
	}
	return found
}

func splitRecipients(mailto string) []string {
	return strings.Fields(strings.ReplaceAll(mailto, ",", " "))
}
