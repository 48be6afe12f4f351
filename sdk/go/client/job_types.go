package client

import (
	"context"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// TypeDefinition is what a user says of a type of jobs. A zero field says nothing.
type TypeDefinition struct {
	Description string `json:"description,omitempty"`
	// Schema is the JSON Schema of the payload; it is encoded with encoding/json, and a
	// json.RawMessage or a job.JSON is sent as it is. Jobs that don't fit are refused.
	Schema any `json:"schema,omitempty"`
	// Defaults are for jobs that don't say it themselves.
	Defaults *TypeDefaults `json:"defaults,omitempty"`
	// Errors say what follows certain failures. The first that matches counts.
	Errors []ErrorPolicy `json:"errors,omitempty"`
	// Retention is how long jobs of the type are kept after they ended.
	Retention *Retention `json:"retention,omitempty"`
}

// TypeDefaults are the fields that a type gives to its jobs. They mean what they do in a
// Submission.
type TypeDefaults struct {
	Queue       string        `json:"queue,omitempty"`
	Priority    *int          `json:"priority,omitempty"`
	MaxAttempts int           `json:"max_attempts,omitempty"`
	Retry       Retry         `json:"retry,omitzero"`
	Timeout     time.Duration `json:"timeout,omitempty"`
	Lease       time.Duration `json:"lease,omitempty"`
	Tags        []string      `json:"tags,omitempty"`
	// Concurrency, Rate and the fairness key may have keys that are computed from the
	// submission by an expression: docs/limits.md has the language.
	Concurrency     []job.Concurrency `json:"concurrency,omitempty"`
	Rate            []job.Rate        `json:"rate,omitempty"`
	FairnessKey     string            `json:"fairness_key,omitempty"`
	FairnessKeyFrom string            `json:"fairness_key_from,omitempty"`
	Requires        string            `json:"requires,omitempty"`
	Placement       string            `json:"placement,omitempty"`
}

// JobType is what is said of a type of jobs.
type JobType struct {
	job.Type
	// Agents is how many connected agents handle it.
	Agents int `json:"agents"`
}

func typePath(name, verb string) string {
	path := "/v1/types/" + url.PathEscape(name)
	if verb != "" {
		path += "/" + verb
	}
	return path
}

// TypeOptions says which types to list. The zero value lists all.
type TypeOptions struct {
	// Prefix is how the name begins.
	Prefix string
	// Paused lists only types that are paused, or only those that are not; nil all.
	Paused *bool
	// Limit ends the list after so many types; zero lists all.
	Limit int
	// PageSize is how many are fetched at once; zero means 100.
	PageSize int
}

// Types yields the types of jobs of which something is said, by name, fetching page after
// page. It ends after the first error.
func (c *Client) Types(ctx context.Context, opts TypeOptions) iter.Seq2[*JobType, error] {
	type page struct {
		Types      []*JobType `json:"types"`
		NextCursor string     `json:"next_cursor"`
	}
	q := url.Values{}
	if opts.Prefix != "" {
		q.Set("prefix", opts.Prefix)
	}
	if opts.Paused != nil {
		q.Set("paused", strconv.FormatBool(*opts.Paused))
	}
	return paginate(opts.Limit, opts.PageSize, q, func(q url.Values) ([]*JobType, string, error) {
		var p page
		err := c.call(ctx, request{method: http.MethodGet, path: "/v1/types", query: q}, &p)
		return p.Types, p.NextCursor, err
	})
}

// Type returns what is said of a type of jobs. The error is job.ErrTypeNotFound when that is
// nothing; there may be jobs of it all the same.
func (c *Client) Type(ctx context.Context, name string) (*JobType, error) {
	return c.requestType(ctx, request{method: http.MethodGet, path: typePath(name, "")})
}

func (c *Client) requestType(ctx context.Context, r request) (*JobType, error) {
	t := new(JobType)
	if err := c.call(ctx, r, t); err != nil {
		return nil, err
	}
	return t, nil
}

// PutType says something of a type of jobs, in place of what was said before. A pause stays.
func (c *Client) PutType(ctx context.Context, name string, d TypeDefinition, when Precondition) (*JobType, error) {
	return c.PutTypeBody(ctx, name, d, when)
}

// PutTypeBody is PutType with a body of any kind that encodes as the JSON of a definition, such
// as a json.RawMessage.
func (c *Client) PutTypeBody(ctx context.Context, name string, body any, when Precondition) (*JobType, error) {
	return c.requestType(ctx, request{method: http.MethodPut, path: typePath(name, ""), body: body, header: when.header(), idempotent: true})
}

// DeleteType forgets what is said of a type, with its pause. Its jobs stay.
func (c *Client) DeleteType(ctx context.Context, name string, when Precondition) error {
	return c.call(ctx, request{method: http.MethodDelete, path: typePath(name, ""), header: when.header(), idempotent: true}, nil)
}

// PauseType has no job of a type started until the type is resumed or, unless it is zero,
// until a time; what runs goes on. The reason is kept and may be empty. Nothing need be said of
// the type yet.
func (c *Client) PauseType(ctx context.Context, name, reason string, until time.Time) (*JobType, error) {
	return c.requestType(ctx, request{method: http.MethodPost, path: typePath(name, "pause"), body: pauseBody{reason, until}, idempotent: true})
}

// ResumeType undoes PauseType.
func (c *Client) ResumeType(ctx context.Context, name string) (*JobType, error) {
	return c.requestType(ctx, request{method: http.MethodPost, path: typePath(name, "resume"), idempotent: true})
}

// SystemLimits returns the limits that hold for everybody and that nobody can change, by name.
func (c *Client) SystemLimits(ctx context.Context) ([]job.SystemLimit, error) {
	var all struct {
		Limits []job.SystemLimit `json:"limits"`
	}
	err := c.call(ctx, request{method: http.MethodGet, path: "/v1/limits/system"}, &all)
	return all.Limits, err
}
