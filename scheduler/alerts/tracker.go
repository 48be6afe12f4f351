package alerts

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// maxTextBytes limits the cause and the fix of a problem, and the error of a delivery.
const maxTextBytes = 500

// tracker holds the state of one alert, including the changes that have not been saved.
type tracker struct {
	row      *model.Alert
	loadedAt time.Time
	state    model.AlertState
	// mustSave is set if state has a change that should not wait for saveInterval.
	mustSave     bool
	viewsCluster bool
	// observingSince is when this leader started to see all of the alert's events. Only the time since
	// then counts as quiet, because no job can fail while the cluster is down.
	observingSince time.Time
	// lastAttempt outlives a reload, so that editing an alert does not repeat a delivered message.
	lastAttempt *attempt
}

func cloneState(s *model.AlertState) model.AlertState {
	c := *s
	c.Problems = slices.Clone(s.Problems)
	c.Deliveries = slices.Clone(s.Deliveries)
	return c
}

// load discards the unsaved state if the row has changed. It then removes the problems that the alert
// no longer covers. They get no recovery message, because they may still exist.
func (tr *tracker) load(row *model.Alert, viewsCluster bool) {
	if tr.row == nil || tr.row.Version != row.Version {
		tr.row = row
		tr.state = cloneState(&row.State)
		tr.loadedAt = time.Now()
		tr.mustSave = false
		tr.recordAttempt()
	}

	tr.viewsCluster = viewsCluster
	if slices.ContainsFunc(tr.state.Problems, tr.excludes) {
		tr.state.Problems = slices.DeleteFunc(tr.state.Problems, tr.excludes)
		tr.mustSave = true
	}

	if pending := tr.state.PendingDelivery(); pending != nil && slices.ContainsFunc(pending.Problems, tr.outOfScope) {
		pending.StillFiring = countFiringExcept(tr.state.Problems, pending.Problems)
		pending.Problems = slices.DeleteFunc(slices.Clone(pending.Problems), tr.outOfScope) // the stored row shares the slice
		tr.mustSave = true
		if len(pending.Problems) == 0 {
			pending.State = job.DeliveryDropped
			pending.NextAttemptAt = 0
		}
	}
}

// announceAfterRestore puts the open conditions into the next message, once per restore. They may
// have been announced as resolved after the backup was taken.
func (tr *tracker) announceAfterRestore(restoreIndex uint64) {
	if tr.state.RestoreIndex == restoreIndex {
		return
	}

	tr.state.RestoreIndex = restoreIndex
	for i := range tr.state.Problems {
		if p := &tr.state.Problems[i]; p.Announced && !isResolved(*p) && !tr.row.WatchesEvents() {
			p.Announced = false
			tr.mustSave = true
		}
	}
}

func (tr *tracker) needsSave() bool {
	saved := &tr.row.State
	if tr.mustSave {
		return true
	}
	if time.Since(tr.loadedAt) < saveInterval {
		return false
	}
	return tr.state.Cursor != saved.Cursor || !slices.EqualFunc(tr.state.Problems, saved.Problems, isEquivalent)
}

// isEquivalent ignores the differences that arise constantly and do not need to be saved: text, which
// can contain an age, examples with their reasons, and small changes in free space.
func isEquivalent(a, b model.AlertProblem) bool {
	a.Cause = b.Cause
	a.Fix = b.Fix
	a.Error = b.Error
	a.Page = b.Page
	a.Affected = b.Affected
	a.Job = b.Job
	a.Run = b.Run
	a.Reason = b.Reason
	a.Selector = b.Selector
	if !hasMoreSpace(a.DiskFreeBytes, b.DiskFreeBytes) && !hasMoreSpace(b.DiskFreeBytes, a.DiskFreeBytes) {
		a.DiskFreeBytes = b.DiskFreeBytes
	}
	return reflect.DeepEqual(a, b)
}

func (tr *tracker) namespace() string { return model.NamespaceName(tr.row.Namespace) }

const anyNamespace = "*"

// sources returns the namespaces in which to look for the alert's problems. The empty name stands for
// the cluster itself, and anyNamespace for everything.
func (tr *tracker) sources() []string {
	if tr.row.AllNamespaces {
		return []string{anyNamespace}
	}
	return []string{"", tr.namespace()}
}

// outOfScope reports whether p belongs to a namespace, or to the cluster, that the alert does not cover.
// An alert for all namespaces covers everything, and access.CheckAlert decides whether it may send.
func (tr *tracker) outOfScope(p model.AlertProblem) bool {
	visibleClusterProblem := p.Namespace == "" && tr.viewsCluster
	return !tr.row.AllNamespaces && p.Namespace != tr.namespace() && !visibleClusterProblem
}

// excludes reports whether the alert's scope, kinds or filters rule out p. It ignores the severity, so
// a condition is not reported as resolved when it only becomes less severe.
func (tr *tracker) excludes(p model.AlertProblem) bool {
	spec := &tr.row.AlertSpec
	differs := func(filter, value string) bool { return filter != "" && filter != value }
	switch {
	case p.Kind == job.AlertEventsMissed && p.LastEvent == 0:
		return false
	case tr.outOfScope(p), differs(spec.Schedule, p.Schedule):
		return true
	case p.ID == noSuccessID:
		return spec.NoSuccessFor == 0
	case differs(spec.Queue, p.Queue), differs(spec.Type, p.Type), differs(spec.Workflow, p.Workflow):
		return true
	case p.LastEvent != 0:
		return !slices.Contains(spec.Events, p.Kind) && !slices.Contains(spec.CustomEvents, p.Kind)
	}

	coversKind := slices.ContainsFunc(spec.Conditions, func(kind string) bool { return countsAs(&p, kind) })
	return spec.WatchesEvents() || (len(spec.Conditions) > 0 && !coversKind)
}

// countsAs reports whether an alert for a kind of condition covers p. A schedule's dead letters and failed
// runs have no condition but schedule_failing.
func countsAs(p *model.AlertProblem, kind string) bool {
	switch {
	case p.Kind == kind:
		return true
	case p.Kind != api.ConditionScheduleFailing:
		return false
	case p.Workflow != "":
		return kind == api.ConditionRunsFailing || kind == api.ConditionDeadLetters
	}
	return kind == api.ConditionDeadLetters
}

// problemID returns a short ID for the given parts.
func problemID(parts ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	return hex.EncodeToString(sum[:8])
}

func (tr *tracker) find(id string) *model.AlertProblem {
	for i := range tr.state.Problems {
		if p := &tr.state.Problems[i]; p.ID == id {
			return p
		}
	}
	return nil
}

func namespaceOverflowID(p *model.AlertProblem) string {
	return sharedOverflowID(p.Kind) + "/" + p.Namespace
}

// existingEntry returns p's own entry, or the overflow entry that covers p, or nil.
func (tr *tracker) existingEntry(p *model.AlertProblem) *model.AlertProblem {
	return cmp.Or(tr.find(p.ID), tr.find(namespaceOverflowID(p)), tr.find(sharedOverflowID(p.Kind)))
}

// entryFor returns the entry that tracks p, and adds one if necessary. The result is valid until the
// next call.
//
// A problem has its own entry while there is room. Problems that name a schedule or workflow have a
// separate limit from the others. Beyond these limits, the problems of one kind and namespace share an
// overflow entry, and beyond maxEntries, those of one kind in all namespaces do.
//
// An overflow entry keeps its unnamed members when there is room again, because it would otherwise be
// reported as resolved.
func (tr *tracker) entryFor(p *model.AlertProblem) *model.AlertProblem {
	if e := tr.find(p.ID); e != nil {
		return e
	}

	added := model.AlertProblem{ID: p.ID, Since: p.Since}
	named := tr.countNamed()
	others := len(tr.state.Problems) - named
	overflow := tr.existingEntry(p)
	switch {
	case nameOf(p) != "" && named < job.MaxAlertSubjects: // p gets its own entry
	case overflow != nil:
		return overflow
	case others >= maxEntries:
		added.ID = sharedOverflowID(p.Kind)
		added.Overflow = true
	case others >= job.MaxAlertProblems, nameOf(p) != "":
		added.ID = namespaceOverflowID(p)
		added.Overflow = true
	}

	tr.state.Problems = append(tr.state.Problems, added)
	tr.mustSave = true
	return &tr.state.Problems[len(tr.state.Problems)-1]
}

// refresh copies the description of p to its entry, and marks the entry as unresolved.
func refresh(entry *model.AlertProblem, p model.AlertProblem) {
	p.ID = entry.ID
	p.Overflow = entry.Overflow
	p.Since = entry.Since
	p.Count = entry.Count
	p.Total = entry.Total
	p.Announced = entry.Announced
	p.Incident = entry.Incident
	p.NewErrorAt = max(p.NewErrorAt, entry.NewErrorAt)
	if entry.Announced && p.ErrorGroup != entry.ErrorGroup {
		// A new error is compared with the one that was sent.
		p.Error = entry.Error
		p.ErrorGroup = entry.ErrorGroup
	}
	*entry = p
}

func isResolved(p model.AlertProblem) bool { return p.ResolvedAt != 0 }

func namesJobOrRun(p *model.AlertProblem) bool { return p.Job != 0 || p.Run != 0 }

// hasChanged reports whether p has anything that no message has reported yet.
func hasChanged(p model.AlertProblem) bool { return !p.Announced || p.Count > 0 || isResolved(p) }

// countFiringExcept counts the unresolved problems that are not in listed.
func countFiringExcept(problems, listed []model.AlertProblem) (n int) {
	for _, p := range problems {
		if !isResolved(p) && !slices.ContainsFunc(listed, func(x model.AlertProblem) bool { return x.ID == p.ID }) {
			n++
		}
	}
	return n
}

// hasElapsed reports whether d has passed since the given time. It also returns true if the clock was
// set back by more than d, so that a clock that was wrong cannot silence an alert for long.
func hasElapsed(since, now job.Time, d job.Duration) bool {
	return now.Sub(since) >= d || since.Sub(now) > d
}

// createMessageIfDue moves the changed problems into a new delivery, unless the alert has to wait.
// A muted alert reports only resolved problems, and sends no reminders.
func (tr *tracker) createMessageIfDue(now job.Time) {
	state := &tr.state
	muted, isNews := tr.row.IsMuted(now), hasChanged
	if muted {
		tr.applyMute()
		isNews = isResolved
	}
	reminds := tr.row.RemindEvery > 0 && !muted

	if slices.ContainsFunc(state.Problems, isNews) {
		state.ChangedAt = cmp.Or(state.ChangedAt, now)
	} else {
		state.ChangedAt = 0
	}

	if !tr.isMessageDue(now, reminds) {
		return
	}

	// Every message postpones the next reminder, so with reminders, it has to list every problem.
	listsAll := reminds
	if pending := state.PendingDelivery(); pending != nil {
		if len(tr.acceptedRecipients(pending)) == 0 || tr.lastAttempt.acceptsEvents {
			return
		}
		// A rejected recipient must not delay the others. The new message replaces the one that
		// the recipient has missed.
		markDelivered(pending)
		listsAll = !muted
	}

	postponed := tr.excessNames()
	tr.createMessage(now, func(p model.AlertProblem) bool { return (listsAll || isNews(p)) && !postponed[p.ID] })
}

// isMessageDue reports whether it is time for a message. A change is due once GroupWait has passed since
// the first unreported change, and Interval since the previous message. Without changes, only a
// reminder can be due.
func (tr *tracker) isMessageDue(now job.Time, reminds bool) bool {
	state := &tr.state
	var previous job.Time
	if len(state.Deliveries) > 0 {
		previous = state.Deliveries[0].CreatedAt
	}

	if state.ChangedAt != 0 {
		return hasElapsed(state.ChangedAt, now, tr.row.GroupWait) && hasElapsed(previous, now, tr.row.Interval)
	}
	return reminds && len(state.Problems) > 0 && hasElapsed(previous, now, tr.row.RemindEvery)
}

// createMessage adds a delivery with the selected problems, which must include all resolved ones.
func (tr *tracker) createMessage(now job.Time, selected func(model.AlertProblem) bool) {
	state := &tr.state
	delivery := model.AlertDelivery{
		ID:          "msg_" + rand.Text(),
		State:       job.DeliveryPending,
		CreatedAt:   now,
		ClusterWide: tr.row.AllNamespaces,
	}
	delivery.EndedIncidents = tr.updateIncidents(delivery.ID, selected)

	for i := range state.Problems {
		if p := &state.Problems[i]; selected(*p) {
			delivery.Problems = append(delivery.Problems, *p)
			delivery.ClusterWide = delivery.ClusterWide || p.Namespace == ""
			p.Announced = true
			p.Count = 0
		}
	}

	sortForMessage(delivery.Problems)
	delivery.StillFiring = countFiringExcept(state.Problems, delivery.Problems)
	delivery.Title = title(tr.row.Name, &delivery)

	state.Problems = slices.DeleteFunc(state.Problems, isResolved)
	state.ChangedAt = 0
	tr.mustSave = true
	older := sliceutil.First(state.Deliveries, job.MaxAlertDeliveries-1)
	state.Deliveries = slices.Insert(older, 0, delivery)
}
