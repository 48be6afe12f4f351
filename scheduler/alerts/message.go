package alerts

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/text/textutil"
	"github.com/orrery-io/orrery/internal/workflow"
)

const maxHeadlineRunes = 100

// Message is what an alert sends to its channel.
type Message struct {
	// ID is the same in every attempt.
	ID          string
	Title, Text string
	// ChatText names the same problems as Text in at most workflow.MaxChatTextBytes.
	ChatText string
	Data     api.AlertMessage
}

func newMessage(row *model.Alert, d *model.AlertDelivery) *Message {
	m := &Message{ID: d.ID, Title: title(row.Name, d), Data: api.AlertMessage{
		Alert: row.Name, Namespace: cmp.Or(row.Namespace, job.DefaultNamespace), Status: api.AlertResolved, StillFiring: d.StillFiring,
	}}
	if d.StillFiring+countFiringExcept(d.Problems, nil) > 0 {
		m.Data.Status = api.AlertFiring
	}
	var paragraphs []string
	for i := range d.Problems {
		p := &d.Problems[i]
		m.Data.Problems, paragraphs = append(m.Data.Problems, p.Public()), append(paragraphs, describe(p))
	}
	var footer string
	if d.StillFiring > 0 {
		footer = fmt.Sprintf("Still unresolved: %s. See `orrery alert show %s%s`.",
			textutil.FormatCount(d.StillFiring, "other problem"), row.Name, namespaceFlag(m.Data.Namespace))
	}
	m.Text = joinNonEmpty("\n\n", append(paragraphs, footer)...)
	if m.ChatText = m.Text; len(m.Text) > workflow.MaxChatTextBytes {
		footer = cmp.Or(footer, fmt.Sprintf("For details, see `orrery alert show %s%s`.", row.Name, namespaceFlag(m.Data.Namespace)))
		m.ChatText = summarize(d.Problems, workflow.MaxChatTextBytes-len(footer)) + footer
	}
	return m
}

// summarize returns one line for each problem, without its fix. The lines share maxBytes.
func summarize(problems []model.AlertProblem, maxBytes int) string {
	var b strings.Builder
	mixed := slices.ContainsFunc(problems, func(p model.AlertProblem) bool { return p.Namespace != problems[0].Namespace })
	for i, p := range problems {
		var prefix string
		if mixed && p.Namespace != "" {
			prefix, p.Namespace = "["+p.Namespace+"] ", ""
		}
		p.Fix = ""
		share := (maxBytes - b.Len()) / (len(problems) - i)
		b.WriteString(textutil.Truncate(prefix+strings.ReplaceAll(describe(&p), "\n", " | "), share-len("…\n")) + "\n")
	}
	return b.String()
}

// compareUrgency sorts new and worsening problems first, then those that ended without a recovery, then
// recovered ones, and then unchanged ones.
func compareUrgency(a, b model.AlertProblem) int {
	group := func(p model.AlertProblem) int {
		return slices.Index([]bool{hasChanged(p) && !isResolved(p), p.EndReason != "", isResolved(p), true}, true)
	}
	return cmp.Or(cmp.Compare(group(a), group(b)), cmp.Compare(severityRank[b.Severity], severityRank[a.Severity]))
}

// title names the alert and its most urgent problem. If that problem has ended, the title counts the
// ended and the firing problems separately.
func title(alert string, d *model.AlertDelivery) string {
	text := "[" + alert + "] " + textutil.TruncateRunes(headline(&d.Problems[0]), maxHeadlineRunes)
	more, firing := len(d.Problems)-1, 0
	if isResolved(d.Problems[0]) {
		listed := countFiringExcept(d.Problems, nil)
		more, firing = more-listed, listed+d.StillFiring
	}
	if more > 0 {
		text += fmt.Sprintf(" (and %d more)", more)
	}
	if firing > 0 {
		text += fmt.Sprintf(" (%d still firing)", firing)
	}
	return text
}

// headline describes a problem in one line.
func headline(p *model.AlertProblem) string {
	status := severityLabels[p.Severity]
	switch {
	case p.Kind == job.AlertEventsMissed:
	case p.EndReason != "" && !p.Announced:
		status = "Occurred and is no longer reported (" + p.EndReason + ")"
	case p.EndReason != "":
		status = "No longer reported (" + p.EndReason + ")"
	case isResolved(*p) && (!p.Announced || p.Count > 0):
		status = "Occurred and resolved"
	case isResolved(*p):
		status = "Resolved"
	case !hasChanged(*p):
		status = "Still unresolved"
	}
	var amount string
	switch {
	case p.LastEvent != 0 && p.Overflow:
		amount = textutil.FormatCount(cmp.Or(p.Count, p.Total), "other "+p.Kind+" event") + ", such as"
	case p.LastEvent != 0:
		amount = textutil.FormatCount(cmp.Or(p.Count, p.Total), p.Kind+" event")
	case p.Overflow:
		amount = textutil.FormatCount(p.Total, "other "+p.Kind+" problem") + ", such as"
	}
	return strings.Join(strings.Fields(joinNonEmpty(": ", status, amount, p.Cause)), " ")
}

var severityLabels = map[string]string{api.SeverityInfo: "Info", api.SeverityWarning: "Warning", api.SeverityCritical: "Critical"}

// describe returns the paragraph for a problem.
func describe(p *model.AlertProblem) string {
	format := func(t job.Time) string { return t.Time().UTC().Format("2006-01-02 15:04:05 UTC") }
	facts := []string{"Since " + format(p.Since)}
	add := func(present bool, format string, value any) {
		if present {
			facts = append(facts, fmt.Sprintf(format, value))
		}
	}
	add(isResolved(*p), "until %s", format(cmp.Or(p.LastEvent, p.ResolvedAt)))
	add(p.Count > 0 && p.Total > p.Count, "%d events in total", p.Total)
	add(p.Namespace != "", "namespace %s", p.Namespace)
	add(p.Schedule != "", "schedule %s", p.Schedule)
	add(p.Job != 0, "job %d", p.Job)
	add(p.Run != 0, "run %d", p.Run)
	var fix string
	if p.Fix != "" && (!isResolved(*p) || !p.Announced) {
		fix = "Fix: " + p.Fix
	}
	return joinNonEmpty("\n", headline(p), fix, strings.Join(facts, ", "))
}

func joinNonEmpty(separator string, parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), separator)
}
