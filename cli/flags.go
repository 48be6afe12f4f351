package cli

import (
	"cmp"
	"encoding"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// durationFlag is a duration on the command line, written as everywhere in the API.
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

// optionalIntFlag is a number on the command line for which 0 is not the same as none.
type optionalIntFlag struct{ n **int }

func (f optionalIntFlag) String() string { return "" }

func (f optionalIntFlag) Set(s string) error {
	n, err := strconv.Atoi(s)
	if err != nil {
		return fmt.Errorf("%q is not a whole number", truncate(s, 40))
	}
	*f.n = &n
	return nil
}

func (f optionalIntFlag) Type() string { return "int" }

// timeFlag is a time on the command line: RFC 3339, or a duration that is
// counted from now, backwards when ago is set.
type timeFlag struct {
	t   *time.Time
	ago bool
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
		if f.ago {
			d = -d
		}
		t = job.TimeOf(time.Now()).Add(d)
	} else if err := t.UnmarshalText([]byte(s)); err != nil {
		return fmt.Errorf("%w, nor a duration such as 2h", err)
	}
	*f.t = t.Time()
	return nil
}

func (f timeFlag) Type() string { return "time" }

// statesFlag is a list of states, separated by commas.
type statesFlag[S any, P interface {
	*S
	UnmarshalText(text []byte) error
}] struct{ states *[]S }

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

// enumFlag is one of several words on the command line.
type enumFlag struct {
	target *string
	// noun is what the word is, with its article.
	noun    string
	choices []string
}

func (f enumFlag) String() string {
	if f.target == nil {
		return ""
	}
	return *f.target
}

func (f enumFlag) Set(s string) error {
	if !slices.Contains(f.choices, s) {
		return &job.EnumError{Value: s, Description: f.noun, Known: f.choices}
	}
	*f.target = s
	return nil
}

func (f enumFlag) Type() string { return "string" }

// registerEnumFlag declares a flag that is one of several words, with their completion.
func registerEnumFlag(cmd *cobra.Command, f enumFlag, name, usage string) {
	cmd.Flags().Var(f, name, usage)
	_ = cmd.RegisterFlagCompletionFunc(name, cobra.FixedCompletions(f.choices, cobra.ShellCompDirectiveNoFileComp))
}

// textFlag is a value on the command line that its type understands; an empty text is the
// default.
type textFlag struct{ target encoding.TextUnmarshaler }

func (f textFlag) String() string { return "" }

func (f textFlag) Set(s string) error {
	if s == "" {
		return nil
	}
	return f.target.UnmarshalText([]byte(s))
}

func (f textFlag) Type() string { return "string" }

// keyValueFlag is a set of labels on the command line: key=value, and more by
// repeating the flag, so that a value may hold anything.
type keyValueFlag struct{ m *map[string]string }

func (f keyValueFlag) String() string { return "" }

func (f keyValueFlag) Set(s string) error {
	key, value, ok := strings.Cut(s, "=")
	if !ok || key == "" {
		return fmt.Errorf("%q is not key=value", truncate(s, 40))
	}
	if *f.m == nil {
		*f.m = map[string]string{}
	}
	if first, ok := (*f.m)[key]; ok && first != value {
		return fmt.Errorf("%s: %w", truncate(key, 40), errRepeated(first, value))
	}
	(*f.m)[key] = value
	return nil
}

func (f keyValueFlag) Type() string { return "key=value" }

// restrictRange refuses values of a flag that lie outside of bounds, which text writes for people.
// A value that the flag has by itself, or for a word such as off, is not among them.
func restrictRange[T cmp.Ordered](cmd *cobra.Command, name string, to *T, least, most T, text func(T) string) {
	f := cmd.Flags().Lookup(name)
	f.Value = boundedFlag{f.Value, func(s string) error {
		if *to >= least && *to <= most {
			return nil
		}
		return fmt.Errorf("%q is out of range; it must be %s to %s", truncate(s, 40), text(least), text(most))
	}}
}

// boundedFlag is a flag whose values are checked once they are understood.
type boundedFlag struct {
	pflag.Value
	check func(string) error
}

func (f boundedFlag) Set(s string) error {
	if err := f.Value.Set(s); err != nil {
		return err
	}
	return f.check(s)
}

// durationText writes a duration as job.ParseDuration reads it.
func durationText(d time.Duration) string { return job.DurationOf(d).String() }

// rejectZeroFlags refuses flags that were given as zero where that would mean the default, which is
// something else.
func rejectZeroFlags(cmd *cobra.Command, names ...string) error {
	for _, name := range names {
		if f := cmd.Flags().Lookup(name); f.Changed && f.Value.String() == "" {
			return usagef("--%s can't be zero; leave it out for the default", name)
		}
	}
	return nil
}

// sizeFlag is a number of bytes on the command line: 67108864, 64MiB, 500MB. K, M, G and T
// are KiB, MiB, GiB and TiB, as for control groups and containers.
type sizeFlag struct {
	n *int64
	// minimum is the smallest that is taken; zero is no bound.
	minimum int64
}

func (f sizeFlag) String() string { return "" }

func (f sizeFlag) Set(s string) error {
	for _, u := range []struct {
		name  string
		bytes int64
	}{
		{"KiB", 1 << 10},
		{"MiB", 1 << 20},
		{"GiB", 1 << 30},
		{"TiB", 1 << 40},
		{"kB", 1e3},
		{"KB", 1e3},
		{"MB", 1e6},
		{"GB", 1e9},
		{"TB", 1e12},
		{"K", 1 << 10},
		{"M", 1 << 20},
		{"G", 1 << 30},
		{"T", 1 << 40},
		{"B", 1},
		{"", 1},
	} {
		number, ok := strings.CutSuffix(s, u.name)
		if !ok {
			continue
		}
		n, err := strconv.ParseInt(strings.TrimSpace(number), 10, 64)
		if err != nil || n <= 0 || n > math.MaxInt64/u.bytes {
			break
		}
		if n*u.bytes < f.minimum {
			e := fmt.Sprintf("%q is %s, and the least is %s", s, pluralize(n*u.bytes, "byte"), formatBinarySize(f.minimum))
			if u.name == "" && n < 1<<20 && n*1_000_000 >= f.minimum {
				e += fmt.Sprintf("; did you mean %dMB?", n)
			}
			return errors.New(e)
		}
		*f.n = n * u.bytes
		return nil
	}
	return fmt.Errorf("%q is not a size such as 64MiB or 500MB", truncate(s, 40))
}

func (f sizeFlag) Type() string { return "size" }

// formatBinarySize is a size in whole KiB or MiB.
func formatBinarySize(n int64) string {
	if n%(1<<20) == 0 {
		return fmt.Sprintf("%dMiB", n>>20)
	}
	return fmt.Sprintf("%dKiB", n>>10)
}

// durationOrOffFlag is a duration on the command line, or off, which is -1.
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
		return fmt.Errorf("%q is no time; off turns it off", truncate(s, 40))
	}
	if d.Duration() < f.minimum {
		return fmt.Errorf("%q is too short; the least is %s", truncate(s, 40), durationText(f.minimum))
	}
	*f.d = d.Duration()
	return nil
}

func (f durationOrOffFlag) Type() string { return "duration" }

// idFlag is an id on the command line.
type idFlag struct{ id *job.ID }

func (f idFlag) String() string { return "" }

func (f idFlag) Set(s string) error {
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil || n < 1 {
		return fmt.Errorf("%q is no id; ids are whole numbers", truncate(s, 40))
	}
	*f.id = job.ID(n)
	return nil
}

func (f idFlag) Type() string { return "id" }

// idsFlag is a list of ids on the command line, separated by commas.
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

var (
	_ pflag.Value = sizeFlag{}
	_ pflag.Value = optionalIntFlag{}
	_ pflag.Value = enumFlag{}
	_ pflag.Value = textFlag{}
	_ pflag.Value = durationOrOffFlag{}
	_ pflag.Value = keyValueFlag{}
	_ pflag.Value = durationFlag{}
	_ pflag.Value = timeFlag{}
	_ pflag.Value = statesFlag[job.State, *job.State]{}
)

// registerFilterFlags declares the flags that select jobs.
func registerFilterFlags(cmd *cobra.Command, f *client.Filter) {
	flags := cmd.Flags()
	flags.StringSliceVar(&f.Queues, "queue", nil, "only in these `queues`")
	flags.StringSliceVar(&f.Types, "type", nil, "only of these `types`")
	flags.StringSliceVar(&f.Tags, "tag", nil, "only with one of these `tags`")
	flags.Var(keyValueFlag{&f.Metadata}, "meta", "only with this metadata, `key=value`; may be repeated")
	flags.StringSliceVar(&f.ErrorKinds, "error-kind", nil, "only with these `kinds` of error")
	flags.Var(timeFlag{&f.CreatedAfter, true}, "since", "only created after this `time`, or so long ago")
}

// parseJobIDs reads ids from arguments.
func parseJobIDs(args []string) ([]job.ID, error) {
	ids := make([]job.ID, len(args))
	for i, s := range args {
		n, err := strconv.ParseInt(s, 10, 64)
		if err != nil || n < 1 {
			return nil, usagef("%q is not the id of a job; ids are whole numbers, see `orrery job ls`", truncate(s, 40))
		}
		ids[i] = job.ID(n)
	}
	return ids, nil
}
