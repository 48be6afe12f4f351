package crontab

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/orrery-io/orrery/internal/auth/secret"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/internal/text/lazyregexp"
)

// valueExpr matches a constant value in a script. Its groups exclude the quotes.
const valueExpr = `(?:'([^']+)'|"([^"$\x60]+)"|((?:\\[^"]|[^\s\\'"$\x60;&|<>()])+))`

var (
	// argumentPattern matches the start of an argument such as NAME=VALUE or --name=VALUE.
	argumentPattern   = lazyregexp.New(`^([\w-]+)=`)
	namedValuePattern = lazyregexp.New(`([\w-]+)=` + valueExpr)
	// wildcardPattern matches part of a regular expression, as in sed 's/password=.*//'.
	wildcardPattern = lazyregexp.New(`^\\?\(?(\.|\[.+\]|\\[Sw])\\?[*+]`)
	// passwordPattern matches the usual ways to pass a password without a name. Its one group that
	// takes part in a match is the password. A match without a group is text to skip.
	passwordPattern = lazyregexp.New(strings.Join([]string{
		`(?:\s--?(?:u|g|user|group|i?name)|\b(?:ssh|docker exec)) +(?:mysql|mariadb)\b`, // not the program
		`://[^\s:/]*:([^\s/'"$\x60]+)@`,
		`(?:^|/bin/|[\s'"(;&|\x60])(?:mysql|mariadb-?)[a-z]*(?:\s[^|;&]*?)?\s-p` + valueExpr,
		`(?:\bsshpass +-p *|\s--password +|\bredis-cli(?:\s[^|;&]*?)?\s-a +)` + valueExpr,
		`\bcurl(?:\s[^|;&]*?)?\s(?:-u|--user) *['"]?[^\s:]+:([^\s'"$\x60;&|<>()]+)`,
		`(?i:authorization: *(?:bearer|basic|token)|x-api-key:) *([\w.~+/=-]+)`,
	}, "|"))

	// These match the escapes that the shell removes outside quotes, and inside double quotes.
	escapePattern       = lazyregexp.New(`\\(.)`)
	quotedEscapePattern = lazyregexp.New(`\\([$\x60"\\])`)
)

// span is a range of a script's bytes, with the quote that encloses it, if any.
type span struct {
	start, end int
	quote      string
}

func spanOf(node syntax.Node, quote string) span {
	return span{start: int(node.Pos().Offset()), end: int(node.End().Offset()), quote: quote}
}

func (s span) overlaps(other span) bool { return s.start < other.end && other.start < s.end }

// unescape returns the value that the shell gives literal text in s.
func (s span) unescape(source string) string {
	switch s.quote {
	case `'`:
		return source
	case `"`:
		return quotedEscapePattern().ReplaceAllString(source, "$1")
	}
	return escapePattern().ReplaceAllString(source, "$1")
}

// inlineValue is a credential in a script. name is empty unless the script has the form NAME=VALUE.
type inlineValue struct {
	span
	name, value string
}

// extractInline replaces the credentials in a command's script, as in "PGPASSWORD=... pg_dump", with
// references to secrets. It returns those secrets, and warns about a password that remains.
func (p *fileParser) extractInline(command *Payload) (secrets []string) {
	script := string(command.script())
	values, hasOtherPassword := findInlineCredentials(script)
	if hasOtherPassword || len(values) > 0 && !command.hasBourneShell() {
		p.warnf("anyone who can view the schedules can read the password in this command; assign it to a variable such as DB_PASSWORD on an earlier line, and import the crontab again")
	}
	if !command.hasBourneShell() {
		return nil
	}

	var rewritten strings.Builder
	var copied int
	for _, v := range values {
		s := p.secretFor(v.name, v.value, p.line)
		secrets = sliceutil.AppendMissing(secrets, s.Name)
		// End the enclosing quotes before the reference, and start them again after it.
		fmt.Fprint(&rewritten, script[copied:v.start], v.quote, s.reference(), v.quote)
		copied = v.end
	}
	command.Argv[len(command.Argv)-1] = text(rewritten.String() + script[copied:])
	return secrets
}

// findInlineCredentials returns the constant credentials in a script, in order. It also reports whether the
// script has a password that a reference cannot replace.
func findInlineCredentials(script string) (values []inlineValue, hasOtherPassword bool) {
	file, err := syntax.NewParser().Parse(strings.NewReader(script), "")
	if err != nil {
		return nil, secret.HasEmbeddedPassword(script) || passwordPattern().MatchString(script)
	}

	f := credentialFinder{script: script}
	syntax.Walk(file, f.visit)
	for _, match := range namedValuePattern().FindAllStringSubmatchIndex(script, -1) {
		f.addMatch(script[match[2]:match[3]], match[4:])
	}
	for _, match := range passwordPattern().FindAllStringSubmatchIndex(script, -1) {
		f.addMatch("", match[2:])
	}

	slices.SortFunc(f.values, func(a, b inlineValue) int { return cmp.Compare(a.start, b.start) })
	return f.values, slices.ContainsFunc(f.suspects, func(s span) bool { return !f.isReplaced(s) })
}

// credentialFinder collects the credentials of one script.
type credentialFinder struct {
	script string
	values []inlineValue
	// literals holds the pieces of constant text. A reference can replace any part of one.
	literals []span
	// suspects holds the text that appears to contain a password.
	suspects []span
}

func (f *credentialFinder) isReplaced(s span) bool {
	return slices.ContainsFunc(f.values, func(v inlineValue) bool { return v.overlaps(s) })
}

// visit takes the whole value of each assignment, or argument NAME=VALUE, that is a constant credential.
func (f *credentialFinder) visit(node syntax.Node) bool {
	switch node := node.(type) {
	case *syntax.Assign:
		if node.Name == nil || node.Value == nil {
			break
		}
		value, isConstant := constantText(node.Value.Parts, "")
		if !isCredential(node.Name.Value, value) {
			break
		}
		if isConstant {
			f.values = append(f.values, inlineValue{span: spanOf(node.Value, ""), name: node.Name.Value, value: value})
			return false
		}
		f.suspects = append(f.suspects, spanOf(node, ""))

	case *syntax.Word:
		word := spanOf(node, "")
		value, isConstant := constantText(node.Parts, "")
		if match := argumentPattern().FindStringSubmatch(f.script[word.start:word.end]); match != nil && isConstant {
			if name, value := match[1], value[len(match[0]):]; isCredential(name, value) {
				word.start += len(match[0])
				f.values = append(f.values, inlineValue{span: word, name: name, value: value})
				return false
			}
		}

		f.addLiterals(node.Parts, "")
		if secret.HasEmbeddedPassword(value) {
			f.suspects = append(f.suspects, word)
		}
	}
	return true
}

func (f *credentialFinder) addLiterals(parts []syntax.WordPart, quote string) {
	for _, part := range parts {
		switch part := part.(type) {
		case *syntax.Lit:
			f.literals = append(f.literals, spanOf(part, quote))
		case *syntax.SglQuoted:
			if s := spanOf(part, `'`); !part.Dollar {
				f.literals = append(f.literals, span{start: s.start + 1, end: s.end - 1, quote: s.quote})
			}
		case *syntax.DblQuoted:
			f.addLiterals(part.Parts, `"`)
		}
	}
}

// addMatch takes a credential from inside a word, such as a URL or the script of a nested shell. groups holds
// the offsets of a pattern's groups, of which at most one has matched.
func (f *credentialFinder) addMatch(name string, groups []int) {
	group := slices.IndexFunc(groups, func(offset int) bool { return offset >= 0 })
	if group < 0 {
		return
	}

	found := span{start: groups[group], end: groups[group+1]}
	source, rest := f.script[found.start:found.end], f.script[found.end:]
	isOption := name == "" && strings.HasPrefix(source, "-") // as in "psql --password -h db"
	if f.isReplaced(found) || isOption || wildcardPattern().MatchString(source) || name != "" && !isCredential(name, source) {
		return
	}

	i := slices.IndexFunc(f.literals, func(l span) bool { return l.start <= found.start && found.end <= l.end })
	if i < 0 {
		f.suspects = append(f.suspects, found)
		return
	}

	found.quote = f.literals[i].quote
	continuations := "$`"
	if found.quote == "" {
		continuations += `'"`
	}
	if strings.IndexAny(rest, continuations) == 0 { // the match is only the start of the value
		f.suspects = append(f.suspects, found)
		return
	}
	f.values = append(f.values, inlineValue{span: found, name: name, value: found.unescape(source)})
}

// constantText returns the text of a word without its expansions, and reports whether it has none.
func constantText(parts []syntax.WordPart, quote string) (value string, isConstant bool) {
	var b strings.Builder
	isConstant = true
	for i, part := range parts {
		var ok bool
		switch part := part.(type) {
		case *syntax.Lit:
			b.WriteString(span{quote: quote}.unescape(part.Value))
			ok = i > 0 || quote != "" || !strings.HasPrefix(part.Value, "~/")
		case *syntax.SglQuoted:
			b.WriteString(part.Value)
			ok = !part.Dollar
		case *syntax.DblQuoted:
			value, ok = constantText(part.Parts, `"`)
			b.WriteString(value)
		}
		isConstant = isConstant && ok
	}
	return b.String(), isConstant
}
