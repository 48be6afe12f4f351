package api

import "github.com/orrery-io/orrery/api/job"

// Settings are the cluster-wide settings.
type Settings struct {
	// Revision is the revision of the settings. It starts at 0 and increases with each change. The response's
	// ETag header starts with this number.
	Revision uint64 `json:"revision"`
	// UpdatedAt is when a setting was last set or reset.
	UpdatedAt job.Time `json:"updated_at,omitempty,omitzero"`
	// UpdatedBy is the name of the token that made the last change. Absent if no token was used.
	UpdatedBy string `json:"updated_by,omitempty"`
	// All settings, ordered by name.
	Settings []Setting `json:"settings"`
}

// Setting is one cluster-wide setting. Its values are formatted as text.
type Setting struct {
	Name string `json:"name"`
	// Value is the effective value: a duration such as 1d or 15s, a size such as 64MiB, a number, or off.
	Value   string `json:"value"`
	Default string `json:"default"`
	// Overridden is true if the setting was set explicitly. Otherwise it follows the default, which may change
	// in a later version.
	Overridden bool `json:"overridden"`
	// Unit is the unit of the value.
	Unit string `json:"unit" enum:"duration,size,count"`
	// Range is the range of allowed values.
	Range       string `json:"range"`
	Description string `json:"description"`
}

// SystemLimits lists the limits that cannot be configured.
type SystemLimits struct {
	// All system limits, ordered by name.
	Limits []job.SystemLimit `json:"limits"`
}
