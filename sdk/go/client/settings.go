package client

import (
	"context"
	"net/http"
	"strconv"

	"github.com/orrery-io/orrery/api"
)

// Get returns the cluster-wide settings.
func (s *SettingsService) Get(ctx context.Context) (*api.Settings, error) {
	return fetch[api.Settings](ctx, s.client, get("/v1/settings", nil))
}

// SettingsChange is a partial update for [SettingsService.Patch].
type SettingsChange struct {
	// Values maps setting names to their new values. Reset lists the settings to restore to their
	// defaults.
	Values map[string]string
	Reset  []string
	// Revision, if not nil, makes the update succeed only if the settings are still at this
	// revision.
	Revision *uint64
}

// Patch updates some cluster-wide settings and returns all settings with their new values.
func (s *SettingsService) Patch(ctx context.Context, change SettingsChange) (*api.Settings, error) {
	patch := make(map[string]*string, len(change.Values)+len(change.Reset))
	for name, value := range change.Values {
		patch[name] = &value
	}
	for _, name := range change.Reset {
		patch[name] = nil
	}

	r := write(http.MethodPatch, "/v1/settings", patch)
	if change.Revision != nil {
		r.header = http.Header{"If-Match": {`"` + strconv.FormatUint(*change.Revision, 10) + `"`}}
	}
	return fetch[api.Settings](ctx, s.client, r)
}
