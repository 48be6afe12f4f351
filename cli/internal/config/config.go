package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/spf13/pflag"
)

// Sources lists the sources of settings other than the command line.
type Sources struct {
	// YAMLPath is the path of the configuration file, or "" if there is none.
	YAMLPath string
	// Getenv looks up an environment variable. If it is nil, the environment is ignored. An empty
	// variable is treated as unset.
	Getenv func(string) string
	// EnvPrefix is inserted in the name of each variable. With "dev-", --http is set by ORRERY_DEV_HTTP.
	EnvPrefix string
	// ExcludedFlags lists the flags that can be set only on the command line.
	ExcludedFlags []string
}

// ValueError reports an invalid value of a setting.
type ValueError struct {
	// Source names the environment variable or the line of the file.
	Source string
	// Err is a *pflag.InvalidValueError if the flag rejected the value.
	Err error
}

// Error returns the source and the problem.
func (e *ValueError) Error() string { return e.Source + ": " + e.Err.Error() }

// Unwrap returns Err.
func (e *ValueError) Unwrap() error { return e.Err }

// EnvVarForFlag returns the name of the environment variable for a flag.
func EnvVarForFlag(flag string) string {
	return "ORRERY_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// FillUnsetFlags fills in the flags that were not given on the command line, using values from src.
// It marks each flag that it sets as changed.
//
// The errors are meant for users, and name the environment variable or the line of the file that is
// wrong. If a value is invalid, the error is a *ValueError.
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
		file, err = readSettingsFile(src.YAMLPath, names)
		if err != nil {
			return err
		}
	}

	for _, name := range names {
		flag := flags.Lookup(name)
		if flag.Changed {
			continue
		}

		if src.Getenv != nil {
			variable := EnvVarForFlag(src.EnvPrefix + name)
			if text := src.Getenv(variable); text != "" {
				if err := flags.Set(name, text); err != nil {
					source := fmt.Sprintf("%s=%s in the environment", variable, textutil.TruncateRunes(text, 40))
					return &ValueError{Source: source, Err: err}
				}
				continue
			}
		}

		if setting, ok := file[name]; ok {
			if err := setting.applyToFlag(flags, flag); err != nil {
				return &ValueError{Source: fmt.Sprintf("%s:%d: %s", src.YAMLPath, setting.lineNumber, name), Err: err}
			}
		}
	}
	return nil
}
