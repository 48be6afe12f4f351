package client

import (
	"context"
	"encoding/json"
	"net/url"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// List returns the limits whose keys start with prefix. The list includes every declared limit,
// and also undeclared keys that jobs are using. If there are too many undeclared keys, only those
// with the most waiting jobs are listed. The second result is the number of keys that were omitted.
func (s *LimitsService) List(ctx context.Context, prefix string) (limits []api.Limit, more int, err error) {
	var page api.LimitList
	r := get("/v1/limits", params{"prefix": prefix}.encode())
	err = s.client.do(ctx, r, &page)
	return page.Limits, page.OmittedKeyCount, err
}

// Get returns the limit for a key or pattern. The error's code is "limit_not_found" if the key
// has no declared limit and no job uses it.
func (s *LimitsService) Get(ctx context.Context, key string) (*api.Limit, error) {
	return fetch[api.Limit](ctx, s.client, get(limitPath(key), nil))
}

// Put declares the limit for l.Key, replacing any previous declaration. It takes effect
// immediately. Only the Key, Description, Concurrency, Rate and Weight fields are used.
func (s *LimitsService) Put(ctx context.Context, l job.Limit) (*api.Limit, error) {
	body := api.LimitRequest{Description: l.Description, Concurrency: l.Concurrency, Rate: l.Rate, Weight: l.Weight}
	return fetch[api.Limit](ctx, s.client, put(limitPath(l.Key), body))
}

// LimitChange is a partial update for [LimitsService.Patch]. A nil field leaves that setting
// unchanged, and a pointer to a zero value clears the setting. For example, if Concurrency points
// to 0, the declared concurrency limit is removed, and the jobs' own concurrency limit applies
// again.
type LimitChange struct {
	Description *string
	Concurrency *int
	Rate        *job.RateLimit
	Weight      *int
}

// MarshalJSON encodes the change as a JSON merge patch.
func (c LimitChange) MarshalJSON() ([]byte, error) {
	patch := map[string]any{}
	addToPatch(patch, "description", c.Description)
	addToPatch(patch, "concurrency", c.Concurrency)
	addToPatch(patch, "rate", c.Rate)
	if patch["rate"] != nil && c.Rate.Burst == 0 {
		// Send "burst": null, because a merge patch that omits the field would keep the old burst.
		patch["rate"] = map[string]any{"n": c.Rate.N, "per": c.Rate.Per, "burst": nil}
	}
	addToPatch(patch, "weight", c.Weight)
	return json.Marshal(patch)
}

// addToPatch adds one field of a LimitChange to a JSON merge patch. A nil pointer adds nothing,
// which leaves the stored value unchanged. A pointer to a zero value adds null, which removes the
// stored value.
func addToPatch[T comparable](patch map[string]any, name string, value *T) {
	if value == nil {
		return
	}

	var zero T
	if *value == zero {
		patch[name] = nil
	} else {
		patch[name] = value
	}
}

// Patch updates some fields of the limit for a key. If the key has no declared limit yet,
// Patch creates one.
func (s *LimitsService) Patch(ctx context.Context, key string, change LimitChange) (*api.Limit, error) {
	return fetch[api.Limit](ctx, s.client, patch(limitPath(key), change))
}

// Pause prevents jobs that use a key from starting until the key is resumed. The key may be a
// pattern, and does not need a declared limit. If until is nonzero, the key resumes automatically
// at that time. Running jobs are not affected. The reason is optional.
func (s *LimitsService) Pause(ctx context.Context, key, reason string, until time.Time) (*api.Limit, error) {
	return fetch[api.Limit](ctx, s.client, post(limitPath(key)+"/pause", api.PauseRequest{Reason: reason, Until: until}))
}

// Resume lets the jobs that use a paused key start again.
func (s *LimitsService) Resume(ctx context.Context, key string) (*api.Limit, error) {
	return fetch[api.Limit](ctx, s.client, post(limitPath(key)+"/resume", nil))
}

// Delete deletes the declared limit for a key or pattern.
func (s *LimitsService) Delete(ctx context.Context, key string) error {
	return s.client.do(ctx, del(limitPath(key)), nil)
}

func limitPath(key string) string { return "/v1/limits/" + url.PathEscape(key) }
