package eventapi

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/feed"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// Limits and intervals of the changes stream.
//
// The stream sends periodic summaries instead of individual events. A busy cluster produces more
// events than a browser can read, and the dashboard only needs to know which resources changed. The
// size of a summary is bounded, however many events it covers.

const (
	// maxChangedPerKind limits how many resources of each kind one message lists.
	maxChangedPerKind = 200
	// changesPollInterval is how often the stream reads the event feed between summaries. The
	// interval is short because the feed keeps only recent events in memory, and the stream should
	// read them before they are evicted.
	changesPollInterval = 50 * time.Millisecond
	// backlogThresholdEvents is the threshold for detecting a backlog. If one read from the event
	// feed returns at least this many events, more events are probably waiting.
	backlogThresholdEvents = 256
)

func (h *Handler) changesRoute() rest.Route {
	return rest.Route{
		Pattern:     "GET /v1/changes",
		OperationID: "followChanges",
		Permission:  access.Authenticated,
		Summary:     "Stream change summaries",
		Description: "Use this stream to keep a user interface up to date. It sends at most one message per interval. Each message lists the changed " +
			"resources and counts the events. The first message is sent immediately and has no changes. Even if nothing changes, a message arrives " +
			"every 5 seconds, so you can tell how fresh your data is. After a reconnect, assume that everything has changed. " +
			"If you request JSON instead of a stream, the response is a single message with no changes. " +
			"Messages cover only the events that your roles allow you to view.",
		Params: []rest.Param{
			{Name: "namespace", Doc: "Omit changes in namespaces other than this one. Changes to cluster-wide resources are still included."},
			namespaceHeaderParam(),
			{Name: "interval", Kind: "duration", DefaultValue: "1s", Doc: "The minimum time between messages, from 100ms to 1m."},
		},
		SuccessResponses: []rest.ResponseSpec{{
			Status:       http.StatusOK,
			Doc:          "The change summaries.",
			JSONBodyType: reflect.TypeFor[api.ChangeSummary](),
			DocsByMediaType: map[string]string{
				rest.MediaSSE:    "One server-sent event named changes for each message.",
				rest.MediaNDJSON: "One message per line.",
			},
		}},
		CurlExample: `-N -H 'Accept: text/event-stream' "$ORRERY/v1/changes?interval=2s"`,
		Handler:     rest.Raw(h.followChanges),
	}
}

func (h *Handler) followChanges(x *rest.Exchange) error {
	format, err := x.Negotiate(rest.MediaJSON, rest.MediaSSE, rest.MediaNDJSON)
	if err != nil {
		return err
	}

	var namespaces []string
	if name, _ := x.Query.String("namespace"); name != "" {
		namespaces = []string{name}
	}
	namespaces, err = namespacesOrHeader(x.Request, namespaces)
	if err != nil {
		return err
	}
	visible, err := h.visibilityFor(x.Principal, namespaces)
	if err != nil {
		return err
	}

	interval := x.Query.Duration("interval", time.Second, 100*time.Millisecond, time.Minute)
	if err := x.Query.Err(); err != nil {
		return err
	}

	// Subscribe before the response starts. The client can then rely on being told about every
	// change that happens after it sees the response.
	aggregator := &changeAggregator{
		namespaces: namespaces,
		visible:    visible,
		sub:        h.Machine.Feed().SubscribeWithoutRows(h.Machine.Feed().LastEvent()),
	}
	if format == rest.MediaJSON {
		return x.WriteJSON(http.StatusOK, h.takeChangesMessage(aggregator))
	}

	// The stream does not report changes from before the subscription. A client picks those up by
	// reloading when the stream opens. Queue ages are read from the database, so wait until
	// those changes have been flushed before opening the stream.
	if err := h.Machine.WaitFlushed(x.Context()); err != nil {
		return err
	}
	return h.Follow(x, format, func(ctx context.Context, s *rest.Stream) error {
		return h.streamChanges(ctx, s, aggregator, interval)
	})
}

// streamChanges sends change summaries until ctx is done. It reports a change immediately, unless
// the previous message was sent less than one interval ago. In that case, the change is reported
// when the interval ends.
func (h *Handler) streamChanges(ctx context.Context, stream *rest.Stream, aggregator *changeAggregator, interval time.Duration) error {
	// Send the first message immediately, to confirm the connection and report the current leader.
	if err := stream.Send("changes", h.takeChangesMessage(aggregator)); err != nil {
		return err
	}

	// A keep-alive is due KeepAliveInterval after the previous message, which is this long after the end
	// of that message's interval.
	keepAliveDelay := rest.KeepAliveInterval - interval
	intervalEnd := time.Now()
	for {
		isSummaryDue := aggregator.hasChanges() && !time.Now().Before(intervalEnd)
		isKeepAliveDue := time.Since(intervalEnd) >= keepAliveDelay
		if isSummaryDue || isKeepAliveDue {
			intervalEnd = time.Now().Add(interval)
			// Wait until the changes are flushed to the database before reporting them. The client
			// may reload as soon as it receives the message, and queue ages reflect only flushed
			// changes.
			err := h.Machine.WaitFlushed(ctx)
			if ctx.Err() != nil {
				return nil //nolint:nilerr // the stream has ended
			}
			if err != nil {
				return err
			}
			if err := stream.Send("changes", h.takeChangesMessage(aggregator)); err != nil {
				return err
			}
		}

		until := intervalEnd.Add(keepAliveDelay)
		if aggregator.hasChanges() {
			until = intervalEnd
		}
		if err := aggregator.readEvents(ctx, until); err != nil || ctx.Err() != nil {
			return err
		}
	}
}

// takeChangesMessage returns a message with the aggregated changes and resets the aggregator.
func (h *Handler) takeChangesMessage(aggregator *changeAggregator) *api.ChangeSummary {
	summary := aggregator.takeChanges()
	summary.At = h.Machine.Now()
	summary.Leader = h.Node.Status().Leader
	summary.Index, _ = h.Machine.AppliedPosition()
	return summary
}

// changeAggregator counts events and collects the resources that they refer to.
type changeAggregator struct {
	namespaces        []string // empty for all namespaces
	visible           visibility
	sub               *feed.Subscription
	eventCountsByCode [256]int64 // indexed by model.EventTypeCode
	changedByKind     map[string]*changedResourceSet
	// hasBacklog is set if more events are probably ready to be read.
	hasBacklog bool
}

// changedResourceSet holds the changed resources of one kind.
type changedResourceSet struct {
	keys        map[string]struct{}
	orderedKeys []string
	truncated   bool
}

func (c *changeAggregator) hasChanges() bool { return len(c.changedByKind) > 0 }

// readEvents reads the next events from the feed and aggregates them. If no event arrives before
// the given deadline, it returns nil.
func (c *changeAggregator) readEvents(ctx context.Context, until time.Time) error {
	// A summary is already waiting to be sent, so there is no hurry. Let events accumulate, and read
	// them together.
	if c.hasChanges() && !c.hasBacklog {
		ctxutil.Sleep(ctx, min(changesPollInterval, time.Until(until)))
	}

	readCtx, cancel := context.WithDeadline(ctx, until)
	defer cancel()
	events, err := c.sub.Next(readCtx)
	switch {
	case ctx.Err() != nil || errors.Is(err, context.DeadlineExceeded):
		return nil
	case err != nil:
		return err
	}

	for i := range events {
		c.addEvent(&events[i])
	}
	c.hasBacklog = len(events) >= backlogThresholdEvents || c.sub.ReachedDataLimit()
	return nil
}

func (c *changeAggregator) addEvent(e *model.Event) {
	inOtherNamespace := e.Subject.Namespace != "" && !sliceutil.Allows(c.namespaces, e.Subject.Namespace)
	if inOtherNamespace || !c.visible.includes(e) {
		return
	}

	c.eventCountsByCode[model.EventTypeCode(e.Type)]++
	if c.changedByKind == nil {
		c.changedByKind = map[string]*changedResourceSet{}
	}
	c.addResource(&e.Subject)
	if e.Schedule != "" { // the job or run may have changed the schedule's outcomes
		c.addResource(&model.Subject{Kind: job.KindSchedule, Name: e.Schedule})
	}
}

func (c *changeAggregator) addResource(subject *model.Subject) {
	set := c.changedByKind[subject.Kind]
	if set == nil {
		set = &changedResourceSet{keys: map[string]struct{}{}}
		c.changedByKind[subject.Kind] = set
	}

	if set.truncated {
		return
	}

	key := subject.Name // the ID takes precedence below, because all runs of a workflow have the same name
	if subject.ID != 0 {
		key = strconv.FormatInt(int64(subject.ID), 10)
	}
	if _, known := set.keys[key]; known {
		return
	}
	set.truncated = len(set.orderedKeys) == maxChangedPerKind
	if !set.truncated {
		set.keys[key] = struct{}{}
		set.orderedKeys = append(set.orderedKeys, key)
	}
}

// takeChanges returns the aggregated changes and resets the aggregator.
func (c *changeAggregator) takeChanges() *api.ChangeSummary {
	changes := &api.ChangeSummary{Events: map[string]int64{}, Changed: map[string][]string{}}
	for code, n := range c.eventCountsByCode {
		if n > 0 {
			t, _ := model.EventTypeOfCode(uint8(code)) // the code is less than 256
			changes.Events[cmp.Or(t.String(), job.KindCustom)] = n
		}
	}

	for kind, set := range c.changedByKind {
		changes.Changed[kind] = set.orderedKeys
		if set.truncated {
			changes.TruncatedKinds = append(changes.TruncatedKinds, kind)
		}
	}
	slices.Sort(changes.TruncatedKinds)

	*c = changeAggregator{namespaces: c.namespaces, visible: c.visible, sub: c.sub, hasBacklog: c.hasBacklog}
	return changes
}
