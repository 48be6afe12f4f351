package crontab

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"io"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v3"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/text/lazyregexp"
)

// jobExpiry is how long a job waits for its agent. Without a limit, a machine would run all of its
// missed jobs after an outage. Cron also runs jobs that are up to five minutes late.
const jobExpiry = "5m"

// Header identifies a resource.
type Header struct {
	Kind      string `yaml:"kind" json:"kind"`
	Name      string `yaml:"name" json:"name"`
	Namespace string `yaml:"namespace,omitempty" json:"namespace,omitempty"`
}

// Schedule is the resource for one crontab entry.
type Schedule struct {
	Header      `yaml:",inline"`
	Expressions string   `yaml:"expressions" json:"expressions"`
	Exclude     []string `yaml:"exclude,omitempty,flow" json:"exclude,omitempty"`
	Timezone    string   `yaml:"timezone" json:"timezone"`
	Jitter      string   `yaml:"jitter,omitempty" json:"jitter,omitempty"`
	CatchUp     string   `yaml:"catch_up" json:"catch_up"`
	Overlap     string   `yaml:"overlap" json:"overlap"`
	Template    Template `yaml:"template" json:"template"`
}

// Template describes the jobs of a Schedule.
type Template struct {
	Type        string   `yaml:"type" json:"type"`
	Requires    string   `yaml:"requires" json:"requires"`
	MaxAttempts int      `yaml:"max_attempts" json:"max_attempts"`
	ExpiresIn   string   `yaml:"expires_in" json:"expires_in"`
	Payload     *Payload `yaml:"payload" json:"payload"`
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

// Alert is the resource that replaces mail for one crontab entry.
type Alert struct {
	Header   `yaml:",inline"`
	Channel  string   `yaml:"channel" json:"channel"`
	Schedule string   `yaml:"schedule" json:"schedule"`
	Events   []string `yaml:"events,flow" json:"events"`
}

// text is a string that must survive YAML encoding exactly.
type text string

// ambiguousPattern matches strings that a YAML reader could mistake for a number or a merge key.
var ambiguousPattern = lazyregexp.New(`^([-+.]*\d|<<)`)

// MarshalYAML quotes ambiguous strings. It also avoids block scalars, in which the encoder mishandles
// leading whitespace.
func (t text) MarshalYAML() (any, error) {
	if ambiguousPattern().MatchString(string(t)) || strings.ContainsFunc(string(t), func(r rune) bool { return !unicode.IsPrint(r) }) {
		return &yaml.Node{Kind: yaml.ScalarNode, Style: yaml.DoubleQuotedStyle, Value: string(t)}, nil
	}
	return string(t), nil
}

var (
	nonAlphanumeric = lazyregexp.New(`[^a-z0-9]+`)
	// preamblePattern matches a change of directory or variable assignments at the start of a command.
	preamblePattern = lazyregexp.New(`^(?:cd\s[^&;]*[&;]+\s*|\w+=\S*\s+)*`)
)

// scheduleName returns HOST-FILE-HASH for a system crontab, and HOST-PROGRAM-HASH for a user crontab.
// Other lines do not affect the name, except that identical entries are numbered.
//
// Do not change this format. A repeated import would then create a second schedule for every entry.
func (p *fileParser) scheduleName(fields []string, command *Payload) string {
	label := filepath.Base(p.file.Path)
	if p.file.User != "" {
		program, _ := cutWord(preamblePattern().ReplaceAllString(string(command.Argv[2]), ""))
		label = path.Base(program)
	}
	hash := sha256.Sum256(fmt.Appendf(nil, "%s\x00%s\x00%s\x00%s\x00%s", label, fields, command.User, command.Argv[2], command.Stdin))
	label = nonAlphanumeric().ReplaceAllString(strings.ToLower(label), "-")
	label = cmp.Or(strings.Trim(label[:min(len(label), 24)], "-"), "cron")
	name := fmt.Sprintf("%s-%s-%x", p.out.cfg.Host, label, hash[:3])
	p.out.nameCounts[name]++
	if n := p.out.nameCounts[name]; n > 1 {
		p.warnf("an earlier entry has the same times, user and command; as in cron, both run")
		return fmt.Sprintf("%s-%d", name, n)
	}
	return name
}

func (p *fileParser) addSchedule(name string, times *entryTimes, command *Payload) error {
	s := &Schedule{
		Header: Header{"schedule", name, p.out.cfg.Namespace}, Timezone: p.zone.String(), CatchUp: "none", Overlap: "allow",
		Template: Template{
			Type: "exec", Requires: "host=" + p.out.cfg.Host, MaxAttempts: 1,
			ExpiresIn: jobExpiry, Payload: command,
		},
	}
	s.Expressions, s.Exclude = times.translate()
	if len(s.Expressions) > job.MaxExpressionBytes {
		return fmt.Errorf("the time fields exceed %d bytes; split the entry in two", job.MaxExpressionBytes)
	}
	if p.delayMinutes > 0 {
		s.Jitter = fmt.Sprintf("%dm", p.delayMinutes)
	}
	p.out.Schedules = append(p.out.Schedules, s)
	p.addAlerts(s)
	return nil
}

// addAlerts adds an alert for each channel that stands for a recipient of the entry's mail.
func (p *fileParser) addAlerts(s *Schedule) {
	mailto, isSet := p.env["MAILTO"]
	if !isSet {
		mailto = s.Template.Payload.User
	}
	var channels []string
	for _, to := range splitRecipients(string(mailto)) {
		channel := p.out.cfg.Channels[to]
		if channel == "" || slices.Contains(channels, channel) {
			continue
		}
		channels = append(channels, channel)
		p.out.Alerts = append(p.out.Alerts, &Alert{
			Header: Header{"alert", alertName(s.Name, channel), s.Namespace}, Channel: channel, Schedule: s.Name,
			Events: []string{"job.failed", "job.timed_out", "job.expired"},
		})
	}
}

// alertName returns SCHEDULE-CHANNEL, adapted to the stricter rules for alert names.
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
func (im *Importer) Resources() (all []any) {
	for _, s := range im.Schedules {
		all = append(all, s)
	}
	for _, a := range im.Alerts {
		all = append(all, a)
	}
	return all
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
		if err := cmp.Or(encoder.Encode(resource), encoder.Close()); err != nil {
			return err
		}
	}
	return nil
}
