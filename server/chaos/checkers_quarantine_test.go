//go:build linux

package chaos

import (
	"strings"
	"testing"
)

func TestOnlyUnrepairedCorruptionExplainsAQuarantine(t *testing.T) {
	const (
		unusable  = `msg="the database cannot be used and was quarantined"`
		reset     = `msg="database quarantined and replaced with an empty one"`
		installed = snapshotInstalledMessage
		pruned    = `msg="deleted a quarantined database; only the first and the latest are kept"`
	)
	tests := []struct {
		name  string
		lines []string
		want  string
	}{
		{"no corruption", []string{reset}, reset},
		{"before the corruption", []string{unusable, corruptedMarker}, unusable},
		{"repair", []string{corruptedMarker, unusable, reset, installed, pruned}, ""},
		{"interrupted repair", []string{corruptedMarker, reset, reset, installed}, ""},
		{"late detection", []string{corruptedMarker, installed, reset}, ""},
		{"corruption during a repair", []string{corruptedMarker, reset, corruptedMarker, installed, reset}, ""},
		{"after a repair", []string{corruptedMarker, reset, installed, unusable}, unusable},
		{"after a wipe", []string{corruptedMarker, wipedMarker, reset}, reset},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if got := findUnexplainedQuarantine(strings.Join(tt.lines, "\n")); got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}
