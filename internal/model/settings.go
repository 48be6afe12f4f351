package model

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/textutil"
)

// Settings are the settings of the cluster as they are in force: what was set, and the
// defaults of the rest. They are the same on every node.
type Settings struct {
	// Rev is the log index of the newest change.
	Rev uint64
	// RestoreIndex is SettingsRow.RestoreIndex.
	RestoreIndex uint64
	// Lease is how long an agent may be silent before its work is given to another. An
	// agent may still hold a longer one, up to LongestLease, that it was granted before.
	Lease, LongestLease job.Duration
	// DispatchAckTimeout is how long an agent has to acknowledge a dispatch.
	DispatchAckTimeout job.Duration
	// CancelGrace is how long a handler has to end after it was asked to, and how long
	// after an attempt's timeout the leader waits for the agent's own report.
	CancelGrace job.Duration
	// MaxLostAttempts is how many lost attempts a job may have before it is taken for poison
	// and fails.
	MaxLostAttempts int64
	// MaxSnoozes is how often a job may be snoozed before that counts as a failure.
	MaxSnoozes int64
	// RetentionByState is how long jobs are kept after they ended, by end state, when they
	// don't say it themselves.
	RetentionByState [10]job.Duration
	// IdempotencyKeyLifetime is how long an idempotency key is known at least.
	IdempotencyKeyLifetime job.Duration
	// AgentRetention is how long the row of an agent that is gone is kept.
	AgentRetention job.Duration
	// AttemptLogBytes is how many bytes of an attempt's log are kept, half of them from its
	// beginning and half from its end. Apply reads it: its default may change only
	// together with the schema.
	AttemptLogBytes int64
	// EventFeedBytes is how many bytes of the event feed are stored.
	EventFeedBytes int64
	// RemoveDeadNodeAfter is how long a node may be unreachable before the leader removes it.
	// SettingOff means never.
	RemoveDeadNodeAfter job.Duration
}

// SettingOff is the value of a setting that is turned off.
const SettingOff = -1

// Setting is one setting of the cluster: its name, what it means, and what it may be.
type Setting struct {
	Name string
	Unit job.SettingUnit
	// Default, Min and Max are numbers of the unit.
	Default, Min, Max int64
	// CanBeOff reports whether SettingOff is a valid value.
	CanBeOff bool
	// Description is one or more complete sentences.
	Description string

	fieldPointer func(*Settings) *int64
}

// settingDefinitions are all settings. Whoever adds one adds a field to Settings and a line here.
var settingDefinitions = [...]Setting{
	{
		Name: "ack_timeout", Default: int64(5 * job.Second), Min: int64(job.Second), Max: int64(5 * job.Minute),
		Description:  "How long an agent has to acknowledge a dispatch before it is asked about it, and the job may go to another.",
		fieldPointer: func(s *Settings) *int64 { return (*int64)(&s.DispatchAckTimeout) },
	},
	{
		Name: "agent_retention", Default: int64(job.Day), Min: int64(job.Minute), Max: int64(366 * job.Day),
		Description:  "How long an agent that is gone is still listed.",
		fieldPointer: func(s *Settings) *int64 { return (*int64)(&s.AgentRetention) },
	},
	{
		Name: "attempt_log_size", Unit: job.UnitSize, Default: 1 << 20, Min: 16 << 10, Max: 16 << 20,
		Description:  "How much of the log of one attempt is kept: half of it from the beginning, half from the end.",
		fieldPointer: func(s *Settings) *int64 { return &s.AttemptLogBytes },
	},
	{
		Name: "cancel_grace", Default: int64(10 * job.Second), Min: int64(job.Second), Max: int64(job.Hour),
		Description:  "How long a handler has to end after it was asked to; and how long after a job's timeout the cluster waits for the agent's own word.",
		fieldPointer: func(s *Settings) *int64 { return (*int64)(&s.CancelGrace) },
	},
	{
		Name: "event_feed_size", Unit: job.UnitSize, Default: 64 << 20, Min: 1 << 20, Max: 64 << 30,
		Description:  "How much of the event feed is stored; beyond it the oldest events are dropped.",
		fieldPointer: func(s *Settings) *int64 { return &s.EventFeedBytes },
	},
	{
		Name: "idempotency_key_lifetime", Default: int64(job.Day), Min: int64(job.Second), Max: int64(366 * job.Day),
		Description:  "How long after a submission its idempotency key is known at least. A job with a key is kept as long, even if its retention ends before; while the job is kept its key is known.",
		fieldPointer: func(s *Settings) *int64 { return (*int64)(&s.IdempotencyKeyLifetime) },
	},
	{
		Name: "lease", Default: int64(15 * job.Second), Min: int64(job.MinLease), Max: int64(10 * job.Minute),
		Description:  "How long an agent may be silent before its work is given to another; an agent keeps what it was granted until it has a new one. Agents send a heartbeat three times as often, and stop their work a fifth of the lease before its end.",
		fieldPointer: func(s *Settings) *int64 { return (*int64)(&s.Lease) },
	},
	{
		Name: "max_lost", Unit: job.UnitCount, Default: 5, Min: 0, Max: 100,
		Description:  "How many attempts of a job may be lost with their agents before it fails instead of running again.",
		fieldPointer: func(s *Settings) *int64 { return &s.MaxLostAttempts },
	},
	{
		Name: "max_snoozes", Unit: job.UnitCount, Default: 1000, Min: 0, Max: 1_000_000,
		Description:  "How often a job may be snoozed, by its handler or by a policy of its type, before each further time counts as a failed attempt.",
		fieldPointer: func(s *Settings) *int64 { return &s.MaxSnoozes },
	},
	{
		Name: "node_cleanup_after", Default: int64(3 * job.Day), Min: int64(job.Hour), Max: int64(366 * job.Day), CanBeOff: true,
		Description:  "How long a node may be silent before the leader removes it from the cluster.",
		fieldPointer: func(s *Settings) *int64 { return (*int64)(&s.RemoveDeadNodeAfter) },
	},
	retentionSetting(job.Cancelled, 7*job.Day),
	retentionSetting(job.Completed, job.Day),
	retentionSetting(job.Expired, 7*job.Day),
	retentionSetting(job.Failed, 30*job.Day),
	retentionSetting(job.TimedOut, 30*job.Day),
}

func retentionSetting(s job.State, def job.Duration) Setting {
	return Setting{
		Name: "retention_" + s.String(), Default: int64(def), Min: int64(job.Second), Max: int64(job.MaxDuration),
		Description:  "How long a job is kept that ended as " + s.String() + ", unless it has a `retention` of its own.",
		fieldPointer: func(settings *Settings) *int64 { return (*int64)(&settings.RetentionByState[s]) },
	}
}

// AllSettings lists all settings, by name.
func AllSettings() []Setting { return settingDefinitions[:] }

// SettingNames lists the names of all settings, in order.
func SettingNames() []string {
	names := make([]string, len(settingDefinitions))
	for i := range settingDefinitions {
		names[i] = settingDefinitions[i].Name
	}
	return names
}

// FindSetting returns the setting with a name; false when there is none.
func FindSetting(name string) (Setting, bool) {
	for i := range settingDefinitions {
		if settingDefinitions[i].Name == name {
			return settingDefinitions[i], true
		}
	}
	return Setting{}, false
}

// EffectiveSettings returns what is in force with this row, which may be nil.
func (r *SettingsRow) EffectiveSettings() *Settings {
	s := new(Settings)
	for i := range settingDefinitions {
		*settingDefinitions[i].fieldPointer(s) = settingDefinitions[i].Default
	}
	if r != nil {
		for _, v := range r.Overrides {
			if setting, ok := FindSetting(v.Name); ok { // else a newer version knows it
				*setting.fieldPointer(s) = v.Value
				// The range may have changed since the value was stored. A small positive value still works.
				if !setting.allows(v.Value) && (v.Value <= 0 || v.Value > setting.Max) {
					*setting.fieldPointer(s) = min(max(v.Value, setting.Min), setting.Max)
				}
			}
		}
		s.Rev, s.RestoreIndex, s.LongestLease = r.Rev, r.RestoreIndex, r.LongestLease
	}
	s.LongestLease = max(s.LongestLease, s.Lease)
	return s
}

// LeaseMargin is how long before the end of its lease an agent has stopped its work.
func (s *Settings) LeaseMargin() job.Duration { return s.Lease / 5 }

// HeartbeatInterval is how often agents report.
func (s *Settings) HeartbeatInterval() job.Duration { return s.Lease / 3 }

// Value returns what a setting was set to; false means that its default counts.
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
	return slices.BinarySearchFunc(r.Overrides, name, func(v SettingValue, name string) int { return strings.Compare(v.Name, name) })
}

// Set overrides a setting. The caller must own the row and its Overrides slice.
func (r *SettingsRow) Set(name string, value int64) {
	i, ok := r.find(name)
	if !ok {
		r.Overrides = slices.Insert(r.Overrides, i, SettingValue{Name: name})
	}
	r.Overrides[i].Value = value
}

// Reset returns a setting to its default. The row must be the caller's own.
func (r *SettingsRow) Reset(name string) {
	if i, ok := r.find(name); ok {
		r.Overrides = nilIfEmpty(slices.Delete(r.Overrides, i, i+1))
	}
}

// sizeUnits are the units of bytes, the largest first.
var sizeUnits = [...]struct {
	name  string
	bytes int64
}{{"GiB", 1 << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10}, {"B", 1}, {"", 1}}

// Format returns the text of a value, which Parse reads: "1d", "64MiB", "5", "off".
func (s *Setting) Format(v int64) string {
	switch {
	case s.CanBeOff && v == SettingOff:
		return "off"
	case s.Unit == job.UnitSize:
		for _, u := range sizeUnits {
			if v%u.bytes == 0 && v >= u.bytes {
				return strconv.FormatInt(v/u.bytes, 10) + u.name
			}
		}
	case s.Unit == job.UnitDuration:
		if v >= int64(job.Day) && v%int64(job.Day) == 0 {
			return strconv.FormatInt(v/int64(job.Day), 10) + "d"
		}
		return job.Duration(v).String()
	}
	return strconv.FormatInt(v, 10)
}

// Parse reads the text of a value. Its error is what follows the setting's name in a
// sentence.
func (s *Setting) Parse(text string) (int64, error) {
	if s.CanBeOff && text == "off" {
		return SettingOff, nil
	}
	v, err := s.parseNumber(text)
	if err != nil {
		return 0, err
	}
	if !s.allows(v) {
		return 0, fmt.Errorf("is %s; it must be %s", s.Format(v), s.DescribeRange())
	}
	return v, nil
}

// allows reports whether the setting may have a value.
func (s *Setting) allows(v int64) bool {
	return v >= s.Min && v <= s.Max || s.CanBeOff && v == SettingOff
}

// Validate describes an impossible value in the row, as a phrase that follows "the settings have",
// or returns "". Like EffectiveSettings, it ignores settings that only a newer version knows.
func (r *SettingsRow) Validate() string {
	for i, v := range r.Overrides {
		if i > 0 && v.Name <= r.Overrides[i-1].Name {
			return fmt.Sprintf("%.40q in the wrong place", v.Name)
		}
	}
	if lease, _ := FindSetting("lease"); r.LongestLease < 0 || int64(r.LongestLease) > lease.Max {
		return "a longest lease of " + r.LongestLease.String()
	}
	if r.RestoreHoldDuration < 0 || r.RestoreHoldDuration > job.MaxDuration {
		return "agents that are silent for " + r.RestoreHoldDuration.String()
	}
	return ""
}

func (s *Setting) parseNumber(text string) (int64, error) {
	switch s.Unit {
	case job.UnitDuration:
		d, err := job.ParseDuration(text)
		if err != nil {
			return 0, fmt.Errorf("must be %s: %w", s.DescribeRange(), err)
		}
		return int64(d), nil
	case job.UnitSize:
		for _, u := range sizeUnits {
			if digits, ok := strings.CutSuffix(text, u.name); ok {
				n, err := strconv.ParseInt(strings.TrimSpace(digits), 10, 64)
				if err != nil || n < 0 || n > math.MaxInt64/u.bytes {
					break
				}
				return n * u.bytes, nil
			}
		}
		return 0, fmt.Errorf("must be %s, not %q", s.DescribeRange(), textutil.Truncate(text, maxQuotedBytes))
	default:
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return 0, fmt.Errorf("must be %s, not %q", s.DescribeRange(), textutil.Truncate(text, maxQuotedBytes))
		}
		return n, nil
	}
}

// DescribeRange says in words what the setting may be.
func (s *Setting) DescribeRange() string {
	text := s.Format(s.Min) + " to " + s.Format(s.Max)
	if s.CanBeOff {
		text += ", or off"
	}
	return text
}

// DescribeOutOfRange describes the first stored value that this version would not accept, or returns "".
func (r *SettingsRow) DescribeOutOfRange() string {
	for _, v := range r.Overrides {
		if s, ok := FindSetting(v.Name); ok && !s.allows(v.Value) {
			return fmt.Sprintf("%s %s; it must be %s", v.Name, s.Format(v.Value), s.DescribeRange())
		}
	}
	return ""
}
