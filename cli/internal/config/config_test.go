package config_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"github.com/orrery-io/orrery/cli/internal/config"
)

type flagValues struct {
	dataDir         string
	join            []string
	bootstrapExpect int
	lease           time.Duration
	verbose         bool
	help            bool
}

func newTestFlags() (*pflag.FlagSet, *flagValues) {
	v := new(flagValues)
	f := pflag.NewFlagSet("test", pflag.ContinueOnError)
	f.StringVar(&v.dataDir, "data", "default", "")
	f.StringSliceVar(&v.join, "join", nil, "")
	f.IntVar(&v.bootstrapExpect, "bootstrap-expect", 0, "")
	f.DurationVar(&v.lease, "lease", 15*time.Second, "")
	f.BoolVar(&v.verbose, "verbose", false, "")
	f.BoolVar(&v.help, "help", false, "")
	return f, v
}

// parseAndFillFlags parses args as a command line and then calls FillUnsetFlags. The env map
// supplies the environment variables, and the file string is the content of the configuration file.
func parseAndFillFlags(t *testing.T, args []string, env map[string]string, file string) (*flagValues, *pflag.FlagSet, error) {
	t.Helper()
	f, v := newTestFlags()
	if err := f.Parse(args); err != nil {
		t.Fatal(err)
	}
	src := config.Sources{Getenv: func(k string) string { return env[k] }, ExcludedFlags: []string{"help"}}
	if file != "" {
		src.YAMLPath = filepath.Join(t.TempDir(), "orrery.yaml")
		if err := os.WriteFile(src.YAMLPath, []byte(file), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return v, f, config.FillUnsetFlags(f, src)
}

func TestFill_precedence(t *testing.T) {
	env := map[string]string{"ORRERY_DATA": "env", "ORRERY_BOOTSTRAP_EXPECT": "5", "ORRERY_VERBOSE": ""}
	file := "# a comment\ndata: file\nbootstrap-expect: 7\nlease: 1m30s\nverbose: true\njoin:\n  - a:1\n  - b:2\n"
	v, f, err := parseAndFillFlags(t, []string{"--data", "flag"}, env, file)
	if err != nil {
		t.Fatal(err)
	}
	if v.dataDir != "flag" || v.bootstrapExpect != 5 || v.lease != 90*time.Second || !v.verbose || !slices.Equal(v.join, []string{"a:1", "b:2"}) {
		t.Errorf("%+v", v)
	}
	if !f.Changed("lease") || f.Changed("help") {
		t.Error("want only the flags that were filled in to be marked as changed")
	}
	v, _, err = parseAndFillFlags(t, nil, nil, "")
	if err != nil || v.dataDir != "default" || v.lease != 15*time.Second {
		t.Errorf("got %+v, %v; want the defaults", v, err)
	}
	v, _, err = parseAndFillFlags(t, nil, map[string]string{"ORRERY_JOIN": "a:1,b:2"}, "join: c:3\n")
	if err != nil || !slices.Equal(v.join, []string{"a:1", "b:2"}) {
		t.Errorf("got %+v, %v; want join from the environment", v, err)
	}
	// A list on the command line replaces the lists in the environment and the file. The lists are
	// not merged.
	v, _, err = parseAndFillFlags(t, []string{"--join", "x:1"}, map[string]string{"ORRERY_JOIN": "a:1"}, "join: [c:3]\n")
	if err != nil || !slices.Equal(v.join, []string{"x:1"}) {
		t.Errorf("got %+v, %v; want join from the command line only", v, err)
	}
}

func TestFill_files(t *testing.T) {
	for _, tt := range []struct {
		name, file string
		want       string // substring of the expected error, or "" if the file is valid
	}{
		{"only comments", "# nothing\n", ""},
		{"an empty document", "---\n", ""},
		{"one value for a list", "join: a:1\n", ""},
		{"a setting without a value", "data:\njoin:\n", ""},
		{"JSON", `{"data": "x", "bootstrap-expect": 3}`, ""},
		{"an alias", "data: &d here\njoin: [a]\n", ""},
		{"an unknown setting", "data: x\ndaat: y\n", `orrery.yaml:2: unknown setting "daat"; did you mean data?`},
		{"an underscore", "bootstrap_expect: 3\n", "did you mean bootstrap-expect?"},
		{"no similar setting", "xyzzy: 3\n", "valid settings are bootstrap-expect, data, join, lease, verbose"},
		{"an excluded flag", "help: true\n", `unknown setting "help"`},
		{"twice", "data: a\nlease: 1s\ndata: b\n", `orrery.yaml: line 3: duplicate field "data"; it is already set on line 1`},
		{"a list for a scalar setting", "\ndata: [a, b]\n", "orrery.yaml:2: data: must be a single value, not a list"},
		{"a nested mapping", "data:\n  a: b\n", "data: must be a value, not a nested mapping"},
		{"a nested list", "join: [[a]]\n", "join must be a list of plain values"},
		{"an invalid value", "lease: soon\n", `orrery.yaml:1: lease: invalid argument "soon"`},
		{"a top-level list", "- a\n", "expected one setting per line"},
		{"a top-level scalar", "hello\n", "expected one setting per line"},
		{"invalid YAML", "data: [a\n", "orrery.yaml: line 1: "},
		{"two documents", "data: a\n---\ndata: b\n", "more than one YAML document"},
		{"too long", "# " + strings.Repeat("x", 1<<20), "too large"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			_, _, err := parseAndFillFlags(t, nil, nil, tt.file)
			if tt.want == "" && err != nil || tt.want != "" && (err == nil || !strings.Contains(err.Error(), tt.want)) {
				t.Errorf("got error %v, want %q", err, tt.want)
			}
		})
	}
}

func TestFillErrorsNameTheSource(t *testing.T) {
	_, _, err := parseAndFillFlags(t, nil, map[string]string{"ORRERY_BOOTSTRAP_EXPECT": "three"}, "")
	if err == nil || !strings.HasPrefix(err.Error(), "ORRERY_BOOTSTRAP_EXPECT=three in the environment: ") {
		t.Error(err)
	}
	f, _ := newTestFlags()
	if err := config.FillUnsetFlags(f, config.Sources{YAMLPath: "no/such.yaml"}); err == nil || !strings.Contains(err.Error(), "no/such.yaml") {
		t.Error(err)
	}
}

// FuzzFill checks that FillUnsetFlags never panics, whatever the configuration file contains.
func FuzzFill(f *testing.F) {
	for _, seed := range []string{"data: x\n", "join: [a, b]\n", "a: &x [*x]\n", "? [a]\n: b\n", "- \n", "!!binary x: y", "{", "<<: *a"} {
		f.Add(seed)
	}
	dir := f.TempDir()
	f.Fuzz(func(t *testing.T, text string) {
		path := filepath.Join(dir, "f.yaml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		set, _ := newTestFlags()
		_ = config.FillUnsetFlags(set, config.Sources{YAMLPath: path})
	})
}
