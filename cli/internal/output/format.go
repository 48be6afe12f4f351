package output

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"time"
	"unicode"

	"github.com/orrery-io/orrery/api/job"
)

// Sanitize replaces control characters but the line end and the tab.
func Sanitize(s string) string {
	return strings.Map(func(r rune) rune {
		if r != '\n' && r != '\t' && (unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r)) {
			return '·'
		}
		return r
	}, strings.ToValidUTF8(s, "·"))
}

// Truncate shortens s to n runes.
func Truncate(s string, n int) string {
	s = strings.Join(strings.Fields(s), " ")
	r := []rune(s)
	if len(r) <= n {
		return s
	}
	return string(r[:n-1]) + "…"
}

// FormatAge is the short form of how long ago t was: 12s, 5m, 3h, 2d; "in 5m" when it is
// still to come; "" when it is unset. A clock that is a little ahead reads as 0s.
func FormatAge(t job.Time, now time.Time) string {
	if t == 0 {
		return ""
	}
	d := job.TimeOf(now).Sub(t)
	if d < -2*job.Second {
		return "in " + (-d).Short()
	}
	return max(d, 0).Short()
}

// FormatTimeUntil is when something is to come: "in 5m", or "now".
func FormatTimeUntil(t job.Time, now time.Time) string {
	if t != 0 && t.Time().Before(now.Add(2*time.Second)) {
		return "now"
	}
	return FormatAge(t, now)
}

// FormatTimestamp is a time and how long ago it was.
func FormatTimestamp(t job.Time, now time.Time) string {
	switch {
	case t == 0:
		return ""
	case t.Time().After(now.Add(2 * time.Second)):
		return fmt.Sprintf("%s (%s)", t, FormatAge(t, now))
	}
	return fmt.Sprintf("%s (%s ago)", t, FormatAge(t, now))
}

// FormatElapsed is a measured length of time: 12ms, 1.2s, 1m32s.
func FormatElapsed(d time.Duration) string {
	switch {
	case d < 0:
		return "0ms"
	case d < time.Second:
		return fmt.Sprintf("%dms", d.Milliseconds())
	case d < time.Minute:
		return strings.Replace(fmt.Sprintf("%.1fs", d.Seconds()), ".0s", "s", 1)
	}
	return d.Round(time.Second).String()
}

// IndentJSON indents JSON for people; what is not JSON comes back as it is.
func IndentJSON(j job.JSON) string {
	var b bytes.Buffer
	if json.Indent(&b, j, "", "  ") != nil {
		return string(j)
	}
	return b.String()
}

// FormatBytes is a size for people: 640 kB, 1.2 GB.
func FormatBytes(n int64) string {
	const units = "kMGTPE"
	if n < 1000 {
		return fmt.Sprintf("%d B", n)
	}
	f, unit := float64(n), -1
	for f >= 1000 && unit < len(units)-1 {
		f /= 1000
		unit++
	}
	digits := 0
	if f < 10 {
		digits = 1
	}
	return fmt.Sprintf("%.*f %cB", digits, f, units[unit])
}

// FormatThousands writes a number with commas.
func FormatThousands(n int64) string {
	s := fmt.Sprint(max(n, -n))
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	if n < 0 {
		return "-" + s
	}
	return s
}

// Pluralize is "1 job", "3 jobs".
func Pluralize[N ~int | ~int64](n N, noun string) string {
	if n == 1 {
		return fmt.Sprintf("%d %s", n, noun)
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

func DurationOrEmpty(d job.Duration) string {
	if d == 0 {
		return ""
	}
	return d.String()
}

func NumberOrEmpty[N ~int | ~uint64](n N) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprint(n)
}
