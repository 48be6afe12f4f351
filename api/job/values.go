package job

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

// Time is a timestamp in milliseconds since the Unix epoch. Zero means unset. It encodes as an RFC
// 3339 string in UTC with millisecond precision, or as "" if it is unset.
type Time int64

// TimeOf converts a time.Time, truncating it to milliseconds. The zero time.Time becomes the zero
// Time.
func TimeOf(t time.Time) Time {
	if t.IsZero() {
		return 0
	}
	return Time(t.UnixMilli())
}

// Time returns t as a time.Time in UTC. The zero Time becomes the zero time.Time.
func (t Time) Time() time.Time {
	if t == 0 {
		return time.Time{}
	}
	return time.UnixMilli(int64(t)).UTC()
}

// Add returns t+d. An unset Time stays unset.
func (t Time) Add(d Duration) Time {
	if t == 0 {
		return 0
	}
	return t + Time(d)
}

// Sub returns t − u.
func (t Time) Sub(u Time) Duration { return Duration(t - u) }

// IsZero reports whether t is unset. The omitzero option of encoding/json uses it.
func (t Time) IsZero() bool { return t == 0 }

// maxRFC3339Time is the end of the year 9999, the latest time that RFC 3339 can express.
const maxRFC3339Time Time = 253_402_300_799_999

// String formats t as RFC 3339 in UTC with milliseconds, or returns "" if t is unset. A time after
// the year 9999 is formatted as the end of that year, so that clients can always parse it.
func (t Time) String() string { return string(t.append(make([]byte, 0, 32))) }

// MarshalText implements encoding.TextMarshaler.
func (t Time) MarshalText() ([]byte, error) { return t.append(make([]byte, 0, 24)), nil }

// AppendText implements encoding.TextAppender.
func (t Time) AppendText(b []byte) ([]byte, error) { return t.append(b), nil }

// append appends the result of t.String to b. It uses the time.RFC3339 layout and then inserts the
// milliseconds by hand. A custom layout with milliseconds would be simpler, but the time package
// formats time.RFC3339 several times faster.
func (t Time) append(b []byte) []byte {
	if t == 0 {
		return b
	}

	const digits = "0123456789"
	at := min(t, maxRFC3339Time).Time()
	ms := at.Nanosecond() / int(time.Millisecond)
	b = at.AppendFormat(b, time.RFC3339)
	return append(b[:len(b)-len("Z")], '.', digits[ms/100], digits[ms/10%10], digits[ms%10], 'Z')
}

// UnmarshalText calls [ParseTime] with UTC. An empty string sets t to zero.
func (t *Time) UnmarshalText(b []byte) (err error) {
	*t = 0
	if len(b) > 0 {
		*t, err = ParseTime(string(b), time.UTC)
	}
	return err
}

// ParseTime parses an RFC 3339 timestamp, in which a space may replace the T and the offset may be short, as in +01.
// It also parses a date such as 2027-01-31, which means the start of that day in zone. The year must be between 1970
// and 9999.
func ParseTime(s string, zone *time.Location) (_ Time, err error) {
	var parsed time.Time
	for _, layout := range []string{time.RFC3339, time.DateOnly, "2006-01-02T15:04:05Z07", "2006-01-02T15:04:05Z0700"} {
		parsed, err = time.ParseInLocation(layout, strings.Replace(s, " ", "T", 1), zone)
		if err == nil {
			break
		}
	}
	if err != nil {
		return 0, fmt.Errorf("%q is not an RFC 3339 timestamp such as 2027-01-31T08:00:00Z, or a date such as 2027-01-31", truncateForError([]byte(s)))
	}
	if len(s) == len(time.DateOnly) && parsed.Format(time.DateOnly) != s { // daylight saving time skips this midnight
		_, parsed = parsed.ZoneBounds()
	}
	if year := parsed.UTC().Year(); year < 1970 || year > 9999 {
		return 0, fmt.Errorf("%q is outside the years 1970 to 9999", truncateForError([]byte(s)))
	}
	return max(TimeOf(parsed), 1), nil // zero means unset, so the epoch itself is stored as 1 ms
}

// Duration is a length of time in milliseconds. It encodes as a JSON string such as "1h30m" or
// "250ms".
//
// Write constants such as 5*job.Minute, or convert with [DurationOf]. Do not write
// job.Duration(time.Minute), which reads nanoseconds as milliseconds.
type Duration int64

// Common durations.
const (
	Millisecond Duration = 1
	Second               = 1000 * Millisecond
	Minute               = 60 * Second
	Hour                 = 60 * Minute
	Day                  = 24 * Hour
)

// DurationOf converts a time.Duration. It rounds up to a whole millisecond, so that a positive
// duration stays positive.
func DurationOf(d time.Duration) Duration {
	ms := Duration(d / time.Millisecond)
	if d%time.Millisecond > 0 {
		ms++
	}
	return ms
}

// Duration returns d as a time.Duration, clamped to that type's range of about 292 years.
func (d Duration) Duration() time.Duration {
	const maxDuration = Duration(math.MaxInt64 / time.Millisecond)
	return time.Duration(min(max(d, -maxDuration), maxDuration)) * time.Millisecond
}

// String formats d like time.Duration but omits trailing zero units, as in "1h30m", "250ms" and
// "0s". Values outside the range of time.Duration are clamped.
func (d Duration) String() string {
	s := d.Duration().String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}

// Short formats d for display, rounded down to a single unit, as in "12s", "5m", "3h" and "2d".
func (d Duration) Short() string {
	switch {
	case d < 100*Second:
		return fmt.Sprintf("%ds", d/Second)
	case d < 100*Minute:
		return fmt.Sprintf("%dm", d/Minute)
	case d < 48*Hour:
		return fmt.Sprintf("%dh", d/Hour)
	}
	return fmt.Sprintf("%dd", d/Day)
}

// MarshalText implements encoding.TextMarshaler.
func (d Duration) MarshalText() ([]byte, error) { return []byte(d.String()), nil }

// UnmarshalText parses a duration with ParseDuration.
func (d *Duration) UnmarshalText(b []byte) error {
	v, err := ParseDuration(string(b))
	if err != nil {
		return err
	}
	*d = v
	return nil
}

// ParseDuration parses the syntax of time.ParseDuration, such as "1h30m", optionally preceded by
// whole days, as in "7d" or "7d12h". It returns an error if the duration is negative or exceeds
// MaxDuration.
func ParseDuration(s string) (Duration, error) {
	errSyntax := fmt.Errorf("%q is not a duration such as 250ms, 30s, 1h30m or 7d", truncateForError([]byte(s)))

	rest := s
	var days Duration
	if i := strings.IndexByte(s, 'd'); i > 0 {
		count := 0
		for _, c := range s[:i] {
			isDigit := c >= '0' && c <= '9'
			if !isDigit || count > 1_000_000 { // far beyond MaxDuration; stop before count overflows
				return 0, errSyntax
			}
			count = count*10 + int(c-'0')
		}
		days = Duration(count) * Day
		rest = s[i+1:]
	}

	var parsed time.Duration
	isWholeDays := days > 0 && rest == ""
	if !isWholeDays {
		var err error
		parsed, err = time.ParseDuration(rest)
		if err != nil {
			return 0, errSyntax
		}
	}

	if parsed < 0 {
		return 0, fmt.Errorf("%q is negative", truncateForError([]byte(s)))
	}
	total := days + DurationOf(parsed)
	if total > MaxDuration {
		return 0, fmt.Errorf("%q is longer than 100 years", truncateForError([]byte(s)))
	}
	return total, nil
}

// MaxDuration is the longest duration that the API accepts: 100 years.
const MaxDuration = 100 * 365 * Day

// JSON is a raw JSON value with its original formatting. An empty JSON means that the value is
// absent.
type JSON []byte

// MarshalJSON returns j unchanged, or null if j is empty.
func (j JSON) MarshalJSON() ([]byte, error) {
	if len(j) == 0 {
		return []byte("null"), nil
	}
	return j, nil
}

// UnmarshalJSON stores a copy of b. It sets j to nil if b is null.
func (j *JSON) UnmarshalJSON(b []byte) error {
	if bytes.Equal(b, []byte("null")) {
		*j = nil
		return nil
	}
	*j = slices.Clone(b)
	return nil
}

// Valid reports whether j is a single JSON value in valid UTF-8, nested at most 10,000 levels deep.
// It allows surrounding white space and duplicate keys.
func (j JSON) Valid() bool {
	// The AllowInvalidUTF8 option accepts escaped unpaired surrogates, such as "\ud800". The
	// program that consumes the value must handle them. The option would also accept invalid bytes,
	// but utf8.Valid rejects those.
	return utf8.Valid(j) && jsontext.Value(j).IsValid(jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
}

// Label is one key=value pair.
type Label struct {
	Key   string `json:"key" msg:"k"`
	Value string `json:"value" msg:"v"`
}

// Labels is a set of labels with unique keys, sorted by key. It encodes as a JSON object. The type
// is a slice so that every node encodes the labels in the same order. A map would not guarantee the
// order.
type Labels []Label

// LabelsOf converts a map to sorted Labels. It returns nil for an empty map.
func LabelsOf(m map[string]string) Labels {
	if len(m) == 0 {
		return nil
	}
	labels := make(Labels, 0, len(m))
	for k, v := range m {
		labels = append(labels, Label{k, v})
	}
	slices.SortFunc(labels, func(a, b Label) int { return strings.Compare(a.Key, b.Key) })
	return labels
}

// Map returns the labels as a new map, or nil if there are none.
func (l Labels) Map() map[string]string {
	if len(l) == 0 {
		return nil
	}
	m := make(map[string]string, len(l))
	for _, label := range l {
		m[label.Key] = label.Value
	}
	return m
}

// Get returns the value for key and reports whether the key exists.
func (l Labels) Get(key string) (string, bool) {
	i, ok := slices.BinarySearchFunc(l, key, func(label Label, k string) int { return strings.Compare(label.Key, k) })
	if !ok {
		return "", false
	}
	return l[i].Value, true
}

// MarshalJSON encodes the labels as an object with sorted keys.
func (l Labels) MarshalJSON() ([]byte, error) {
	m := l.Map()
	if m == nil {
		return []byte("{}"), nil
	}
	return json.Marshal(m)
}

// UnmarshalJSON decodes an object whose values are strings.
func (l *Labels) UnmarshalJSON(b []byte) error {
	var m map[string]string
	if err := json.Unmarshal(b, &m); err != nil {
		return errors.New("must be an object whose values are strings")
	}
	*l = LabelsOf(m)
	return nil
}

// truncateForError shortens user input for quoting in an error message.
func truncateForError(b []byte) string {
	const maxBytes = 64
	if len(b) <= maxBytes {
		return string(b)
	}
	return strings.ToValidUTF8(string(b[:maxBytes]), "") + "…"
}
