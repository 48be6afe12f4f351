package alerts

import (
	"cmp"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// channelStatus is the outcome of the latest attempt to send to a channel. Higher values are served first.
type channelStatus int

const (
	channelFailing channelStatus = iota - 1
	channelUntried
	channelWorking
)

type channelUse struct {
	status        channelStatus
	lastAttemptAt job.Time
}

// sendOrder decides which message gets the next free slot. Namespaces are served round-robin, as are the
// channels that have the same status.
type sendOrder struct {
	channels               map[model.Key]channelUse
	lastAttemptByNamespace map[string]job.Time
}

func (t *term) newSendOrder() sendOrder {
	order := sendOrder{channels: map[model.Key]channelUse{}, lastAttemptByNamespace: map[string]job.Time{}}
	for _, tr := range t.trackers {
		namespace := tr.row.Namespace
		for i := range min(len(tr.state.Deliveries), 2) { // the first one may have no attempt yet
			delivery := &tr.state.Deliveries[i]
			if delivery.LastAttemptAt <= order.channelOf(tr.row).lastAttemptAt {
				continue
			}

			use := channelUse{channelFailing, delivery.LastAttemptAt}
			if delivery.State == job.DeliveryDelivered {
				use.status = channelWorking
			}
			order.channels[model.KeyOf(namespace, tr.row.Channel)] = use
			order.lastAttemptByNamespace[namespace] = max(order.lastAttemptByNamespace[namespace], delivery.LastAttemptAt)
		}
	}
	return order
}

func (o sendOrder) channelOf(row *model.Alert) channelUse {
	return o.channels[model.KeyOf(row.Namespace, row.Channel)]
}

func (o sendOrder) compare(a, b *tracker) int {
	deliveryA, deliveryB := a.state.PendingDelivery(), b.state.PendingDelivery()
	channelA, channelB := o.channelOf(a.row), o.channelOf(b.row)
	byAge := cmp.Compare(deliveryA.CreatedAt, deliveryB.CreatedAt)
	if channelA.status == channelUntried {
		byAge = -byAge // a new message should not wait until every channel in a backlog has timed out
	}

	return cmp.Or(
		cmp.Compare(o.lastAttemptByNamespace[a.row.Namespace], o.lastAttemptByNamespace[b.row.Namespace]),
		cmp.Compare(channelB.status, channelA.status),
		cmp.Compare(channelA.lastAttemptAt, channelB.lastAttemptAt),
		cmp.Compare(deliveryA.LastAttemptAt, deliveryB.LastAttemptAt),
		byAge,
		a.row.Key().Compare(b.row.Key()),
	)
}
