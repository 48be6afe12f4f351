package crontab

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/secret"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/internal/text/lazyregexp"
)

var (
	secretPattern      = lazyregexp.New(`(?i)PASSW|PASSPHRASE|(^|_|DB|PG|SQL|SSH)PASS$|_PWD?$|SECRET|TOKEN$|(_|API)KEY$`)
	urlPasswordPattern = lazyregexp.New(`://[^/:]*:[^/]+@`)
	// filePattern matches the path of a file such as an SSH key. Base64 can start with a slash, but has no period.
	filePattern = lazyregexp.New(`^[/~].*\.`)
	// argumentPattern matches the start of an argument such as NAME=VALUE or --name=VALUE.
	argumentPattern = lazyregexp.New(`^([\w-]+)=`)
)

// bourneShells are the shells that accept `export NAME="$OTHER"`.
var bourneShells = []string{"sh", "bash", "dash", "ash", "ksh", "zsh"}

// Secret is a secret that the schedules need in place of a credential in a crontab.
type Secret struct {
	Name string
	// Variable, Path and Line identify the first assignment of the value. Line is zero for Config.Env.
	Variable, Path string
	Line           int

	baseName, value string
}

// isCredential reports whether the value of a variable must be hidden from those who view the schedules.
func isCredential(name, value string) bool {
	isURL := strings.Contains(value, "://")
	switch {
	case value == "":
		return false
	case urlPasswordPattern().MatchString(value), secret.HasEmbeddedPassword(value):
		return true
	case isURL && strings.Contains(strings.ToUpper(name), "WEBHOOK"): // the URL is the credential
		return true
	case secret.IsSettingName(name), strings.HasSuffix(name, "COMMAND"), filePattern().MatchString(value):
		return false
	}
	return secretPattern().MatchString(name)
}

// secretProblem returns the reason that a secret cannot provide a variable, or "".
func secretProblem(name, value string) string {
	if problem := job.ValidateSecretName(name); problem != "" {
		return "a secret's name " + problem
	}
	if problem := job.ValidateSecretValue(value); problem != "" {
		return "a secret " + problem
	}
	return ""
}

// warnReadable warns about a credential that has to stay in the schedules.
func (p *fileParser) warnReadable(name, problem string) {
	p.warnf("anyone who can view the schedules can read %q, because %s; change it, and import the crontab again", name, problem)
}

// secretFor returns the name of the secret that holds the value of a variable.
//
// A namespace has one secret of each name, but every machine and user has its own PGPASSWORD. The name
// therefore includes the host and the crontab, and a number if the crontab assigns several values.
func (p *fileParser) secretFor(variable, value string, line int) string {
	words := slices.Concat([]string{"cron", p.out.cfg.Host}, p.file.scope())
	identifier := func(s string, maxBytes int) string {
		s = nonAlphanumeric().ReplaceAllString(strings.ToLower(s), "_")
		return strings.ToUpper(strings.Trim(textutil.ValidUTF8Prefix(s, maxBytes), "_"))
	}
	baseName := identifier(strings.Join(words, "_"), 65) + "_" + identifier(variable, 30)

	name, values := baseName, 1
	for _, s := range p.out.Secrets {
		if s.baseName != baseName {
			continue
		}
		if s.value == value {
			return s.Name
		}
		values++
		name = fmt.Sprintf("%s__%d", baseName, values) // no base name has two underscores in a row
	}

	p.out.Secrets = append(p.out.Secrets, Secret{
		Name:     name,
		Variable: variable,
		Path:     p.file.Path,
		Line:     line,
		baseName: baseName,
		value:    value,
	})
	return name
}

// extractVariables removes the credentials from a command's environment. It returns their secrets, and the
// shell assignments that restore the variables from them.
func (p *fileParser) extractVariables(command *Payload) (secrets, assignments []string) {
	for _, key := range slices.Sorted(maps.Keys(command.Env)) {
		name, value := string(key), string(command.Env[key])
		if !isCredential(name, value) || secretProblem(name, value) != "" {
			continue
		}

		secretName := p.secretFor(name, value, p.lineOfVariable[name])
		secrets = append(secrets, secretName)
		assignments = append(assignments, fmt.Sprintf(`%s="$%s"`, name, secretName))
		delete(command.Env, key)
	}
	return secrets, assignments
}

// export makes a command start by exporting the assignments.
func (p *Payload) export(assignments []string) {
	if len(assignments) == 0 {
		return
	}

	statement := text("export " + strings.Join(assignments, " ") + "; ")
	if p.hasBourneShell() {
		p.Argv[len(p.Argv)-1] = statement + p.script()
	} else {
		p.Argv = slices.Concat([]text{"/bin/sh", "-c", statement + `exec "$@"`, "sh"}, p.Argv)
	}
}

func (p *Payload) hasBourneShell() bool {
	return slices.Contains(bourneShells, path.Base(string(p.Argv[0])))
}

// inlineValue is the VALUE of a word NAME=VALUE in a script. start and end are its byte offsets.
type inlineValue struct {
	name, value string
	start, end  uint
}

// extractInline replaces the credentials that a command's script assigns, as in "PGPASSWORD=... pg_dump", with
// references to secrets. It returns those secrets, and warns about other passwords in the script.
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
	var copied uint
	for _, v := range values {
		if problem := job.ValidateSecretValue(v.value); problem != "" {
			p.warnReadable(v.name, "a secret "+problem)
			continue
		}

		name := p.secretFor(v.name, v.value, p.line)
		secrets = sliceutil.AppendMissing(secrets, name)
		fmt.Fprintf(&rewritten, `%s"$%s"`, script[copied:v.start], name)
		copied = v.end
	}
	command.Argv[len(command.Argv)-1] = text(rewritten.String() + script[copied:])
	return secrets
}

// findInlineCredentials returns the credentials that a script assigns as constants, in order. It also reports
// whether a password remains elsewhere, such as in a URL or in the script of a nested shell.
func findInlineCredentials(script string) (values []inlineValue, hasOtherPassword bool) {
	file, err := syntax.NewParser().Parse(strings.NewReader(script), "")
	if err != nil {
		return nil, secret.HasEmbeddedPassword(script)
	}

	add := func(name, value string, start, end uint) (isAdded bool) {
		if !isCredential(name, value) {
			return false
		}
		values = append(values, inlineValue{name: name, value: value, start: start, end: end})
		return true
	}

	syntax.Walk(file, func(node syntax.Node) bool {
		switch node := node.(type) {
		case *syntax.Assign:
			if node.Name == nil || node.Value == nil {
				break
			}
			name, value := node.Name.Value, literalText(node.Value.Parts)
			if isConstant(node.Value.Parts) {
				return !add(name, value, node.Value.Pos().Offset(), node.Value.End().Offset())
			}
			hasOtherPassword = hasOtherPassword || isCredential(name, value)

		case *syntax.Word:
			literal := literalText(node.Parts)
			match := argumentPattern().FindStringSubmatch(script[node.Pos().Offset():node.End().Offset()])
			if match != nil && isConstant(node.Parts) {
				start := node.Pos().Offset() + uint(len(match[0]))
				if add(match[1], literal[len(match[0]):], start, node.End().Offset()) {
					return false
				}
			}
			hasOtherPassword = hasOtherPassword || secret.HasEmbeddedPassword(literal)
		}
		return true
	})

	slices.SortFunc(values, func(a, b inlineValue) int { return cmp.Compare(a.start, b.start) })
	return values, hasOtherPassword
}

// isConstant reports whether literalText returns exactly the value that the shell gives a word.
func isConstant(parts []syntax.WordPart) bool {
	for _, part := range parts {
		var ok bool
		switch part := part.(type) {
		case *syntax.Lit:
			ok = !strings.ContainsAny(part.Value, `\~`)
		case *syntax.SglQuoted:
			ok = !part.Dollar
		case *syntax.DblQuoted:
			ok = isConstant(part.Parts)
		}
		if !ok {
			return false
		}
	}
	return true
}
