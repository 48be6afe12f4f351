package crontab

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/secret"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/text/lazyregexp"
)

var (
	secretPattern      = lazyregexp.New(`(?i)PASSW|PASSPHRASE|PASS(_|\d*$)|(^|_)PW$|_PWD$|SECRET|(TOKEN|(_|API)KEY|_AUTH|CREDENTIALS?)_?\d*$`)
	urlPasswordPattern = lazyregexp.New(`://[^/:]*:[^/]+@`)
	// generatedKeyPattern tells a credential, such as PagerDuty's ROUTING_KEY, from a setting with the same name.
	generatedKeyPattern = lazyregexp.New(`^[A-Za-z0-9+/]{32,}=*$`)
	// These match names and values that are settings, although the name resembles that of a password.
	otherWordPattern = lazyregexp.New(`(?i)(BY|ASK|COM)PASS|(COMMAND|_DIR)$`)
	switchPattern    = lazyregexp.New(`(?i)^(\d|true|false|yes|no|on|off|none|null)?$`)
	// filePattern matches the path of a file such as an SSH key. Base64 can start with a slash, but has no period.
	filePattern = lazyregexp.New(`^~?/.*\.`)
)

// bourneShells are the shells that accept `export NAME="$OTHER"`.
var bourneShells = []string{"sh", "bash", "dash", "ash", "ksh", "zsh"}

// shortValuePrefix extends a value that is too short for a secret. The command removes it again.
const shortValuePrefix = "value="

// Secret is a secret that the schedules need in place of a credential in a crontab.
type Secret struct {
	Name string
	// Variable, Path and Line identify the first occurrence of the value. Variable is empty for a password
	// without a name, such as one in a URL. Line is zero for Config.Env.
	Variable, Path string
	Line           int

	baseName, value string
}

// Content describes what the user must store in the secret, without revealing it.
func (s Secret) Content() string {
	content := "the password in the command"
	if s.Variable != "" {
		content = "the value of " + s.Variable
	}
	if s.isShort() {
		return fmt.Sprintf("%q followed by %s", shortValuePrefix, content)
	}
	return content
}

func (s Secret) isShort() bool { return len(s.value) < job.MinSecretBytes }

// reference returns the shell word that expands to the credential.
func (s Secret) reference() string {
	if s.isShort() {
		return `"${` + s.Name + "#" + shortValuePrefix + `}"`
	}
	return `"$` + s.Name + `"`
}

// isCredential reports whether the value of a variable must be hidden from those who view the schedules.
func isCredential(name, value string) bool {
	name = strings.ReplaceAll(strings.TrimLeft(name, "-"), "-", "_")
	isURL := strings.Contains(value, "://")
	switch {
	case switchPattern().MatchString(value):
		return false
	case urlPasswordPattern().MatchString(value), secret.HasEmbeddedPassword(value):
		return true
	case isURL && strings.Contains(strings.ToUpper(name), "WEBHOOK"): // the URL is the credential
		return true
	case strings.HasSuffix(strings.ToUpper(name), "_KEY") && generatedKeyPattern().MatchString(value):
		return true
	case secret.IsSettingName(name), otherWordPattern().MatchString(name), filePattern().MatchString(value):
		return false
	}
	return secretPattern().MatchString(name)
}

// secretFor returns the secret that holds the value of a variable, or a password if variable is empty.
//
// A namespace has one secret of each name, but every machine and user has its own PGPASSWORD. The name
// therefore includes the host and the crontab, and a number if the crontab assigns several values.
func (p *fileParser) secretFor(variable, value string, line int) Secret {
	words := slices.Concat([]string{"cron", p.out.cfg.Host}, p.file.scope())
	identifier := func(s string, maxBytes int) string {
		s = nonAlphanumeric().ReplaceAllString(strings.ToLower(s), "_")
		return strings.ToUpper(strings.Trim(textutil.ValidUTF8Prefix(s, maxBytes), "_"))
	}
	baseName := identifier(strings.Join(words, "_"), 65) + "_" + identifier(cmp.Or(variable, "PASSWORD"), 30)

	name, values := baseName, 1
	for _, s := range p.out.Secrets {
		if s.baseName != baseName {
			continue
		}
		if s.value == value {
			return s
		}
		values++
		name = fmt.Sprintf("%s__%d", baseName, values) // no base name has two underscores in a row
	}

	s := Secret{
		Name:     name,
		Variable: variable,
		Path:     p.file.Path,
		Line:     line,
		baseName: baseName,
		value:    value,
	}
	p.out.Secrets = append(p.out.Secrets, s)
	return s
}

// extractVariables removes the credentials from a command's environment. It returns their secrets, and the
// shell assignments that restore the variables from them.
func (p *fileParser) extractVariables(command *Payload) (secrets, assignments []string) {
	for _, key := range slices.Sorted(maps.Keys(command.Env)) {
		name, value := string(key), string(command.Env[key])
		if !isCredential(name, value) {
			continue
		}

		s := p.secretFor(name, value, p.lineOfVariable[name])
		secrets = append(secrets, s.Name)
		assignments = append(assignments, name+"="+s.reference())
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
