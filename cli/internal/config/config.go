package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/spf13/pflag"
)

// Sources says where settings come from besides the command line.
type Sources struct {
	// YAMLPath is the path of a YAML file; "" means none.
	YAMLPath string
	// Getenv looks into the environment; nil means that there is none. An empty
	// variable is one that is not set.
	Getenv func(string) string
	// ExcludedFlags are names of flags that are no settings.
	ExcludedFlags []string
	// SuggestName returns which of the known names was probably meant, "" for none; nil
	// never knows.
	SuggestName func(name string, known []string) string
}

// EnvVarForFlag is the environment variable of a setting.
func EnvVarForFlag(flag string) string {
	return "ORRERY_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// FillUnsetFlags sets the flags that were not given on the command line. A flag that it has
// set counts as changed. Its errors are sentences for the person who wrote the
// setting, and say where it stands; a value that the flag refuses is a
// *pflag.InvalidValueError in them.
func FillUnsetFlags(flags *pflag.FlagSet, src Sources) error {
	var names []string
	flags.VisitAll(func(f *pflag.Flag) {
		if !slices.Contains(src.ExcludedFlags, f.Name) {
			names = append(names, f.Name)
		}
	})
	var file map[string]fileSetting
	if src.YAMLPath != "" {
		var err error
		if file, err = readSettingsFile(src.YAMLPath, names, src.SuggestName); err != nil {
			return err
		}
	}
	for _, name := range names {
		f := flags.Lookup(name)
		if f.Changed {
			continue
		}
		if src.Getenv != nil {
			if text := src.Getenv(EnvVarForFlag(name)); text != "" {
				if err := flags.Set(name, text); err != nil {
					return fmt.Errorf("%s=%s in the environment: %w", EnvVarForFlag(name), textutil.TruncateRunes(text, 40), err)
				}
				continue
			}
		}
		if s, ok := file[name]; ok {
			if err := s.applyToFlag(flags, f); err != nil {
				return fmt.Errorf("%s:%d: %s: %w", src.YAMLPath, s.lineNumber, name, err)
			}
		}
	}
	return nil
}
