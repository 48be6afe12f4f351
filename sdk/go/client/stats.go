package client

import (
	"context"
	"net/http"

	"github.com/orrery-io/orrery/api/job"
)

// Flow is how many jobs have ended lately, and since when others wait.
type Flow struct {
	// OldestWaitingAt is since when the pending job waits that has waited longest; zero when
	// none waits, and in long lists.
	OldestWaitingAt job.Time `json:"oldest_waiting_at,omitzero"`
	// CompletedLastMinute counts jobs, FailedLastMinute attempts that failed or timed out, in
	// a minute that ended up to ten seconds ago.
	CompletedLastMinute int64 `json:"completed_last_minute"`
	FailedLastMinute    int64 `json:"failed_last_minute"`
}

// TypeStats is how the jobs of a type stand.
type TypeStats struct {
	Type string `json:"type"`
	// Counts has the number of jobs by state.
	Counts map[job.State]int64 `json:"counts"`
	Flow
}

// Stats is how the jobs of a namespace stand.
type Stats struct {
	// Counts has the number of jobs by state.
	Counts map[job.State]int64 `json:"counts"`
	Flow
	// Queues is how many queues there are.
	Queues int `json:"queues"`
	// Types are the busiest hundred; MoreTypes is how many others there are.
	Types     []TypeStats `json:"types"`
	MoreTypes int         `json:"more_types,omitempty"`
	// Uncounted is how many jobs are in Counts and in no type.
	Uncounted int64 `json:"uncounted,omitempty"`
}

// Stats returns how the jobs stand, by type. It costs the same however many there are.
func (c *Client) Stats(ctx context.Context) (*Stats, error) {
	s := new(Stats)
	if err := c.call(ctx, request{method: http.MethodGet, path: "/v1/stats"}, s); err != nil {
		return nil, err
	}
	return s, nil
}
