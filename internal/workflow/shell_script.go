package workflow

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// shellScript finds the positions in a shell script where the single quotes that quote() adds
// protect a value. An expression in any other position is rejected.
//
// The script is parsed as Bash, but sh may be another shell. If shells disagree about where a
// construct ends, every expression after its start is rejected.
type shellScript struct {
	// source is the script with single quotes around each placeholder, as quote() would add them.
	// The parser skips placeholderDelimiter, but counts it in offsets.
	source string
	// safe holds the offset of the opening quote of each placeholder in an allowed position.
	safe map[int]bool
	// ambiguousFrom is the offset of the first construct that shells read in different ways.
	ambiguousFrom int
}

var (
	placeholderPattern = regexp.MustCompile(placeholderDelimiter + `-?\d+` + placeholderDelimiter)
	// ambiguousText matches a carriage return, which the parser reads as a blank, and a line
	// continuation that splits a token or follows a backslash.
	ambiguousText = regexp.MustCompile(`\r|[^\s&|;,"']\\\n\S|[&|]\\\n[<>\\]|\\\\\n`)
	// nestedQuoting matches the quoting whose meaning inside an expansion depends on the shell.
	nestedQuoting = regexp.MustCompile("['`\\\\]")
	// processSubstitution matches <( and >(, which Bash parses even inside ${...}.
	processSubstitution = regexp.MustCompile(`[<>]\(`)
	// heredocOrComment matches text that starts a here-document or a comment in a shell that does
	// not know the construct around it. For example, dash reads ((1<<2)) as two subshells.
	heredocOrComment = regexp.MustCompile(`<<|[\s;&|()<>]#`)
	// unescapedQuote matches a quote that the parser has taken for an ordinary character.
	unescapedQuote = regexp.MustCompile("(?:^|[^\\\\])(?:\\\\\\\\)*['\"`]")
	// escapePattern matches a backslash and the character that it escapes.
	escapePattern = regexp.MustCompile(`(?s)\\(.)`)
)

// checkScript checks a script for a POSIX shell.
func (c *injectionChecker) checkScript(script string) {
	// A script without expressions matters only if it can run stdin or a file that has some.
	if !strings.Contains(script, placeholderDelimiter) && !c.inputHasExpressions {
		return
	}
	c.spend(scriptCost(script))
	s := shellScript{source: placeholderPattern.ReplaceAllString(script, "'$0'"), safe: make(map[int]bool)}
	file, err := syntax.NewParser().Parse(strings.NewReader(s.source), "")
	if c.depth >= maxCommandDepth {
		err = fmt.Errorf("it is nested in %d other scripts, or runs itself", maxCommandDepth)
	} else if parseErr := (syntax.ParseError{}); errors.As(err, &parseErr) {
		err = fmt.Errorf("line %d: %s", parseErr.Pos.Line(), parseErr.Text) // the column would count placeholders
	}
	if err != nil {
		c = c.withCause(fmt.Sprintf("a script cannot be parsed as Bash (%.200s); correct the script", err))
		c.reject(script)
		c.checkStdin(false)
		c.reject(slices.Sorted(maps.Values(c.files))...)
		return
	}
	s.ambiguousFrom = len(s.source)
	if at := ambiguousText.FindStringIndex(s.source); at != nil {
		s.ambiguousFrom = at[0]
	}
	inner := *c
	inner.depth++
	s.walk(&inner, file)
	for _, at := range placeholderPattern.FindAllStringIndex(s.source, -1) {
		placeholder := s.source[at[0]:at[1]]
		c.rejectUnlessQuoted(placeholder)
		if !s.safe[at[0]-1] {
			c.reject(placeholder)
		} else if at[0] >= s.ambiguousFrom {
			c.withCause(s.describeAmbiguity()).reject(placeholder)
		}
	}
}

// describeAmbiguity explains why expressions after ambiguousFrom are rejected.
func (s *shellScript) describeAmbiguity() string {
	text := s.source[s.ambiguousFrom:min(s.ambiguousFrom+100, len(s.source))]
	text, _, _ = strings.Cut(text, "'"+placeholderDelimiter)
	return fmt.Sprintf("it follows unsupported syntax that shells read in different ways, starting at %.30q; "+
		"rewrite that part, or assign the value to a variable before it", strings.TrimRight(withoutExpansions(text), " "))
}

// scriptCost estimates the cost of parsing a script, without parsing it. The parser stops at 10,000
// levels of nesting, which normally take up to 16 MiB of stack. A bracket in arithmetic takes four
// times as much, so the quadratic term keeps the number of brackets below 2,300.
func scriptCost(script string) int {
	brackets := min(strings.Count(script, "(")+strings.Count(script, "["), 10_000)
	return 100 + 16*len(script) + brackets*brackets
}

// walk checks a node and its descendants. The checker describes the node's standard input.
func (s *shellScript) walk(outer *injectionChecker, root syntax.Node) {
	c := new(*outer)
	syntax.Walk(root, func(node syntax.Node) bool {
		if node == nil { // the end of a node's children
			c.nodeDepth--
			return false
		}
		c.nodeDepth++
		c.spend(c.nodeDepth / 8)
		s.noteAmbiguity(c, node)
		switch n := node.(type) {
		case *syntax.File, *syntax.Block, *syntax.Subshell, *syntax.IfClause, *syntax.WhileClause, *syntax.ForClause,
			*syntax.FuncDecl, *syntax.TimeClause, *syntax.CallExpr, *syntax.DeclClause, *syntax.ArrayExpr, *syntax.ProcSubst,
			*syntax.Word, *syntax.Lit, *syntax.SglQuoted, *syntax.DblQuoted, *syntax.UnaryTest, *syntax.BinaryTest, *syntax.ParenTest:
			// These nodes may contain an allowed position.
		case *syntax.Stmt:
			s.checkStatement(c, n)
			c.nodeDepth--
			return false
		case *syntax.BinaryCmd:
			if n.Op == syntax.Pipe || n.Op == syntax.PipeAll {
				s.walk(c, n.X)
				s.walk(c.withInput(s.placeholdersIn(c, n.X)), n.Y)
				c.nodeDepth--
				return false
			}
		case *syntax.Assign:
			c.reject(s.placeholdersIn(c, n.Index))
			if !n.Naked {
				c.rejectCodeAssignments([]string{s.assignmentText(c, n)})
				s.allowOneWord(c, n.Value)
				s.checkAssignedValues(c, n.Name, n)
			}
		case *syntax.ArrayElem:
			c.reject(s.placeholdersIn(c, n.Index))
			s.allowWords(c, n.Value)
		case *syntax.WordIter:
			s.allowWords(c, n.Items...)
			s.checkAssignedValues(c, n.Name, n)
		case *syntax.CaseClause:
			s.allowOneWord(c, n.Word)
		case *syntax.CaseItem:
			s.allowOneWord(c, n.Patterns...)
		case *syntax.TestClause:
			s.checkTest(c, n.X, !strings.Contains(s.text(c, n), "\n"))
		case *syntax.Redirect:
			// Bash expands the word after >& twice.
			if n.Op == syntax.Hdoc || n.Op == syntax.DashHdoc || n.Op == syntax.DplOut {
				c.reject(s.placeholdersIn(c, n))
			}
			s.allowOneWord(c, n.Word)
		case *syntax.CmdSubst:
			if n.Backquotes || n.TempFile || n.ReplyVar {
				c.reject(s.placeholdersIn(c, n))
			}
		default:
			c.reject(s.placeholdersIn(c, n))
		}
		return true
	})
}

// checkAssignedValues rejects the expressions in a node that assigns to one of integerVariables.
func (s *shellScript) checkAssignedValues(c *injectionChecker, name *syntax.Lit, node syntax.Node) {
	if name != nil && slices.Contains(integerVariables, name.Value) { // avoids the cost of scanning other assignments
		c.rejectIntegerAssignment(name.Value, s.placeholdersIn(c, node))
	}
}

// checkStatement checks a command and its redirections.
func (s *shellScript) checkStatement(c *injectionChecker, stmt *syntax.Stmt) {
	enclosing := c
	for _, r := range stmt.Redirs {
		s.walk(c, r)
		switch r.Op {
		case syntax.WordHdoc:
			c = c.withInput(s.placeholdersIn(c, r.Word))
		case syntax.RdrIn, syntax.RdrInOut:
			if _, ok := r.Word.Parts[0].(*syntax.ProcSubst); ok {
				c = c.withInput(s.placeholdersIn(c, r.Word))
			} else {
				content, _ := c.file(s.wordText(c, r.Word.Parts))
				if r.N != nil { // a redirection such as 3<file does not replace stdin
					content = c.stdinFile + "\n" + content
					c.spend(len(content) / 16)
				}
				c = c.withInput("")
				c.stdinFile = content
			}
		default:
		}
	}
	switch cmd := stmt.Cmd.(type) {
	case nil:
		return
	case *syntax.CallExpr:
		s.checkCall(c, cmd.Args)
		if len(cmd.Args) == 1 && cmd.Args[0].Lit() == "exec" { // the redirections apply to the statements that follow
			*enclosing = *c
		}
		for _, r := range stmt.Redirs {
			if r.Op == syntax.RdrAll || r.Op == syntax.AppAll { // dash ends the command at the & of &>
				c.spend(len(cmd.Args))
				if i := slices.IndexFunc(cmd.Args, func(w *syntax.Word) bool { return w.Pos().After(r.OpPos) }); i > 0 {
					s.checkCall(c, cmd.Args[i:])
				}
			}
		}
	case *syntax.DeclClause:
		words := []string{cmd.Variant.Value}
		for _, arg := range cmd.Args {
			words = append(words, s.assignmentText(c, arg))
			s.allowOneWord(c, arg.Value)
		}
		c.checkScriptCommand(words)
	}
	s.walk(c, stmt.Cmd)
}

// checkCall checks the name and the arguments of a simple command.
func (s *shellScript) checkCall(c *injectionChecker, args []*syntax.Word) {
	var words []string
	for i, arg := range args {
		c.spend(8)
		word := s.wordText(c, arg.Parts)
		if i == 0 && word == "alias" { // an alias can change how the rest of the script is read
			s.ambiguousFrom = min(s.ambiguousFrom, int(arg.Pos().Offset()))
		}
		if !c.quotesRemoved && s.placeholder(arg.Parts[0]) != "" && c.argumentCountMatters(words) {
			s.allowOneWord(c, arg)
		} else {
			s.allowWords(c, arg)
		}
		if _, ok := arg.Parts[0].(*syntax.ParamExp); ok && len(arg.Parts) == 1 && strings.Contains(word, " ") { // as in ${RUN:-ssh host}
			words = append(words, strings.Fields(word)...)
		} else {
			words = append(words, word)
		}
	}
	c.checkScriptCommand(words)
}

// checkTest allows the operands of [[ ]] that Bash does not evaluate. Dash reads [[ as a command
// name, and starts another command after &&, || or a newline. The isFirst argument is true if none
// of them can precede expr.
func (s *shellScript) checkTest(c *injectionChecker, expr syntax.TestExpr, isFirst bool) {
	var operands []*syntax.Word
	switch n := expr.(type) {
	case *syntax.Word:
		operands = append(operands, n)
	case *syntax.ParenTest:
		s.checkTest(c, n.X, false)
	case *syntax.UnaryTest:
		if n.Op == syntax.TsVarSet || n.Op == syntax.TsRefVar {
			c.reject(s.placeholdersIn(c, n))
		}
		s.checkTest(c, n.X, isFirst || n.Op != syntax.TsNot && n.OpPos.Line() == n.X.Pos().Line())
	case *syntax.BinaryTest:
		x, _ := n.X.(*syntax.Word)
		y, _ := n.Y.(*syntax.Word)
		switch n.Op {
		case syntax.AndTest, syntax.OrTest:
			s.checkTest(c, n.X, isFirst)
			s.checkTest(c, n.Y, false)
		case syntax.TsReMatch:
			c.reject(s.placeholdersIn(c, n.Y))
			s.checkTest(c, n.X, isFirst)
		case syntax.TsMatch, syntax.TsMatchShort, syntax.TsNoMatch, syntax.TsNewer, syntax.TsOlder, syntax.TsDevIno:
			if x != nil && y != nil && n.OpPos.Line() == y.Pos().Line() {
				operands = append(operands, x, y)
				break
			}
			fallthrough
		default:
			c.reject(s.placeholdersIn(c, n))
		}
	}
	s.allowOneWord(c, operands...)
	if !isFirst {
		s.checkCall(c.withCause("an operand after &&, ||, ( or a newline in [[ ]] is not supported, because a shell without [[ "+
			"runs it as a command; use a separate [[ ]] for each comparison"), operands)
	}
}

// allowWords allows the expressions that are unquoted parts of the words. An expression that is a
// whole word may quote a list of any length.
func (s *shellScript) allowWords(c *injectionChecker, words ...*syntax.Word) {
	for _, word := range words {
		if word != nil && len(word.Parts) == 1 && s.placeholder(word.Parts[0]) != "" {
			s.safe[int(word.Pos().Offset())] = true
		} else {
			s.allowOneWord(c, word)
		}
	}
}

// allowOneWord is like allowWords, but each expression must produce exactly one word at run time.
func (s *shellScript) allowOneWord(c *injectionChecker, words ...*syntax.Word) {
	for _, word := range words {
		if word == nil {
			continue
		}
		for _, part := range word.Parts {
			for _, index := range placeholderIndexes(s.placeholder(part)) {
				s.safe[int(part.Pos().Offset())] = true
				c.requireOneWord(index)
			}
		}
	}
}

// noteAmbiguity updates ambiguousFrom if a shell might end the node elsewhere than the parser did.
func (s *shellScript) noteAmbiguity(c *injectionChecker, node syntax.Node) {
	matches := func(pattern *regexp.Regexp) bool { return pattern.MatchString(s.text(c, node)) }
	ambiguous := false
	switch n := node.(type) {
	case *syntax.SglQuoted:
		ambiguous = n.Dollar && strings.Contains(n.Value, `\'`)
	case *syntax.CmdSubst:
		ambiguous = n.Backquotes && strings.Count(s.text(c, n), "`") != 2 || n.TempFile || n.ReplyVar
	case *syntax.ParamExp:
		text := s.text(c, n)
		ambiguous = matches(nestedQuoting) || matches(processSubstitution) || strings.Count(text, "{") != strings.Count(text, "}")
	case *syntax.ArithmExp:
		ambiguous = matches(nestedQuoting) || n.Bracket && matches(heredocOrComment)
	case *syntax.ArithmCmd, *syntax.CStyleLoop:
		ambiguous = matches(nestedQuoting) || matches(heredocOrComment)
	case *syntax.ExtGlob:
		ambiguous = matches(nestedQuoting) || matches(unescapedQuote) || matches(heredocOrComment)
	case *syntax.TestClause, *syntax.LetClause:
		ambiguous = matches(heredocOrComment)
	case *syntax.BinaryTest:
		if y, ok := n.Y.(*syntax.Word); ok {
			ambiguous = slices.ContainsFunc(y.Parts, func(part syntax.WordPart) bool {
				lit, ok := part.(*syntax.Lit)
				return ok && unescapedQuote.MatchString(lit.Value)
			})
		}
	case *syntax.Assign:
		ambiguous = n.Index != nil && matches(heredocOrComment)
	case *syntax.Redirect:
		ambiguous = (n.Op == syntax.Hdoc || n.Op == syntax.DashHdoc) && s.isAmbiguousHeredoc(c, n)
	}
	if ambiguous {
		s.ambiguousFrom = min(s.ambiguousFrom, int(node.Pos().Offset()))
	}
}

// isAmbiguousHeredoc reports whether a shell might end a here-document at another line. Bash looks
// for the delimiter before it parses the body, and also accepts a delimiter that ")" follows.
func (s *shellScript) isAmbiguousHeredoc(c *injectionChecker, r *syntax.Redirect) bool {
	if !r.ClosePos.IsValid() || strings.ContainsAny(s.text(c, r.Word), "$`\n") {
		return true
	}
	delimiter := s.wordText(c, r.Word.Parts)
	body := s.source[r.Word.End().Offset():r.ClosePos.Offset()]
	c.spend(len(body) / 4)
	for line := range strings.Lines(body + strings.ReplaceAll(body, "\\\n", "")) {
		if rest, ok := strings.CutPrefix(strings.TrimLeft(line, "\t"), delimiter); ok && (rest == "\n" || strings.Contains(rest, ")")) {
			return true
		}
	}
	return strings.HasSuffix(strings.TrimRight(body, "\t"), "\\\n") // a continued line cannot be the delimiter
}

// text returns the source of a node.
func (s *shellScript) text(c *injectionChecker, node syntax.Node) string {
	end := min(int(node.End().Offset()), len(s.source))
	text := s.source[min(int(node.Pos().Offset()), end):end]
	c.spend(1 + len(text))
	return text
}

// placeholder returns the placeholder that the node consists of, or "" if it is another node.
func (s *shellScript) placeholder(node syntax.Node) string {
	if n, ok := node.(*syntax.SglQuoted); ok && !n.Dollar {
		if p := placeholderDelimiter + n.Value + placeholderDelimiter; strings.HasPrefix(s.source[n.Left.Offset():], "'"+p) {
			return p
		}
	}
	return ""
}

// placeholdersIn returns the placeholders in a node, which may be nil. It omits those that the
// shell would not read as quoted strings, because they are never allowed.
func (s *shellScript) placeholdersIn(c *injectionChecker, root syntax.Node) string {
	var all strings.Builder
	if root != nil {
		for node := range syntax.Preorder(root) {
			c.spend(3)
			all.WriteString(s.placeholder(node))
		}
	}
	return all.String()
}

// wordText returns a word without its quotes. An expansion is replaced by expansionMarker and the
// placeholders that it contains, because its result may include their values.
func (s *shellScript) wordText(c *injectionChecker, parts []syntax.WordPart) string {
	var text strings.Builder
	for _, part := range parts {
		switch n := part.(type) {
		case *syntax.Lit:
			text.WriteString(escapePattern.ReplaceAllString(n.Value, "$1"))
		case *syntax.SglQuoted:
			text.WriteString(cmp.Or(s.placeholder(n), n.Value))
		case *syntax.DblQuoted:
			text.WriteString(s.wordText(c, n.Parts))
		case *syntax.ProcSubst: // the result is a path
			text.WriteString(s.placeholdersIn(c, n))
		case *syntax.ParamExp:
			text.WriteString(expansionMarker)
			if e := n.Exp; e != nil && e.Word != nil && (e.Op == syntax.DefaultUnset || e.Op == syntax.DefaultUnsetOrNull) {
				text.WriteString(s.wordText(c, e.Word.Parts)) // assume the default value, as in ${SHELL:-sh}
			}
		default:
			text.WriteString(expansionMarker + s.placeholdersIn(c, n))
		}
	}
	return text.String()
}

// assignmentText returns an assignment as NAME=VALUE, or another argument of a builtin such as
// declare. It omits subscripts and arrays.
func (s *shellScript) assignmentText(c *injectionChecker, a *syntax.Assign) (text string) {
	if a.Name != nil {
		text = a.Name.Value + "="
	}
	if a.Value != nil {
		text += s.wordText(c, a.Value.Parts)
	}
	return text
}
