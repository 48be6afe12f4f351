package client

import (
	"context"
	"iter"
	"net/url"
	"strconv"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/internal/unused"
)

func jobTypePath(name string) string { return "/v1/types/" + url.PathEscape(name) }

// TypeOptions holds the filters and paging options for [TypesService.List]. The zero value lists all job
// types.
type TypeOptions struct {
	// Prefix selects the types whose names start with this string.
	Prefix string
	// Paused filters the job types by whether they are paused. If it points to true, only paused
	// types are listed. If it points to false, only unpaused types are listed. If it is nil, both
	// are listed.
	Paused *bool
	// Limit is the maximum number of types to return. Zero means no limit.
	Limit int
	// PageSize is the number of types to fetch per request. The default is 100.
	PageSize int
}

// List returns an iterator over the job types that have been defined or paused, sorted by name. It
// fetches pages as needed and stops after yielding an error.
func (s *TypesService) List(ctx context.Context, opts TypeOptions) iter.Seq2[*api.JobType, error] {
	q := params{"prefix": opts.Prefix}.encode()
	if opts.Paused != nil {
		q.Set("paused", strconv.FormatBool(*opts.Paused))
	}
	return paginate(ctx, s.client, get("/v1/types", q), opts.Limit, opts.PageSize, func(l *api.JobTypeList) ([]*api.JobType, string) {
		return l.Types, l.NextCursor
	})
}

// Get returns the definition of a job type. If the type is neither defined nor paused, Get
// returns an error that matches [job.ErrTypeNotFound], even if jobs of that type exist.
func (s *TypesService) Get(ctx context.Context, name string) (*api.JobType, error) {
	return fetch[api.JobType](ctx, s.client, get(jobTypePath(name), nil))
}

// Put creates or replaces the definition of a job type. A paused type remains paused.
func (s *TypesService) Put(ctx context.Context, name string, d api.JobTypeDefinition, when Precondition) (*api.JobType, error) {
	if d.Defaults != nil {
		unused.CheckRetry(d.Defaults.Retry)
	}
	return s.PutBody(ctx, name, d, when)
}

// PutBody is like [TypesService.Put] but accepts any value whose JSON encoding is a job type
// definition, such as a json.RawMessage.
func (s *TypesService) PutBody(ctx context.Context, name string, body any, when Precondition) (*api.JobType, error) {
	return fetch[api.JobType](ctx, s.client, put(jobTypePath(name), body).onlyIf(when))
}

// Delete deletes the definition of a job type. If the type is paused, Delete also resumes
// it. It does not delete jobs of that type.
func (s *TypesService) Delete(ctx context.Context, name string, when Precondition) error {
	return s.client.do(ctx, del(jobTypePath(name)).onlyIf(when), nil)
}

// Pause prevents jobs of a type from starting until the type is resumed. If until is nonzero,
// the type resumes automatically at that time. Running jobs are not affected. The reason is
// optional, and the type does not need to have a definition.
func (s *TypesService) Pause(ctx context.Context, name, reason string, until time.Time) (*api.JobType, error) {
	return fetch[api.JobType](ctx, s.client, post(jobTypePath(name)+"/pause", api.PauseRequest{Reason: reason, Until: until}))
}

// Resume lets the jobs of a paused type start again.
func (s *TypesService) Resume(ctx context.Context, name string) (*api.JobType, error) {
	return fetch[api.JobType](ctx, s.client, post(jobTypePath(name)+"/resume", nil))
}

// SystemLimits returns the built-in limits, sorted by name. These limits cannot be configured.
func (s *SettingsService) SystemLimits(ctx context.Context) ([]job.SystemLimit, error) {
	var list api.SystemLimits
	err := s.client.do(ctx, get("/v1/limits/system", nil), &list)
	return list.Limits, err
}
