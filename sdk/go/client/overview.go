package client

import (
	"cmp"
	"context"
	"encoding/json"
	"iter"
	"net/http"
	"net/url"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// Overview is the last hour of a namespace, its agents, and what needs a person.
type Overview struct {
	// Minutes are as far as the node has seen them, oldest first; the last one goes on.
	Minutes   []MinuteStats `json:"minutes"`
	Agents    AgentTotals   `json:"agents"`
	Attention []Attention   `json:"attention"`
}

// MinuteStats is what has happened within a minute.
type MinuteStats struct {
	At job.Time `json:"at"`
	// Submitted and Completed count jobs, Failed and Started attempts.
	Submitted int64 `json:"submitted"`
	Completed int64 `json:"completed"`
	Failed    int64 `json:"failed"`
	Started   int64 `json:"started"`
	// Waited is how long those that started had been ready, on average.
	Waited      job.Duration `json:"waited,omitempty"`
	LongestWait job.Duration `json:"longest_wait,omitempty"`
}

// AgentTotals counts the agents of a namespace.
type AgentTotals struct {
	Ready    int `json:"ready"`
	Cordoned int `json:"cordoned"`
	Draining int `json:"draining"`
	// Away are not connected, and have not said goodbye.
	Away int `json:"away"`
	// Slots are those of the agents that are ready.
	Slots int `json:"slots"`
}

// Attention is something that goes on only when somebody acts.
type Attention struct {
	// Kind is such as agents_away, dead_letters, no_agent, queue_paused or type_paused.
	Kind  string `json:"kind"`
	Type  string `json:"type,omitempty"`
	Queue string `json:"queue,omitempty"`
	// Count is how many agents or jobs it is about.
	Count int64    `json:"count"`
	Since job.Time `json:"since,omitzero"`
}

// Overview returns how the namespace stands. It costs the same however many jobs there are.
func (c *Client) Overview(ctx context.Context) (*Overview, error) {
	o := new(Overview)
	if err := c.call(ctx, request{method: http.MethodGet, path: "/v1/overview"}, o); err != nil {
		return nil, err
	}
	return o, nil
}

// Changes sums up what has happened since the message before.
type Changes struct {
	// At is the node's clock, Leader the node that leads; "" for none.
	At     job.Time `json:"at"`
	Leader string   `json:"leader"`
	// Events counts events by type.
	Events map[string]int64 `json:"events"`
	// Changed has names or ids by kind of resource; of the kinds in Partial more has changed.
	Changed map[string][]string `json:"changed"`
	Partial []string            `json:"partial,omitempty"`
}

// Changes yields a message at once, then at most one in each period (100ms to 1m) while something happens in
// the namespace, and now and then while nothing does. It reconnects as Events does, but what happened in between
// is not told. It ends after the first error.
func (c *Client) Changes(ctx context.Context, every time.Duration) iter.Seq2[Changes, error] {
	return func(yield func(Changes, error) bool) {
		q := url.Values{"every": {job.DurationOf(every).String()}, "namespace": {cmp.Or(c.namespace, job.DefaultNamespace)}}
		err := c.follow(ctx, request{method: http.MethodGet, path: "/v1/changes", query: q, stream: true}, func(ev sseEvent) (bool, error) {
			if ev.Name == "error" {
				return false, decodeStreamError(ev.Data)
			}
			var m Changes
			if err := json.Unmarshal(ev.Data, &m); err != nil {
				return false, streamDecodeError(err)
			}
			return yield(m, nil), nil
		})
		if err != errStreamDone { //nolint:errorlint // it is never wrapped
			yield(Changes{}, err)
		}
	}
}
