package api

import "github.com/orrery-io/orrery/api/job"

// Settings are the cluster-wide settings.
type Settings struct {
	Revision  uint64    `json:"revision" doc:"Grows with each change; 0 when nothing was ever set. The ETag begins with it."`
	UpdatedAt job.Time  `json:"updated_at,omitempty,omitzero" doc:"When something was set or reset last."`
	UpdatedBy string    `json:"updated_by,omitempty" doc:"The name of the token with which that was done; absent when there was none."`
	Settings  []Setting `json:"settings" doc:"All settings, by name."`
}

// Setting is one cluster-wide setting. Its values are formatted as text.
type Setting struct {
	Name        string `json:"name"`
	Value       string `json:"value" doc:"What is in force: a duration such as 1d or 15s, a size such as 64MiB, a number, or off."`
	Default     string `json:"default"`
	Set         bool   `json:"set" doc:"Somebody has set it; otherwise the default counts, and a later version may bring another."`
	Unit        string `json:"unit" doc:"What the value is." enum:"duration,size,count"`
	Range       string `json:"range" doc:"What it may be."`
	Description string `json:"description"`
}

// SystemLimits lists the limits that cannot be configured.
type SystemLimits struct {
	Limits []job.SystemLimit `json:"limits" doc:"By name."`
}
