package output

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"time"
	"unicode"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// Sanitize replaces control characters and invalid UTF-8 with "·", so that untrusted text cannot
// manipulate the terminal. Newlines and tabs are kept.
func Sanitize(s string) string {
	return strings.Map(func(r rune) rune {
		isControl := unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r)
		if isControl && r != '\n' && r != '\t' {
			return '·'
		}
		return r
	}, strings.ToValidUTF8(s, "·"))
}

// CollapseAndTruncate collapses whitespace in s and shortens it to n runes, for quoting in a message.
func CollapseAndTruncate(s string, n int) string {
	return textutil.TruncateRunes(textutil.SingleLine(s), n)
}

// FormatAge returns the time since t in short form, such as "12s", "5m", "3h" or "2d". A future
// time has the form "in 5m". To allow for clock skew, a time up to two seconds in the future is
// formatted as "0s". The zero time is formatted as "".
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

// FormatTimeUntil returns the time until t: "in 5m", or "now" if t is due. Days are rounded to the
// nearest day, so that a period of 90 days does not start as "in 89d".
func FormatTimeUntil(t job.Time, now time.Time) string {
	if t != 0 && t.Time().Before(now.Add(2*time.Second)) {
		return "now"
	}
	if t.Time().Sub(now) >= 48*time.Hour {
		t = t.Add(job.Day / 2)
	}
	return FormatAge(t, now)
}

// FormatTimestampWithAge returns t followed by its age in parentheses, or "" for the zero time.
func FormatTimestampWithAge(t job.Time, now time.Time) string {
	switch {
	case t == 0:
		return ""
	case t.Time().After(now.Add(2 * time.Second)):
		return fmt.Sprintf("%s (%s)", t, FormatAge(t, now))
	}
	return fmt.Sprintf("%s (%s ago)", t, FormatAge(t, now))
}

// FormatElapsed formats a measured duration: "12ms", "1.2s", "1m32s".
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

// IndentJSON returns j with indentation. If j is not valid JSON, it is returned unchanged.
func IndentJSON(j job.JSON) string {
	var b bytes.Buffer
	if json.Indent(&b, j, "", "  ") != nil {
		return string(j)
	}
	return b.String()
}

// FormatThousands formats n with commas as thousands separators.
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

// DurationOrEmpty formats d, or returns "" if it is zero.
func DurationOrEmpty(d job.Duration) string {
	if d == 0 {
		return ""
	}
	return d.String()
}

// NumberOrEmpty formats n, or returns "" if it is zero.
func NumberOrEmpty[N ~int | ~int64 | ~uint64](n N) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprint(n)
}

// FormatLowerBound formats a count, followed by "+" if it is only a lower bound.
func FormatLowerBound[N ~int | ~int64](n N, isLowerBound bool) string {
	if isLowerBound {
		return fmt.Sprintf("%d+", n)
	}
	return fmt.Sprint(n)
}
