package model

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

func TestAllSettings(t *testing.T) {
	if names := SettingNames(); !slices.IsSorted(names) {
		t.Errorf("not in order: %v", names)
	}
	s := (*SettingsRow)(nil).EffectiveSettings()
	seen := map[*int64]string{}
	for _, x := range AllSettings() {
		at := x.fieldPointer(s)
		if other, duplicate := seen[at]; duplicate {
			t.Errorf("%s and %s are the same field", x.Name, other)
		}
		seen[at] = x.Name
		if *at != x.Default || x.Default < x.Min || x.Default > x.Max || x.Description == "" {
			t.Errorf("%+v", x)
		}
		values := []int64{x.Default, x.Min, x.Max}
		if x.CanBeOff {
			values = append(values, SettingOff)
		}
		for _, v := range values {
			if got, err := x.Parse(x.Format(v)); got != v || err != nil {
				t.Errorf("%s: %d is %q, which is %d, %v", x.Name, v, x.Format(v), got, err)
			}
		}
		for _, bad := range []string{"", "-1", "x", "off", "-5s", x.Format(x.Min - 1), x.Format(x.Max + 1), "9999999999999999999GiB"} {
			if v, err := x.Parse(bad); err == nil && !(x.CanBeOff && bad == "off") {
				t.Errorf("%s: %q is taken as %d", x.Name, bad, v)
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
		{"an odd size", job.UnitSize, 1<<20 + 1, "1048577B"},
		{"a count", job.UnitCount, 5, "5"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if got := (&Setting{Unit: tt.unit}).Format(tt.v); got != tt.want {
				t.Errorf("got %s, want %s", got, tt.want)
			}
		})
	}
}

// TestSettingsDocument compares the table of docs/settings.md with the settings.
func TestSettingsDocument(t *testing.T) {
	b, err := os.ReadFile("../../docs/settings.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(b), "|---|---|---|---|\n")
	table, _, _ := strings.Cut(rest+"\n\n", "\n\n")
	var want strings.Builder
	for _, x := range AllSettings() {
		fmt.Fprintf(&want, "| `%s` | %s | %s | %s |\n", x.Name, x.Format(x.Default), x.DescribeRange(), x.Description)
	}
	if table = strings.TrimSpace(table); table != strings.TrimSpace(want.String()) {
		t.Errorf("the table must be\n%s", want.String())
	}
}
