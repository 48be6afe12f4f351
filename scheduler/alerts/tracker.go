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
func (k *tracker) load(row *model.Alert, viewsCluster bool) {
	if k.row == nil || k.row.Version != row.Version {
		k.row = row
		k.state = cloneState(&row.State)
		k.loadedAt = time.Now()
		k.mustSave = false
		k.recordAttempt()
	}

	k.viewsCluster = viewsCluster
	if slices.ContainsFunc(k.state.Problems, k.excludes) {
		k.state.Problems = slices.DeleteFunc(k.state.Problems, k.excludes)
		k.mustSave = true
	}

	if pending := k.state.PendingDelivery(); pending != nil && slices.ContainsFunc(pending.Problems, k.outOfScope) {
		pending.StillFiring = countFiringExcept(k.state.Problems, pending.Problems)
		pending.Problems = slices.DeleteFunc(slices.Clone(pending.Problems), k.outOfScope) // the stored row shares the slice
		k.mustSave = true
		if len(pending.Problems) == 0 {
			pending.State = job.DeliveryDropped
			pending.NextAttemptAt = 0
		}
	}
}

// announceAfterRestore puts the open conditions into the next message, once per restore. They may
// have been announced as resolved after the backup was taken.
func (k *tracker) announceAfterRestore(restoreIndex uint64) {
	if k.state.RestoreIndex == restoreIndex {
		return
	}

	k.state.RestoreIndex = restoreIndex
	for i := range k.state.Problems {
		if p := &k.state.Problems[i]; p.Announced && !isResolved(*p) && !k.row.WatchesEvents() {
			p.Announced = false
			k.mustSave = true
		}
	}
}

func (k *tracker) needsSave() bool {
	saved := &k.row.State
	if k.mustSave {
		return true
	}
	return time.Since(k.loadedAt) >= saveInterval &&
		(k.state.Cursor != saved.Cursor || !slices.EqualFunc(k.state.Problems, saved.Problems, isEquivalent))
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

func (k *tracker) namespace() string { return cmp.Or(k.row.Namespace, job.DefaultNamespace) }

const anyNamespace = "*"

// sources returns the namespaces in which to look for the alert's problems. The empty name stands for
// the cluster itself, and anyNamespace for everything.
func (k *tracker) sources() []string {
	if k.row.AllNamespaces {
		return []string{anyNamespace}
	}
	return []string{"", k.namespace()}
}

// outOfScope reports whether p belongs to a namespace, or to the cluster, that the alert does not cover.
// An alert for all namespaces covers everything, and access.CheckAlert decides whether it may send.
func (k *tracker) outOfScope(p model.AlertProblem) bool {
	visibleClusterProblem := p.Namespace == "" && k.viewsCluster
	return !k.row.AllNamespaces && p.Namespace != k.namespace() && !visibleClusterProblem
}

// excludes reports whether the alert's scope, kinds or filters rule out p. It ignores the severity, so
// a condition is not reported as resolved when it only becomes less severe.
func (k *tracker) excludes(p model.AlertProblem) bool {
	spec := &k.row.AlertSpec
	differs := func(filter, value string) bool { return filter != "" && filter != value }
	switch {
	case p.Kind == job.AlertEventsMissed && p.LastEvent == 0:
		return false
	case k.outOfScope(p), differs(spec.Schedule, p.Schedule):
		return true
	case p.ID == noSuccessID:
		return spec.NoSuccessFor == 0
	case differs(spec.Queue, p.Queue), differs(spec.Type, p.Type), differs(spec.Workflow, p.Workflow):
		return true
	case p.LastEvent != 0:
		return !slices.Contains(spec.Events, p.Kind) && !slices.Contains(spec.CustomEvents, p.Kind)
	}
	return spec.WatchesEvents() || len(spec.Conditions) > 0 && !slices.ContainsFunc(spec.Conditions, func(kind string) bool { return countsAs(&p, kind) })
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

func (k *tracker) find(id string) *model.AlertProblem {
	for i := range k.state.Problems {
		if p := &k.state.Problems[i]; p.ID == id {
			return p
		}
	}
	return nil
}

func namespaceOverflowID(p *model.AlertProblem) string {
	return sharedOverflowID(p.Kind) + "/" + p.Namespace
}

// existingEntry returns p's own entry, or the overflow entry that covers p, or nil.
func (k *tracker) existingEntry(p *model.AlertProblem) *model.AlertProblem {
	return cmp.Or(k.find(p.ID), k.find(namespaceOverflowID(p)), k.find(sharedOverflowID(p.Kind)))
}

// entryFor returns the entry that tracks p, and adds one if necessary. The result is valid until the
// next call. An overflow entry keeps its unnamed members when there is room again, because it would otherwise
// be reported as resolved.
func (k *tracker) entryFor(p *model.AlertProblem) *model.AlertProblem {
	if e := k.find(p.ID); e != nil {
		return e
	}
	added, named := model.AlertProblem{ID: p.ID, Since: p.Since}, k.countNamed()
	switch overflow, others := k.existingEntry(p), len(k.state.Problems)-named; {
	case nameOf(p) != "" && named < job.MaxAlertSubjects:
	case overflow != nil:
		return overflow
	case others >= maxEntries:
		added.ID = sharedOverflowID(p.Kind)
		added.Overflow = true
	case others >= job.MaxAlertProblems, nameOf(p) != "":
		added.ID = namespaceOverflowID(p)
		added.Overflow = true
	}

	k.state.Problems = append(k.state.Problems, added)
	k.mustSave = true
	return &k.state.Problems[len(k.state.Problems)-1]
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
func (k *tracker) createMessageIfDue(now job.Time) {
	state := &k.state
	muted, isNews := k.row.IsMuted(now), hasChanged
	if muted {
		k.applyMute()
		isNews = isResolved
	}
	reminds := k.row.RemindEvery > 0 && !muted

	state.ChangedAt = cmp.Or(state.ChangedAt, now)
	if !slices.ContainsFunc(state.Problems, isNews) {
		state.ChangedAt = 0
	}

	var previous job.Time
	if len(state.Deliveries) > 0 {
		previous = state.Deliveries[0].CreatedAt
	}
	due := reminds && len(state.Problems) > 0 && hasElapsed(previous, now, k.row.RemindEvery)
	if state.ChangedAt != 0 {
		due = hasElapsed(state.ChangedAt, now, k.row.GroupWait) && hasElapsed(previous, now, k.row.Interval)
	}
	if !due {
		return
	}

	// Every message postpones the next reminder, so with reminders, it has to list every problem.
	listsAll := reminds
	if pending := state.PendingDelivery(); pending != nil {
		if len(k.acceptedRecipients(pending)) == 0 {
			return
		}
		// A rejected recipient must not delay the others. The new message replaces the one that
		// the recipient has missed.
		markDelivered(pending)
		listsAll = !muted
	}

	postponed := k.excessNames()
	k.createMessage(now, func(p model.AlertProblem) bool { return (listsAll || isNews(p)) && !postponed[p.ID] })
}

// createMessage adds a delivery with the selected problems, which must include all resolved ones.
func (k *tracker) createMessage(now job.Time, selected func(model.AlertProblem) bool) {
	state := &k.state
	delivery := model.AlertDelivery{
		ID:          "msg_" + rand.Text(),
		State:       job.DeliveryPending,
		CreatedAt:   now,
		ClusterWide: k.row.AllNamespaces,
	}
	delivery.EndedIncidents = k.updateIncidents(delivery.ID, selected)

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
	delivery.Title = title(k.row.Name, &delivery)

	state.Problems = slices.DeleteFunc(state.Problems, isResolved)
	state.ChangedAt = 0
	k.mustSave = true
	state.Deliveries = slices.Insert(state.Deliveries[:min(len(state.Deliveries), job.MaxAlertDeliveries-1)], 0, delivery)
}
