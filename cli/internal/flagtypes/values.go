package flagtypes

import (
	"encoding"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// parser is a flag value without a default. It passes its text to a function.
type parser struct {
	typeName string
	parse    func(string) error
}

func (p parser) String() string     { return "" }
func (p parser) Type() string       { return p.typeName }
func (p parser) Set(s string) error { return p.parse(s) }

// commaSeparated returns a flag value that parses each part of its text with item, and appends it to list.
func commaSeparated[T any](typeName string, list *[]T, item func(*T) pflag.Value) pflag.Value {
	return repeatable{parser{typeName, func(s string) error {
		for part := range strings.SplitSeq(s, ",") {
			var v T
			if err := item(&v).Set(strings.TrimSpace(part)); err != nil {
				return err
			}
			*list = append(*list, v)
		}
		return nil
	}}}
}

// Duration returns a flag value that accepts a duration in the API's syntax, such as 90s or 2d.
func Duration(d *time.Duration) pflag.Value { return durationFlag{d} }

type durationFlag struct{ d *time.Duration }

func (f durationFlag) String() string {
	if f.d == nil || *f.d == 0 {
		return ""
	}
	return job.DurationOf(*f.d).String()
}

func (f durationFlag) Set(s string) error {
	d, err := job.ParseDuration(s)
	if err != nil {
		return err
	}
	*f.d = d.Duration()
	return nil
}

func (f durationFlag) Type() string { return "duration" }

// Durations returns a flag value that appends comma-separated durations to list. It accepts an empty list.
func Durations(list *[]time.Duration) pflag.Value {
	return repeatable{parser{"durations", func(s string) error {
		if s == "" {
			return nil
		}
		return commaSeparated("", list, Duration).Set(s)
	}}}
}

// OptionalInt returns an integer flag value that leaves *target nil unless the flag is given.
func OptionalInt(target **int) pflag.Value {
	return parser{"int", func(s string) error {
		n, err := strconv.Atoi(s)
		if err != nil {
			return fmt.Errorf("%.40q is not an integer", s)
		}
		*target = &n
		return nil
	}}
}

// FutureTime returns a flag value that accepts an RFC 3339 timestamp, a local date or a duration from now.
func FutureTime(t *time.Time) pflag.Value { return relativeTime(t, false) }

// PastTime returns a flag value that accepts an RFC 3339 timestamp, a local date or a duration before now.
func PastTime(t *time.Time) pflag.Value { return relativeTime(t, true) }

// States returns a flag value that accepts a comma-separated list of states.
func States[S any, P textUnmarshalerPtr[S]](states *[]S) pflag.Value {
	return commaSeparated("states", states, func(state *S) pflag.Value {
		return parser{parse: func(s string) error { return P(state).UnmarshalText([]byte(s)) }}
	})
}

type textUnmarshalerPtr[S any] interface {
	*S
	encoding.TextUnmarshaler
}

// enumFlag is a flag value that accepts one of a fixed set of strings.
type enumFlag struct {
	target *string
	// nounWithArticle describes the value in error messages, as in "a level".
	nounWithArticle string
	choices         []string
}

func (f enumFlag) String() string {
	if f.target == nil {
		return ""
	}
	return *f.target
}

func (f enumFlag) Set(s string) error {
	if !slices.Contains(f.choices, s) {
		return &job.EnumError{Value: s, Description: f.nounWithArticle, Known: f.choices}
	}
	*f.target = s
	return nil
}

func (f enumFlag) Type() string { return "string" }

// RegisterEnum adds a flag that accepts one of the given choices, with shell completion. Error
// messages refer to the value by the given noun, which must include an article, as in "a level".
func RegisterEnum(cmd *cobra.Command, target *string, name, noun string, choices []string, usage string) {
	cmd.Flags().Var(enumFlag{target, noun, choices}, name, usage)
	CompleteChoices(cmd, name, choices...)
}

// Text returns a flag value that is parsed by target. An empty string leaves target unchanged.
func Text(target encoding.TextUnmarshaler) pflag.Value {
	return parser{"string", func(s string) error {
		if s == "" {
			return nil
		}
		return target.UnmarshalText([]byte(s))
	}}
}

// KeyValues returns a flag value that adds one key=value pair to m each time the flag is given.
// Values may contain commas. Errors omit the values, which may contain credentials.
func KeyValues(m *map[string]string) pflag.Value {
	return repeatable{parser{"key=value", func(s string) error {
		key, value, ok := strings.Cut(s, "=")
		if !ok || key == "" {
			return errors.New("must have the form key=value")
		}

		if *m == nil {
			*m = map[string]string{}
		}
		if first, ok := (*m)[key]; ok && first != value {
			key, _, _ = strings.Cut(key, "://") // if the user passed a URL by mistake, show only its scheme, because the rest may be secret
			return fmt.Errorf("key %.40q is specified twice, with different values", key)
		}
		(*m)[key] = value
		return nil
	}}}
}

// FormatDuration formats d in the syntax that Duration accepts.
func FormatDuration(d time.Duration) string { return job.DurationOf(d).String() }

// ByteSize returns a flag value that accepts a size in bytes, such as 67108864, 64MiB or 500MB. The
// suffixes K, M, G and T mean KiB, MiB, GiB and TiB, as they do in cgroups. If minimum is zero, any
// positive size is accepted.
func ByteSize(target *int64, minimum int64) pflag.Value {
	return parser{"size", func(s string) error {
		n, ok := model.ParseByteSize(s)
		if !ok || n == 0 {
			return fmt.Errorf("invalid size %.40q; %s", s, model.ByteSizeHint)
		}
		if n < minimum {
			message := fmt.Sprintf("%q is %s, but the minimum is %s", s, textutil.FormatCount(n, "byte"), formatBinarySize(minimum))
			// Suggest a unit if the user wrote a bare number that would be large enough as megabytes.
			mayMeanMegabytes := s == strconv.FormatInt(n, 10) && n < 1<<20 && n*1_000_000 >= minimum
			if mayMeanMegabytes {
				message += fmt.Sprintf("; did you mean %dMB?", n)
			}
			return errors.New(message)
		}

		*target = n
		return nil
	}}
}

// formatBinarySize formats n in bytes, KiB or whole MiB.
func formatBinarySize(n int64) string {
	if n < 1<<10 {
		return fmt.Sprintf("%dB", n)
	}
	if n%(1<<20) == 0 {
		return fmt.Sprintf("%dMiB", n>>20)
	}
	return fmt.Sprintf("%dKiB", n>>10)
}

// DurationOrOff returns a flag value that accepts a duration or the word "off". A duration must be
// at least the given minimum. "off" is stored as -1.
func DurationOrOff(target *time.Duration, minimum time.Duration) pflag.Value {
	return parser{"duration", func(s string) error {
		switch strings.ToLower(s) {
		case "off", "never", "no":
			*target = -1
			return nil
		}

		d, err := job.ParseDuration(s)
		if err != nil {
			return err
		}
		if d <= 0 {
			return fmt.Errorf("%.40q is not a positive duration; use off to disable this setting", s)
		}
		if d.Duration() < minimum {
			return fmt.Errorf("%.40q is too short; the minimum is %s", s, FormatDuration(minimum))
		}
		*target = d.Duration()
		return nil
	}}
}

// ID returns a flag value that accepts the ID of a job, batch or run.
func ID(id *job.ID) pflag.Value {
	return parser{"id", func(s string) error {
		n, err := strconv.ParseInt(s, 10, 64)
		if err != nil || n < 1 {
			return fmt.Errorf("invalid ID %.40q; an ID is a positive integer", s)
		}
		*id = job.ID(n)
		return nil
	}}
}

// IDs returns a flag value that accepts a comma-separated list of IDs.
func IDs(ids *[]job.ID) pflag.Value { return commaSeparated("ids", ids, ID) }

func relativeTime(target *time.Time, durationIsPast bool) pflag.Value {
	return parser{"time", func(s string) error {
		t, timeErr := job.ParseTime(s, time.Local)
		if d, err := job.ParseDuration(s); err == nil {
			if durationIsPast {
				d = -d
			}
			t = job.TimeOf(time.Now()).Add(d)
		} else if timeErr != nil && s != "" {
			return fmt.Errorf("%w; you can also use a duration such as 2h", timeErr)
		}
		*target = t.Time()
		return nil
	}}
}

// WithoutDates makes a time flag reject a date. A date is local, and so would select the ticks of another day in a
// schedule's zone.
func WithoutDates(value pflag.Value) pflag.Value {
	return parser{"time", func(s string) error {
		if _, err := time.Parse(time.DateOnly, s); err == nil {
			return fmt.Errorf("%s is a date; add a time and the schedule's offset, as in %[1]sT00:00:00-08:00", s)
		}
		return value.Set(s)
	}}
}

// CompleteChoices makes the shell complete a flag's value from a fixed list.
func CompleteChoices[T any](cmd *cobra.Command, flag string, choices ...T) {
	words := sliceutil.Map(choices, func(choice T) string { return fmt.Sprint(choice) })
	_ = cmd.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(words, cobra.ShellCompDirectiveNoFileComp))
}
