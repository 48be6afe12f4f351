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
func (x problemIndex) selectFor(k *tracker) (selected []*model.AlertProblem) {
	own := problemID(health.DeliveryConditionID(k.row))
	for _, namespace := range k.sources() {
		for _, p := range x[namespace] {
			if p.ID != own && !k.excludes(*p) {
				selected = append(selected, p)
			}
		}
	}
	return selected
}

func (t *term) observeConditions(ctx context.Context, trackers []*tracker) {
	list := slices.DeleteFunc(slices.Clone(trackers), func(k *tracker) bool { return k.row.WatchesEvents() })
	if len(list) == 0 {
		return
	}
	report := t.cfg.CheckHealth(ctx)
	conditions := problemIndex{}
	failures := problemIndex{}
	now := t.cfg.Machine.Now()
	for i := range report.Conditions {
		conditions.add(&report.Conditions[i], now)
	}
	t.reports.record(&report, now)
	// A schedule can fail or miss a tick, and then recover, between two reports, or while there is no leader.
	stillFailing, window := map[string]bool{}, t.cfg.Machine.Settings().EffectiveSettings().HealthWindow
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
	recovery := &recoveryCheck{
		machine:    t.cfg.Machine,
		report:     &report,
		conditions: conditions,
		nodes:      t.cfg.NodeStatuses,
		now:        now,
	}
	for _, k := range list {
		current := conditions.selectFor(k)
		k.state.FailuresThrough = min(k.state.FailuresThrough, now) // the clock may have been set back
		examined := k.state.FailuresThrough
		if cutoff := k.row.UpdatedAt.Add(-editLookback); cutoff <= now {
			examined = max(examined, cutoff)
		}
		for _, p := range failures.selectFor(k) {
			// Only a success resolves a failure. The report may be outdated, and it omits paused schedules.
			isNew := examined < p.Since && p.Since <= now
			if isNew || stillFailing[p.ID] && k.existingEntry(p) != nil {
				current = append(current, p)
			}
			if isNew {
				k.state.FailuresThrough = max(k.state.FailuresThrough, p.Since)
				k.mustSave = true
			}
		}
		if p := k.noSuccessProblem(t.schedule(k), now); p != nil {
			current = append(current, p)
		}
		current = append(current, t.reports.uncheckedProblems(k, now)...)
		current = slices.DeleteFunc(current, func(p *model.AlertProblem) bool { return k.find(p.ID) == nil && recovery.mayPass(ctx, k, p) })
		k.updateConditions(ctx, current, recovery)
		k.announceNewMembers(current, t.reports.appearedAt)
	}
}

// schedule returns the schedule that an alert names, or nil.
func (t *term) schedule(k *tracker) *model.Schedule {
	s, _ := t.cfg.Machine.Schedule(model.KeyOf(k.row.Namespace, k.row.Schedule))
	return s
}

// noSuccessProblem returns a problem if the alert expects s to have succeeded by now. Pausing or resuming
// the schedule does not change that. If the schedule was deleted, s is nil.
func (k *tracker) noSuccessProblem(s *model.Schedule, now job.Time) *model.AlertProblem {
	if k.row.NoSuccessFor == 0 {
		return nil
	}

	name := k.row.Schedule
	p := &model.AlertProblem{
		ID:        noSuccessID,
		Kind:      api.ConditionScheduleMissed,
		Severity:  api.SeverityCritical,
		Namespace: k.namespace(),
		Schedule:  name,
		Since:     now,
	}
	if s == nil {
		p.Cause = fmt.Sprintf("Schedule %s was deleted, but is expected to succeed every %s.", name, k.row.NoSuccessFor)
		p.Fix = "Create the schedule again. If the alert is no longer needed, run " +
			health.Command(p.Namespace, "alert rm", k.row.Name) + "."
		return p
	}

	p.Since = lastSuccessTime(s, k.row.NoSuccessFor)
	if now.Sub(p.Since) <= k.row.NoSuccessFor {
		return nil
	}

	p.Cause = fmt.Sprintf("Schedule %s has not succeeded in %s.", name, k.row.NoSuccessFor)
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
	switch r := s.OutcomesOrZero().LastSuccess; {
	case r == nil:
		return max(s.CreatedAt, s.Start)
	case !r.Manual && r.FinishedAt.Sub(r.PlannedAt)-r.Duration-s.Jitter-s.Template.Delay > maxDelay:
		return max(r.PlannedAt, s.CreatedAt)
	default:
		return r.FinishedAt
	}
}

// updateConditions adds and refreshes the current problems, which must be sorted by descending severity
// within each kind. It ends the other problems, unless they are only hidden.
func (k *tracker) updateConditions(ctx context.Context, current []*model.AlertProblem, recovery *recoveryCheck) {
	seen, members := map[string]bool{}, map[string]int64{}
	for _, p := range current {
		if seen[p.ID] || severityRank[p.Severity] < severityRank[k.row.MinSeverity] && k.find(p.ID) == nil {
			continue
		}
		seen[p.ID] = true

		entry := k.entryFor(p)
		members[entry.ID]++
		if members[entry.ID] > 1 {
			continue
		}
		isNew, worse := entry.Kind == "", isWorse(p, entry) || recovery.failedDifferently(p, entry)
		k.mustSave = k.mustSave || worse || isResolved(*entry)
		entry.Announced = entry.Announced && !worse
		refresh(entry, *p)
		if isNew {
			k.joinOutage(entry)
		}
	}

	for i := range k.state.Problems {
		entry := &k.state.Problems[i]
		count := members[entry.ID]
		disappeared, announcedOverflow := count == 0 && !isResolved(*entry), entry.Overflow && entry.Announced
		switch {
		case disappeared && recovery.isFlapping(entry): // keep it open
		case disappeared && !recovery.isHidden(entry, k.row.AllNamespaces) && !k.outageContinues(entry, members):
			entry.ResolvedAt = recovery.now
			entry.EndReason = recovery.endReason(ctx, entry)
			k.mustSave = true
		case entry.Overflow && count > entry.Total:
			entry.Total = count
			entry.Announced = false
			k.mustSave = true
		case announcedOverflow && count > 0 && !recovery.isHidden(entry, k.row.AllNamespaces):
			entry.Total = count
		}
	}
}
