package workflow

import (
	"path"
	"slices"
	"strconv"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/budget"
	"go.yaml.in/yaml/v3"
)

// allowShellField is the step field that turns off the check for expressions in scripts.
const allowShellField = "allow_shell_expressions"

// isEvaluatedEnvVar reports whether a shell or an interpreter evaluates the value of an environment
// variable. Bash imports a function from each variable whose name starts with BASH_FUNC_.
func isEvaluatedEnvVar(name string) bool {
	return strings.HasPrefix(name, "BASH_FUNC_") ||
		slices.Contains([]string{"BASH_ENV", "PROMPT_COMMAND", "PS4", "NODE_OPTIONS", "PERL5OPT", "GIT_SSH_COMMAND"}, name)
}

// commandPayload is a step's payload that may specify a command to run. The path field locates the
// payload in the workflow definition.
type commandPayload struct {
	node *yaml.Node
	path string
}

// queueShellCheck reports whether the payload of a job or call is a command, which means that it
// has an "argv" field. If so, it queues the payload for checkShellExpressions. The command's values
// must also be checked with checkCommandValue. n is the step or its compensation.
//
// The check applies to every job type, not only "exec". The type can be computed at run time, and
// an agent can register the exec handler under another name.
func (p *parser) queueShellCheck(n *yaml.Node, path string) (isCommand bool) {
	if v := mappingValue(n, allowShellField); v != nil && p.readBool(v, joinPath(path, allowShellField)) {
		return false
	}
	with := mappingValue(n, "with")
	if with == nil || with.Kind != yaml.MappingNode {
		return false
	}
	for pair := range slices.Chunk(with.Content, 2) {
		isCommand = isCommand || strings.EqualFold(pair[0].Value, "argv")
	}
	if isCommand {
		p.commandPayloads = append(p.commandPayloads, commandPayload{with, joinPath(path, "with")})
	}
	return isCommand
}

// checkCommandValue checks, at run time, a value that an expression inserts into a shell command.
// It covers three cases that checkShellExpressions cannot rule out from types alone:
//   - A value that was declared as a number or bool is really a string, list or object.
//   - quote() produces no word or several words where the script needs one, as in NAME='a' 'b'.
//   - quote() does so for a value of unknown type. Whoever supplies the value could then add
//     arguments that the author did not expect.
func (e *expression) checkCommandValue(v job.JSON) *evalError {
	kind := jsonKind(v)
	if isNumberOrBool(e.resultType) && (kind == '"' || kind == '[' || kind == '{') {
		return evalErrorf("%s must be %s to be used in a command, but is %s; correct the value or its declared type",
			e.shortText(), describeCELType(e.resultType), jsonTypeName(v))
	}
	if e.program == nil || !e.program.isQuoteCall {
		return nil
	}
	switch text, _ := decodeJSONString(v); {
	case strings.Count(strings.ReplaceAll(text, `'\''`, ""), "'") == 2:
	case e.mustBeOneWord:
		return evalErrorf("%s quotes a list as several words or none, but the script needs exactly one word there; "+
			"pass a string, or combine the list with join()", e.shortText())
	case !e.program.quotesList:
		return evalErrorf("%s quotes a list as several words or none, but its argument is not declared as a list; "+
			"if you expect a list, declare it with type: array, or write quote(VALUE.map(x, x))", e.shortText())
	}
	return nil
}

func isNumberOrBool(t *cel.Type) bool { return isNumberType(t) || t.Kind() == types.BoolKind }

// checkShellExpressions reports an error for each expression whose value a shell or an interpreter
// would execute as code. Call it after compileExpressions, because it needs the result type of each
// expression. It also sets mustBeOneWord, which is all that it does for a stored definition.
func (p *parser) checkShellExpressions() {
	if !p.options.AlreadyStored {
		p.analyzeCommands()
		return
	}
	// A stored definition must always load, so the analysis gets its own budget and cannot fail the
	// parse. If the analysis does not finish, every call to quote() in a command must produce one word.
	parseBudget, problems := p.budget, p.problems
	p.budget = budget.WithLimit(maxParseCost)
	defer func() {
		p.budget, p.problems = parseBudget, problems
		if recover() != nil {
			for _, e := range p.pendingExpressions {
				e.mustBeOneWord = e.inCommand
			}
		}
	}()
	p.analyzeCommands()
}

func (p *parser) analyzeCommands() {
	resultTypes := make(map[string]*cel.Type)
	for _, e := range p.pendingExpressions {
		resultTypes[e.text] = e.resultType
	}
	oneWord := make(map[expressionPosition]bool)
	for _, payload := range p.commandPayloads {
		m := payloadMarker{parser: p, resultTypes: resultTypes, oneWord: oneWord, reported: make(map[int]bool)}
		m.check(payload)
	}
	for _, e := range p.pendingExpressions {
		e.mustBeOneWord = oneWord[e.position()]
	}
}

// expressionPosition identifies an expression in the definition, even if its YAML node was copied.
type expressionPosition struct {
	line, column, offset int
	text                 string
}

func (e *pendingExpression) position() expressionPosition {
	return expressionPosition{e.node.Line, e.node.Column, e.offsetInScalar, e.text}
}

// payloadMarker prepares a job's payload for injectionChecker. It replaces the expressions in the
// payload's strings with placeholders.
type payloadMarker struct {
	parser      *parser
	resultTypes map[string]*cel.Type
	// expressions holds the expression of each placeholder.
	expressions []*pendingExpression
	// oneWord collects the expressions that must produce exactly one word.
	oneWord map[expressionPosition]bool
	// reported holds the indexes of the rejected expressions. Only the first cause is reported.
	reported map[int]bool
}

func (m *payloadMarker) check(payload commandPayload) {
	c := injectionChecker{
		files: make(map[string]string), quoted: m.isQuoteCall, report: m.report, requireOneWord: m.requireOneWord,
		spend: m.parser.spendOrAbort,
	}
	var argv, assignments []string
	var files [][2]string // name and content
	for pair := range slices.Chunk(payload.node.Content, 2) {
		v, at := pair[1], joinPath(payload.path, pair[0].Value)
		switch is := func(name string) bool { return strings.EqualFold(pair[0].Value, name) }; { // case-insensitive, as in encoding/json
		case is("argv") && v.Kind == yaml.SequenceNode:
			argv = nil
			for i, word := range v.Content {
				argv = append(argv, m.withPlaceholders(word, at+"["+strconv.Itoa(i)+"]"))
			}
		case is("stdin"):
			c.stdin = m.withPlaceholders(v, at)
		case is("files") && v.Kind == yaml.MappingNode:
			for file := range slices.Chunk(v.Content, 2) {
				content := m.withPlaceholders(file[1], joinPath(at, file[0].Value))
				if encoded := mappingValue(file[1], "base64"); encoded != nil {
					content = "'" + m.withPlaceholders(encoded, joinPath(at, file[0].Value)) + "'" // wrap the content in quotes, so that the checker rejects an expression even if it uses quote()
				}
				files = append(files, [2]string{file[0].Value, content})
				if name := path.Base(file[0].Value); c.files[name] == "" {
					c.files[name] = content
				} else {
					c.files[name] += "\n" + content
				}
			}
		case is("env") && v.Kind == yaml.MappingNode:
			for variable := range slices.Chunk(v.Content, 2) {
				if name := variable[0].Value; isEvaluatedEnvVar(name) {
					assignments = append(assignments, name+"="+m.withPlaceholders(variable[1], joinPath(at, name)))
				}
			}
		}
	}
	if len(m.expressions) > 0 {
		c.inputHasExpressions = strings.Contains(c.stdin, placeholderDelimiter)
		for _, content := range c.files {
			c.inputHasExpressions = c.inputHasExpressions || strings.Contains(content, placeholderDelimiter)
		}
		for _, file := range files {
			c.checkFile(file[0], file[1])
		}
		c.rejectCodeAssignments(assignments)
		c.checkCommand(argv)
	}
}

// withPlaceholders returns the text of a scalar with each expression replaced by a placeholder. Two kinds of
// expression are replaced by "0" instead, so that they are not checked:
//   - An expression that returns a number or a boolean, which cannot contain code.
//     checkCommandValue enforces the type.
//   - An invalid expression, which has already been reported.
func (m *payloadMarker) withPlaceholders(n *yaml.Node, path string) string {
	m.parser.spendOrAbort(2 + len(n.Value)/4)
	var text strings.Builder
	for _, piece := range m.parser.splitAtExpressions(n, path) {
		t := m.resultTypes[piece.text]
		switch {
		case !piece.isExpression:
			text.WriteString(strings.ReplaceAll(piece.text, placeholderDelimiter, ""))
		case t == nil || isNumberOrBool(t):
			text.WriteString("0")
		default:
			text.WriteString(placeholderDelimiter + strconv.Itoa(len(m.expressions)) + placeholderDelimiter)
			e := &expression{text: piece.text}
			m.expressions = append(m.expressions, &pendingExpression{expression: e, node: n, offsetInScalar: piece.offset, sourcePath: path})
		}
	}
	return text.String()
}

// isQuoteCall reports whether the outermost operation of an expression is a call to quote().
func (m *payloadMarker) isQuoteCall(index int) bool {
	program := m.parser.programsByText[m.expressions[index].text]
	return program != nil && program.isQuoteCall
}

func (m *payloadMarker) requireOneWord(index int) {
	m.oneWord[m.expressions[index].position()] = true
}

func (m *payloadMarker) report(index int, cause string) {
	if m.parser.options.AlreadyStored || m.reported[index] {
		return
	}
	m.reported[index] = true
	// The checker does not always know whether the script evaluates the value, so the advice must be
	// safe in every position.
	advice := `pass the value in env and read it as data, as in echo "$NAME" (ssh, sudo and containers do not forward env); ` +
		`in arithmetic, [[ -gt ]], eval, and a script's sh -c or ssh command, neither quote() nor a variable is safe, ` +
		`so declare the input as an integer, or limit it to letters and digits with a pattern; ` +
		`for a remote command, make ssh the program in argv and quote() the remote command's arguments`
	if cause != "" {
		advice = cause + "; " + advice
	} else if m.isQuoteCall(index) {
		advice = "quote() does not protect the value in this position; " + advice
	}
	e := m.expressions[index]
	m.parser.errorAt(e, 0, 0, "the value of %s could be executed as code, which allows command injection: %s; if you trust the value, set %s: true on the step",
		e.shortText(), advice, allowShellField)
}
