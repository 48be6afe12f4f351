package cli

import (
	"io"
	"log/slog"

	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/spf13/cobra"
)

// logFlags say how much a node or an agent tells on stderr.
type logFlags struct {
	level, format string
	verbose       bool
}

func (f *logFlags) register(cmd *cobra.Command, level string) {
	flags := cmd.Flags()
	f.level, f.format = level, "text"
	flagtypes.RegisterEnum(cmd, &f.level, "log-level", "a level", []string{"debug", "info", "warn", "error"}, "least `level` to log: debug, info, warn or error")
	flagtypes.RegisterEnum(cmd, &f.format, "log-format", "a format", []string{"text", "json"}, "how to log: text or json")
	flags.BoolVarP(&f.verbose, "verbose", "v", false, "log everything, like --log-level debug")
}

func (f *logFlags) logger(w io.Writer) *slog.Logger {
	var level slog.Level
	_ = level.UnmarshalText([]byte(f.level)) // the flag takes no other
	if f.verbose {
		level = slog.LevelDebug
	}
	opts := &slog.HandlerOptions{Level: level}
	if f.format == "json" {
		return slog.New(slog.NewJSONHandler(w, opts))
	}
	return slog.New(slog.NewTextHandler(w, opts))
}
