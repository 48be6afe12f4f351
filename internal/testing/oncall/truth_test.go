package oncall

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	maxFalseAlarms = 3
	// A hang must be reported only if its schedule has succeeded this often.
	minSuccesses = 5
	// aftermath is how long after a recovery a warning still counts as true.
	aftermath = 20 * time.Minute
)

type faultKind string

const (
	failure     faultKind = "failure"
	missedStart faultKind = "missed start"
	hang        faultKind = "hang"
)

// fault is the first effect of one kind that an incident has on a schedule.
type fault struct {
	incident *cronIncident
	entry    *entry
	kind     faultKind
	// at is when the job failed, should have started, or started and hung.
	at time.Duration
}

func (x fault) deadline() time.Duration {
	if x.kind == hang {
		return x.at + 3*x.entry.usual + 15*time.Minute
	}
	return x.at + maxReportDelay
}

// groundTruth is what happened to the schedules, according to the fleet.
type groundTruth struct {
	faults    []fault
	successes map[*entry][]time.Duration
}

func (g *groundTruth) add(x fault) (isNew bool) {
	if slices.ContainsFunc(g.faults, func(y fault) bool { return y.incident == x.incident && y.entry == x.entry && y.kind == x.kind }) {
		return false
	}
	g.faults = append(g.faults, x)
	return true
}

func (g *groundTruth) successesBefore(e *entry, t time.Duration) int {
	n, _ := slices.BinarySearch(g.successes[e], t)
	return n
}

// scriptIncident returns the incident that breaks or hangs a schedule's script at time t, or nil.
func scriptIncident(schedule string, t time.Duration) *cronIncident {
	for _, in := range cronIncidents {
		if _, fails := in.errors[schedule]; in.contains(t) && (fails || in.hangs == schedule) {
			return in
		}
	}
	return nil
}

// hostIncident returns the incident that keeps a host from starting jobs at time t, or nil.
func hostIncident(host string, t time.Duration) *cronIncident {
	for _, in := range cronIncidents {
		if in.contains(t) && (in.deadHost == host || in.fullHost == host) {
			return in
		}
	}
	return nil
}

// isAffected reports whether a warning about a schedule is true at time t. A schedule recovers with
// its first success after the incident.
func (g *groundTruth) isAffected(e *entry, t time.Duration) bool {
	return hostIncident(e.host(), t) != nil || slices.ContainsFunc(g.faults, func(x fault) bool {
		return x.entry == e && x.incident.from <= t && g.successesBefore(e, t-aftermath) <= g.successesBefore(e, x.incident.to)
	})
}

var (
	namePattern      = regexp.MustCompile(`[\w-]+`)
	noWarningPattern = regexp.MustCompile(`^(Resolved|No longer reported|Still unresolved)`)
)

// warnings returns the words of a message, except those that announce a resolution.
func (m *message) warnings() (words []string) {
	for part := range strings.SplitSeq(strings.TrimPrefix(m.Title, "[health] ")+"\n"+m.Text, "\n") {
		if !noWarningPattern.MatchString(part) {
			words = append(words, namePattern.FindAllString(part, -1)...)
		}
	}
	return words
}

// falseAlarm returns the reason that a message is a false alarm, or "".
func (g *groundTruth) falseAlarm(m *message) string {
	words := m.warnings()
	justified := len(words) == 0 || slices.ContainsFunc(cronIncidents, func(in *cronIncident) bool {
		return period{in.from, in.to + aftermath}.contains(m.at)
	})
	for _, e := range crontab {
		if !slices.Contains(words, e.name) {
			continue
		}
		if !g.isAffected(e, m.at) {
			return e.name + " is healthy"
		}
		justified = true
	}
	if !justified {
		return "there is no incident"
	}
	return ""
}

func (g *groundTruth) score(t *testing.T, messages []*message, end time.Duration) {
	falseAlarms := 0
	for _, m := range messages {
		t.Logf("%s %s", formatTime(m.at), m.Title)
		if *showText {
			t.Log(m.Text)
		}
		if reason := g.falseAlarm(m); reason != "" {
			falseAlarms++
			t.Logf("%s FALSE ALARM: %s", formatTime(m.at), reason)
		}
	}
	var required, onTime int
	for _, x := range g.faults {
		if x.deadline() > end || x.kind == hang && g.successesBefore(x.entry, x.at) < minSuccesses {
			continue
		}
		required++
		label := fmt.Sprintf("%s %s of %s (%s)", formatTime(x.at), x.kind, x.entry.name, x.incident.name)
		i := slices.IndexFunc(messages, func(m *message) bool {
			return period{x.incident.from, x.incident.to + time.Hour}.contains(m.at) && slices.Contains(m.warnings(), x.entry.name)
		})
		switch {
		case i < 0:
			t.Errorf("%s: NOT NAMED", label)
		case messages[i].at > x.deadline():
			t.Errorf("%s: named LATE, after %s; want at most %s", label, messages[i].at-x.at, x.deadline()-x.at)
		default:
			onTime++
			t.Logf("%s: named after %s", label, messages[i].at-x.at)
		}
	}
	t.Logf("%d of %d faults named on time; %d false alarms; %d messages", onTime, required, falseAlarms, len(messages))
	if required == 0 && *days == "" {
		t.Error("the incidents affected no schedule")
	}
	if falseAlarms > maxFalseAlarms {
		t.Errorf("got %d false alarms, want at most %d", falseAlarms, maxFalseAlarms)
	}
}

func formatTime(t time.Duration) string {
	return fmt.Sprintf("day %d %s", t/day, time.Time{}.Add(t).Format(time.TimeOnly))
}
