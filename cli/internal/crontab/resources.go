package crontab

import (
	"crypto/sha256"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v3"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/internal/text/lazyregexp"
)

// Header identifies a resource.
type Header struct {
	Kind      string `yaml:"kind" json:"kind"`
	Name      string `yaml:"name" json:"name"`
	Namespace string `yaml:"namespace,omitempty" json:"namespace,omitempty"`
}

// Schedule is the resource for one crontab entry.
type Schedule struct {
	Header      `yaml:",inline"`
	Description text     `yaml:"description,omitempty" json:"description,omitempty"`
	Expressions string   `yaml:"expressions" json:"expressions"`
	Exclude     []string `yaml:"exclude,omitempty,flow" json:"exclude,omitempty"`
	Timezone    string   `yaml:"timezone" json:"timezone"`
	Jitter      string   `yaml:"jitter,omitempty" json:"jitter,omitempty"`
	Overlap     string   `yaml:"overlap" json:"overlap"`
	Template    Template `yaml:"template" json:"template"`
}

// Template describes the jobs of a Schedule.
type Template struct {
	Type        string   `yaml:"type" json:"type"`
	Requires    string   `yaml:"requires" json:"requires"`
	MaxAttempts int      `yaml:"max_attempts" json:"max_attempts"`
	ExpiresIn   string   `yaml:"expires_in" json:"expires_in"`
	Secrets     []string `yaml:"secrets,omitempty,flow" json:"secrets,omitempty"`
	Payload     *Payload `yaml:"payload" json:"payload"`
	// Metadata identifies the entry, so that "orrery apply" does not replace another schedule of the same name.
	Metadata map[text]text `yaml:"metadata" json:"metadata"`
}

// Payload is the payload of an exec job. The agent derives HOME, LOGNAME, USER and the default working
// directory from User.
type Payload struct {
	Argv  []text        `yaml:"argv" json:"argv"`
	User  text          `yaml:"user" json:"user"`
	Dir   text          `yaml:"dir,omitempty" json:"dir,omitempty"`
	Env   map[text]text `yaml:"env" json:"env"`
	Stdin text          `yaml:"stdin,omitempty" json:"stdin,omitempty"`
	// KeepBackground is always true, because cron lets background processes live.
	KeepBackground bool `yaml:"keep_background" json:"keep_background"`
}

// script returns the entry's command, which follows the shell and its options.
func (p *Payload) script() text { return p.Argv[len(p.Argv)-1] }

// Alert is the resource that replaces mail for one crontab entry. It reports the schedule's health
// conditions, which include a job that cannot start and a missed tick.
type Alert struct {
	Header   `yaml:",inline"`
	Channel  string `yaml:"channel" json:"channel"`
	Schedule string `yaml:"schedule" json:"schedule"`
}

// text is a string that must survive YAML encoding exactly.
type text string

// ambiguousPattern matches strings that a YAML reader could mistake for a number or a merge key.
var ambiguousPattern = lazyregexp.New(`^([-+.]*\d|<<)`)

// MarshalYAML quotes ambiguous strings. It also avoids block scalars, in which the encoder mishandles
// leading whitespace.
func (t text) MarshalYAML() (any, error) {
	hasUnprintable := strings.ContainsFunc(string(t), func(r rune) bool { return !unicode.IsPrint(r) })
	if hasUnprintable || ambiguousPattern().MatchString(string(t)) {
		return &yaml.Node{Kind: yaml.ScalarNode, Style: yaml.DoubleQuotedStyle, Value: string(t)}, nil
	}
	return string(t), nil
}

var nonAlphanumeric = lazyregexp.New(`[^a-z0-9]+`)

// addSchedule adds the schedule for an entry. It leaves the name empty, because assignNames must compare
// all entries to choose one.
func (p *fileParser) addSchedule(identity string, times *entryTimes, command *Payload, inlineSecrets []string) error {
	secrets, assignments := p.extractVariables(command)
	secrets = sliceutil.SortedSet(slices.Concat(secrets, inlineSecrets))
	if len(secrets) > job.MaxSecretsPerJob {
		return fmt.Errorf("the entry has %d credentials, but a job can have only %d secrets; set some of them in a script", len(secrets), job.MaxSecretsPerJob)
	}

	schedule := &Schedule{
		Header:      Header{Kind: "schedule", Namespace: p.out.cfg.Namespace},
		Timezone:    p.zone.String(),
		Overlap:     "allow",
		Description: p.comments.description(string(command.script())),
		Template: Template{
			Type:        "exec",
			Requires:    "host=" + p.out.cfg.Host,
			MaxAttempts: 1,
			ExpiresIn:   times.jobExpiry().String(),
			Secrets:     secrets,
			Payload:     command,
			Metadata:    map[text]text{"crontab_entry": text(fingerprint(identity, command))},
		},
	}
	schedule.Expressions, schedule.Exclude = times.translate()
	if len(schedule.Expressions) > job.MaxExpressionBytes {
		return fmt.Errorf("the time fields exceed %d bytes; split the entry in two", job.MaxExpressionBytes)
	}
	if p.delayMinutes > 0 {
		schedule.Jitter = fmt.Sprintf("%dm", p.delayMinutes)
	}

	p.out.Schedules = append(p.out.Schedules, schedule)
	if slices.ContainsFunc(p.out.entries, func(e *entry) bool { return e.identity == identity }) {
		p.warnf("an earlier entry has the same times, user and command; as in cron, both run")
	}

	invocations := p.invocationsOf(command)
	command.export(assignments) // only now, so that the name describes the entry's own command
	if mailedOutput(invocations).isEmpty() {
		p.out.Redirected++
	}

	p.out.entries = append(p.out.entries, &entry{
		schedule: schedule,
		identity: identity,
		times:    times,
		baseName: p.baseName(invocations),
		details:  detailWords(invocations),
		channels: p.routeMail(command.User, invocations),
	})
	return nil
}

// invocationsOf returns the programs that an entry's command runs.
func (p *fileParser) invocationsOf(command *Payload) []invocation {
	script := p.expandVariables(command.script())
	if p.isDash(command.Argv[0]) && backgroundOperators(script)["&>"] {
		// Dash reads "program &>FILE" as a background program, followed by a redirection without a command.
		// The parser would redirect the program's output, so spell out dash's reading with the no-op command ":".
		script = strings.ReplaceAll(script, "&>", "& : >")
	}

	output := streams{stdout: true, stderr: true, onlyOnFailure: p.mailOnlyFailures}
	return findInvocations(script, invocation{output: output})
}

// jobExpiry returns how long a job waits for its agent: the shortest time between two ticks, from five
// minutes to a day. After an outage, a machine then makes up its latest job instead of all of them.
func (t *entryTimes) jobExpiry() job.Duration {
	const day = 24 * job.Hour
	var ticks []job.Duration
	for _, hour := range t.hour.values {
		for _, minute := range t.minute.values {
			ticks = append(ticks, job.Duration(hour)*job.Hour+job.Duration(minute)*job.Minute)
		}
	}

	shortest := day
	for i := range ticks {
		next := ticks[0] + day // the last tick is followed by the first one of the next day
		if i+1 < len(ticks) {
			next = ticks[i+1]
		}
		shortest = min(shortest, next-ticks[i])
	}
	return max(shortest, 5*job.Minute) // cron also runs jobs that are up to five minutes late
}

var referencePattern = lazyregexp.New(`\$\w+|\$\{\w+}`)

// expandVariables substitutes the crontab's variables, except secrets, for findInvocations.
func (p *fileParser) expandVariables(command text) string {
	return referencePattern().ReplaceAllStringFunc(string(command), func(reference string) string {
		name := strings.Trim(reference, "${}")
		if value, ok := p.env[text(name)]; ok && !secretPattern().MatchString(name) && !isCredential(name, string(value)) {
			return string(value)
		}
		return reference
	})
}

// alertsFor returns an alert for each channel that stands for a recipient of an entry's mail.
func alertsFor(entries []*entry) (alerts []*Alert) {
	for _, e := range entries {
		for _, channel := range e.channels {
			alerts = append(alerts, &Alert{
				Header: Header{
					Kind:      "alert",
					Name:      alertName(e.schedule.Name, channel),
					Namespace: e.schedule.Namespace,
				},
				Channel:  channel,
				Schedule: e.schedule.Name,
			})
		}
	}
	return alerts
}

// alertName returns SCHEDULE-CHANNEL, adapted to the stricter rules for alert names. Different names could
// become equal when they are adapted, so a name that had to change ends with a hash of the original.
func alertName(schedule, channel string) string {
	const maxPrefixBytes = 54
	full := schedule + "-" + channel
	name := nonAlphanumeric().ReplaceAllString(strings.ToLower(full), "-")
	name = name[:min(len(name), maxPrefixBytes)]
	if name == full {
		return name
	}

	hash := sha256.Sum256([]byte(full))
	return fmt.Sprintf("%s-%x", name, hash[:4])
}

// Resources returns the schedules, followed by the alerts.
func (im *Importer) Resources() (resources []any) {
	for _, s := range im.Schedules {
		resources = append(resources, s)
	}
	for _, a := range im.Alerts {
		resources = append(resources, a)
	}
	return resources
}

// WriteYAML writes one document per resource. Each starts with a separator, so that the output of
// several imports can be concatenated.
func (im *Importer) WriteYAML(w io.Writer) error {
	for _, resource := range im.Resources() {
		if _, err := io.WriteString(w, "---\n"); err != nil {
			return err
		}

		encoder := yaml.NewEncoder(w)
		encoder.SetIndent(2)
		if err := encoder.Encode(resource); err != nil {
			return err
		}
		if err := encoder.Close(); err != nil {
			return err
		}
	}
	return nil
}
