package cron

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// zonesByAbbreviation maps common abbreviations to the zones that they most often refer to.
var zonesByAbbreviation = map[string]string{
	"PT": "America/Los_Angeles", "PST": "America/Los_Angeles", "PDT": "America/Los_Angeles",
	"MT": "America/Denver", "MST": "America/Denver", "MDT": "America/Denver",
	"CT": "America/Chicago", "CST": "America/Chicago or Asia/Shanghai", "CDT": "America/Chicago",
	"ET": "America/New_York", "EST": "America/New_York", "EDT": "America/New_York",
	"AKST": "America/Anchorage", "AKDT": "America/Anchorage", "HST": "Pacific/Honolulu", "BRT": "America/Sao_Paulo",
	"BST": "Europe/London", "CET": "Europe/Berlin", "CEST": "Europe/Berlin", "EET": "Europe/Athens", "EEST": "Europe/Athens",
	"MSK": "Europe/Moscow", "SAST": "Africa/Johannesburg", "IST": "Asia/Kolkata, Asia/Jerusalem or Europe/Dublin",
	"SGT": "Asia/Singapore", "HKT": "Asia/Hong_Kong", "JST": "Asia/Tokyo", "KST": "Asia/Seoul", "AWST": "Australia/Perth",
	"AEST": "Australia/Sydney", "AEDT": "Australia/Sydney", "NZST": "Pacific/Auckland", "NZDT": "Pacific/Auckland",
	"WEST": "Europe/Lisbon", "UTC": "UTC", "GMT": "UTC",
}

const ianaNameHint = `; use an IANA name such as "Europe/Berlin"`

// suggestZone returns a hint to append to the error for an unknown zone name. An abbreviation must
// match exactly, apart from case, because abbreviations with similar spellings, such as PST and
// EST, are unrelated zones.
func suggestZone(name string) string {
	if iana, ok := zonesByAbbreviation[strings.ToUpper(name)]; ok {
		return "; did you mean " + iana + "?"
	}
	// A name that is spelled like an offset, such as Etc/GMT+9 for GMT+9, has the opposite sign or another number.
	if strings.ContainsAny(name, "0123456789") {
		return suggestFixedOffset(name)
	}

	isAbbreviationOrOffset := func(s string) bool { return s == strings.ToUpper(s) || strings.HasPrefix(s, "Etc/GMT") }
	names := slices.DeleteFunc(strings.Fields(zoneListText), isAbbreviationOrOffset)
	city := "/" + strings.ReplaceAll(strings.ToLower(name), " ", "_")
	var matches []string
	for _, iana := range names {
		if strings.HasSuffix(strings.ToLower(iana), city) {
			matches = append(matches, iana)
		}
	}
	if len(matches) > 0 {
		return "; did you mean " + strings.Join(matches, " or ") + "?"
	}
	return didYouMean(name, names, ianaNameHint)
}

// suggestFixedOffset returns the hint for an offset in whole hours, such as GMT+9 or -05:00. The hint states the
// direction, because POSIX and the Etc zones count hours west of Greenwich, and everyone else counts them east.
func suggestFixedOffset(name string) string {
	offset := regexp.MustCompile(`(?i)^(?:GMT|UTC)? ?([+-])(\d\d?)(?::?00)?$`).FindStringSubmatch(name)
	if offset == nil {
		return ianaNameHint
	}

	hours, _ := strconv.Atoi(offset[2]) // the pattern allows only digits
	if hours == 0 {
		return "; did you mean UTC?"
	}
	direction, iana := "ahead of", fmt.Sprintf("Etc/GMT-%d", hours)
	if offset[1] == "-" {
		direction, iana = "behind", fmt.Sprintf("Etc/GMT+%d", hours)
	}
	if !slices.Contains(strings.Fields(zoneListText), iana) {
		return ianaNameHint
	}
	return fmt.Sprintf("%s, or %s (with the sign reversed) for a fixed %d:00 %s UTC", ianaNameHint, iana, hours, direction)
}
