package cron

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"
)

func TestOffsetHintKeepsTheOffset(t *testing.T) {
	suggested := regexp.MustCompile(`Etc/GMT[+-]\d+`)
	for hours := -12; hours <= 14; hours++ {
		if hours == 0 {
			continue
		}
		for _, format := range []string{"GMT%+d", "utc%+d", "UTC %+d", "%+03d:00", "GMT%+03d00"} {
			name := fmt.Sprintf(format, hours)
			_, message := loadZone(name)
			zone, _ := loadZone(suggested.FindString(message))
			if _, offset := time.Now().In(zone.loc).Zone(); offset != hours*3600 {
				t.Errorf("%s: the zone in %q has the offset %d", name, message, offset)
			}
		}
	}
}

func TestZoneHintsDoNotGuess(t *testing.T) {
	for name, want := range map[string]string{
		"GMT+5:30":   ianaNameHint,
		"GMT+15":     ianaNameHint,
		"Etc/GMT9":   ianaNameHint,
		"Etc/GMT+13": ianaNameHint,
		"UTC+0":      "mean UTC?",
		"WEST":       "mean Europe/Lisbon?",
		"CST":        "mean America/Chicago or Asia/Shanghai?",
		"Pacific":    "mean Canada/Pacific or US/Pacific?",
	} {
		if _, message := loadZone(name); !strings.HasSuffix(message, want) {
			t.Errorf("%s: got %q, want the ending %q", name, message, want)
		}
	}
}
