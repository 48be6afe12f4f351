package api

import "github.com/orrery-io/orrery/api/job"

// Settings are the cluster-wide settings.
type Settings struct {
	Revision  uint64    `json:"revision" doc:"The revision of the settings. It starts at 0 and increases with each change. The response's ETag header starts with this number."`
	UpdatedAt job.Time  `json:"updated_at,omitempty,omitzero" doc:"When a setting was last set or reset."`
	UpdatedBy string    `json:"updated_by,omitempty" doc:"The name of the token that made the last change. Absent if no token was used."`
	Settings  []Setting `json:"settings" doc:"All settings, ordered by name."`
}

// Setting is one cluster-wide setting. Its values are formatted as text.
type Setting struct {
	Name        string `json:"name"`
	Value       string `json:"value" doc:"The effective value: a duration such as 1d or 15s, a size such as 64MiB, a number, or off."`
	Default     string `json:"default"`
	Overridden  bool   `json:"overridden" doc:"True if the setting was set explicitly. Otherwise it follows the default, which may change in a later version."`
	Unit        string `json:"unit" doc:"The unit of the value." enum:"duration,size,count"`
	Range       string `json:"range" doc:"The range of allowed values."`
	Description string `json:"description"`
}

// SystemLimits lists the limits that cannot be configured.
type SystemLimits struct {
	Limits []job.SystemLimit `json:"limits" doc:"All system limits, ordered by name."`
}
