package alerts

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

const (
	// maxConcurrentSends limits the attempts in flight. A namespace may use maxSendsPerNamespace of
	// them and a channel one, so a receiver that hangs does not delay the others.
	maxConcurrentSends   = 12
	maxSendsPerNamespace = 3
	// reservedSends slots are only for namespaces that have no attempt in flight.
	reservedSends = 6
	// The delay before a retry doubles from minBackoff to maxBackoff.
	minBackoff = 2 * job.Second
	maxBackoff = 5 * job.Minute
	// maxRetryAfter limits the delay that a receiver can request.
	maxRetryAfter = time.Hour
)

// attempt is the outcome of one attempt to deliver a message.
type attempt struct {
	alert             model.Key
	deliveryID        string
	number            int
	started, finished job.Time
	err               error
	// accepted lists the recipients that have the message although err is set. It is not saved, so a
	// new leader sends them a duplicate.
	accepted []string
	// acceptsEvents is set if accepted lists parts of the message, whose other parts must still be sent.
	acceptsEvents bool
}

// acceptedRecipients returns the recipients that already have a pending delivery's message.
func (tr *tracker) acceptedRecipients(d *model.AlertDelivery) []string {
	if tr.lastAttempt == nil || tr.lastAttempt.deliveryID != d.ID {
		return nil
	}
	return tr.lastAttempt.accepted
}

// startAttempts sends the messages that are due.
func (t *term) startAttempts(ctx context.Context) {
	var due []*tracker
	for _, tr := range t.trackers {
		// A message is sent only in its committed form.
		pending, saved := tr.state.PendingDelivery(), tr.row.State.PendingDelivery()
		if pending != nil && saved != nil && saved.ID == pending.ID {
			due = append(due, tr)
		}
	}
	if len(due) == 0 {
		return
	}

	order := t.newSendOrder()
	slices.SortFunc(due, order.compare)

	now := t.cfg.Machine.Now()
	for _, tr := range due {
		row, delivery := tr.row, tr.state.PendingDelivery()
		channel := t.cfg.Machine.Channel(model.KeyOf(row.Namespace, row.Channel))
		if channel == nil || !isDue(delivery, t.lastEditTime(row, channel), now) {
			continue
		}
		if !t.hasSlotFor(row, order.channelOf(row).status) {
			continue
		}

		t.sending[row.Key()] = row.Channel
		result := attempt{alert: row.Key(), deliveryID: delivery.ID, number: delivery.Attempts + 1, started: now}
		result.acceptsEvents = channel.Type == job.ChannelPagerDuty
		message := newMessage(row, delivery, t.cfg.BaseURL())
		message.Accepted = tr.acceptedRecipients(delivery)

		t.senders.Go(func() {
			result.err = t.cfg.Send(ctx, row, message)
			result.accepted = acceptedAfter(message, result.err)
			result.finished = t.cfg.Machine.Now()
			t.finished <- result
		})
	}
}

// acceptedAfter returns the recipients that have m after an attempt that failed with err.
func acceptedAfter(m *Message, err error) []string {
	var partial interface{ Accepted() []string }
	if errors.As(err, &partial) && partial.Accepted() != nil {
		return partial.Accepted()
	}
	return m.Accepted
}

// lastEditTime returns when an alert, its channel or one of the channel's secrets was last saved.
func (t *term) lastEditTime(row *model.Alert, channel *model.Channel) job.Time {
	last := max(row.UpdatedAt, channel.UpdatedAt)
	for _, name := range channel.SecretNames() {
		if s := t.cfg.Machine.Secret(model.KeyOf(row.Namespace, name)); s != nil {
			last = max(last, s.UpdatedAt)
		}
	}
	return last
}

// isDue reports whether the next attempt may start. An edit ends the backoff.
func isDue(d *model.AlertDelivery, editedAt, now job.Time) bool {
	backoff := d.NextAttemptAt.Sub(d.LastAttemptAt)
	editedSinceAttempt := d.LastAttemptAt < editedAt && editedAt <= now
	return hasElapsed(d.LastAttemptAt, now, backoff) || editedSinceAttempt
}

// hasSlotFor reports whether an alert may start an attempt now. It may not while the alert or its channel
// has one in flight, or if its namespace or the cluster has reached the limit.
func (t *term) hasSlotFor(row *model.Alert, status channelStatus) bool {
	inNamespace := 0
	for key, channel := range t.sending {
		if namespace, name := key.Split(); namespace == row.Namespace {
			if name == row.Name || channel == row.Channel {
				return false
			}
			inNamespace++
		}
	}

	free := maxConcurrentSends - len(t.sending)
	if inNamespace > 0 {
		free -= reservedSends
	}
	if status == channelFailing {
		inNamespace++ // leave a slot for the other channels
	}
	return inNamespace < maxSendsPerNamespace && free > 0
}

// finishAttempt records an outcome. It saves a success immediately, because a new leader would send the
// message again.
func (t *term) finishAttempt(ctx context.Context, a *attempt) {
	delete(t.sending, a.alert)
	tr := t.trackers[a.alert]
	if tr == nil || ctx.Err() != nil {
		return
	}

	tr.lastAttempt = a
	tr.recordAttempt()
	if a.err != nil {
		t.failedAttempts.Inc()
		t.cfg.Log.WarnContext(ctx, "failed to deliver the message of an alert",
			slog.String("namespace", tr.namespace()), slog.String("alert", tr.row.Name), obs.Err(a.err))
		return
	}

	t.delivered.Inc()
	t.save(ctx, []*tracker{tr})
}

// recordAttempt applies lastAttempt to the pending delivery, unless it has already been applied.
func (tr *tracker) recordAttempt() {
	last, delivery := tr.lastAttempt, tr.state.PendingDelivery()
	sameDelivery := last != nil && delivery != nil && delivery.ID == last.deliveryID
	if !sameDelivery || delivery.Attempts >= last.number {
		return
	}

	delivery.Attempts = last.number
	delivery.LastAttemptAt = last.started
	tr.mustSave = true
	if last.err == nil {
		markDelivered(delivery)
		delivery.Error = ""
		return
	}

	delivery.Error = textutil.Truncate(last.err.Error(), maxTextBytes)
	doublings := min(last.number-1, 10) // enough to reach maxBackoff without overflowing
	backoff := min(minBackoff<<doublings, maxBackoff)
	delivery.NextAttemptAt = last.finished.Add(backoff)
	var throttled interface{ RetryAfter() time.Duration }
	if errors.As(last.err, &throttled) {
		retryAt := last.finished.Time().Add(min(throttled.RetryAfter(), maxRetryAfter))
		delivery.NextAttemptAt = max(delivery.NextAttemptAt, job.TimeOf(retryAt))
	}
}

func markDelivered(d *model.AlertDelivery) {
	d.State = job.DeliveryDelivered
	d.NextAttemptAt = 0
	d.Problems = nil
	d.EndedIncidents = nil
}
