package workflow

import (
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// placeholderDelimiter delimits the placeholder of an expression in the text that injectionChecker analyzes. A
// placeholder is placeholderDelimiter, the decimal index of the expression, and placeholderDelimiter again.
const placeholderDelimiter = "\x00"

// maxCommandDepth limits how deeply injectionChecker follows scripts inside scripts.
const maxCommandDepth = 16

// injectionChecker finds the expressions whose values a command would execute as code. In the strings
// that it analyzes, each expression has been replaced by a placeholder; see placeholderDelimiter.
type injectionChecker struct {
	stdin string
	// stdinFile is the path of the file that a script has redirected stdin to, if any.
	stdinFile string
	// files holds the contents of the input files by base name, because the command may run in any
	// directory. Files that share a base name are joined.
	files map[string]string
	// inputHasExpressions is set if stdin or a file contains a placeholder.
	inputHasExpressions bool
	// These callbacks identify an expression by its index:
	//   - quoted reports whether the expression is a call to quote().
	//   - report records that the expression is unsafe.
	//   - requireOneWord records that the expression must not quote an empty or a longer list.
	//
	// The spend callback subtracts a cost from the parser's budget.
	quoted                 func(index int) bool
	report, requireOneWord func(index int)
	spend                  func(cost int)
	// quotesRemoved is set while checking a command inside a script. Such a command receives its
	// arguments without the protection of quote(), because the script's shell has already removed
	// the quotes.
	quotesRemoved bool
	// depth counts the enclosing scripts, and nodeDepth the enclosing syntax nodes in all of them.
	// A node's cost grows with nodeDepth, so the budget also limits the stack.
	depth, nodeDepth int
}

// placeholderIndexes returns the indexes of the expressions in text.
func placeholderIndexes(text string) (indexes []int) {
	for i, part := range strings.Split(text, placeholderDelimiter) {
		if index, err := strconv.Atoi(part); i%2 == 1 && err == nil {
			indexes = append(indexes, index)
		}
	}
	return indexes
}

// The reject method reports every expression in the given texts as unsafe.
func (c *injectionChecker) reject(texts ...string) {
	for _, text := range texts {
		c.spend(1 + len(text)/16)
		for _, index := range placeholderIndexes(text) {
			c.report(index)
		}
	}
}

func (c *injectionChecker) rejectUnlessQuoted(text string) {
	for _, index := range placeholderIndexes(text) {
		if c.quotesRemoved || !c.quoted(index) {
			c.report(index)
		}
	}
}

// rejectCodeAssignments looks for words of the form NAME=VALUE, where NAME is in evaluatedEnvVars. It
// rejects any expression in the VALUE part.
func (c *injectionChecker) rejectCodeAssignments(words []string) {
	for _, word := range words {
		if name, value, _ := strings.Cut(word, "="); slices.Contains(evaluatedEnvVars, name) {
			c.reject(value)
		}
	}
}

// withInput returns a checker for a command whose stdin may also include the given text.
func (c *injectionChecker) withInput(text string) *injectionChecker {
	c.spend(4 + len(c.stdin)/16)
	inner := *c
	inner.stdin += text
	inner.inputHasExpressions = c.inputHasExpressions || text != ""
	return &inner
}

var (
	// evaluatingBuiltins are shell builtins that evaluate their arguments as code, arithmetic or
	// variable names. Bash runs the command in a name such as a[$(id)].
	evaluatingBuiltins = strings.Fields("eval trap let alias unset read mapfile readarray getopts compgen complete bind fc")
	// declarationBuiltins are shell builtins whose arguments are assignments.
	declarationBuiltins = strings.Fields("declare typeset local export readonly")
	// commandPrefixes are words that can precede the name of a command. An empty word stands for
	// an expansion, such as $SUDO, which may produce no word.
	commandPrefixes = []string{"builtin", "command", "noglob", "-p", "--", ""}
	// descriptorPattern matches an array element that names a file descriptor, as in {a[i]}>file.
	descriptorPattern = regexp.MustCompile(`^\{\w+\[`)
)

// checkScriptCommand checks one command of a script. Some commands, such as eval, run their
// arguments as code. Using quote() does not make such an argument safe, because the shell removes
// the quotes before the command sees it.
func (c *injectionChecker) checkScriptCommand(words []string) {
	c.spend(4 * len(words))
	start := slices.IndexFunc(words, func(word string) bool { return !slices.Contains(commandPrefixes, word) })
	if start < 0 {
		return
	}
	name, args := words[start], words[start+1:]
	if !slices.Contains(words[:start], "") {
		c.reject(name)
	}
	inner := *c
	inner.quotesRemoved = true
	switch {
	case slices.Contains(evaluatingBuiltins, name), strings.Contains(name, "{"): // braces can expand to any name
		c.reject(args...)
	case (name == "." || name == "source") && len(args) > 0:
		inner.checkScriptOperand(args, true)
	case strings.HasPrefix(name, "-"): // an option of time, which the parser reads as a keyword
		inner.checkCommand(append([]string{"time"}, args...))
	default:
		c.rejectVariableNames(name, args)
		inner.checkCommand(words[start:])
	}
}

// rejectVariableNames rejects expressions in the arguments that a shell may read as variable names.
func (c *injectionChecker) rejectVariableNames(name string, args []string) {
	previous, evaluatesValues := "", false
	for i, arg := range args {
		isOption := strings.HasPrefix(arg, "-")
		switch {
		case descriptorPattern.MatchString(arg):
			c.reject(arg)
		case slices.Contains(declarationBuiltins, name):
			// The options declare an integer, a reference or an array.
			if evaluatesValues = evaluatesValues || isOption && strings.ContainsAny(arg, "inaA"); !evaluatesValues {
				arg, _, _ = strings.Cut(arg, "=")
			}
			c.reject(arg)
		case name == "test", name == "[":
			if previous == "-v" || strings.HasPrefix(previous, placeholderDelimiter) { // the value could be "-v"
				c.reject(arg)
			}
		case name == "printf", name == "wait": // printf -v NAME and wait -p NAME
			mayBeOption := isOption || strings.HasPrefix(arg, placeholderDelimiter)
			if i == 0 && mayBeOption && len(args) > 1 || i == 1 && previous == "-v" || name == "wait" && i > 0 {
				c.reject(arg)
			}
		}
		previous = arg
	}
}

// argumentCountMatters reports whether one of the next few arguments of a script's command could
// be code or an option that introduces code. If so, a quoted list at this position could put its
// own elements there. An empty list could move a later argument there.
func (c *injectionChecker) argumentCountMatters(words []string) (matters bool) {
	const value = placeholderDelimiter + "-1" + placeholderDelimiter
	probe := injectionChecker{
		report: func(index int) { matters = matters || index < 0 }, requireOneWord: func(int) {}, spend: c.spend, quotesRemoved: true,
	}
	probe.checkScriptCommand(slices.Concat(words, []string{"-" + value, "-" + value, value, value}))
	return matters
}

// programPattern extracts a program's name from a name such as python3.12 or cmd.exe.
var programPattern = regexp.MustCompile(`^(.*?)[-\d.]*(?:\.exe)?$`)

func programName(word string) string {
	word = strings.ToLower(word[strings.LastIndexAny(word, `/\`)+1:])
	if m := programPattern.FindStringSubmatch(word); m != nil {
		return m[1]
	}
	return word
}

var (
	posixShells = strings.Fields("sh bash rbash dash ash hush ksh mksh pdksh oksh zsh yash posh")
	// wrappers are programs that run another command given in their arguments.
	wrappers = strings.Fields(`env sudo doas pkexec nohup timeout busybox toybox nice ionice chrt taskset setsid stdbuf
		time exec chroot nsenter unshare setpriv gosu su-exec runuser flock xargs find strace tini dumb-init systemd-run
		sshpass docker podman nerdctl kubectl oc lxc uv poetry pipenv conda bundle npx wsl`)
)

// interpreterOptions describes the command-line options of a program, such as python, that executes code
// but is not a POSIX shell.
type interpreterOptions struct {
	// These fields classify the interpreter's command-line options:
	//   - code: short options whose value is source code, such as "c" for python -c.
	//   - valued: all other short options that take a value.
	//   - longCode: long options whose value is source code.
	code, valued string
	longCode     []string
	// lastOption is set if the option that supplies code ends option parsing. For example, Python
	// passes everything after "-c CODE" to the code as arguments.
	lastOption bool
}

var interpreters = map[string]interpreterOptions{
	"python":    {code: "c", valued: "WX", lastOption: true},
	"pypy":      {code: "c", valued: "WX", lastOption: true},
	"perl":      {code: "eEMm", valued: "I"},
	"ruby":      {code: "e", valued: "IrCE"},
	"node":      {code: "ep", valued: "rC", longCode: []string{"--eval", "--print", "--import"}},
	"nodejs":    {code: "ep", valued: "rC", longCode: []string{"--eval", "--print", "--import"}},
	"bun":       {code: "ep", valued: "r", longCode: []string{"--eval", "--print"}},
	"php":       {code: "rBRE", valued: "dc", longCode: []string{"--run"}},
	"lua":       {code: "e", valued: "l"},
	"luajit":    {code: "e", valued: "l"},
	"rscript":   {code: "e"},
	"julia":     {code: "eE", longCode: []string{"--eval", "--print"}},
	"osascript": {code: "e", valued: "l"},
	"expect":    {code: "c"},
	"tclsh":     {},
	"fish":      {code: "cC", longCode: []string{"--command", "--init-command"}},
	"csh":       {code: "c", lastOption: true},
	"tcsh":      {code: "c", lastOption: true},
}

// checkCommand checks a program and its arguments.
func (c *injectionChecker) checkCommand(argv []string) {
	if len(argv) == 0 || strings.HasPrefix(argv[0], placeholderDelimiter) && !strings.Contains(argv[0], "/") {
		return // nothing to check: the command is empty, or an expression deliberately chooses the program
	}
	if file, ok := c.files[path.Base(argv[0])]; ok {
		c.checkExecutable(file)
		if strings.Contains(argv[0], "/") && !path.IsAbs(argv[0]) {
			return // a relative path cannot name an installed program
		}
	}
	name := programName(argv[0])
	if c.checkProgram(name, argv[1:]) || name == "echo" || name == "printf" {
		return
	}
	c.rejectCodeAssignments(argv)
	// Look for a nested command among the arguments. If the program is a known wrapper, such as
	// sudo, any argument may name another program. An unknown program may also be a wrapper. For an
	// unknown program, look only for the names of shells, because other program names could be
	// ordinary arguments.
	for i := 1; i < len(argv); i++ {
		c.spend(2 + len(argv[i])/4)
		inner := programName(argv[i])
		if program, ok := strings.CutPrefix(argv[i], "--entrypoint="); ok || argv[i-1] == "--entrypoint" {
			c.checkEntrypoint(programName(program), argv[i+1:])
		}
		if file, ok := c.files[path.Base(argv[i])]; ok && slices.Contains(wrappers, name) && strings.HasPrefix(file, "#!") {
			c.checkExecutable(file)
		}
		if !slices.Contains(wrappers, name) && !slices.Contains(posixShells, inner) {
			continue
		}
		// The matched word may be an option's value instead of a program. For example, in "sudo -u
		// node sh -c", node is a user name. So keep looking if the previous word is an option.
		if c.checkProgram(inner, argv[i+1:]) && !strings.HasPrefix(argv[i-1], "-") {
			return
		}
	}
}

// checkEntrypoint checks a program that is named by the --entrypoint option of a container runtime.
// More options and the image's name come before the program's arguments. The image is not known, so
// checkEntrypoint tries each word that is not an option.
func (c *injectionChecker) checkEntrypoint(name string, rest []string) {
	for i, word := range rest {
		if !strings.HasPrefix(word, "-") {
			c.checkProgram(name, rest[i+1:])
		}
	}
}

// checkExecutable checks an input file that is run as a program.
func (c *injectionChecker) checkExecutable(file string) {
	first, _, _ := strings.Cut(file, "\n")
	isShell := func(word string) bool { return slices.Contains(posixShells, programName(word)) }
	if slices.ContainsFunc(strings.Fields(first), isShell) {
		c.checkSource(file, true)
		return
	}
	c.reject(file)
}

// checkSource checks the code that an interpreter reads from stdin or from an input file.
func (c *injectionChecker) checkSource(code string, posix bool) {
	if !posix {
		c.reject(code)
		return
	}
	inner := *c
	inner.stdin, inner.stdinFile = "", "" // the script may itself have come from stdin; clear stdin so that the check does not recurse
	inner.checkScript(code)
}

// checkScriptOperand checks the script that an interpreter reads from a file or from stdin. The
// first operand is the script's path. If there are no operands, the script comes from stdin.
func (c *injectionChecker) checkScriptOperand(operands []string, posix bool) {
	if len(operands) == 0 || operands[0] == "-" || operands[0] == "/dev/stdin" {
		c.checkSource(c.stdin, posix)
		operands = []string{c.stdinFile}
	}
	if file, ok := c.files[path.Base(operands[0])]; ok {
		inner := *c
		inner.quotesRemoved = false // the calling script does not process the file's contents
		inner.checkSource(file, posix)
	}
}

// checkProgram checks the arguments of the named program. It returns true if the program is a shell
// or an interpreter. The caller then does not need to look for other programs among the arguments.
func (c *injectionChecker) checkProgram(name string, args []string) bool {
	c.spend(1 + len(args)/4)
	if spec, ok := interpreters[name]; ok {
		c.checkInterpreter(spec, args)
		return true
	}
	if slices.Contains(posixShells, name) {
		c.checkShell(args)
		return true
	}
	switch name {
	case "ssh":
		c.checkSSH(args)
	case "awk", "gawk", "mawk", "nawk":
		c.checkAwk(args)
	case "powershell", "pwsh":
		c.checkPowerShell(args)
	case "cmd":
		c.reject(args...)
		if len(args) == 0 {
			c.reject(c.stdin)
		}
	case "watch":
		c.checkScript(strings.Join(args, " "))
	case "su", "runuser", "flock", "script", "sg":
		scripts := optionValues(args, 'c', "--command", "--session-command")
		for _, script := range scripts {
			c.checkScript(script)
		}
		if name == "su" && len(scripts) == 0 {
			c.checkScriptOperand(nil, true)
		}
		return false
	case "sudo", "doas":
		if slices.Contains(args, "-s") || slices.Contains(args, "-i") { // possibly a shell that reads stdin
			c.checkScriptOperand(nil, true)
		}
		return false
	case "env":
		c.checkSplitString(args)
		return false
	case "deno":
		if len(args) > 0 && args[0] == "eval" {
			c.reject(args...)
		}
	default:
		return false
	}
	return true
}

// checkSplitString checks an "env -S STRING" command. The -S option splits STRING into words, which
// become the start of the command that env runs.
func (c *injectionChecker) checkSplitString(args []string) {
	values := optionValues(args, 'S', "--split-string")
	if len(values) == 0 || !strings.HasPrefix(args[0], "-") {
		return
	}
	c.reject(values...)
	at := slices.IndexFunc(args, func(arg string) bool { return strings.HasSuffix(arg, values[0]) })
	c.checkCommand(append(strings.Fields(values[0]), args[at+1:]...))
}

// optionValues returns the values of an option wherever it appears in args.
func optionValues(args []string, short byte, long ...string) (values []string) {
	for i, arg := range args {
		name, value, _ := strings.Cut(arg, "=")
		if !slices.Contains(long, name) {
			at := strings.IndexByte(arg, short)
			if at < 0 || arg[0] != '-' || arg[1] == '-' {
				continue
			}
			value = arg[at+1:]
		}
		if value == "" && i+1 < len(args) {
			value = args[i+1]
		}
		values = append(values, value)
	}
	return values
}

// checkShell checks the arguments of a POSIX shell. With -c, the first operand is the script.
func (c *injectionChecker) checkShell(args []string) {
	inline, fromStdin := false, false
	for len(args) > 0 {
		arg := args[0]
		if strings.HasPrefix(arg, placeholderDelimiter) && !inline && len(args) > 1 {
			inline, args = true, args[1:] // the expression could evaluate to "-c"
			continue
		}
		if !strings.HasPrefix(arg, "-") && !strings.HasPrefix(arg, "+") {
			break
		}
		c.reject(arg)
		if args = args[1:]; arg == "--" || arg == "-" {
			break
		}
		values := 0
		if arg == "--rcfile" || arg == "--init-file" {
			values = 1
		} else if !strings.HasPrefix(arg, "--") {
			inline, fromStdin = inline || strings.Contains(arg, "c"), fromStdin || strings.Contains(arg, "s")
			values = strings.Count(arg, "o") + strings.Count(arg, "O")
		}
		args = args[min(values, len(args)):]
	}
	switch {
	case inline && len(args) > 0:
		c.checkScript(args[0])
	case fromStdin:
		c.checkScriptOperand(nil, true)
	default:
		c.checkScriptOperand(args, true)
	}
}

func (c *injectionChecker) checkInterpreter(spec interpreterOptions, args []string) {
	inline, afterLongOption := false, false
	for ; len(args) > 0 && args[0] != "-"; args = args[1:] {
		arg := args[0]
		if arg == "--" {
			args = args[1:]
			break
		}
		if !strings.HasPrefix(arg, "-") {
			if afterLongOption && len(args) > 1 && strings.HasPrefix(args[1], "-") { // possibly the option's value
				c.checkScriptOperand(args, false)
				afterLongOption = false
				continue
			}
			break
		}
		isCode, takesNext := spec.classifyOption(arg)
		afterLongOption = strings.HasPrefix(arg, "--") && !takesNext && !strings.Contains(arg, "=")
		if spec.lastOption && strings.HasPrefix(arg, "-m") {
			return // the remaining arguments belong to a Python module
		}
		if takesNext && len(args) > 1 {
			args = args[1:]
		}
		if isCode {
			c.reject(arg, args[0])
			if spec.lastOption {
				return
			}
			inline = inline || !strings.HasPrefix(strings.ToLower(arg), "-m") // Perl's -M only loads a module
		}
	}
	if !inline {
		c.checkScriptOperand(args, false)
	}
}

// classifyOption reports whether an option supplies code, and whether its value is the next argument.
func (spec interpreterOptions) classifyOption(option string) (isCode, takesNext bool) {
	if strings.HasPrefix(option, "--") {
		name, _, hasValue := strings.Cut(option, "=")
		isCode = slices.Contains(spec.longCode, name)
		return isCode, isCode && !hasValue
	}
	at := strings.IndexAny(option, spec.code+spec.valued+placeholderDelimiter)
	if at < 0 {
		return false, false
	}
	isCode = !strings.Contains(spec.valued, option[at:at+1])
	return isCode, at == len(option)-1 || isCode && option == "-pe"
}

// checkSSH checks the arguments of ssh, which joins the words after the host into a script for the
// remote shell. Options may come before and after the host.
func (c *injectionChecker) checkSSH(args []string) {
	for sawHost := false; len(args) > 0; args = args[1:] {
		arg := args[0]
		if !strings.HasPrefix(arg, "-") {
			if sawHost {
				break
			}
			sawHost = true
		} else if at := strings.IndexAny(arg, "BbcDEeFIiJLlmOoPpQRSWw"); at >= 0 {
			if at == len(arg)-1 && len(args) > 1 {
				args = args[1:]
			}
			if arg[at] == 'o' && (strings.HasPrefix(args[0], placeholderDelimiter) || strings.Contains(strings.ToLower(args[0]), "command")) {
				c.reject(args[0]) // ssh executes the value of an option such as ProxyCommand as a command
			}
		}
	}
	if len(args) == 0 {
		c.checkScriptOperand(nil, true)
		return
	}
	c.checkScript(strings.Join(args, " "))
}

// checkAwk checks the arguments of an awk command. With the -f option, awk reads its program from a
// file. Otherwise, the first operand is the program.
func (c *injectionChecker) checkAwk(args []string) {
	for ; len(args) > 0; args = args[1:] {
		switch arg := args[0]; {
		case arg == "-f" && len(args) > 1:
			c.checkScriptOperand(args[1:], false)
			return
		case (arg == "-v" || arg == "-F") && len(args) > 1:
			args = args[1:]
		case !strings.HasPrefix(arg, "-"):
			c.reject(arg)
			return
		}
	}
}

// checkPowerShell checks the arguments of PowerShell. PowerShell joins its arguments into a script,
// except for those after -File.
func (c *injectionChecker) checkPowerShell(args []string) {
	for i, arg := range args {
		switch option := strings.ToLower(arg); {
		case len(option) > 1 && strings.HasPrefix("-file", option):
			c.checkScriptOperand(args[i+1:], false)
			return
		case len(option) > 1 && strings.HasPrefix("-command", option) && i+1 < len(args) && args[i+1] != "-":
			c.reject(args[i+1:]...)
			return
		}
		c.reject(arg, c.files[path.Base(arg)])
	}
	c.reject(c.stdin)
}
