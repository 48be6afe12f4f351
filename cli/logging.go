package cli

import (
	"io"
	"log/slog"

	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/spf13/cobra"
)

// logFlags holds the logging flags of a node or an agent.
type logFlags struct {
	level, format string
	verbose       bool
}

func (f *logFlags) register(cmd *cobra.Command, defaultLevel string) {
	flags := cmd.Flags()
	f.level = defaultLevel
	f.format = "text"

	flagtypes.RegisterEnum(cmd, &f.level, "log-level", "a log level", []string{"debug", "info", "warn", "error"},
		"minimum `level` to log: debug, info, warn or error")
	flagtypes.RegisterEnum(cmd, &f.format, "log-format", "a log format", []string{"text", "json"}, "log `format`: text or json")
	flags.BoolVarP(&f.verbose, "verbose", "v", false, "enable debug logging (same as --log-level debug)")
}

func (f *logFlags) logger(w io.Writer) *slog.Logger {
	var level slog.Level
	_ = level.UnmarshalText([]byte(f.level)) // the flag accepts only valid levels
	if f.verbose {
		level = slog.LevelDebug
	}

	opts := &slog.HandlerOptions{Level: level}
	if f.format == "json" {
		return slog.New(slog.NewJSONHandler(w, opts))
	}
	return slog.New(slog.NewTextHandler(w, opts))
}
