package crontab

import (
	"cmp"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/internal/text/lazyregexp"
)

// role ranks programs by how likely they are to be the purpose of an entry.
type role int

const (
	roleGuard   role = iota // prepares or tests something, and normally prints nothing
	roleHelper              // formats or reports
	roleUtility             // a general tool, whose operand says more than its name
	roleTask
)

var (
	guardPattern = lazyregexp.New(`^(\[|:|test|cd|pushd|popd|sleep|true|false|exit|set|umask|ulimit|wait|trap|command|which|type|hash|` +
		`pgrep|pidof|mountpoint|on_ac_power|mkdir|logger|mailx?|sendmail|\.|source|workon|deactivate)$`)
	helperPattern  = lazyregexp.New(`^(echo|printf|date|cat|ps|e?grep|awk|sed|tee|ts|ping|perl|python[\d.]*|conda|nvm|shuf|expr|head|tail|cut|sort|tr|wc)$`)
	utilityPattern = lazyregexp.New(`^(curl|wget|lynx|find|rm|cp|mv|touch|chmod|chown|tar|zip|gzip|rsync|scp|truncate|git|run-parts)$`)
	// launcherPattern matches programs whose subcommand is a sufficient name.
	launcherPattern = lazyregexp.New(`^(manage\.py|django-admin(\.py)?|artisan|rake|rails|runner|console|yii|flask|npm|yarn|pnpm|systemctl)$`)
	// genericPattern matches names that mean little without their directory.
	genericPattern    = lazyregexp.New(`^(main|index|run|runner|start|app|cli|cron|cronjob|job|script|update|hourly|daily|weekly|monthly)$`)
	genericDirPattern = lazyregexp.New(`^([.~]*|s?bin|usr|local|etc|opt|srv|var|lib|home|root|src|dist|deploy|service|scripts?|cli|admin|www|html|htdocs|public(_html)?|current|cron|api|v\d)$`)
	extensionPattern  = lazyregexp.New(`(?i)(\.(sh|bash|py|php|phar|pl|rb|[cm]?js|ts|jar|r|lua|dll|exe|cgi|aspx?|html?)|:latest)$`)
	subcommandPattern = lazyregexp.New(`^[A-Za-z][\w:.-]*(\[.*])?$`)
	wordPattern       = lazyregexp.New(`^([a-z]{1,24}\d{0,3}[a-z]*|\d{1,4})$`)
	camelCasePattern  = lazyregexp.New(`([a-z]{2})([A-Z][a-z])`)
	credentialPattern = lazyregexp.New(`(?i)pass|pwd|secret|token|key|auth|^-[pa]|^(-u|--user)$`)
	urlPattern        = lazyregexp.New(`^(\w+://|(localhost|\w[\w-]*\.[\w.-]+)(:\d+)?/)`)
	// inlineCodePattern matches programs whose option -c, -e or -r takes code.
	inlineCodePattern = lazyregexp.New(`^(psql|mysql|mariadb|python|php|ruby|perl|node)[\d.]*$`)
	monitorPattern    = lazyregexp.New(`hc-ping\.com|hchk\.io|cronitor\.link|nosnch\.in|/ping/|/api/push/`)
)

// role classifies the invocation. An unknown program is a task, unless it reads a pipe. A utility that
// contacts a monitoring service only reports on the task, so it is a helper.
func (in invocation) role() role {
	program := in.program()
	switch {
	case guardPattern().MatchString(program), slices.Contains(in.args, "is-active"):
		return roleGuard
	case helperPattern().MatchString(program):
		return roleHelper
	case !utilityPattern().MatchString(program) && !in.piped:
		return roleTask
	case slices.ContainsFunc(in.args, monitorPattern().MatchString):
		return roleHelper
	}
	return roleUtility
}

// purposeWords returns a few words for what a command does. They describe the first program with the
// highest role, or the last program if all are guards.
func purposeWords(invocations []invocation) []string {
	if len(invocations) == 0 {
		return nil
	}

	main := slices.MaxFunc(invocations, func(a, b invocation) int { return cmp.Compare(a.role(), b.role()) })
	if main.role() == roleGuard {
		main = invocations[len(invocations)-1]
	}

	dir := ""
	if i := slices.IndexFunc(invocations, func(in invocation) bool { return in.program() == "cd" }); i >= 0 {
		dir = path.Join(invocations[i].args[1:]...)
	}
	return main.words(main.place + "/" + dir)
}

// words returns a few words for what the program does when it runs in dir. Well-known programs are named
// after their most informative operand. Any other is named after its path and subcommand, as is a
// well-known program that lacks such an operand.
func (in invocation) words(dir string) []string {
	program, args := in.program(), in.args[1:]
	operands := sliceutil.Filter(args, func(arg string) bool { return arg != "" && arg[0] != '-' })
	codeOption := slices.IndexFunc(args, func(arg string) bool { return arg == "-c" || arg == "-e" || arg == "-r" })

	switch {
	case len(operands) == 0: // use the path
	case inlineCodePattern().MatchString(program) && codeOption >= 0 && codeOption+1 < len(args):
		code := args[codeOption+1]
		if quote := strings.IndexAny(code, `'"`); quote >= 0 {
			code = code[:quote] // strings may be secret
		}
		return splitWords(program + " " + code)
	case program == "mysqldump" && !strings.HasPrefix(args[len(args)-1], "-"): // the last argument names what is dumped
		return append([]string{program}, readableWords(args[len(args)-1])...)
	case operands[0] == "schedule:run": // every Laravel application has this entry, so add the application's directory
		appDir := strings.TrimSuffix(path.Dir(dir+"/"+in.args[0]), "/current")
		return append(pathWords(appDir), "schedule", "run")
	case program == "run-parts", program == ".", program == "source":
		return pathWords(operands[len(operands)-1])
	case program == "curl", program == "wget", program == "lynx":
		if i := slices.IndexFunc(operands, urlPattern().MatchString); i >= 0 {
			return urlWords(operands[i])
		}
	case program == "find" && (slices.Contains(args, "-delete") || slices.Contains(args, "rm")):
		return append([]string{"clean"}, pathWords(operands[0])...)
	case utilityPattern().MatchString(program) && program != "git":
		isPath := func(arg string) bool { return strings.ContainsAny(arg, "/.") && !strings.Contains(arg, " ") }
		i := slices.IndexFunc(operands, isPath) // without a path, use the first operand
		return append([]string{program}, pathWords(operands[max(i, 0)])...)
	case launcherPattern().MatchString(program):
		if operands[0] == "run" || operands[0] == "runner" {
			args = args[slices.Index(args, operands[0])+1:]
		}
		if words := subcommandWords(args); len(words) > 0 {
			return words
		}
	}

	return append(pathWords(dir+"/"+in.args[0]), subcommandWords(args)...)
}

// subcommandWords returns the words of the first one or two adjacent arguments that look like names and
// cannot be an option's value.
func subcommandWords(args []string) []string {
	var found []string
	isValue := false
	for _, arg := range args {
		if !isValue && subcommandPattern().MatchString(arg) {
			found = append(found, extensionPattern().ReplaceAllString(arg, ""))
		} else if len(found) > 0 {
			break
		}
		isValue = mayTakeValue(arg) && !slices.Contains([]string{"-q", "--quiet", "--silent", "-v", "-y"}, arg)
	}
	return readableWords(strings.Join(found[:min(len(found), 2)], " "))
}

// mayTakeValue reports whether arg is an option whose value could be the next argument.
func mayTakeValue(arg string) bool {
	return strings.HasPrefix(arg, "-") && !strings.Contains(arg, "=")
}

// pathWords returns the words of a file's name. It puts the directory before a name such as main.py.
func pathWords(file string) (words []string) {
	for _, element := range slices.Backward(strings.Split(file, "/")) {
		isGenericDir := len(words) > 0 && genericDirPattern().MatchString(element)
		if isGenericDir || strings.HasPrefix(element, "*") {
			continue
		}

		words = append(splitWords(extensionPattern().ReplaceAllString(element, "")), words...)
		isSpecific := len(words) > 1 || (len(words) == 1 && !genericPattern().MatchString(words[0]))
		if isSpecific {
			break
		}
	}
	return words
}

// urlWords returns a URL's site and the end of its path, without tokens.
func urlWords(text string) []string {
	if !strings.Contains(text, "://") {
		text = "http://" + text
	}
	u, err := url.Parse(text)
	if err != nil {
		return []string{"http"}
	}

	site, _, _ := strings.Cut(strings.TrimPrefix(u.Hostname(), "www."), ".")
	if site == "localhost" || strings.Trim(site, "0123456789") == "" {
		site = "http"
	}

	query := u.Query()
	route := u.Path + "/" + cmp.Or(query.Get("action"), query.Get("task"), query.Get("job"), query.Get("route"))
	readable := slices.DeleteFunc(strings.Split(route, "/"), func(element string) bool { return len(readableWords(element)) == 0 })
	return append(splitWords(site), pathWords(path.Join(readable...))...)
}

// detailWords returns the words of all arguments, except those that could be credentials. assignNames uses
// them to tell similar entries apart. Guards are skipped, except for cd, whose directory is informative.
func detailWords(invocations []invocation) (words []string) {
	for _, in := range invocations {
		if in.role() == roleGuard && in.program() != "cd" {
			continue
		}

		afterCredentialOption := false
		for _, arg := range append([]string{in.place}, in.args...) {
			withoutPassword := urlPasswordPattern().ReplaceAllString(arg, "/")
			for _, part := range strings.FieldsFunc(withoutPassword, func(r rune) bool { return strings.ContainsRune("/?&", r) }) {
				if !afterCredentialOption && !credentialPattern().MatchString(part) {
					words = append(words, readableWords(extensionPattern().ReplaceAllString(part, ""))...)
				}
			}
			afterCredentialOption = mayTakeValue(arg) && credentialPattern().MatchString(arg)
		}
	}
	return words
}

func splitWords(s string) []string {
	s = strings.ToLower(camelCasePattern().ReplaceAllString(s, "$1 $2"))
	return strings.Fields(nonAlphanumeric().ReplaceAllString(s, " "))
}

// readableWords is like splitWords, but returns nothing for text that looks like a token.
func readableWords(s string) []string {
	words := splitWords(s)
	if slices.ContainsFunc(words, func(word string) bool { return !wordPattern().MatchString(word) }) {
		return nil
	}
	return words
}
