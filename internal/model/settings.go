package model

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// Settings holds the effective cluster settings. Each setting has its overridden value if there is
// one, and its default otherwise. The settings are the same on every node.
type Settings struct {
	// Rev is the log index of the latest change.
	Rev uint64
	// RestoreIndex is a copy of SettingsRow.RestoreIndex.
	RestoreIndex uint64
	// Paused is a copy of SettingsRow.Paused.
	Paused bool
	// Lease is how long an agent may go without a heartbeat before its jobs are reassigned. After
	// Lease is reduced, an agent may still hold a longer lease that was granted earlier.
	// LongestLease is the longest lease that any agent may still hold.
	Lease, LongestLease job.Duration
	// CancelGrace is how long a handler has to stop after cancellation is requested. It is also how
	// long the leader waits for the agent's report after an attempt times out.
	CancelGrace job.Duration
	// MaxLostAttempts is the number of lost attempts that a job may have. If the job loses another
	// attempt, it fails, because the job itself may be crashing its agents.
	MaxLostAttempts int64
	// MaxSnoozes is the number of times that a job may be snoozed before further snoozes count as
	// failures.
	MaxSnoozes int64
	// RetentionByState is the default retention of finished jobs, indexed by terminal state.
	RetentionByState [10]job.Duration
	// RetentionBytes limits the used size of the database without its artifacts. It may be SettingOff.
	RetentionBytes int64
	// IdempotencyKeyLifetime is the minimum time for which an idempotency key is retained.
	IdempotencyKeyLifetime job.Duration
	// AgentRetention is how long the row of an offline agent is kept.
	AgentRetention job.Duration
	// MaxArtifactBytes limits the size of one artifact. ArtifactQuotaBytes limits the total size of
	// the artifacts and uploads in each namespace.
	MaxArtifactBytes, ArtifactQuotaBytes int64
	// ArtifactRetention is how long an artifact is kept if its upload specifies no retention.
	ArtifactRetention job.Duration
	// AttemptLogBytes is the number of bytes kept of each attempt's log. Half comes from the start
	// of the log and half from the end.
	//
	// Change the default only together with a new schema version. The state machine reads this
	// setting while applying log entries, so all nodes must use the same value.
	AttemptLogBytes int64
	// EventFeedBytes is the maximum stored size of the event feed.
	EventFeedBytes int64
	// RemoveDeadNodeAfter is how long a voter must be unreachable before a new node replaces it.
	// SettingOff means never.
	RemoveDeadNodeAfter job.Duration
	// These are the thresholds of the health checks. HealthBacklogAge may be SettingOff.
	HealthBacklogAge, HealthCertificateNotice, HealthGrace, HealthWindow job.Duration
}

// SettingOff is the value of a setting that is turned off.
const SettingOff = -1

// SettingDefinition defines a cluster setting: its name, description, default and allowed range.
type SettingDefinition struct {
	Name string
	Unit job.SettingUnit
	// Default, Min and Max are in the setting's Unit. SettingsRow.Default returns a cluster's own default.
	Default, Min, Max int64
	// CanBeOff reports whether SettingOff is a valid value.
	CanBeOff bool
	// Description is one or more complete sentences.
	Description string

	fieldPointer func(*Settings) *int64
}

// The values of duration settings are in milliseconds.
const (
	second = int64(job.Second)
	minute = 60 * second
	hour   = 60 * minute
	day    = 24 * hour
)

// settingDefinitions lists all settings, sorted by name. To add a setting, add an entry here and a
// field to Settings.
var settingDefinitions = [...]SettingDefinition{
	{
		Name:         "agent_retention",
		Default:      day,
		Min:          minute,
		Max:          366 * day,
		Description:  "How long an offline agent remains listed, unless it enrolled with a key file.",
		fieldPointer: func(s *Settings) *int64 { return (*int64)(&s.AgentRetention) },
	},
	{
		Name:         "artifact_max_size",
		Unit:         job.UnitSize,
		Default:      256 << 20,
		Min:          1 << 10,
		Max:          1 << 30,
		Description:  "The maximum size of one artifact.",
		fieldPointer: func(s *Settings) *int64 { return &s.MaxArtifactBytes },
	},
	{
		Name:         "artifact_quota",
		Unit:         job.UnitSize,
		Default:      4 << 30,
		Min:          1 << 10,
		Max:          1 << 40,
		Description:  "The maximum total size of the artifacts in each namespace, including unfinished uploads.",
		fieldPointer: func(s *Settings) *int64 { return &s.ArtifactQuotaBytes },
	},
	{
		Name:         "artifact_retention",
		Default:      7 * day,
		Min:          minute,
		Max:          int64(job.MaxDuration),
		Description:  "How long a new artifact is kept, unless its upload specifies a retention. An artifact is kept longer while it is referenced.",
		fieldPointer: func(s *Settings) *int64 { return (*int64)(&s.ArtifactRetention) },
	},
	{
		Name:         "attempt_log_size",
		Unit:         job.UnitSize,
		Default:      1 << 20,
		Min:          16 << 10,
		Max:          16 << 20,
		Description:  "The maximum log size kept for each attempt. Half is kept from the start of the log and half from the end.",
		fieldPointer: func(s *Settings) *int64 { return &s.AttemptLogBytes },
	},
	{
		Name:    "cancel_grace",
		Default: 10 * second,
		Min:     second,
		Max:     hour,
		Description: "How long a handler has to stop after cancellation is requested. " +
			"Also how long the cluster waits for the agent's report after an attempt times out.",
		fieldPointer: func(s *Settings) *int64 { return (*int64)(&s.CancelGrace) },
	},
	{
		Name:         "event_feed_size",
		Unit:         job.UnitSize,
		Default:      64 << 20,
		Min:          1 << 20,
		Max:          64 << 30,
		Description:  "The maximum stored size of the event feed. The oldest events are dropped when the feed exceeds it.",
		fieldPointer: func(s *Settings) *int64 { return &s.EventFeedBytes },
	},
	{
		Name:         "health_backlog_age",
		Default:      15 * minute,
		Min:          second,
		Max:          366 * day,
		CanBeOff:     true,
		Description:  "How long a job may be pending before the health report shows an old backlog.",
		fieldPointer: func(s *Settings) *int64 { return (*int64)(&s.HealthBacklogAge) },
	},
	{
		Name:         "health_certificate_notice",
		Default:      14 * day,
		Min:          minute,
		Max:          366 * day,
		Description:  "How long before a TLS certificate expires the health report starts to warn about it.",
		fieldPointer: func(s *Settings) *int64 { return (*int64)(&s.HealthCertificateNotice) },
	},
	{
		Name:         "health_grace",
		Default:      30 * second,
		Min:          second,
		Max:          day,
		Description:  "How long a node or agent may be unavailable, for example during a restart, before the health report shows a problem.",
		fieldPointer: func(s *Settings) *int64 { return (*int64)(&s.HealthGrace) },
	},
	{
		Name:         "health_window",
		Default:      hour,
		Min:          second,
		Max:          366 * day,
		Description:  "How long a failure that no success follows, an eviction or an offline agent stays in the health report.",
		fieldPointer: func(s *Settings) *int64 { return (*int64)(&s.HealthWindow) },
	},
	{
		Name:    "idempotency_key_lifetime",
		Default: day,
		Min:     second,
		Max:     366 * day,
		Description: "The minimum time that an idempotency key is kept after its job is submitted. " +
			"A job with a key is kept at least this long, even if its retention is shorter. " +
			"The key stays in effect for as long as the job is kept.",
		fieldPointer: func(s *Settings) *int64 { return (*int64)(&s.IdempotencyKeyLifetime) },
	},
	{
		Name:    "lease",
		Default: 15 * second,
		Min:     int64(job.MinLease),
		Max:     10 * minute,
		Description: "How long an agent may go without a heartbeat before its jobs are reassigned. " +
			"An agent keeps its current lease until it is granted a new one. Agents send three heartbeats per lease, " +
			"and stop their jobs when only a fifth of the lease remains.",
		fieldPointer: func(s *Settings) *int64 { return (*int64)(&s.Lease) },
	},
	{
		Name:         "max_lost",
		Unit:         job.UnitCount,
		Default:      job.DefaultMaxLost,
		Min:          0,
		Max:          100,
		Description:  "The maximum number of lost attempts per job. A job that exceeds this number fails instead of running again.",
		fieldPointer: func(s *Settings) *int64 { return &s.MaxLostAttempts },
	},
	{
		Name:    "max_snoozes",
		Unit:    job.UnitCount,
		Default: job.DefaultMaxSnoozes,
		Min:     0,
		Max:     1_000_000,
		Description: "The number of times that a job may be snoozed by its handler or by an error rule. " +
			"Further snoozes count as failed attempts.",
		fieldPointer: func(s *Settings) *int64 { return &s.MaxSnoozes },
	},
	{
		Name:         "node_cleanup_after",
		Default:      10 * minute,
		Min:          minute,
		Max:          366 * day,
		CanBeOff:     true,
		Description:  "How long a voter must be unreachable before a node that has joined since then replaces it.",
		fieldPointer: func(s *Settings) *int64 { return (*int64)(&s.RemoveDeadNodeAfter) },
	},
	retentionSetting(job.Cancelled, 7*job.Day),
	retentionSetting(job.Completed, job.Day),
	retentionSetting(job.Expired, 7*job.Day),
	retentionSetting(job.Failed, 30*job.Day),
	{
		Name:     retentionSizeName,
		Unit:     job.UnitSize,
		Default:  maxDefaultRetentionBytes,
		Min:      1 << 20,
		Max:      1 << 46,
		CanBeOff: true,
		Description: "The size limit of the database. At the limit, the oldest finished jobs, runs and batches are removed " +
			"before their retention period ends. Unfinished work and unexpired idempotency keys are always kept. " +
			"Artifacts may use another half of this size. The default is lower if the cluster was created on a disk below 161GiB.",
		fieldPointer: func(s *Settings) *int64 { return &s.RetentionBytes },
	},
	retentionSetting(job.TimedOut, 30*job.Day),
}

func retentionSetting(state job.State, defaultRetention job.Duration) SettingDefinition {
	return SettingDefinition{
		Name:         "retention_" + state.String(),
		Default:      int64(defaultRetention),
		Min:          second,
		Max:          int64(job.MaxDuration),
		Description:  "How long jobs are kept after they finish in the " + state.String() + " state, unless the job or its type, queue or namespace sets a `retention`.",
		fieldPointer: func(settings *Settings) *int64 { return (*int64)(&settings.RetentionByState[state]) },
	}
}

// AllSettings returns the definitions of all settings, sorted by name.
func AllSettings() []SettingDefinition { return settingDefinitions[:] }

// SettingNames returns the names of all settings, sorted.
func SettingNames() []string {
	names := make([]string, len(settingDefinitions))
	for i := range settingDefinitions {
		names[i] = settingDefinitions[i].Name
	}
	return names
}

// FindSetting returns the setting with the given name and reports whether it exists.
func FindSetting(name string) (SettingDefinition, bool) {
	for i := range settingDefinitions {
		if settingDefinitions[i].Name == name {
			return settingDefinitions[i], true
		}
	}
	return SettingDefinition{}, false
}

const (
	retentionSizeName        = "retention_size"
	maxDefaultRetentionBytes = 32 << 30
)

// RetentionBytesForDisk returns the default of retention_size for a disk of the given size. The default is
// a fifth of the space beyond the first GiB, but at least a tenth of the disk, so that it stays positive on
// a very small one. It is at most maxDefaultRetentionBytes. The rest of the disk is for backups, artifacts
// and the reserve.
func RetentionBytesForDisk(diskBytes int64) int64 {
	const mib, gib = 1 << 20, 1 << 30
	bytes := max((diskBytes-gib)/5, diskBytes/10)
	return min(bytes, maxDefaultRetentionBytes) / mib * mib // rounded down to whole MiB
}

// Default returns the value that a setting has in this cluster unless it is overridden. r may be nil.
func (r *SettingsRow) Default(s *SettingDefinition) int64 {
	if r != nil && r.DefaultRetentionBytes > 0 && s.Name == retentionSizeName {
		return r.DefaultRetentionBytes
	}
	return s.Default
}

// EffectiveSettings returns the defaults with r's overrides applied. r may be nil.
func (r *SettingsRow) EffectiveSettings() *Settings {
	settings := new(Settings)
	for i := range settingDefinitions {
		*settingDefinitions[i].fieldPointer(settings) = r.Default(&settingDefinitions[i])
	}

	if r != nil {
		for _, override := range r.Overrides {
			if setting, ok := FindSetting(override.Name); ok { // ignore settings from newer versions
				*setting.fieldPointer(settings) = setting.clampStored(override.Value)
			}
		}
		settings.Rev = r.Rev
		settings.RestoreIndex = r.RestoreIndex
		settings.LongestLease = r.LongestLease
		settings.Paused = r.Paused
	}

	settings.LongestLease = max(settings.LongestLease, settings.Lease)
	return settings
}

// clampStored returns the value to use for an override, because the allowed range may have changed since it was
// stored. It keeps a positive value that is below the minimum, because such a value still works.
func (s *SettingDefinition) clampStored(value int64) int64 {
	isUsable := s.allows(value) || (0 < value && value <= s.Max)
	if isUsable {
		return value
	}
	return min(max(value, s.Min), s.Max)
}

// LeaseMargin returns the safety margin at the end of a lease. An agent must have stopped its jobs
// this long before the lease expires.
func (s *Settings) LeaseMargin() job.Duration { return s.Lease / 5 }

// HeartbeatInterval returns the time between an agent's heartbeats.
func (s *Settings) HeartbeatInterval() job.Duration { return s.Lease / 3 }

// DispatchAckTimeout returns how long an agent has to acknowledge a dispatch.
func (s *Settings) DispatchAckTimeout() job.Duration { return min(5*job.Second, s.HeartbeatInterval()) }

// Value returns the override for a setting. It returns false if the setting uses its default.
func (r *SettingsRow) Value(name string) (int64, bool) {
	if r == nil {
		return 0, false
	}
	i, ok := r.find(name)
	if !ok {
		return 0, false
	}
	return r.Overrides[i].Value, true
}

func (r *SettingsRow) find(name string) (int, bool) {
	return slices.BinarySearchFunc(r.Overrides, name, func(v SettingValue, name string) int {
		return strings.Compare(v.Name, name)
	})
}

// Set overrides a setting. It modifies r in place, so the row and its Overrides slice must not be
// shared.
func (r *SettingsRow) Set(name string, value int64) {
	i, ok := r.find(name)
	if !ok {
		r.Overrides = slices.Insert(r.Overrides, i, SettingValue{Name: name})
	}
	r.Overrides[i].Value = value
}

// Reset removes the override for a setting. It modifies r in place, so the row and its Overrides
// slice must not be shared.
func (r *SettingsRow) Reset(name string) {
	if i, ok := r.find(name); ok {
		r.Overrides = nilIfEmpty(slices.Delete(r.Overrides, i, i+1))
	}
}

// sizeUnits lists the size suffixes that Format uses, largest first.
var sizeUnits = [...]struct {
	name  string
	bytes int64
}{{"GiB", 1 << 30}, {"GB", 1e9}, {"MiB", 1 << 20}, {"MB", 1e6}, {"KiB", 1 << 10}, {"B", 1}}

// Format formats a value in the syntax that Parse accepts, such as "1d", "64MiB", "5" or "off".
func (s *SettingDefinition) Format(value int64) string {
	switch {
	case s.CanBeOff && value == SettingOff:
		return "off"
	case s.Unit == job.UnitSize:
		for _, unit := range sizeUnits {
			if value%unit.bytes == 0 && value >= unit.bytes {
				return strconv.FormatInt(value/unit.bytes, 10) + unit.name
			}
		}
	case s.Unit == job.UnitDuration:
		if value >= day && value%day == 0 {
			return strconv.FormatInt(value/day, 10) + "d"
		}
		return job.Duration(value).String()
	}
	return strconv.FormatInt(value, 10)
}

// Parse parses a value and checks its range. Its error messages do not name the setting, so the
// caller should prefix them with the setting's name.
func (s *SettingDefinition) Parse(text string) (int64, error) {
	if s.CanBeOff && text == "off" {
		return SettingOff, nil
	}

	value, err := s.parseNumber(text)
	if err != nil {
		return 0, err
	}
	if !s.allows(value) {
		return 0, fmt.Errorf("is %s; it must be %s", s.Format(value), s.DescribeRange())
	}
	return value, nil
}

// allows reports whether v is a valid value for the setting.
func (s *SettingDefinition) allows(v int64) bool {
	if v == SettingOff {
		return s.CanBeOff
	}
	return v >= s.Min && v <= s.Max
}

// Validate describes the first problem in the row, or returns "" if the row is valid. The
// description completes the sentence "the settings have ...", as in "an invalid longest lease of
// -1s". An unknown setting is not a problem, because a newer version may have stored it.
func (r *SettingsRow) Validate() string {
	for i, v := range r.Overrides {
		if i > 0 && v.Name <= r.Overrides[i-1].Name {
			return fmt.Sprintf("a duplicate or out-of-order entry %.40q", v.Name)
		}
	}

	lease, _ := FindSetting("lease")
	if r.LongestLease < 0 || int64(r.LongestLease) > lease.Max {
		return "an invalid longest lease of " + r.LongestLease.String()
	}
	if r.RestoreDelayDuration < 0 || r.RestoreDelayDuration > job.MaxDuration {
		return "an invalid restore delay duration of " + r.RestoreDelayDuration.String()
	}
	return ""
}

func (s *SettingDefinition) parseNumber(text string) (int64, error) {
	switch s.Unit {
	case job.UnitDuration:
		d, err := job.ParseDuration(text)
		if err != nil {
			return 0, fmt.Errorf("%q is not a duration such as 30s; it must be %s",
				textutil.Truncate(text, maxQuotedBytes), s.DescribeRange())
		}
		return int64(d), nil
	case job.UnitSize:
		n, ok := ParseByteSize(text)
		if !ok {
			return 0, fmt.Errorf("%q is not a valid size; %s", textutil.Truncate(text, maxQuotedBytes), ByteSizeHint)
		}
		return n, nil
	default:
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return 0, fmt.Errorf("must be %s, not %q", s.DescribeRange(), textutil.Truncate(text, maxQuotedBytes))
		}
		return n, nil
	}
}

// DescribeRange returns the allowed values as text, such as "1s to 5m".
func (s *SettingDefinition) DescribeRange() string {
	text := s.Format(s.Min) + " to " + s.Format(s.Max)
	if s.CanBeOff {
		text += ", or off"
	}
	return text
}

// DescribeOutOfRange describes the first override whose value is outside the range that this
// version of Orrery allows. It returns "" if there is no such override.
func (r *SettingsRow) DescribeOutOfRange() string {
	for _, override := range r.Overrides {
		if setting, ok := FindSetting(override.Name); ok && !setting.allows(override.Value) {
			return fmt.Sprintf("%s %s; it must be %s", override.Name, setting.Format(override.Value), setting.DescribeRange())
		}
	}
	return ""
}
