package alerts

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/scheduler/health"
)

// healthInterval is how often conditions are evaluated. The first evaluation also waits this long, so
// that it does not see a report from during the election.
const healthInterval = 4 * time.Second

// editLookback limits the age of the past schedule failures that an edited alert reports. Wider
// filters must not bring up old failures, but the latest ones may not have been examined yet.
const editLookback = 10 * job.Second

// noSuccessID is the ID of the problem that AlertSpec.NoSuccessFor causes.
const noSuccessID = "no_success"

var severityRank = map[string]int{api.SeverityInfo: 1, api.SeverityWarning: 2, api.SeverityCritical: 3}

// problemIndex holds problems by namespace, and all of them under anyNamespace.
type problemIndex map[string][]*model.AlertProblem

func (x problemIndex) add(c *api.Condition, now job.Time) {
	p := &model.AlertProblem{
		ID:                   problemID(c.ID),
		Kind:                 c.Kind,
		Severity:             c.Severity,
		Cause:                plainCause(c.Cause),
		Fix:                  truncateFix(c.Fix),
		Namespace:            c.Namespace,
		Queue:                c.Queue,
		Type:                 c.Type,
		Schedule:             c.Schedule,
		Workflow:             c.Workflow,
		Step:                 c.Step,
		Job:                  c.Job,
		Run:                  c.Run,
		Since:                cmp.Or(c.Since, now),
		NewErrorAt:           c.NewErrorAt,
		DiskFreeBytes:        c.DiskFreeBytes,
		CertificateExpiry:    c.CertificateExpiry,
		OfflineAgents:        c.OfflineAgents,
		DeletedWorkflow:      c.DeletedWorkflow,
		Error:                plainCause(c.Error),
		ErrorGroup:           c.ErrorGroup,
		Page:                 c.Page,
		Affected:             c.Count,
		AffectedIsLowerBound: c.CountIsLowerBound,
		Reason:               c.Reason,
		Selector:             c.Selector,
		PinnedVersion:        c.PinnedVersion,
	}
	x[p.Namespace] = append(x[p.Namespace], p)
	x[anyNamespace] = append(x[anyNamespace], p)
}

// controlCodes matches ANSI control sequences, and control characters other than tabs and line breaks.
var controlCodes = regexp.MustCompile(`\x1b\[[0-?]*[ -/]*[@-~]|[^\P{Cc}\t\n\r]`)

// plainCause shortens a cause and removes the control codes that a command's output may contain.
func plainCause(cause string) string {
	return textutil.Truncate(controlCodes.ReplaceAllString(cause, ""), maxTextBytes)
}

// truncateFix shortens a fix. It never keeps part of a command, which would lack its filters or namespace.
func truncateFix(fix string) string {
	short := textutil.Truncate(fix, maxTextBytes)
	if strings.Count(short, "`")%2 == 0 {
		return short
	}
	return short[:strings.LastIndex(short, "`")] + "the command that `orrery doctor` shows."
}

// selectFor returns the problems that an alert selects. An alert does not report its own failing
// delivery, because that message could only arrive after the failure has ended.
func (x problemIndex) selectFor(tr *tracker) (selected []*model.AlertProblem) {
	own := problemID(health.DeliveryConditionID(tr.row))
	for _, namespace := range tr.sources() {
		for _, p := range x[namespace] {
			if p.ID != own && !tr.excludes(*p) {
				selected = append(selected, p)
			}
		}
	}
	return selected
}

// observeConditions takes a health report, and updates the problems of the alerts that watch conditions
// rather than events.
func (t *term) observeConditions(ctx context.Context, trackers []*tracker) {
	watchers := sliceutil.Filter(trackers, func(tr *tracker) bool { return !tr.row.WatchesEvents() })
	if len(watchers) == 0 {
		return
	}

	report := t.cfg.CheckHealth(ctx)
	conditions := problemIndex{}
	now := t.cfg.Machine.Now()
	for i := range report.Conditions {
		conditions.add(&report.Conditions[i], now)
	}
	t.reports.record(&report, now)

	failures, stillFailing := t.latestScheduleFailures(now)
	recovery := &recoveryCheck{
		machine:    t.cfg.Machine,
		report:     &report,
		conditions: conditions,
		nodes:      t.cfg.NodeStatuses,
		now:        now,
	}

	for _, tr := range watchers {
		current := conditions.selectFor(tr)
		current = append(current, tr.examineFailures(failures, stillFailing, now)...)
		if p := tr.noSuccessProblem(t.schedule(tr), now); p != nil {
			current = append(current, p)
		}
		current = append(current, t.reports.uncheckedProblems(tr, now)...)
		// Do not open a problem that may still end by itself. One that is already tracked stays open.
		current = slices.DeleteFunc(current, func(p *model.AlertProblem) bool {
			return tr.find(p.ID) == nil && recovery.mayEndByItself(ctx, tr, p)
		})

		tr.updateConditions(ctx, current, recovery)
		tr.announceNewMembers(current, t.reports.appearedAt)
	}
}

// latestScheduleFailures returns the latest failure and the latest missed tick of every schedule. A health
// report is not enough, because a schedule can fail and recover between two reports, or while there is no
// leader. stillFailing is indexed by problem ID.
func (t *term) latestScheduleFailures(now job.Time) (failures problemIndex, stillFailing map[string]bool) {
	failures, stillFailing = problemIndex{}, map[string]bool{}
	window := t.cfg.Machine.Settings().EffectiveSettings().HealthWindow
	for _, s := range t.cfg.Machine.Schedules() {
		if c, ok := health.LatestScheduleFailure(t.cfg.Machine, s); ok {
			failures.add(&c, now)
			stillFailing[problemID(c.ID)] = health.IsFailing(s, now, window)
		}
		if c, ok := health.LatestScheduleMiss(t.cfg.Machine, s); ok {
			failures.add(&c, now)
			stillFailing[problemID(c.ID)] = health.HasMissedTicks(s, now, window)
		}
	}
	return failures, stillFailing
}

// examineFailures returns the schedule failures that are new to the alert, and the tracked ones that
// continue. It advances FailuresThrough past the new ones.
func (tr *tracker) examineFailures(
	failures problemIndex, stillFailing map[string]bool, now job.Time,
) (current []*model.AlertProblem) {
	tr.state.FailuresThrough = min(tr.state.FailuresThrough, now) // the clock may have been set back
	examined := tr.state.FailuresThrough
	if cutoff := tr.row.UpdatedAt.Add(-editLookback); cutoff <= now {
		examined = max(examined, cutoff)
	}

	for _, p := range failures.selectFor(tr) {
		isNew := examined < p.Since && p.Since <= now
		if isNew {
			current = append(current, p)
			tr.state.FailuresThrough = max(tr.state.FailuresThrough, p.Since)
			tr.mustSave = true
		} else if stillFailing[p.ID] && tr.existingEntry(p) != nil {
			// Only a success resolves a failure. The report may be outdated, and it omits paused schedules.
			current = append(current, p)
		}
	}
	return current
}

// schedule returns the schedule that an alert names, or nil.
func (t *term) schedule(tr *tracker) *model.Schedule {
	s, _ := t.cfg.Machine.Schedule(model.KeyOf(tr.row.Namespace, tr.row.Schedule))
	return s
}

// noSuccessProblem returns a problem if the alert expects s to have succeeded by now. Pausing or resuming
// the schedule does not change that. If the schedule was deleted, s is nil.
func (tr *tracker) noSuccessProblem(s *model.Schedule, now job.Time) *model.AlertProblem {
	if tr.row.NoSuccessFor == 0 {
		return nil
	}

	name := tr.row.Schedule
	p := &model.AlertProblem{
		ID:        noSuccessID,
		Kind:      api.ConditionScheduleMissed,
		Severity:  api.SeverityCritical,
		Namespace: tr.namespace(),
		Schedule:  name,
		Since:     now,
	}
	if s == nil {
		p.Cause = fmt.Sprintf("Schedule %s was deleted, but is expected to succeed every %s.", name, tr.row.NoSuccessFor)
		p.Fix = "Create the schedule again. If the alert is no longer needed, run " +
			health.Command(p.Namespace, "alert rm", tr.row.Name) + "."
		return p
	}

	p.Since = lastSuccessTime(s, tr.row.NoSuccessFor)
	if now.Sub(p.Since) <= tr.row.NoSuccessFor {
		return nil
	}

	p.Cause = fmt.Sprintf("Schedule %s has not succeeded in %s.", name, tr.row.NoSuccessFor)
	p.Fix = "Check its results and ticks with " + health.Command(p.Namespace, "schedule show", name) + "."
	if s.Paused {
		p.Cause += " It is paused."
		p.Fix = "Resume it with " + health.Command(p.Namespace, "schedule resume", name) + "."
	}
	return p
}

// lastSuccessTime returns when s last succeeded, or else when it starts. A tick that started more than
// maxDelay late, such as a backfill, counts as of its planned time.
func lastSuccessTime(s *model.Schedule, maxDelay job.Duration) job.Time {
	last := s.OutcomesOrZero().LastSuccess
	if last == nil {
		return max(s.CreatedAt, s.Start)
	}

	// The time between planning and finishing, less the run time and the intended delays, is how late the tick started.
	startDelay := last.FinishedAt.Sub(last.PlannedAt) - last.Duration - s.Jitter - s.Template.Effective(nil).Delay // a job type sets no delay
	if !last.Manual && startDelay > maxDelay {
		return max(last.PlannedAt, s.CreatedAt)
	}
	return last.FinishedAt
}

// updateConditions adds and refreshes the current problems, which must be sorted by descending severity
// within each kind. It ends the other problems, unless they are only hidden.
//
// Several problems can share an overflow entry. They are its members, and the first one, which is the
// most severe, describes the entry.
func (tr *tracker) updateConditions(ctx context.Context, current []*model.AlertProblem, recovery *recoveryCheck) {
	seen, members := map[string]bool{}, map[string]int64{}
	for _, p := range current {
		isIgnored := severityRank[p.Severity] < severityRank[tr.row.MinSeverity] && tr.find(p.ID) == nil
		if seen[p.ID] || isIgnored {
			continue
		}
		seen[p.ID] = true

		entry := tr.entryFor(p)
		members[entry.ID]++
		if members[entry.ID] > 1 {
			continue
		}

		isNew := entry.Kind == "" // entryFor adds an entry without a description
		worse := isWorse(p, entry) || recovery.failedDifferently(p, entry)
		tr.mustSave = tr.mustSave || worse || isResolved(*entry)
		entry.Announced = entry.Announced && !worse
		refresh(entry, *p)
		if isNew {
			tr.joinOutage(entry)
		}
	}

	tr.settleEntries(ctx, members, recovery)
}

// settleEntries ends the entries that have no members left, and updates the totals of overflow entries.
// members holds the number of current problems of each entry. An overflow entry that has grown is
// announced again, but one that has shrunk is not.
func (tr *tracker) settleEntries(ctx context.Context, members map[string]int64, recovery *recoveryCheck) {
	for i := range tr.state.Problems {
		entry := &tr.state.Problems[i]
		count := members[entry.ID]
		disappeared := count == 0 && !isResolved(*entry)
		announcedOverflow := entry.Overflow && entry.Announced
		switch {
		case disappeared && recovery.isFlapping(entry): // keep it open
		case disappeared && !recovery.isHidden(entry, tr.row.AllNamespaces) && !tr.outageContinues(entry, members):
			entry.ResolvedAt = recovery.now
			entry.EndReason = recovery.endReason(ctx, entry)
			tr.mustSave = true
		case entry.Overflow && count > entry.Total:
			entry.Total = count
			entry.Announced = false
			tr.mustSave = true
		case announcedOverflow && count > 0 && !recovery.isHidden(entry, tr.row.AllNamespaces):
			entry.Total = count
		}
	}
}
