package workflow

import (
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"go.yaml.in/yaml/v3"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
	"github.com/orrery-io/orrery/internal/text/lazyregexp"
)

// One rule guards against command injection: a script cannot contain an expression, except for a number, a
// boolean, or an unquoted call of quote() in a shell script. The rule catches mistakes and is not a security
// boundary. Scripts are recognized by their position in the payload, and are not parsed.

// allowShellField is the step field that turns off the check for expressions in scripts.
const allowShellField = "allow_shell_expressions"

// textKind is how a command uses a string of its payload.
type textKind uint8

const (
	plainData   textKind = iota
	shellScript          // quote() protects a value
	otherScript          // nothing protects a value
)

var (
	shellName       = lazyregexp.New(`^((a|ba|da|k|z)?sh|su)$`)
	interpreterName = lazyregexp.New(`^(python|py|perl|ruby|node|nodejs|php|lua|rscript|osascript|[gm]?awk|t?csh|fish|pwsh|powershell|cmd)[\d.]*$`)
	scriptFileName  = lazyregexp.New(`^\S+\.((ba|k|z)?sh|py|pl|rb|[cm]?js|ts|php|lua|awk|ps1|bat|cmd)$`)
	shellFile       = lazyregexp.New(`^(\S+\.|#!.*\b)(a|ba|da|k|z)?sh\b`) // a name or a #! line
	sshValueOption  = lazyregexp.New(`^-[a-zA-Z]*[bBcDeEFiIJlLmoOpRSwW]$`)
	// scriptOptions match the option that precedes an inline script or the name of a module.
	scriptOptions = map[textKind]func() *regexp.Regexp{
		shellScript: lazyregexp.New(`^-[a-z]*c[a-z]*$`),
		otherScript: lazyregexp.New(`^-[a-z]{0,3}[cem]$`),
	}
)

// These are the only forms of quotation and expansion that may precede quote(). Anything else is rejected, so
// do not add a form to make a script pass: the script can read the value from env.
const (
	shellLiteral      = `\\(?s:.)|'[^']*'`
	shellExpansion    = `\$\{[^{}'"\\]*\}|\$\(\(?([^()'"\x60\\#]|` + shellLiteral + `|"[^"\\(]*")*\)` // not nested
	shellDoubleQuoted = `"([^"\x60\\$]|\\(?s:.)|\$[^({"\x60\\]|` + shellExpansion + `)*\$?"`
	shellComment      = `(?m:^|[ \t])#.*\n`
)

var (
	// simpleSyntax matches one complete form, or >&, which does not end a command.
	simpleSyntax = lazyregexp.New(shellLiteral + "|" + shellExpansion + "|" + shellDoubleQuoted + "|" + shellComment + "|>&")
	// otherSyntax matches what an unfinished or unknown form leaves behind when simpleSyntax has been masked.
	otherSyntax = lazyregexp.New(`['"\x60\\]|(^|[^\w$])#|\$\{|\(\(|\$\([^)]*\)`)
)

// maskSyntax returns the plain text that stands for a match of simpleSyntax.
func maskSyntax(match string) string {
	switch {
	case match == "\\\n":
		return ""
	case strings.HasSuffix(match, "\n"): // a comment
		return "\n"
	}
	return "_"
}

// classifyCommand returns the kind of each argument of a command, followed by the kind of its stdin.
func (p *parser) classifyCommand(argv []string) []textKind {
	kinds := make([]textKind, len(argv)+1)
	for i := range argv {
		if i > 1 && scriptOptions[shellScript]().MatchString(argv[i-2]) && kinds[i-1] == shellScript {
			continue // in sh -c SCRIPT sh ARGS, the second sh only names the script
		}

		kind, from, to := findScript(argv, i)
		for j := from; j < to; j++ {
			if kinds[j] == plainData {
				kinds[j] = kind
			} else {
				kinds[j] = otherScript // the outer program removes the quotes
			}
		}
		p.spendOrAbort(1 + len(strings.Join(argv[i:min(to, len(argv))], " ")))
	}
	return kinds
}

// findScript returns the range of the arguments that argv[i] runs as code, if it names a shell or an interpreter.
// The range extends through an inline script or a script file. Without either, it includes stdin, at len(argv).
func findScript(argv []string, i int) (kind textKind, from, to int) {
	isOption := func(j int) bool { return j < len(argv) && strings.HasPrefix(argv[j], "-") }
	program, _, _ := strings.Cut(argv[i], " -") // as in ssh HOST "bash -s"
	base := path.Base(strings.ReplaceAll(program, `\`, "/"))
	name := strings.TrimSuffix(strings.ToLower(base), ".exe")
	isProgram := i == 0 || argv[i-1] == "sudo" || argv[i-1] == "env"
	from = i + 1

	switch {
	case name == "ssh": // the script follows the destination
		for ; isOption(from); from++ {
			if sshValueOption().MatchString(argv[from]) {
				from++
			}
		}
		from++
		if from == len(argv) {
			return shellScript, from, from + 1
		}
		return shellScript, from, len(argv)
	case shellName().MatchString(name):
		kind = shellScript
	case interpreterName().MatchString(name) && (isProgram || isOption(from)): // but not in "kubectl get node NAME"
		kind = otherScript
	default:
		return plainData, from, from
	}

	runsNextArgument := isProgram && !isOption(from) && !slices.Contains([]string{"su", "cmd", "powershell"}, name)
	if runsNextArgument { // as in "php artisan"
		return kind, from, from + 1
	}

	for to = from; to < len(argv); to++ {
		if !isOption(to) && endsScript(name, kind, argv[to-1], argv[to]) {
			break
		}
	}
	return kind, from, to + 1
}

// endsScript reports whether a program treats the arguments after arg as data. previous is the argument before arg.
func endsScript(program string, kind textKind, previous, arg string) bool {
	if slices.Contains([]string{"cmd", "powershell", "pwsh"}, program) { // these join their arguments into one script
		return strings.EqualFold(previous, "-File")
	}
	return scriptOptions[kind]().MatchString(previous) || scriptFileName().MatchString(arg)
}

// classifyFile returns the kind of an input file.
func classifyFile(name, content string) textKind {
	if strings.HasPrefix(content, "#!") {
		name = content
	} else if !scriptFileName().MatchString(name) {
		return plainData
	}
	if shellFile().MatchString(name) {
		return shellScript
	}
	return otherScript
}

// pendingScript is a string of a payload that a command runs as code.
type pendingScript struct {
	node *yaml.Node
	path string
	kind textKind
}

// queueShellCheck reports whether the payload of a job or call is a command, which means that it
// has an "argv" field. If so, it queues the command's scripts for checkScripts. The command's values
// must also be checked with checkCommandValue. n is the step or its compensation.
//
// The check applies to every job type, not only "exec". The type can be computed at run time, and
// an agent can register the exec handler under another name.
func (p *parser) queueShellCheck(n *yaml.Node, path string) (isCommand bool) {
	if v := mappingValue(n, allowShellField); v != nil && p.readBool(v, joinPath(path, allowShellField)) {
		return false
	}

	with := mappingValue(n, "with")
	argv := mappingValue(with, "argv")
	if argv == nil || p.options.AlreadyStored {
		return argv != nil
	}

	queue := func(text *yaml.Node, field string, kind textKind) {
		if text != nil && kind != plainData {
			p.pendingScripts = append(p.pendingScripts, pendingScript{text, joinPath(path, "with."+field), kind})
		}
	}

	var words []string
	for _, word := range argv.Content {
		words = append(words, word.Value)
	}
	kinds := p.classifyCommand(words)
	for i, word := range argv.Content {
		queue(word, "argv["+strconv.Itoa(i)+"]", kinds[i])
	}
	queue(mappingValue(with, "stdin"), "stdin", kinds[len(words)])

	for name, content := range mappingFields(mappingValue(with, "files")) {
		kind := classifyFile(name.Value, content.Value)
		// A file is also a script if the command passes it to a shell or interpreter. The stricter kind applies.
		argument := max(slices.Index(words, name.Value), slices.Index(words, "./"+name.Value))
		if argument >= 0 {
			kind = max(kind, kinds[argument])
		}
		queue(content, "files."+name.Value, kind)
	}
	return true
}

// checkScripts applies the rule. Call it after compileExpressions, because it needs the type of each expression.
func (p *parser) checkScripts() {
	byText := make(map[string]*expression)
	for _, e := range p.pendingExpressions {
		byText[e.text] = e.expression
	}

	for _, script := range p.pendingScripts {
		// before is the script up to the current piece, with "_" in place of each earlier expression.
		before := ""
		for _, piece := range p.splitAtExpressions(script.node, script.path) {
			p.spendOrAbort(len(before))
			if !piece.isExpression {
				before += piece.text
				continue
			}
			if e := byText[piece.text]; e != nil && !p.isSafeInScript(e, script.kind, before) {
				line, column := p.lineAndColumnOf(script.node, piece.text, piece.offset)
				p.addProblem(line, column, script.path, injectionMessage, e.shortText())
			}
			before += "_"
		}
	}
}

const injectionMessage = `the value of %s could be executed as code, which allows command injection: ` +
	`pass it in env and read it as data, as in echo "$NAME"; in a shell script, you can also use quote() outside quotes, before any here-document, backtick or nested expansion; ` +
	`for a remote command, make ssh the program in argv and quote() its arguments; ` +
	`in eval or arithmetic, neither quote() nor a variable is safe, so declare the input as an integer; ` +
	`if you trust the value, for example because a pattern restricts it, set ` + allowShellField + `: true on the step`

// isSafeInScript reports whether e may follow the given text in a script. A number or boolean is always safe.
// Any other value must be a call of quote() in a shell script, at a place where the shell treats the quotes as
// quotes: not in a here-document, a string, a comment or an expansion.
func (p *parser) isSafeInScript(e *expression, kind textKind, before string) bool {
	switch {
	case e.resultType == nil, isNumberOrBool(e.resultType): // an invalid expression has already been reported
		return true
	case kind != shellScript, !e.isQuoteCall(), strings.Contains(before, "<<"):
		return false
	}

	before = simpleSyntax().ReplaceAllStringFunc(before, maskSyntax)
	if otherSyntax().MatchString(before) {
		return false
	}

	// The shell removes the quotes before it runs the command, so the value must not become code for eval or for
	// an inner shell or interpreter. Classify the current command, with "_" standing for the value. A quoted list
	// expands to several words, so it must not be attached to the preceding text either.
	lastCommand := before[strings.LastIndexAny(before, "\n;&|(")+1:]
	words := strings.Fields(lastCommand + "_")
	last := len(words) - 1
	splitsWord := e.program.quotesList && words[last] != "_"
	return !splitsWord && !slices.Contains(words, "eval") && p.classifyCommand(words)[last] == plainData
}

func (e *expression) isQuoteCall() bool { return e.program != nil && e.program.isQuoteCall }

// checkCommandValue checks, at run time, that a value in a command has the type that checkScripts assumed.
// Otherwise, a caller could send a string instead of a number, or add arguments by sending a list to quote().
func (e *expression) checkCommandValue(v job.JSON) *evalError {
	if isNumberOrBool(e.resultType) && slices.Contains([]byte(`"[{`), jsonscan.Kind(v)) {
		return evalErrorf("%s must be %s to be used in a command, but is %s; correct the value or its declared type",
			e.shortText(), describeCELType(e.resultType), jsonTypeName(v))
	}

	if !e.isQuoteCall() || e.program.quotesList {
		return nil
	}
	text, _ := decodeJSONString(v)
	// quote() wraps each word in single quotes, and escapes a quote within a word. Without those escapes, one word
	// has exactly two quotes.
	isOneWord := strings.Count(strings.ReplaceAll(text, `'\''`, ""), "'") == 2
	if !isOneWord {
		return evalErrorf("%s quotes a list as several words or none, but its argument is not declared as a list; "+
			"if you expect a list, declare it with type: array, or write quote(VALUE.map(x, x))", e.shortText())
	}
	return nil
}

func isNumberOrBool(t *cel.Type) bool { return isNumberType(t) || t.Kind() == types.BoolKind }
