package workflow

import (
	"cmp"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// placeholderDelimiter delimits the placeholder of an expression in the text that injectionChecker analyzes. A
// placeholder is placeholderDelimiter, the decimal index of the expression, and placeholderDelimiter again.
const placeholderDelimiter = "\x00"

// expansionMarker stands for the result of a shell expansion, such as $NAME, in a command's words.
const expansionMarker = "\x01"

// withoutExpansions returns a word as if its expansions were empty or had their default values.
func withoutExpansions(word string) string { return strings.ReplaceAll(word, expansionMarker, "") }

// maxCommandDepth limits how deeply injectionChecker follows scripts inside scripts.
const maxCommandDepth = 16

// injectionChecker finds the expressions whose values a command would execute as code. In the strings
// that it analyzes, each expression has been replaced by a placeholder; see placeholderDelimiter.
type injectionChecker struct {
	stdin string
	// stdinFile holds the contents of the input file that a script has redirected stdin to, if any.
	stdinFile string
	// stdinScript holds the scripts that enclosing shells read from stdin. A command in such a script
	// can read the rest of the script as its own input.
	stdinScript string
	// files holds the contents of the input files by base name, because the command may run in any
	// directory. Files that share a base name are joined.
	files map[string]string
	// inputHasExpressions is set if stdin or a file contains a placeholder.
	inputHasExpressions bool
	// These callbacks identify an expression by its index:
	//   - quoted reports whether the expression is a call to quote().
	//   - report records that the expression is unsafe. The cause may be empty.
	//   - requireOneWord records that the expression must not quote an empty or a longer list.
	//
	// The spend callback subtracts a cost from the parser's budget.
	quoted         func(index int) bool
	report         func(index int, cause string)
	requireOneWord func(index int)
	spend          func(cost int)
	// cause explains a rejection to the user. It is empty if the expression is simply part of a script.
	cause string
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
			c.report(index, c.cause)
		}
	}
}

// withCause returns a checker that reports its rejections with the given cause.
func (c *injectionChecker) withCause(cause string) *injectionChecker {
	inner := *c
	inner.cause = cause
	return &inner
}

// file returns the contents of the input file that a word may name.
func (c *injectionChecker) file(word string) (content string, ok bool) {
	content, ok = c.files[path.Base(withoutExpansions(word))]
	return content, ok
}

// unknownOptionPattern matches a word that starts like an option or with an unknown value. A word
// such as $DIR/run or $NAME.sh does not match, because it is a path.
var unknownOptionPattern = regexp.MustCompile(`^(?:[-+][-\w]*)?[\x00\x01][-\w\x00\x01]*$`)

// checkAfterUnknownOption assumes the worst about a word among an interpreter's options whose value
// is unknown. Any later argument, a file that it names, or stdin could then be code.
func (c *injectionChecker) checkAfterUnknownOption(rest []string, posix bool) {
	c = c.withCause("it follows a variable, an expression or an unrecognized option, which could make the program run it as code; " +
		"write out the program's options and end them with --")
	c.reject(rest...)
	c.checkStdin(false)
	for i, word := range rest {
		// Other extensions belong to data files, or to code files that checkFile covers.
		if extension := path.Ext(word); extension == "" || slices.Contains(shellExtensions, extension) {
			c.checkScriptOperand(rest[i:], posix)
		}
	}
}

func (c *injectionChecker) rejectUnlessQuoted(text string) {
	for _, index := range placeholderIndexes(text) {
		if c.quotesRemoved || !c.quoted(index) {
			c.report(index, c.cause)
		}
	}
}

// rejectCodeAssignments looks for words of the form NAME=VALUE, where NAME satisfies isEvaluatedEnvVar.
// It rejects any expression in the VALUE part, and checks the script that BASH_ENV names.
func (c *injectionChecker) rejectCodeAssignments(words []string) {
	for _, word := range words {
		if name, value, _ := strings.Cut(word, "="); isEvaluatedEnvVar(name) {
			c.reject(value)
			if name == "BASH_ENV" {
				c.checkScriptOperand([]string{value}, true)
			}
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
	// integerVariables are Bash's predefined variables that evaluate an assigned value as arithmetic.
	// Bash does not evaluate a value that it inherits from the environment.
	integerVariables = strings.Fields("BASHPID HISTCMD MAILCHECK OPTIND RANDOM SECONDS SRANDOM")
	// commandPrefixes are words that can precede the name of a command. An empty word stands for
	// an expansion, such as $SUDO, which may produce no word.
	commandPrefixes = []string{"builtin", "command", "noglob", "-p", "--", ""}
	// descriptorPattern matches an array element that names a file descriptor, as in {a[i]}>file.
	descriptorPattern = regexp.MustCompile(`^\{\w+\[`)
)

// checkScriptCommand checks one command of a script. Some commands, such as eval, run their
// arguments as code. Using quote() does not make such an argument safe, because the shell removes
// the quotes before the command sees it.
func (c *injectionChecker) checkScriptCommand(marked []string) {
	c.spend(4 * len(marked))
	words := allWithoutExpansions(marked)
	start := slices.IndexFunc(words, func(word string) bool { return !slices.Contains(commandPrefixes, word) })
	if start < 0 {
		return
	}
	name, args := words[start], words[start+1:]
	afterExpansion := slices.Contains(words[:start], "")
	if !afterExpansion {
		c.reject(name)
	}
	inner := *c
	inner.quotesRemoved = true
	switch {
	case slices.Contains(evaluatingBuiltins, name), strings.Contains(name, "{"): // braces can expand to any name
		c.reject(args...)
	case (name == "." || name == "source") && len(args) > 0:
		inner.checkScriptOperand(args, true)
	default:
		c.rejectVariableNames(name, args)
		inner.checkCommand(marked[start:])
		// An expansion may name a wrapper. An option belongs to time, which the parser reads as a keyword.
		if afterExpansion || strings.HasPrefix(name, "-") {
			inner.checkCommand(append([]string{"time"}, marked[start:]...))
		}
	}
}

func allWithoutExpansions(words []string) []string {
	words = slices.Clone(words)
	for i, word := range words {
		words[i] = withoutExpansions(word)
	}
	return words
}

// rejectVariableNames rejects expressions in the arguments that a shell may read as variable names.
// It also rejects the values that a builtin assigns to integerVariables.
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
				variable, value, _ := strings.Cut(arg, "=")
				c.rejectIntegerAssignment(variable, value)
				arg = variable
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
			if variable, attached := strings.CutPrefix(arg, "-v"); i == 0 && attached || i == 1 && previous == "-v" {
				c.rejectIntegerAssignment(variable, args[i+1:]...)
			}
		}
		previous = arg
	}
}

// rejectIntegerAssignment rejects the expressions in values if variable is one of integerVariables.
// The variable may be followed by a subscript or by the + of +=.
func (c *injectionChecker) rejectIntegerAssignment(variable string, values ...string) {
	if name, _, _ := strings.Cut(strings.TrimSuffix(variable, "+"), "["); slices.Contains(integerVariables, name) {
		c.withCause("Bash evaluates a value that is assigned to " + name + " as arithmetic").reject(values...)
	}
}

// argumentCountMatters reports whether one of the next few arguments of a script's command could
// be code or an option that introduces code. If so, a quoted list at this position could put its
// own elements there. An empty list could move a later argument there.
func (c *injectionChecker) argumentCountMatters(words []string) (matters bool) {
	const value = placeholderDelimiter + "-1" + placeholderDelimiter
	probe := injectionChecker{
		report: func(index int, _ string) { matters = matters || index < 0 }, requireOneWord: func(int) {}, spend: c.spend, quotesRemoved: true,
	}
	probe.checkScriptCommand(slices.Concat(words, []string{"-" + value, "-" + value, value, value}))
	return matters
}

// programPattern extracts a program's name from a name such as python3.12 or cmd.exe.
var programPattern = regexp.MustCompile(`^(.*?)[-\d.]*(?:\.exe)?$`)

func programName(word string) string {
	word = strings.ToLower(withoutExpansions(word[strings.LastIndexAny(word, `/\`)+1:]))
	if m := programPattern.FindStringSubmatch(word); m != nil {
		return m[1]
	}
	return word
}

var (
	posixShells = strings.Fields("sh bash rbash dash ash hush ksh mksh pdksh oksh zsh yash posh")
	// wrappers are programs that run another command given in their arguments. The last
	// four are Python modules.
	wrappers = strings.Fields(`env sudo doas pkexec nohup timeout busybox toybox nice ionice chrt taskset setsid stdbuf
		time exec chroot nsenter unshare setpriv gosu su-exec runuser flock xargs find strace tini dumb-init systemd-run
		sshpass docker podman nerdctl kubectl oc lxc uv poetry pipenv conda bundle npx wsl cprofile profile runpy trace`)
	// packageManagers take the names of packages, such as python3, after one of the packageCommands.
	packageManagers = strings.Fields("apt apt-get aptitude dnf microdnf yum zypper apk brew snap pkg pip conda")
	packageCommands = strings.Fields("install reinstall add upgrade remove purge del")
	// shellExtensions and codeExtensions identify input files that contain code.
	shellExtensions = strings.Fields(".sh .bash .dash .ksh .zsh .bats .bashrc .bash_profile .profile .zshrc .zshenv")
	codeExtensions  = strings.Fields(`.py .pyw .pth .js .mjs .cjs .jsx .ts .mts .cts .tsx .rb .rake .pl .pm .php .lua .awk .sed .ps1 .psm1
		.r .jl .tcl .exp .fish .csh .tcsh .bat .cmd .vbs .applescript .groovy .gradle .kts .exs .mk .go .rs .java .c .cc .cpp .cs .swift`)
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
	"python":    {code: "cm", valued: "WX", lastOption: true},
	"py":        {code: "cm", valued: "WX", lastOption: true},
	"pypy":      {code: "cm", valued: "WX", lastOption: true},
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
	if len(argv) == 0 {
		return
	}
	program := withoutExpansions(argv[0])
	if strings.HasPrefix(program, placeholderDelimiter) && !strings.Contains(program, "/") {
		return // an expression deliberately chooses the program
	}
	if file, ok := c.file(program); ok {
		c.checkExecutable(file)
		if strings.Contains(program, "/") && !path.IsAbs(program) {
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
	// ordinary arguments. A match does not end the search, because it may be the name of a user,
	// a container or an image, as in "docker exec php sh -c".
	isWrapper, lastOperand, inPackageList := slices.Contains(wrappers, name), name, false
	for i := 1; i < len(argv); i++ {
		c.spend(2 + len(argv[i])/4)
		inner := programName(argv[i])
		inPackageList = inPackageList && argv[i] != "-exec" ||
			slices.Contains(packageManagers, lastOperand) && slices.Contains(packageCommands, argv[i])
		if !strings.HasPrefix(argv[i], "-") {
			lastOperand = inner
		}
		// In sh -c 'echo "$1"' sh, the last word is the value of $0.
		isScriptName := i > 2 && strings.HasPrefix(argv[i-2], "-") && strings.HasSuffix(argv[i-2], "c") && strings.Contains(argv[i-1], "$")
		if inPackageList || isScriptName {
			continue
		}
		if program, ok := strings.CutPrefix(argv[i], "--entrypoint="); ok || argv[i-1] == "--entrypoint" {
			c.checkEntrypoint(programName(program), argv[i+1:])
		}
		if file, _ := c.file(argv[i]); isWrapper && strings.HasPrefix(file, "#!") {
			c.checkExecutable(file)
		}
		if isWrapper || slices.Contains(posixShells, inner) {
			c.checkProgram(inner, argv[i+1:])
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

// checkFile checks an input file whose name or first line shows that it contains code. It does not
// matter how the command uses the file, because a program can load it without naming it.
func (c *injectionChecker) checkFile(name, content string) {
	if !strings.Contains(content, placeholderDelimiter) {
		return
	}
	if strings.HasPrefix(content, "#!") {
		c.checkExecutable(content)
	}
	if extension := strings.ToLower(path.Ext(name)); slices.Contains(codeExtensions, extension) {
		c.withCause(codeFileCause).reject(content)
	} else if slices.Contains(shellExtensions, extension) {
		c.checkScript(content)
	}
}

const codeFileCause = "the file contains code that is not a POSIX shell script; put the value in a JSON file that the code reads"

// checkExecutable checks an input file that is run as a program.
func (c *injectionChecker) checkExecutable(file string) {
	first, _, _ := strings.Cut(file, "\n")
	isShell := func(word string) bool { return slices.Contains(posixShells, programName(word)) }
	if slices.ContainsFunc(strings.Fields(first), isShell) {
		c.checkScript(file)
		return
	}
	c.withCause(codeFileCause).reject(file)
	if !strings.HasPrefix(file, "#!") { // a shell runs such a file as a script
		c.checkScript(file)
	}
}

// checkStdin checks the code that a POSIX shell or another interpreter reads from stdin.
func (c *injectionChecker) checkStdin(posix bool) {
	if !posix {
		c.reject(c.stdin, c.stdinFile, c.stdinScript)
		return
	}
	// Move the script out of stdin, so that a shell inside the script does not check it again.
	inner := *c
	inner.stdin, inner.stdinFile, inner.stdinScript = "", "", c.stdinScript+c.stdin+c.stdinFile
	c.spend(len(inner.stdinScript) / 16)
	inner.checkScript(c.stdin)
	inner.checkFileAsCode(c.stdinFile, true)
}

// checkFileAsCode checks the contents of an input file that a POSIX shell or another interpreter runs.
func (c *injectionChecker) checkFileAsCode(content string, posix bool) {
	if !posix {
		c.reject(content)
	} else if content != "" {
		inner := *c
		inner.quotesRemoved = false // the calling script does not process the file's contents
		inner.checkScript(content)
	}
}

// stdinPaths are the operands that make a program read stdin.
var stdinPaths = []string{"-", "/dev/stdin", "/dev/fd/0", "/proc/self/fd/0"}

// checkScriptOperand checks the script that an interpreter reads from a file or from stdin. The
// first operand is the script's path. If there are no operands, the script comes from stdin.
func (c *injectionChecker) checkScriptOperand(operands []string, posix bool) {
	if len(operands) == 0 || slices.Contains(stdinPaths, withoutExpansions(operands[0])) {
		c.checkStdin(posix)
	} else if file, ok := c.file(operands[0]); ok {
		c.checkFileAsCode(file, posix)
	}
}

// rejectPossibleOption rejects an operand that starts with an expression. Call it where an
// interpreter still reads options, because a value such as -eCODE would run.
func (c *injectionChecker) rejectPossibleOption(operand string) {
	if strings.HasPrefix(withoutExpansions(operand), placeholderDelimiter) {
		c.withCause("the program would read a value that starts with - as an option; put -- before it").reject(operand)
	}
}

// checkProgram checks the arguments of the named program. It returns true if the program is a shell
// or an interpreter. The caller then does not need to look for other programs among the arguments.
func (c *injectionChecker) checkProgram(name string, args []string) bool {
	size := 0 // behind a wrapper, each word may name a program that scans all later words
	for _, arg := range args {
		size += 4 + len(arg)
	}
	c.spend(1 + size/16)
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
	case "timeit", "pdb", "ipython": // Python modules that run their arguments
		c.reject(args...)
		c.checkStdin(false)
	case "powershell", "pwsh":
		c.checkPowerShell(allWithoutExpansions(args))
	case "cmd":
		c.reject(args...)
		if len(args) == 0 {
			c.checkStdin(false)
		}
	case "watch":
		c.checkScript(strings.Join(args, " "))
	case "su", "runuser", "flock", "script", "sg":
		scripts := optionValues(allWithoutExpansions(args), 'c', "--command", "--session-command")
		for _, script := range scripts {
			c.checkScript(script)
		}
		if name == "su" && len(scripts) == 0 {
			c.checkStdin(true)
		}
		return false
	case "sudo", "doas":
		if slices.Contains(args, "-s") || slices.Contains(args, "-i") { // possibly a shell that reads stdin
			c.checkStdin(true)
		}
		return false
	case "env":
		c.checkSplitString(args)
		return false
	case "deno":
		if slices.Contains(args, "eval") {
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
	if len(values) == 0 || !strings.HasPrefix(args[0], "-") && !unknownOptionPattern.MatchString(args[0]) {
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
		if c.isUnknownOption(arg) {
			c.checkAfterUnknownOption(args[1:], true)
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
			c.checkScriptOperand(args, true)
		} else if !strings.HasPrefix(arg, "--") {
			inline, fromStdin = inline || strings.Contains(arg, "c"), fromStdin || strings.Contains(arg, "s")
			values = strings.Count(arg, "o") + strings.Count(arg, "O")
		}
		if values = min(values, len(args)); slices.ContainsFunc(args[:values], c.isUnknownOption) {
			c.checkAfterUnknownOption(args[values:], true) // the value can split into further options
		}
		args = args[values:]
	}
	switch {
	case inline && len(args) > 0:
		if c.checkScript(args[0]); fromStdin { // dash then reads more commands from stdin
			c.checkStdin(true)
		}
	case fromStdin:
		c.checkStdin(true)
	default:
		c.checkScriptOperand(args, true)
	}
}

// isUnknownOption reports whether a word matches unknownOptionPattern, and charges for the match.
func (c *injectionChecker) isUnknownOption(word string) bool {
	c.spend(len(word))
	return unknownOptionPattern.MatchString(word)
}

// checkInterpreter checks the arguments of a program in interpreters.
func (c *injectionChecker) checkInterpreter(spec interpreterOptions, args []string) {
	// While expectsCode is set, every word up to and including the next operand may be code, as in
	// "node -p -e CODE". The previous option is remembered if it might take a value.
	inline, expectsCode, previous := false, false, ""
	for ; len(args) > 0; args = args[1:] {
		arg := args[0]
		isOption := strings.HasPrefix(arg, "-") && arg != "-"
		option, takesNext := spec.classifyOption(arg)
		if flags, _, _ := strings.Cut(arg, cmp.Or(option, "=")); arg == "--interactive" || isOption && arg[1] != '-' && strings.Contains(flags, "i") {
			c.checkStdin(false) // an interactive interpreter reads more code from stdin
		}
		if expectsCode {
			c.reject(arg)
			if spec.lastOption {
				return
			}
		}
		if c.isUnknownOption(arg) && option == "" {
			c.checkAfterUnknownOption(args[1:], false)
		}
		switch {
		case expectsCode && !isOption:
			expectsCode = false
		case arg == "--" && !expectsCode:
			if !inline {
				c.checkScriptOperand(args[1:], false)
			}
			return
		case !isOption:
			c.rejectPossibleOption(arg)
			if !inline {
				c.checkScriptOperand(args, false)
			}
			// The word is the script's path, unless it is the value of the previous option.
			mayBeValue := strings.HasPrefix(previous, "--") || previous != "" && !strings.ContainsAny(arg, "./")
			if mayBeValue && !inline {
				c.withCause("the word after an option could be its value, so the program might read its script from stdin; put -- before the script's path").checkStdin(false)
			}
			if !mayBeValue || len(args) == 1 || strings.IndexAny(args[1], "-"+expansionMarker) != 0 {
				return
			}
		case option == "m" && spec.lastOption: // a Python module is a program with its own arguments
			if _, module, _ := strings.Cut(arg, "m"); module != "" {
				args = append([]string{arg, module}, args[1:]...)
			}
			if len(args) > 1 && c.isUnknownOption(args[1]) {
				c.checkAfterUnknownOption(args[2:], false)
			}
			c.checkCommand(args[1:])
			return
		case option == "":
			if name, _, _ := strings.Cut(arg, "="); strings.ContainsAny(name, placeholderDelimiter+expansionMarker) {
				c.reject(arg) // the option could be one that takes code
			}
		case strings.Contains(spec.valued, option):
			if takesNext && len(args) > 1 {
				args = args[1:]
			}
		default:
			c.reject(arg)
			if spec.lastOption && !takesNext {
				return
			}
			expectsCode = expectsCode || takesNext
			inline = inline || !strings.EqualFold(option, "m") && option != "--import" // these only load a module
		}
		if previous = ""; isOption && option == "" && !strings.Contains(arg, "=") {
			previous = arg
		}
	}
	if !inline {
		c.checkStdin(false)
	}
}

// classifyOption returns the option in a word that takes code or another value, or "" if there is
// none. The option is a letter or a long name. The second result is true if the value is the next
// argument.
func (spec interpreterOptions) classifyOption(word string) (option string, takesNext bool) {
	if name, _, hasValue := strings.Cut(word, "="); slices.Contains(spec.longCode, name) {
		return name, !hasValue
	}
	at := strings.IndexAny(word, spec.code+spec.valued+placeholderDelimiter+expansionMarker)
	if at < 0 || word[0] != '-' || word[1] == '-' || unknownOptionPattern.MatchString(word[at:at+1]) {
		return "", false
	}
	return word[at : at+1], at == len(word)-1 || word == "-pe" && strings.Contains(spec.code, "p")
}

// checkSSH checks the arguments of ssh, which joins the words after the host into a script for the
// remote shell. Options may come before and after the host.
func (c *injectionChecker) checkSSH(args []string) {
	host := ""
	for sawHost := false; len(args) > 0; args = args[1:] {
		arg := withoutExpansions(args[0])
		if !strings.HasPrefix(arg, "-") {
			if sawHost {
				break
			}
			sawHost, host = true, args[0]
		} else if at := strings.IndexAny(arg, "BbcDEeFIiJLlmOoPpQRSWw"); at >= 0 {
			if at == len(arg)-1 && len(args) > 1 {
				args = args[1:]
			}
			if arg[at] == 'o' && (strings.HasPrefix(withoutExpansions(args[0]), placeholderDelimiter) || strings.Contains(strings.ToLower(args[0]), "command")) {
				c.reject(args[0]) // ssh executes the value of an option such as ProxyCommand as a command
			}
		}
	}
	// In "ssh $OPTIONS host", the only word of the supposed script is the host.
	if len(args) == 0 || host == expansionMarker && len(args) == 1 && !strings.Contains(args[0], " ") {
		c.checkStdin(true)
	}
	c.checkScript(strings.Join(args, " "))
}

// checkAwk checks the arguments of an awk command. With the -f option, awk reads its program from a
// file. Otherwise, the first operand is the program.
func (c *injectionChecker) checkAwk(args []string) {
	inner := *c
	inner.stdin, inner.stdinFile, inner.stdinScript = "", "", "" // awk reads its data from stdin
	for fromFile := false; len(args) > 0; args = args[1:] {
		switch arg := args[0]; {
		case arg == "-f" && len(args) > 1:
			fromFile, args = true, args[1:]
			c.checkScriptOperand(args, false)
		case (arg == "-v" || arg == "-F" || arg == "-i") && len(args) > 1:
			args = args[1:]
		case strings.HasPrefix(arg, "-v"), strings.HasPrefix(arg, "-F"):
		case arg == "--" && len(args) > 1:
			if !fromFile {
				c.reject(args[1])
			}
			return
		case fromFile && !strings.HasPrefix(arg, "-"):
			c.rejectPossibleOption(arg)
			return
		default:
			c.reject(arg)
			if strings.HasPrefix(arg, "-") || c.isUnknownOption(arg) {
				inner.checkAfterUnknownOption(args[1:], false)
				for _, file := range optionValues(args, 'f', "--file") {
					c.checkScriptOperand([]string{file}, false)
				}
			}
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
	c.checkStdin(false)
}
