package resources

import (
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// setSettings changes the cluster settings. If nothing changes, it emits no event and keeps the
// revision.
func (a *ClusterApplier) setSettings(c *command.SetSettings) *job.Error {
	old := a.settingsRow()
	if c.CheckRev && c.ExpectedRev != old.Rev {
		return fact.SettingsModified.Reject(old.Rev)
	}

	next := new(*old)
	next.Rev = a.Index
	next.UpdatedAt = a.Now
	next.UpdatedBy = a.Actor
	next.Overrides = slices.Clone(old.Overrides)
	for _, v := range c.Set {
		next.Set(v.Name, v.Value)
	}
	for _, name := range c.ResetNames {
		next.Reset(name)
	}
	if slices.Equal(old.Overrides, next.Overrides) {
		return nil
	}

	if next.EffectiveSettings().Lease != a.Settings.Lease {
		next.LongestLease = max(a.Settings.LongestLease, next.EffectiveSettings().Lease)
	}
	a.putSettings(next)
	// Settings belong to no namespace.
	a.Events.Emit(job.SettingsChanged, "", describeSettingsChange(old, next)).Subject.Namespace = ""
	return nil
}

func (a *ClusterApplier) putSettings(next *model.SettingsRow) {
	a.settingsTable.Put(record.SettingsKey, next)
	a.Settings = next.EffectiveSettings()
}

// confirmShorterLease applies a ConfirmShorterLease command, which lowers LongestLease to the current lease
// setting. It ignores the command if the settings have changed since the command was proposed.
//
// After an operator shortens the lease setting, agents may still hold longer leases for a while.
// The leader proposes ConfirmShorterLease once none of those leases remain.
func (a *ClusterApplier) confirmShorterLease(c *command.ConfirmShorterLease) *job.Error {
	old := a.settingsRow()
	if old.Rev != c.SettingsRev || a.Settings.LongestLease == a.Settings.Lease {
		return nil
	}

	next := new(*old)
	next.LongestLease = 0
	a.putSettings(next)
	return nil
}

// resumeCluster ends the cluster's pause. The pauses of individual resources remain.
func (a *ClusterApplier) resumeCluster(c *command.ResumeCluster) *job.Error {
	old := a.settingsRow()
	endsDelay := c.EndDelay && old.RestoreDelayDuration > 0
	if !old.Paused && !endsDelay {
		return nil
	}

	next := new(*old)
	next.Paused = false
	if endsDelay {
		next.RestoreDelayDuration = 0
	}
	a.putSettings(next)

	if old.Paused {
		a.ticks.EndClusterPause()
	}
	a.Events.Emit(job.SettingsChanged, "", fact.ClusterResumed.Text()).Subject.Namespace = ""
	return nil
}

// describeSettingsChange lists the changed settings with their old and new values.
func describeSettingsChange(old, next *model.SettingsRow) string {
	var parts []string
	for _, s := range model.AllSettings() {
		if before, after := formatSetting(old, &s), formatSetting(next, &s); before != after {
			parts = append(parts, s.Name+" "+before+" → "+after)
		}
	}
	return strings.Join(parts, ", ")
}

func formatSetting(row *model.SettingsRow, s *model.SettingDefinition) string {
	v, set := row.Value(s.Name)
	if !set {
		return fact.Default.Text(s.Format(row.Default(s)))
	}
	return s.Format(v)
}

// RecordClockReset records that the clock was set back from the previous entry's time.
func (a *ClusterApplier) RecordClockReset(previous job.Time) {
	settings := new(*a.settingsRow())
	settings.LastClockReset = model.TimeRange{From: a.Now, Through: previous}
	settings.RepeatedTime = settings.RepeatedTime.Union(settings.LastClockReset)
	a.settingsTable.Put(record.SettingsKey, settings)
}
