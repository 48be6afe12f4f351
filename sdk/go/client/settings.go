package client

import (
	"context"
	"net/http"
	"strconv"

	"github.com/orrery-io/orrery/api/job"
)

// Settings are the settings of the cluster, the same on every node.
type Settings struct {
	// Revision grows with each change; zero when nothing was ever set.
	Revision  uint64   `json:"revision"`
	UpdatedAt job.Time `json:"updated_at,omitzero"`
	// UpdatedBy is the name of the token with which that was done; "" for none.
	UpdatedBy string    `json:"updated_by,omitempty"`
	Settings  []Setting `json:"settings"`
}

// Setting is one of them. Values are text: a duration such as "1d" or "15s", a size such
// as "64MiB", a number, or "off".
type Setting struct {
	Name    string `json:"name"`
	Value   string `json:"value"`
	Default string `json:"default"`
	// Set means that somebody has set it; otherwise the default counts.
	Set bool `json:"set"`
	// Unit is duration, size or count; Range says what the value may be.
	Unit        string `json:"unit"`
	Range       string `json:"range"`
	Description string `json:"description"`
}

// Settings returns the settings of the cluster.
func (c *Client) Settings(ctx context.Context) (*Settings, error) {
	return c.requestSettings(ctx, request{method: http.MethodGet, path: "/v1/settings"})
}

// SettingsChange says what is to become of settings.
type SettingsChange struct {
	// Values are set, by name. Reset returns to their defaults.
	Values map[string]string
	Reset  []string
	// Revision is that of the settings as they were read, when nobody else must have
	// changed them since; nil takes any.
	Revision *uint64
}

// ChangeSettings changes some settings of the cluster, and returns all as they are then.
func (c *Client) ChangeSettings(ctx context.Context, change SettingsChange) (*Settings, error) {
	patch := make(map[string]*string, len(change.Values)+len(change.Reset))
	for name, value := range change.Values {
		patch[name] = &value
	}
	for _, name := range change.Reset {
		patch[name] = nil
	}
	h := http.Header{}
	if change.Revision != nil {
		h.Set("If-Match", `"`+strconv.FormatUint(*change.Revision, 10)+`"`)
	}
	return c.requestSettings(ctx, request{method: http.MethodPatch, path: "/v1/settings", body: patch, header: h, idempotent: true})
}

func (c *Client) requestSettings(ctx context.Context, r request) (*Settings, error) {
	s := new(Settings)
	if err := c.call(ctx, r, s); err != nil {
		return nil, err
	}
	return s, nil
}
