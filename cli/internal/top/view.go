package top

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/gdamore/tcell/v3"
	"github.com/gdamore/tcell/v3/color"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// snapshotStaleAfter is the age after which the status line marks a snapshot as stale.
const snapshotStaleAfter = 7 * time.Second

// view lays out a snapshot as lines of text.
type view struct {
	snapshot
	// fetchErr is the error from the latest fetch, or nil if it succeeded.
	fetchErr  error
	namespace string
	// sortOrderIndex is the current sort order, as an index into typeSortOrders. scrollOffset is
	// the index of the first job type on the screen, and visibleTypeRowCount is the number of job
	// types that are shown.
	sortOrderIndex, scrollOffset, visibleTypeRowCount int
}

type styledLine struct {
	text  string
	style tcell.Style
}

// typeSortOrders lists the columns that job types can be sorted by. Each sort puts the highest
// value first.
var typeSortOrders = []struct {
	name string
	key  func(api.TypeStats) int64
}{
	{"pending", func(t api.TypeStats) int64 { return t.Counts[job.Pending] }},
	{"active", func(t api.TypeStats) int64 { return t.Counts[job.Dispatched] + t.Counts[job.Running] }},
	{"done", func(t api.TypeStats) int64 { return t.CompletedLastMinute }},
	{"errors", func(t api.TypeStats) int64 { return t.FailedLastMinute }},
}

// render returns the lines to display. It also adjusts scrollOffset, so that the user cannot scroll
// past either end of the list of job types.
func (v *view) render(width, height int, now time.Time) []styledLine {
	if height < 1 {
		return nil
	}

	types := v.typeTableLines(width)
	maxProblems := height / 5 // leave most of the screen for the job types
	header := append(v.summaryLines(width, maxProblems, now), types[0])
	rows := types[1:]

	// The rows get the lines that remain after the header and the status line.
	v.visibleTypeRowCount = min(max(height-1-len(header), 0), len(rows))
	v.scrollOffset = min(max(v.scrollOffset, 0), len(rows)-v.visibleTypeRowCount)

	page := make([]styledLine, height)
	copy(page, append(header, rows[v.scrollOffset:v.scrollOffset+v.visibleTypeRowCount]...))
	page[height-1] = v.statusLine(now)
	for i := range page {
		page[i].text = output.TruncateToWidth(page[i].text, width)
	}
	return page
}

func (v *view) isStale(now time.Time) bool {
	return v.fetchErr != nil || now.Sub(v.FetchedAt) > snapshotStaleAfter
}

// statusLine returns the bottom line. It shows the key bindings, or a warning if the snapshot is
// stale.
func (v *view) statusLine(now time.Time) styledLine {
	if v.isStale(now) {
		text := fmt.Sprintf("data is %s old, reconnecting", output.FormatAge(job.TimeOf(v.FetchedAt), now))
		if v.fetchErr != nil {
			text += ": " + textutil.SingleLine(output.Sanitize(v.fetchErr.Error()))
		}
		return styledLine{text, tcell.StyleDefault.Foreground(color.Red).Reverse(true)}
	}

	typeCount := textutil.FormatCount(len(v.Stats.Types)+v.Stats.OmittedTypeCount, "type")
	text := fmt.Sprintf("q quit   s sort (%s)   ↑↓ scroll (%d of %s)   %s",
		typeSortOrders[v.sortOrderIndex].name, v.visibleTypeRowCount, typeCount, v.FetchedAt.Format(time.TimeOnly))
	return styledLine{text, tcell.StyleDefault.Dim(true)}
}

// summaryLines returns the lines that appear above the table of job types. They list up to maxItems
// problems that need an operator's attention. A width of 0 means no limit.
func (v *view) summaryLines(width, maxItems int, now time.Time) (lines []styledLine) {
	add := func(c color.Color, format string, args ...any) {
		lines = append(lines, styledLine{output.Sanitize(fmt.Sprintf(format, args...)), tcell.StyleDefault.Foreground(c)})
	}

	agents, jobs := v.Overview.Agents, v.Stats.Counts
	nodes, textColor := nodeSummaryText(v.Cluster)
	add(textColor, "nodes      %s", nodes)
	add(color.Default, "agents     %d ready, %d cordoned, %d draining, %d offline, %d of %s busy",
		agents.Ready, agents.Cordoned, agents.Draining, agents.Offline, agents.BusySlots, textutil.FormatCount(agents.Slots, "slot"))
	add(color.Default, "jobs       %s active, %s pending, %s scheduled",
		output.FormatThousands(jobs[job.Dispatched]+jobs[job.Running]),
		output.FormatThousands(jobs[job.Pending]), output.FormatThousands(jobs[job.Scheduled]))
	lines = append(lines, styledLine{})

	const labelWidth = 26 // width of the label and value before a sparkline
	minutes := v.History.Series[0].Points
	if width > 0 {
		sparklineWidth := max(width-labelWidth, 0) // one cell per minute; the oldest minutes are dropped
		minutes = sliceutil.Last(minutes, sparklineWidth)
	}

	var done, failed, waits []int64
	var latestMaxWait job.Duration // the longest wait in the most recent minute in which any job started
	for _, minute := range minutes {
		var longest int64
		switch {
		case minute.NoData:
			minute.Completed = output.NoData
			minute.FailedAttempts = output.NoData
			longest = output.NoData
		case minute.Wait != nil:
			latestMaxWait, longest = minute.Wait.Max, int64(minute.Wait.Max)
		}
		done = append(done, minute.Completed)
		failed = append(failed, minute.FailedAttempts)
		waits = append(waits, longest)
	}

	add(color.Green, "completed  %-14s %s", output.FormatThousands(v.Stats.CompletedLastMinute)+"/min", output.Sparkline(done))
	add(color.Red, "errors     %-14s %s", output.FormatThousands(v.Stats.FailedLastMinute)+"/min", output.Sparkline(failed))
	add(color.Teal, "max wait   %-14s %s", output.FormatElapsed(latestMaxWait.Duration()), output.Sparkline(waits))
	lines = append(lines, styledLine{})

	switch {
	case v.isStale(now):
		add(color.Red, "health     unknown (no connection)")
	case v.Health.Status == api.HealthOK:
		add(color.Default, "health     ok")
	default:
		add(severityColor(v.Health.Status), "health     %s (`orrery doctor` shows details and fixes)", v.Health.Status)
	}
	for i, c := range v.Health.Conditions {
		if i == maxItems {
			add(color.Olive, "! and %d more", len(v.Health.Conditions)-i)
			break
		}
		add(severityColor(c.Severity), "! %s", strings.TrimSpace(c.Cause+" "+c.Error))
	}
	return append(lines, styledLine{})
}

func severityColor(severity string) color.Color {
	switch severity {
	case api.SeverityCritical:
		return color.Red
	case api.SeverityInfo:
		return color.Default
	}
	return color.Olive
}

// typeTableLines returns the lines of the job type table, starting with its header.
func (v *view) typeTableLines(width int) (lines []styledLine) {
	sortKey := typeSortOrders[v.sortOrderIndex].key
	sorted := slices.SortedFunc(slices.Values(v.Stats.Types), func(a, b api.TypeStats) int {
		return cmp.Or(cmp.Compare(sortKey(b), sortKey(a)), cmp.Compare(a.Type, b.Type))
	})

	var text strings.Builder
	table := TypeStatsTable(&text, sorted, v.FetchedAt)
	table.MaxWidth = width
	table.DroppableHeaders = []string{"SCHEDULED", "DEAD", "OLDEST", "ERRORS/MIN"}
	_ = table.Flush() // writing to a strings.Builder cannot fail

	for line := range strings.Lines(text.String()) {
		lines = append(lines, styledLine{text: strings.TrimSuffix(line, "\n")})
	}
	lines[0].style = tcell.StyleDefault.Bold(true)
	return lines
}

// nodeSummaryText returns a line that shows the node count, the leader and any nodes that are not
// ready. It also returns the color for that line. The color is red if there is no leader, or if any
// node is not ready.
func nodeSummaryText(c *api.ClusterInfo) (string, color.Color) {
	if c == nil {
		return "hidden (needs the viewer role in all namespaces)", color.Default
	}
	if c.Leader == "" {
		return fmt.Sprintf("%d, no leader", len(c.Servers)), color.Red
	}

	parts, textColor := []string{fmt.Sprintf("%d, leader %s", len(c.Servers), c.Leader)}, color.Default
	for i := range c.Members {
		if m := &c.Members[i]; m.State != "ready" {
			parts = append(parts, m.ID+" is "+string(cmp.Or(m.State, "unknown")))
			textColor = color.Red
		}
	}
	return strings.Join(parts, ", "), textColor
}

// TypeStatsTable returns a table of job counts and rates by type. `orrery stats` and `orrery queue
// show` use it too.
func TypeStatsTable(w io.Writer, types []api.TypeStats, now time.Time) *output.Table {
	t := output.NewTable(w, "TYPE", "SCHEDULED", "PENDING", "OLDEST", "ACTIVE", "DONE/MIN", "ERRORS/MIN", "DEAD")
	for _, s := range types {
		counts := s.Counts
		t.AddRow(s.Type, counts[job.Scheduled], counts[job.Pending], output.FormatAge(s.OldestWaitingAt, now),
			counts[job.Dispatched]+counts[job.Running], s.CompletedLastMinute, s.FailedLastMinute,
			counts[job.Failed]+counts[job.TimedOut])
	}
	return t
}
