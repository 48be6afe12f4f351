package client

import (
	"cmp"
	"context"
	"iter"
	"net/url"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// Overview returns a summary of the current state of the namespace. Its cost does not depend on the
// number of jobs.
func (s *MonitoringService) Overview(ctx context.Context) (*api.Overview, error) {
	return fetch[api.Overview](ctx, s.client, get("/v1/overview", nil))
}

// Changes returns an iterator over summaries of the changes in the namespace. The first summary
// arrives immediately. The "every" argument is the minimum time between summaries, and must be
// between 100 milliseconds and 1 minute. Even if nothing has changed, a summary arrives
// occasionally.
//
// If the connection is lost, Changes reconnects like [EventsService.List]. It does not report changes
// that occurred while it was disconnected. The iterator stops after yielding an error.
func (s *MonitoringService) Changes(ctx context.Context, every time.Duration) iter.Seq2[api.ChangeSummary, error] {
	q := url.Values{
		"interval":  {job.DurationOf(every).String()},
		"namespace": {cmp.Or(s.client.namespace, job.DefaultNamespace)},
	}
	return followJSON[api.ChangeSummary](ctx, s.client, get("/v1/changes", q), nil)
}
