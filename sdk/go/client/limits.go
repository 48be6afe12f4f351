package client

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// Limit is a key that jobs share: what is declared for it, and what is going on with it.
type Limit struct {
	job.Limit
	// Declared means that this very key, or pattern, was declared; otherwise jobs name it.
	Declared bool `json:"declared"`
	// Use is nil for a pattern, and for a key that no job names now.
	Use *KeyUse `json:"use,omitempty"`
}

// KeyUse is what is going on with a key.
type KeyUse struct {
	// Concurrency and Rate are in force: what is declared for the key, else what the newest
	// jobs say. Zero and nil are none.
	Concurrency int            `json:"concurrency,omitempty"`
	Rate        *job.RateLimit `json:"rate,omitempty"`
	// Running are the units that count against its concurrency.
	Running int `json:"running,omitempty"`
	// Waiting are jobs that wait because one of its limits is full; More means that there
	// are others, which nobody has counted.
	Waiting int  `json:"waiting,omitempty"`
	More    bool `json:"more,omitempty"`
	// StartsIn is when the next job may start, by its rate.
	StartsIn job.Duration `json:"starts_in,omitempty"`
	// Turns says how it stands as a tenant, by queue.
	Turns []TenantUse `json:"turns,omitempty"`
}

// TenantUse is how a tenant stands among those of a queue.
type TenantUse struct {
	Queue  string `json:"queue"`
	Weight int    `json:"weight"`
	// Jobs is how many of its jobs agents have.
	Jobs int `json:"jobs"`
}

// Limits returns all declared limits whose keys begin with prefix, and of the other keys in
// use those for which most jobs wait; more is how many are left out.
func (c *Client) Limits(ctx context.Context, prefix string) (limits []Limit, more int, err error) {
	var page struct {
		Limits []Limit `json:"limits"`
		More   int     `json:"more"`
	}
	r := request{method: http.MethodGet, path: "/v1/limits"}
	if prefix != "" {
		r.query = url.Values{"prefix": {prefix}}
	}
	err = c.call(ctx, r, &page)
	return page.Limits, page.More, err
}

// Limit returns one key or pattern. The code of the error is limit_not_found when nothing
// is declared for it and no job names it.
func (c *Client) Limit(ctx context.Context, key string) (*Limit, error) {
	return c.requestLimit(ctx, request{method: http.MethodGet, path: limitPath(key)})
}

// SetLimit declares a limit: Key, Description, Concurrency, Rate and Weight of l count. It
// replaces what was declared for the key, and is in force at once.
func (c *Client) SetLimit(ctx context.Context, l job.Limit) (*Limit, error) {
	body := struct {
		Description string         `json:"description,omitempty"`
		Concurrency int            `json:"concurrency,omitempty"`
		Rate        *job.RateLimit `json:"rate,omitempty"`
		Weight      int            `json:"weight,omitempty"`
	}{l.Description, l.Concurrency, l.Rate, l.Weight}
	return c.requestLimit(ctx, request{method: http.MethodPut, path: limitPath(l.Key), body: body, idempotent: true})
}

// LimitChange says what becomes different about a limit: fields that are nil stay as they
// are, zero ones are left to the jobs again.
type LimitChange struct {
	Description *string
	Concurrency *int
	Rate        *job.RateLimit
	Weight      *int
}

// MarshalJSON writes what the API reads.
func (x LimitChange) MarshalJSON() ([]byte, error) {
	patch := map[string]any{}
	addToPatch(patch, "description", x.Description)
	addToPatch(patch, "concurrency", x.Concurrency)
	addToPatch(patch, "rate", x.Rate)
	addToPatch(patch, "weight", x.Weight)
	return json.Marshal(patch)
}

// addToPatch puts a field into a merge patch: none that is nil, null for zero.
func addToPatch[T comparable](patch map[string]any, name string, to *T) {
	switch {
	case to == nil:
	case *to == *new(T):
		patch[name] = nil
	default:
		patch[name] = to
	}
}

// ChangeLimit changes parts of what is declared for a key, and declares it when nothing is.
func (c *Client) ChangeLimit(ctx context.Context, key string, change LimitChange) (*Limit, error) {
	return c.requestLimit(ctx, request{method: http.MethodPatch, path: limitPath(key), body: change, idempotent: true})
}

// PauseLimit has nothing start that names a key, or one that fits a pattern, until the key is
// resumed or, unless it is zero, until a time; what runs goes on. The reason is kept and may be
// empty. Nothing need be declared for the key.
func (c *Client) PauseLimit(ctx context.Context, key, reason string, until time.Time) (*Limit, error) {
	return c.requestLimit(ctx, request{method: http.MethodPost, path: limitPath(key) + "/pause", body: pauseBody{reason, until}, idempotent: true})
}

// ResumeLimit undoes PauseLimit.
func (c *Client) ResumeLimit(ctx context.Context, key string) (*Limit, error) {
	return c.requestLimit(ctx, request{method: http.MethodPost, path: limitPath(key) + "/resume", idempotent: true})
}

// DeleteLimit takes back a declaration.
func (c *Client) DeleteLimit(ctx context.Context, key string) error {
	return c.call(ctx, request{method: http.MethodDelete, path: limitPath(key), idempotent: true}, nil)
}

func (c *Client) requestLimit(ctx context.Context, r request) (*Limit, error) {
	l := new(Limit)
	if err := c.call(ctx, r, l); err != nil {
		return nil, err
	}
	return l, nil
}

func limitPath(key string) string { return "/v1/limits/" + url.PathEscape(key) }
