package alerts

import (
	"cmp"
	"fmt"
	"html"
	"regexp"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/scheduler/health"
)

const maxHeadlineRunes = 150

// Message is what an alert sends to its channel.
type Message struct {
	// ID is the same in every attempt.
	ID          string
	Title, Text string
	// ChatText names the same problems as Text in at most workflow.MaxChatTextBytes.
	ChatText string
	Data     api.AlertMessage
	// Link and Incidents are as in workflow.ChannelMessage.
	Link      string
	Incidents []workflow.Incident
	// Accepted lists the recipients to skip, because an earlier attempt reached them.
	Accepted []string
}

func newMessage(row *model.Alert, delivery *model.AlertDelivery, baseURL string) *Message {
	message := &Message{
		ID:    delivery.ID,
		Title: title(row.Name, delivery),
		Data: api.AlertMessage{
			Alert:       row.Name,
			Namespace:   model.NamespaceName(row.Namespace),
			Status:      api.AlertResolved,
			StillFiring: delivery.StillFiring,
		},
	}
	if delivery.StillFiring+countFiringExcept(delivery.Problems, nil) > 0 {
		message.Data.Status = api.AlertFiring
	}
	for i := range delivery.Problems {
		message.Data.Problems = append(message.Data.Problems, delivery.Problems[i].Public())
	}
	message.Link = baseURL + page(&merge(delivery.Problems)[0])
	message.Incidents = incidentsOf(delivery, baseURL)

	var footer string
	if delivery.StillFiring > 0 {
		footer = fmt.Sprintf("Still unresolved: %s. See `orrery alert show %s%s`.",
			textutil.FormatCount(delivery.StillFiring, "other problem"), row.Name, namespaceFlag(message.Data.Namespace))
	}
	message.Text = joinNonEmpty("\n", describeAll(delivery.Problems, baseURL), footer)

	message.ChatText = message.Text
	if !fitsInChat(message.Text) {
		footer = cmp.Or(footer,
			fmt.Sprintf("For details, see `orrery alert show %s%s`.", row.Name, namespaceFlag(message.Data.Namespace)))
		footer = message.Link + "\n" + footer
		message.ChatText = shortText(delivery.Problems, baseURL, footer)
	}
	return message
}

// fitsInChat allows for the characters that Slack needs escaped.
func fitsInChat(text string) bool { return len(html.EscapeString(text)) <= workflow.MaxChatTextBytes }

// shortText fits in a chat message. It drops the links, but keeps the names of schedules and workflows.
func shortText(problems []model.AlertProblem, baseURL, footer string) string {
	names := joinNonEmpty("\n", listNames(problems), countUnnamed(problems, baseURL))
	remainingBytes := workflow.MaxChatTextBytes - len(names+"\n"+footer)
	return joinNonEmpty("\n", names, shorten(merge(problems), remainingBytes)+footer)
}

// shorten returns one line for each problem. The lines share maxBytes.
func shorten(problems []model.AlertProblem, maxBytes int) string {
	var text strings.Builder
	spansNamespaces := slices.ContainsFunc(problems, func(p model.AlertProblem) bool { return p.Namespace != problems[0].Namespace })
	for i, p := range problems {
		var prefix string
		if spansNamespaces && p.Namespace != "" {
			prefix = "[" + p.Namespace + "] "
		}
		share := (maxBytes - text.Len()) / (len(problems) - i)
		line := textutil.Truncate(prefix+headlineWithError(&p), max(share-len("…\n"), 0))
		text.WriteString(line + "\n")
	}
	return text.String()
}

// compareUrgency sorts new and worsening problems first, then those that ended without a recovery, then
// recovered ones, and then unchanged ones.
func compareUrgency(a, b model.AlertProblem) int {
	group := func(p model.AlertProblem) int {
		switch {
		case hasChanged(p) && !isResolved(p):
			return 0
		case p.EndReason != "":
			return 1
		case isResolved(p):
			return 2
		}
		return 3
	}
	return cmp.Or(cmp.Compare(group(a), group(b)), cmp.Compare(severityRank[b.Severity], severityRank[a.Severity]))
}

// title names the alert and its most urgent problem. If that problem has ended, the title counts the
// ended and the firing problems separately.
func title(alert string, d *model.AlertDelivery) string {
	problems := merge(d.Problems)
	text := "[" + alert + "] " + textutil.TruncateRunes(headlineWithError(&problems[0]), maxHeadlineRunes)

	more, firing := len(problems)-1, 0
	if isResolved(problems[0]) {
		listed := countFiringExcept(problems, nil)
		more -= listed
		firing = listed + d.StillFiring
	}

	if more > 0 {
		text += fmt.Sprintf(" (and %d more)", more)
	}
	if firing > 0 {
		text += fmt.Sprintf(" (%d still firing)", firing)
	}
	return text
}

// status describes the progress of a problem. It returns "" for a new one.
func status(p *model.AlertProblem) string {
	switch {
	case p.Kind == job.AlertEventsMissed: // it is created as resolved, but is reported as new
	case p.EndReason != "" && !p.Announced:
		return "Occurred and is no longer reported (" + p.EndReason + ")"
	case p.EndReason != "":
		return "No longer reported (" + p.EndReason + ")"
	case isResolved(*p) && (!p.Announced || p.Count > 0):
		return "Occurred and resolved"
	case isResolved(*p):
		return "Resolved"
	case !hasChanged(*p):
		return "Still unresolved"
	}
	return ""
}

// headline describes a problem in one line.
func headline(p *model.AlertProblem) string {
	var amount string
	switch {
	case p.LastEvent != 0 && p.Overflow:
		amount = textutil.FormatCount(cmp.Or(p.Count, p.Total), "other "+p.Kind+" event") + ", such as"
	case p.LastEvent != 0:
		amount = textutil.FormatCount(cmp.Or(p.Count, p.Total), p.Kind+" event")
	case p.Overflow:
		amount = textutil.FormatCount(p.Total, "other "+p.Kind+" problem") + ", such as"
	}
	return inert(joinNonEmpty(": ", cmp.Or(status(p), severityLabels[p.Severity]), amount, p.Cause))
}

// headlineWithError returns the headline of a problem, followed by its error if it has one.
func headlineWithError(p *model.AlertProblem) string {
	if p.Error == "" {
		return headline(p)
	}
	return joinNonEmpty(" ", headline(p), "Error: "+inert(p.Error))
}

var mentionSign = regexp.MustCompile(`\B@\b`)

// inert keeps untrusted text from forging a line, a link or a mention.
func inert(text string) string {
	text = strings.ReplaceAll(textutil.SingleLine(text), "://", "[:]//")
	return mentionSign.ReplaceAllString(text, "@\u200b")
}

// page returns the dashboard page for a problem.
func page(p *model.AlertProblem) string {
	path := "events"
	switch {
	case p.Overflow && isFromReport(p):
		return health.PageOfKind(new(asCondition(p)))
	case p.LastEvent == 0 && p.Kind != job.AlertEventsMissed:
		return cmp.Or(p.Page, health.Page(new(asCondition(p))))
	case p.Job != 0:
		path = "jobs/" + p.Job.String()
	case p.Run != 0:
		path = "runs/" + p.Run.String()
	}
	return "/#/" + path + "?namespace=" + model.NamespaceName(p.Namespace)
}

var severityLabels = map[string]string{api.SeverityInfo: "Info", api.SeverityWarning: "Warning", api.SeverityCritical: "Critical"}

// describeAll returns one line for each subject, and then a line of advice if there is any.
func describeAll(problems []model.AlertProblem, baseURL string) string {
	var lines []string
	subjects := groupBySubject(problems)
	for _, group := range subjects {
		lines = append(lines, describeSubject(group, baseURL))
	}

	merged := merge(problems)
	first := &merged[0]
	switch {
	case isResolved(*first) && first.Kind != job.AlertEventsMissed: // its fix may no longer be possible
	case len(subjects) == 1 || len(merged) == 1:
		if first.Fix != "" {
			lines = append(lines, "Fix: "+inert(first.Fix))
		}
	case isFromReport(first):
		lines = append(lines, "For the fixes, run "+health.Command(first.Namespace, "doctor")+".")
	}
	return strings.Join(lines, "\n")
}

// describeSubject returns the line for the problems of one subject. Its details and link are those of the first.
func describeSubject(problems []model.AlertProblem, baseURL string) string {
	var parts []string
	for i := range problems {
		parts = append(parts, headlineWithError(&problems[i]))
	}

	p := &problems[0]
	formatTime := func(t job.Time) string { return t.Time().UTC().Format("2006-01-02 15:04:05 UTC") }
	facts := []string{"since " + formatTime(p.Since)}
	addIf := func(present bool, format string, value any) {
		if present {
			facts = append(facts, fmt.Sprintf(format, value))
		}
	}

	addIf(isResolved(*p), "until %s", formatTime(cmp.Or(p.LastEvent, p.ResolvedAt)))
	addIf(p.Count > 0 && p.Total > p.Count, "%d events in total", p.Total)
	addIf(p.Namespace != "" && p.Namespace != job.DefaultNamespace, "namespace %s", p.Namespace)
	addIf(p.Schedule != "" && p.LastEvent != 0, "schedule %s", p.Schedule) // a condition's cause names it

	return fmt.Sprintf("%s (%s) %s", strings.Join(parts, " | "), strings.Join(facts, ", "), baseURL+page(p))
}

func joinNonEmpty(separator string, parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), separator)
}
