package client

import (
	"context"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

func jobTypePath(name, verb string) string {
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
func (c *Client) Types(ctx context.Context, opts TypeOptions) iter.Seq2[*api.JobType, error] {
	q := listQuery(false, map[string]string{"prefix": opts.Prefix})
	if opts.Paused != nil {
		q.Set("paused", strconv.FormatBool(*opts.Paused))
	}
	return paginate(opts.Limit, opts.PageSize, q, func(q url.Values) ([]*api.JobType, string, error) {
		var l api.JobTypeList
		err := c.doAndDecode(ctx, request{method: http.MethodGet, path: "/v1/types", query: q}, &l)
		return l.Types, l.NextCursor, err
	})
}

// Type returns what is said of a type of jobs. The error is job.ErrTypeNotFound when that is
// nothing; there may be jobs of it all the same.
func (c *Client) Type(ctx context.Context, name string) (*api.JobType, error) {
	return requestAndDecodeNew[api.JobType](ctx, c, request{method: http.MethodGet, path: jobTypePath(name, "")})
}

// PutType says something of a type of jobs, in place of what was said before. A pause stays.
func (c *Client) PutType(ctx context.Context, name string, d api.JobTypeDefinition, when Precondition) (*api.JobType, error) {
	return c.PutTypeBody(ctx, name, d, when)
}

// PutTypeBody is PutType with a body of any kind that encodes as the JSON of a definition, such
// as a json.RawMessage.
func (c *Client) PutTypeBody(ctx context.Context, name string, body any, when Precondition) (*api.JobType, error) {
	return requestAndDecodeNew[api.JobType](ctx, c, request{method: http.MethodPut, path: jobTypePath(name, ""), body: body, header: when.header(), idempotent: true})
}

// DeleteType forgets what is said of a type, with its pause. Its jobs stay.
func (c *Client) DeleteType(ctx context.Context, name string, when Precondition) error {
	return c.doAndDecode(ctx, request{method: http.MethodDelete, path: jobTypePath(name, ""), header: when.header(), idempotent: true}, nil)
}

// PauseType has no job of a type started until the type is resumed or, unless it is zero,
// until a time; what runs goes on. The reason is kept and may be empty. Nothing need be said of
// the type yet.
func (c *Client) PauseType(ctx context.Context, name, reason string, until time.Time) (*api.JobType, error) {
	return requestAndDecodeNew[api.JobType](ctx, c, request{method: http.MethodPost, path: jobTypePath(name, "pause"), body: api.PauseRequest{Reason: reason, Until: until}, idempotent: true})
}

// ResumeType undoes PauseType.
func (c *Client) ResumeType(ctx context.Context, name string) (*api.JobType, error) {
	return requestAndDecodeNew[api.JobType](ctx, c, request{method: http.MethodPost, path: jobTypePath(name, "resume"), idempotent: true})
}

// SystemLimits returns the limits that hold for everybody and that nobody can change, by name.
func (c *Client) SystemLimits(ctx context.Context) ([]job.SystemLimit, error) {
	var all api.SystemLimits
	err := c.doAndDecode(ctx, request{method: http.MethodGet, path: "/v1/limits/system"}, &all)
	return all.Limits, err
}
