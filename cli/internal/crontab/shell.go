package crontab

import (
	"path"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/orrery-io/orrery/internal/text/lazyregexp"
)

// invocation is a program that a shell command runs, without its wrappers and interpreter.
type invocation struct {
	// args starts with the program or script. Variables and substitutions are omitted.
	args []string
	// place is the container or host in which the program runs, if any.
	place string
	// piped is set for a program that reads a pipe.
	piped  bool
	output streams
}

func (in invocation) program() string { return path.Base(in.args[0]) }

// streams describes which of a program's output reaches cron.
type streams struct {
	stdout, stderr bool
	onlyOnFailure  bool
}

func (s streams) isEmpty() bool { return !s.stdout && !s.stderr }

// findInvocations returns the programs in a shell command, in order. The result is a heuristic.
func findInvocations(command string, outer invocation) []invocation {
	const maxMissingTokens = 3 // a percent sign often cuts a command short
	file, err := syntax.NewParser(syntax.RecoverErrors(maxMissingTokens)).Parse(strings.NewReader(command), "")
	if err != nil { // the command may use another shell's syntax, so treat it as one program with arguments
		outer.args = strings.Fields(command)
		return outer.unwrap()
	}
	return invocationsIn(file, outer)
}

// endsWithGuardedCommand reports whether the exit status of command can be that of a false condition, as
// in "test -d dir && program". Cron ignores that status.
func endsWithGuardedCommand(command string) bool {
	file, err := syntax.NewParser().Parse(strings.NewReader(command), "")
	if err != nil || len(file.Stmts) == 0 {
		return false
	}
	for list, _ := file.Stmts[len(file.Stmts)-1].Cmd.(*syntax.BinaryCmd); list != nil && list.Op == syntax.AndStmt; {
		guard := list.X
		list, _ = guard.Cmd.(*syntax.BinaryCmd)
		if list != nil {
			guard = list.Y
		}
		if isCondition(guard) {
			return true
		}
	}
	return false
}

func isCondition(s *syntax.Stmt) bool {
	if call, ok := s.Cmd.(*syntax.CallExpr); ok && len(call.Args) > 0 && !s.Negated {
		program := path.Base(literalText(call.Args[0].Parts))
		return slices.Contains([]string{"test", "[", "command", "which", "type", "grep", "pgrep", "mountpoint"}, program)
	}
	_, isTest := s.Cmd.(*syntax.TestClause)
	return isTest || s.Negated
}

// invocationsIn returns the programs under root. They inherit the place, input and output of outer.
//
// Statements and binary commands can change what their parts inherit, so invocationsIn recurses into them
// itself, and returns false to keep Walk from visiting those parts again.
func invocationsIn(root syntax.Node, outer invocation) (found []invocation) {
	syntax.Walk(root, func(node syntax.Node) bool {
		inner := outer
		switch node := node.(type) {
		case *syntax.Stmt:
			for _, r := range node.Redirs {
				inner.output.redirect(r)
			}
			call, isCall := node.Cmd.(*syntax.CallExpr)
			switch {
			case isCall && len(call.Args) == 1 && call.Args[0].Lit() == "exec":
				// Without a program, exec applies its redirections to all later commands.
				outer.output = inner.output
			case node.Cmd != nil:
				found = append(found, invocationsIn(node.Cmd, inner)...)
			case len(node.Redirs) > 0: // ">FILE" without a command empties the file
				inner.args = []string{"truncate", literalText(node.Redirs[0].Word.Parts)}
				found = append(found, inner)
			}

		case *syntax.BinaryCmd:
			right := outer
			if node.Op == syntax.Pipe || node.Op == syntax.PipeAll {
				// The left side's stdout goes into the pipe instead of reaching cron. With "|&", so does its stderr.
				inner.output.stdout = false
				inner.output.stderr = inner.output.stderr && node.Op == syntax.Pipe
				right.piped = true
			}
			found = slices.Concat(found, invocationsIn(node.X, inner), invocationsIn(node.Y, right))

		case *syntax.CallExpr:
			if len(node.Args) == 0 {
				// This is a plain assignment, such as OUTPUT=$(program). Walk finds the program in the
				// substitution, and the variable captures its stdout.
				outer.output.stdout = false
				return true
			}
			inner.args = nil
			for _, word := range node.Args {
				inner.args = append(inner.args, literalText(word.Parts))
			}
			found = append(found, inner.unwrap()...)

		case *syntax.Word:
			// The only call whose words Walk visits is an assignment. Substitutions in other words are ignored.
			_, inAssignment := root.(*syntax.CallExpr)
			return inAssignment

		default:
			return true
		}
		return false
	})
	return found
}

// literalText returns the text of a word without its quotes, backslashes, variables and substitutions.
func literalText(parts []syntax.WordPart) string {
	var b strings.Builder
	for _, part := range parts {
		switch part := part.(type) {
		case *syntax.Lit:
			b.WriteString(strings.ReplaceAll(part.Value, `\`, ""))
		case *syntax.SglQuoted:
			b.WriteString(part.Value)
		case *syntax.DblQuoted:
			b.WriteString(literalText(part.Parts))
		}
	}
	return b.String()
}

// redirect updates s for one redirection. A redirected stream still reaches cron only if its target is
// a standard stream that does.
func (s *streams) redirect(r *syntax.Redirect) {
	operator, target := r.Op.String(), literalText(r.Word.Parts)
	if operator == ">&" {
		target = "&" + target
	}

	toStdout := target == "&1" || target == "/dev/stdout"
	toStderr := target == "&2" || target == "/dev/stderr"
	reachesCron := (toStdout && s.stdout) || (toStderr && s.stderr)
	switch {
	case operator[0] == '<': // affects only the input
	case operator[0] == '&', operator == ">&" && strings.Trim(target, "&-0123456789") != "": // &>FILE or >&FILE
		s.stdout, s.stderr = reachesCron, reachesCron
	case r.N == nil || r.N.Value == "1":
		s.stdout = reachesCron
	case r.N.Value == "2":
		s.stderr = reachesCron
	}
}

// wrapper describes a program whose arguments name the program that does the work.
type wrapper struct {
	// names is a comma-separated list. A name may include a subcommand.
	names string
	// valueOptions lists the options that consume the next argument.
	valueOptions string
	// operands is the number of other arguments before the command.
	operands int
	// takesScript is set if -c introduces a shell command.
	takesScript bool
}

var wrappers = []wrapper{
	{names: "sh,bash,dash,ash,ksh,zsh", valueOptions: "-o", takesScript: true},
	{names: "flock", valueOptions: "-w -E --wait --timeout --conflict-exit-code", operands: 1, takesScript: true},
	{names: "su,runuser", valueOptions: "-s -g -u --shell", operands: 1, takesScript: true},
	{names: "sudo,doas,chpst", valueOptions: "-u -g -iu -Hu --user --group"},
	{names: "sshpass,screen", valueOptions: "-p -f -S -dmS"},
	{names: "env", valueOptions: "-u -C"},
	{names: "nice,ionice", valueOptions: "-n -c --adjustment --class --classdata"},
	{names: "timeout", valueOptions: "-s -k --signal --kill-after", operands: 1},
	{names: "time,stdbuf,systemd-cat,runitor", valueOptions: "-f -o -p -t -uuid -slug -ping-key"},
	{names: "exec,nohup,setsid,chronic,cronic,run-one,nocache,xvfb-run,busybox,lockrun,npx"},
	{names: "chroot,chrt,taskset,setlock,lockf,lckdo,envdir,gosu,su-exec,setuidgid,s6-setuidgid,cronitor exec", valueOptions: "-t", operands: 1},
	{names: "ssh", valueOptions: "-i -p -o -l -F -J", operands: 1},
	{
		names:        "bundle exec,rbenv exec,pyenv exec,poetry run,pipenv run,uv run,conda run,deno run,go run",
		valueOptions: "-n -p --name --project --directory --with",
	},
	{
		names:        "docker exec,docker run,podman exec,podman run,docker compose exec,docker compose run,docker-compose exec,docker-compose run,kubectl exec",
		valueOptions: "-u -e -w -v -f -p -n -c --user --env --env-file --workdir --volume --volumes-from --mount --name --net --network --file --namespace --project-directory",
		operands:     1,
	},
	{names: "python,pypy,perl,ruby,node,nodejs,Rscript,lua,dotnet,mono,pwsh", valueOptions: "-W -X -I"},
	{names: "php,php-cli,php-cgi", valueOptions: "-c -d --define"},
	{names: "java", valueOptions: "-cp -classpath"},
}

var (
	scriptOptionPattern = lazyregexp.New(`^(-[a-z]*c|--command)$`)
	variablePattern     = lazyregexp.New(`^\w+=`)
)

// unwrap replaces a wrapper by the programs that it runs.
func (in invocation) unwrap() []invocation {
	// An empty program is an unknown variable, such as $PYTHON.
	for len(in.args) > 0 && (in.args[0] == "" || in.args[0][0] == '-') {
		in.args = in.args[1:]
	}
	if len(in.args) == 0 {
		return nil
	}

	program := strings.TrimRight(in.program(), "0123456789.") // drop a version, as in python3.12
	if program == "chronic" || program == "cronic" {          // these print the output only if the command fails
		in.output.onlyOnFailure = true
	}

	for _, w := range wrappers {
		for name := range strings.SplitSeq(w.names, ",") {
			words := strings.Fields(name)
			if words[0] != program {
				continue
			}
			if inner := w.unwrap(in, words[1:]); len(inner) > 0 {
				return inner
			}
		}
	}
	return []invocation{in}
}

// unwrap returns the programs that the wrapper runs. It skips the wrapper's own options, subcommands and
// operands, and treats the remaining arguments as the command. It returns nothing if the invocation lacks
// the subcommands or does not name a program.
func (w wrapper) unwrap(in invocation, subcommands []string) []invocation {
	isContainer := len(subcommands) > 0 && w.operands > 0
	for i := 1; i < len(in.args); i++ {
		arg, hasNext := in.args[i], i+1 < len(in.args)
		switch {
		case w.takesScript && scriptOptionPattern().MatchString(arg) && hasNext:
			return findInvocations(in.args[i+1], in)
		case slices.Contains(strings.Fields(w.valueOptions), arg):
			i++ // skip the option's value too
		case arg == "--": // the command follows
			w.operands = 0
		case strings.HasPrefix(arg, "-"), variablePattern().MatchString(arg): // skip other options and NAME=VALUE
		case len(subcommands) > 0:
			if arg != subcommands[0] {
				return nil
			}
			subcommands = subcommands[1:]
		case w.operands > 0 && (!isContainer || hasNext):
			// This is an operand, such as a lock file, host or image. An image that no command follows is
			// left to the default case, which treats it as the program.
			w.operands--
			if isContainer || in.program() == "ssh" {
				in.place = arg
			}
		case in.program() == "ssh": // ssh joins its arguments into one command for the remote shell
			return findInvocations(strings.Join(in.args[i:], " "), in)
		case strings.ContainsAny(arg, "(;"): // an interpreter's inline code
			return nil
		default:
			in.args = in.args[i:]
			return in.unwrap()
		}
	}
	return nil
}

// trailingComment returns the text after a command's unquoted "#".
func trailingComment(command string) (comment string) {
	file, err := syntax.NewParser(syntax.KeepComments(true)).Parse(strings.NewReader(command), "")
	if err != nil {
		return ""
	}

	syntax.Walk(file, func(node syntax.Node) bool {
		if c, ok := node.(*syntax.Comment); ok {
			comment = strings.Trim(c.Text, "#")
		}
		return true
	})
	return comment
}
