package crontab

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/cron"
	"github.com/orrery-io/orrery/internal/text/lazyregexp"
)

// Dialect identifies the cron implementation whose behavior is preserved.
type Dialect string

// The supported dialects.
const (
	Debian Dialect = "debian"
	Cronie Dialect = "cronie"
)

// maxTextBytes is the length of the longest command or assignment that Debian's cron accepts.
const maxTextBytes = 998

// maxVariables bounds the environment, which every schedule repeats.
const maxVariables = 200

var (
	hostPattern = lazyregexp.New(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)
	userPattern = lazyregexp.New(`^[A-Za-z0-9_][A-Za-z0-9._@\\$-]*$`)
)

// Config describes the machine that the crontabs come from.
type Config struct {
	Dialect Dialect
	// Host is the value of the "host" label that agents must have. It also prefixes every name.
	Host string
	// Timezone is the IANA name of the machine's time zone.
	Timezone string
	// Namespace is optional.
	Namespace string
	// Env holds default variables, which a crontab can override.
	Env map[string]string
	// Channels maps mail recipients to notification channels.
	Channels map[string]string
	// Now is the start of the 12 months that are checked for daylight saving time changes.
	// It affects only warnings.
	Now time.Time
}

// Diagnostic is a warning or an error about one line of a crontab.
type Diagnostic struct {
	Path    string
	Line    int
	Message string
}

// String returns the diagnostic in the form "path:line: message".
func (d Diagnostic) String() string { return fmt.Sprintf("%s:%d: %s", d.Path, d.Line, d.Message) }

// Importer collects the resources for the crontabs of one machine. It is not safe for concurrent use.
type Importer struct {
	Schedules []*Schedule
	Alerts    []*Alert
	// Secrets lists the secrets that must exist before the schedules can run.
	Secrets []Secret
	// Warnings lists behavior that is not preserved or is likely to be unintended.
	Warnings []Diagnostic
	// Redirected is the number of schedules whose commands send all of their output elsewhere.
	Redirected int
	// LostMail lists the entries whose mail no alert replaces.
	LostMail []Diagnostic
	// Errors lists invalid lines. If there are any, the resources must not be used.
	Errors []Diagnostic

	cfg     Config
	zone    *time.Location
	entries []*entry
}

// NewImporter returns an error if the dialect, host or time zone is invalid.
func NewImporter(cfg Config) (*Importer, error) {
	if cfg.Dialect != Debian && cfg.Dialect != Cronie {
		return nil, fmt.Errorf("unknown dialect %q; use debian or cronie", cfg.Dialect)
	}
	if !hostPattern().MatchString(cfg.Host) {
		return nil, fmt.Errorf("invalid host %q; use up to 64 letters, digits, periods, underscores and hyphens", cfg.Host)
	}

	zone, err := loadZone(cfg.Timezone)
	if err != nil {
		return nil, err
	}
	return &Importer{cfg: cfg, zone: zone}, nil
}

// loadZone returns the named time zone. It builds a throwaway cron rule instead of calling time.LoadLocation,
// so that it accepts exactly the same names as a schedule's timezone field.
func loadZone(name string) (*time.Location, error) {
	rule, err := cron.New(cron.Config{Expressions: []string{"@daily"}, Zone: name})
	if err != nil {
		return nil, err
	}
	return rule.Location(), nil
}

// fileParser holds the settings that apply to the current line of a crontab.
type fileParser struct {
	out     *Importer
	dialect Dialect
	file    File
	line    int
	env     map[text]text
	zone    *time.Location
	// lineOfVariable holds the line of each variable's latest assignment.
	lineOfVariable map[string]int
	// delayMinutes is the value of RANDOM_DELAY.
	delayMinutes int
	comments     comments
	// mailOnlyFailures is set if the entry has cronie's option -n.
	mailOnlyFailures bool
}

// Add converts one crontab. It can rename the resources of earlier crontabs to keep all names unique.
func (im *Importer) Add(file File, content string) {
	p := fileParser{out: im, dialect: im.cfg.Dialect, file: file, zone: im.zone, lineOfVariable: map[string]int{}}
	p.env = map[text]text{"SHELL": "/bin/sh", "PATH": "/usr/bin:/bin"}
	if p.dialect == Cronie {
		p.env["PATH"] += ":/usr/sbin:/sbin"
	}
	for name, value := range im.cfg.Env {
		p.env[text(name)] = text(value)
	}

	for line := range strings.Lines(content) {
		p.line++
		if err := p.parseLine(line); err != nil {
			im.Errors = append(im.Errors, p.diagnostic("%s", err))
		}
	}

	assignNames(im.entries)
	im.Alerts = alertsFor(im.entries)
}

func (p *fileParser) warnf(format string, args ...any) {
	p.out.Warnings = append(p.out.Warnings, p.diagnostic(format, args...))
}

// diagnostic returns a message about the current line.
func (p *fileParser) diagnostic(format string, args ...any) Diagnostic {
	return Diagnostic{Path: p.file.Path, Line: p.line, Message: fmt.Sprintf(format, args...)}
}

func (p *fileParser) parseLine(line string) error {
	line, terminated := strings.CutSuffix(strings.TrimLeft(line, blanks), "\n")
	switch {
	case line == "":
		p.comments.skipBlankLine()
		return nil
	case line[0] == '#':
		p.comments.add(line)
		return nil
	case !utf8.ValidString(line) || strings.Contains(line, "\x00"):
		return errors.New("the line is not UTF-8 text; convert the file, for example with iconv")
	case strings.HasSuffix(line, "\r"):
		return errors.New("the line ends with a carriage return; convert the file to Unix line endings")
	case !terminated:
		return errors.New("cron ignores this line because it does not end with a newline; add a newline, or delete the line")
	}

	match := assignmentPattern().FindStringSubmatch(line)
	if match == nil {
		err := p.parseEntry(line)
		p.comments = comments{}
		return err
	}

	p.comments.skipVariable()
	if p.dialect == Debian && len(line) > maxTextBytes {
		return fmt.Errorf("the assignment exceeds cron's limit of %d bytes; set the variable in a script", maxTextBytes)
	}

	name := cmp.Or(match[1], match[2], match[3]) // one group for each way of quoting the name
	value, err := parseValue(match[4], p.dialect)
	if err != nil {
		return fmt.Errorf("variable %q: %w", name, err)
	}
	return p.setVariable(name, value)
}

// setVariable applies an assignment to the entries that follow it. In cronie, CRON_TZ and RANDOM_DELAY also
// change the timing of those entries. Variables that may not work as intended cause a warning.
func (p *fileParser) setVariable(name, value string) error {
	switch {
	case name == "LOGNAME", name == "USER" && p.dialect == Cronie:
		p.warnf("%s is ignored, because cron always sets it to the user's name", name)
		return nil
	case p.dialect == Debian && (name == "CRON_TZ" || name == "RANDOM_DELAY"):
		p.warnf("%s does not affect the schedules, because Debian's cron ignores it; if this crontab is for cronie, pass --dialect cronie", name)
	case name == "CRON_TZ":
		zone, err := loadZone(cmp.Or(strings.TrimPrefix(value, ":"), p.out.cfg.Timezone))
		if err != nil {
			return fmt.Errorf("CRON_TZ: %w", err)
		}
		p.zone = zone
	case name == "RANDOM_DELAY":
		minutes, err := strconv.Atoi(cmp.Or(value, "0"))
		if err != nil || minutes < 0 || minutes > 24*60 {
			return fmt.Errorf("RANDOM_DELAY is %q; use a number of minutes from 0 to 1440", value)
		}
		p.delayMinutes = minutes
	case name == "TZ" && value != p.zone.String():
		p.warnf("as in cron, TZ affects only the commands; the schedules use %s", p.zone)
	case (name == "SHELL" || name == "HOME") && !strings.HasPrefix(value, "/"):
		return fmt.Errorf("%s is %q; use an absolute path", name, value)
	case isCredential(name, value) && job.ValidateSecretName(name) != "":
		return fmt.Errorf("%q holds a credential, but a secret cannot provide it, because its name %s; set it in a script", name, job.ValidateSecretName(name))
	case name == "PATH" && strings.ContainsAny(value, "$~"):
		p.warnf("as in cron, $ and ~ are not expanded in PATH")
	}

	if _, exists := p.env[text(name)]; !exists && len(p.env) >= maxVariables {
		return fmt.Errorf("the crontab sets more than %d variables; set them in a script", maxVariables)
	}
	p.env[text(name)] = text(value)
	p.lineOfVariable[name] = p.line
	return nil
}

func (p *fileParser) parseEntry(line string) error {
	if p.dialect == Cronie {
		line = strings.TrimPrefix(line, "-") // in cronie, a leading hyphen only disables syslog messages
	}
	if first, _ := cutWord(line); first == "@reboot" {
		p.warnf("skipped: @reboot has no equivalent; use a systemd service, or leave this line in the crontab")
		return nil
	}

	fields, rest, err := cutTimeFields(line)
	if err != nil {
		return err
	}
	command, err := p.parseCommand(rest)
	if err != nil {
		return err
	}

	inlineSecrets := p.extractInline(command) // first, so that no name or fingerprint derives from a password
	identity := fmt.Sprintf("%s %q %q %q %q", p.out.cfg.Host, fields, command.User, command.script(), command.Stdin)
	times, err := p.parseTimes(fields, identity)
	if err != nil {
		return err
	}

	if !times.canFire() {
		p.warnf("skipped: %q never matches, so cron never runs this command", strings.Join(fields, " "))
		return nil
	}
	if times.differsAtClockChange(p.out.cfg.Now.In(p.zone)) {
		p.warnf("when daylight saving time starts or ends in %s, %q can fire more or less often than in cron",
			p.zone, strings.Join(fields, " "))
	}

	return p.addSchedule(identity, times, command, inlineSecrets)
}

// parseCommand parses the text after the time fields: the user (only in a system crontab), cronie's option
// -n, and the command. It records the option in p.mailOnlyFailures.
func (p *fileParser) parseCommand(rest string) (*Payload, error) {
	user := p.file.User
	first, after := cutWord(rest)
	if hasUserColumn := user == ""; hasUserColumn {
		user, rest = first, after
		if !userPattern().MatchString(user) || rest == "" {
			return nil, errors.New("expected a user and a command after the time fields; if the crontab has no user column, pass --user")
		}
	} else if first == "root" || first == "www-data" || first == user {
		p.warnf("the command starts with the user name %q; if the crontab has a user column, pass --system", first)
	}

	option, afterOption := cutWord(rest)
	p.mailOnlyFailures = p.dialect == Cronie && option == "-n"
	if p.mailOnlyFailures {
		rest = afterOption
	}

	switch {
	case rest == "":
		return nil, errors.New("expected a command after the time fields")
	case rest[0] == '*' || rest[0] == '-':
		return nil, fmt.Errorf("the command starts with %q; an entry has five time fields, and only cronie has the option -n", rest[:1])
	case p.dialect == Debian && len(rest) > maxTextBytes:
		return nil, fmt.Errorf("the command exceeds cron's limit of %d bytes; move it to a script", maxTextBytes)
	}

	command, stdin := splitCommand(rest, p.dialect)
	if stdin != "" {
		p.warnf(`as in cron, the text after the first %% is standard input; write \%% for a literal percent sign`)
	}
	argv := append(p.shellFor(command), "-c", text(command))
	p.warnAboutBackgroundProcesses(argv[0], command)
	if endsWithGuardedCommand(command) {
		p.warnf(`the job fails whenever the condition before "&&" is false; write "if CONDITION; then COMMAND; fi"`)
	}

	return &Payload{
		Argv:           argv,
		User:           text(user),
		Dir:            p.env["HOME"],
		Env:            maps.Clone(p.env),
		Stdin:          text(stdin),
		KeepBackground: true,
	}, nil
}

// isDash reports whether a shell is Debian's /bin/sh, which reads "&>" as two operators.
func (p *fileParser) isDash(shell text) bool {
	return p.dialect == Debian && strings.HasSuffix(string(shell), "/sh")
}

func (p *fileParser) warnAboutBackgroundProcesses(shell text, command string) {
	operators := backgroundOperators(command)
	switch {
	case operators["&"]:
		p.warnf(`"&" starts a background process, whose failure the job cannot report; remove the "&", or end the command with "wait"`)
	case operators["&>"] && p.isDash(shell):
		p.warnf(`in Debian's /bin/sh, "&>FILE" starts a background process, whose failure the job cannot report; write ">FILE 2>&1"`)
	}

	for _, program := range []string{"coproc", "screen", "setsid", "tmux"} {
		if operators[program] {
			p.warnf("%s starts a background process, whose failure the job cannot report; run the command in the foreground", program)
		}
	}
}
