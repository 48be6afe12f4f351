package model

import (
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

func TestAllSettings(t *testing.T) {
	if names := SettingNames(); !slices.IsSorted(names) {
		t.Errorf("setting names are not sorted: %v", names)
	}
	s := (*SettingsRow)(nil).EffectiveSettings()
	seen := map[*int64]string{}
	for _, setting := range AllSettings() {
		at := setting.fieldPointer(s)
		if other, duplicate := seen[at]; duplicate {
			t.Errorf("%s and %s point to the same field", setting.Name, other)
		}
		seen[at] = setting.Name
		if *at != setting.Default || setting.Default < setting.Min || setting.Default > setting.Max || setting.Description == "" {
			t.Errorf("%+v", setting)
		}
		values := []int64{setting.Default, setting.Min, setting.Max}
		if setting.CanBeOff {
			values = append(values, SettingOff)
		}
		for _, v := range values {
			if got, err := setting.Parse(setting.Format(v)); got != v || err != nil {
				t.Errorf("%s: %d formats as %q, which parses as %d, %v", setting.Name, v, setting.Format(v), got, err)
			}
		}
		for _, bad := range []string{"", "-1", "x", "off", "-5s", setting.Format(setting.Min - 1), setting.Format(setting.Max + 1), "9999999999999999999GiB"} {
			if v, err := setting.Parse(bad); err == nil && !(setting.CanBeOff && bad == "off") {
				t.Errorf("%s: %q parsed as %d, want an error", setting.Name, bad, v)
			}
		}
	}
}

func TestSetting_Format(t *testing.T) {
	tests := []struct {
		name string
		unit job.SettingUnit
		v    int64
		want string
	}{
		{"seconds", job.UnitDuration, int64(15 * job.Second), "15s"},
		{"days", job.UnitDuration, int64(30 * job.Day), "30d"},
		{"a day and an hour", job.UnitDuration, int64(25 * job.Hour), "25h"},
		{"a size", job.UnitSize, 64 << 20, "64MiB"},
		{"a decimal size", job.UnitSize, 2e9, "2GB"},
		{"an odd size", job.UnitSize, 1<<20 + 1, "1048577B"},
		{"a count", job.UnitCount, 5, "5"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if got := (&SettingDefinition{Unit: tt.unit}).Format(tt.v); got != tt.want {
				t.Errorf("got %s, want %s", got, tt.want)
			}
		})
	}
}

func TestSetting_ParseSize(t *testing.T) {
	setting, _ := FindSetting("retention_size")
	for text, want := range map[string]int64{
		"2GB": 2e9, "1.5GiB": 3 << 29, "32M": 32 << 20, "1 TiB": 1 << 40, "4.1MB": 4_100_000, "1.1MiB": 1_153_433, "010MB": 1e7, "2000000": 2e6,
	} {
		if got, err := setting.Parse(text); got != want || err != nil {
			t.Errorf("%q: got %d, %v; want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"10Gb", "GB", ".GB", "1.2.3GB", "1e9", "-2GB", "2000000.5", "16777217TiB"} {
		if _, err := setting.Parse(text); err == nil || !strings.Contains(err.Error(), "MB, GB, TB, KiB") {
			t.Errorf("%q: got error %v, want the list of units", text, err)
		}
	}
}

func TestRetentionBytesForDisk(t *testing.T) {
	for diskMiB, wantMiB := range map[int64]int64{0: 0, 256: 25, 2 << 10: 204, 20 << 10: 3891, 1 << 20: 32 << 10} {
		if got := RetentionBytesForDisk(diskMiB << 20); got != wantMiB<<20 {
			t.Errorf("a disk of %d MiB: got %d bytes, want %d MiB", diskMiB, got, wantMiB)
		}
	}
}
