package flagtypes

import (
	"encoding"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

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

// Durations returns a flag value that appends comma-separated durations to list.
func Durations(list *[]time.Duration) pflag.Value { return durationsFlag{list} }

type durationsFlag struct{ list *[]time.Duration }

func (f durationsFlag) String() string { return "" }

func (f durationsFlag) Set(s string) error {
	if s == "" {
		return nil
	}
	for part := range strings.SplitSeq(s, ",") {
		var d time.Duration
		if err := (durationFlag{&d}).Set(strings.TrimSpace(part)); err != nil {
			return err
		}
		*f.list = append(*f.list, d)
	}
	return nil
}

func (f durationsFlag) Type() string { return "durations" }

// OptionalInt returns an integer flag value that leaves *n nil unless the flag is given.
func OptionalInt(n **int) pflag.Value { return optionalIntFlag{n} }

type optionalIntFlag struct{ n **int }

func (f optionalIntFlag) String() string { return "" }

func (f optionalIntFlag) Set(s string) error {
	n, err := strconv.Atoi(s)
	if err != nil {
		return fmt.Errorf("%q is not an integer", output.CollapseAndTruncate(s, 40))
	}
	*f.n = &n
	return nil
}

func (f optionalIntFlag) Type() string { return "int" }

// FutureTime returns a flag value that accepts an RFC 3339 timestamp or a duration from now.
func FutureTime(t *time.Time) pflag.Value { return timeFlag{t, false} }

// PastTime returns a flag value that accepts an RFC 3339 timestamp or a duration before now.
func PastTime(t *time.Time) pflag.Value { return timeFlag{t, true} }

type timeFlag struct {
	t              *time.Time
	durationIsPast bool
}

func (f timeFlag) String() string {
	if f.t == nil {
		return ""
	}
	return job.TimeOf(*f.t).String()
}

func (f timeFlag) Set(s string) error {
	var t job.Time
	if d, err := job.ParseDuration(s); err == nil {
		if f.durationIsPast {
			d = -d
		}
		t = job.TimeOf(time.Now()).Add(d)
	} else if err := t.UnmarshalText([]byte(s)); err != nil {
		return fmt.Errorf("%w; you can also use a duration such as 2h", err)
	}
	*f.t = t.Time()
	return nil
}

func (f timeFlag) Type() string { return "time" }

// States returns a flag value that accepts a comma-separated list of states.
func States[S any, P textUnmarshalerPtr[S]](states *[]S) pflag.Value { return statesFlag[S, P]{states} }

type textUnmarshalerPtr[S any] interface {
	*S
	encoding.TextUnmarshaler
}

type statesFlag[S any, P textUnmarshalerPtr[S]] struct{ states *[]S }

func (f statesFlag[S, P]) String() string { return "" }

func (f statesFlag[S, P]) Set(s string) error {
	for name := range strings.SplitSeq(s, ",") {
		var state S
		if err := P(&state).UnmarshalText([]byte(strings.TrimSpace(name))); err != nil {
			return err
		}
		*f.states = append(*f.states, state)
	}
	return nil
}

func (f statesFlag[S, P]) Type() string { return "states" }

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
	_ = cmd.RegisterFlagCompletionFunc(name, cobra.FixedCompletions(choices, cobra.ShellCompDirectiveNoFileComp))
}

// Text returns a flag value that is parsed by target. An empty string leaves target unchanged.
func Text(target encoding.TextUnmarshaler) pflag.Value { return textFlag{target} }

type textFlag struct{ target encoding.TextUnmarshaler }

func (f textFlag) String() string { return "" }

func (f textFlag) Set(s string) error {
	if s == "" {
		return nil
	}
	return f.target.UnmarshalText([]byte(s))
}

func (f textFlag) Type() string { return "string" }

// KeyValues returns a flag value that adds one key=value pair to m each time the flag is given.
// Values may contain commas.
func KeyValues(m *map[string]string) pflag.Value { return keyValueFlag{m} }

type keyValueFlag struct{ m *map[string]string }

func (f keyValueFlag) String() string { return "" }

func (f keyValueFlag) Set(s string) error {
	key, value, ok := strings.Cut(s, "=")
	if !ok || key == "" {
		return fmt.Errorf("%q must have the form key=value", output.CollapseAndTruncate(s, 40))
	}
	if *f.m == nil {
		*f.m = map[string]string{}
	}
	if first, ok := (*f.m)[key]; ok && first != value {
		return fmt.Errorf("%s: %w", output.CollapseAndTruncate(key, 40), conflictingValuesError(first, value))
	}
	(*f.m)[key] = value
	return nil
}

func (f keyValueFlag) Type() string { return "key=value" }

// FormatDuration formats d in the syntax that Duration accepts.
func FormatDuration(d time.Duration) string { return job.DurationOf(d).String() }

// ByteSize returns a flag value that accepts a size in bytes, such as 67108864, 64MiB or 500MB. The
// suffixes K, M, G and T mean KiB, MiB, GiB and TiB, as they do in cgroups. If minimum is zero, any
// positive size is accepted.
func ByteSize(n *int64, minimum int64) pflag.Value { return byteSizeFlag{n, minimum} }

type byteSizeFlag struct {
	n *int64
	// minBytes is the smallest accepted size. Zero means no minimum.
	minBytes int64
}

func (f byteSizeFlag) String() string { return "" }

func (f byteSizeFlag) Set(s string) error {
	n, ok := model.ParseByteSize(s)
	if !ok || n == 0 {
		return fmt.Errorf("invalid size %q; %s", output.CollapseAndTruncate(s, 40), model.ByteSizeHint)
	}
	if n < f.minBytes {
		e := fmt.Sprintf("%q is %s, but the minimum is %s", s, textutil.FormatCount(n, "byte"), formatBinarySize(f.minBytes))
		if s == strconv.FormatInt(n, 10) && n < 1<<20 && n*1_000_000 >= f.minBytes {
			e += fmt.Sprintf("; did you mean %dMB?", n)
		}
		return errors.New(e)
	}
	*f.n = n
	return nil
}

func (f byteSizeFlag) Type() string { return "size" }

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
func DurationOrOff(d *time.Duration, minimum time.Duration) pflag.Value {
	return durationOrOffFlag{d, minimum}
}

type durationOrOffFlag struct {
	d       *time.Duration
	minimum time.Duration
}

func (f durationOrOffFlag) String() string { return "" }

func (f durationOrOffFlag) Set(s string) error {
	switch strings.ToLower(s) {
	case "off", "never", "no":
		*f.d = -1
		return nil
	}
	d, err := job.ParseDuration(s)
	if err != nil {
		return err
	}
	if d <= 0 {
		return fmt.Errorf("%q is not a positive duration; use off to disable this setting", output.CollapseAndTruncate(s, 40))
	}
	if d.Duration() < f.minimum {
		return fmt.Errorf("%q is too short; the minimum is %s", output.CollapseAndTruncate(s, 40), FormatDuration(f.minimum))
	}
	*f.d = d.Duration()
	return nil
}

func (f durationOrOffFlag) Type() string { return "duration" }

// ID returns a flag value that accepts the ID of a job, batch or run.
func ID(id *job.ID) pflag.Value { return idFlag{id} }

type idFlag struct{ id *job.ID }

func (f idFlag) String() string { return "" }

func (f idFlag) Set(s string) error {
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil || n < 1 {
		return fmt.Errorf("invalid ID %q; an ID is a positive integer", output.CollapseAndTruncate(s, 40))
	}
	*f.id = job.ID(n)
	return nil
}

func (f idFlag) Type() string { return "id" }

// IDs returns a flag value that accepts a comma-separated list of IDs.
func IDs(ids *[]job.ID) pflag.Value { return idsFlag{ids} }

type idsFlag struct{ ids *[]job.ID }

func (f idsFlag) String() string { return "" }

func (f idsFlag) Set(s string) error {
	for part := range strings.SplitSeq(s, ",") {
		var id job.ID
		if err := (idFlag{&id}).Set(part); err != nil {
			return err
		}
		*f.ids = append(*f.ids, id)
	}
	return nil
}

func (f idsFlag) Type() string { return "ids" }
