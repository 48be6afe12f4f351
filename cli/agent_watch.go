package cli

import (
	"context"
	"log/slog"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/filewatch"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/spf13/cobra"
)

const minWatchSettle = 100 * time.Millisecond

// watchFlags holds the flags that make an agent emit events for changed files.
type watchFlags struct {
	dirs   []string
	settle time.Duration
}

func (w *watchFlags) register(cmd *cobra.Command) {
	w.settle = 5 * time.Second
	cmd.Flags().StringArrayVar(&w.dirs, "watch", nil, "emit a file.changed event for each new or changed file in this `directory`; may be repeated")
	cmd.Flags().Var(flagtypes.Duration(&w.settle), "watch-settle", "`duration` for which a watched file must stay unchanged before it is reported")
}

func (w *watchFlags) validate(cmd *cobra.Command) error {
	switch {
	case len(w.dirs) == 0 && cmd.Flags().Changed("watch-settle"):
		return exit.Usagef("--watch-settle requires --watch")
	case w.settle < minWatchSettle:
		return exit.Usagef("--watch-settle is %s; it must be at least %s", w.settle, minWatchSettle)
	}
	return nil
}

// startWatchers watches each --watch directory until ctx is cancelled. Nothing waits for the
// watchers to stop, because a scan of an unresponsive file system must not keep the agent running.
func (a *app) startWatchers(ctx context.Context, flags watchFlags, agentID string, log *slog.Logger) error {
	for _, dir := range flags.dirs {
		c, err := a.newClient()
		if err != nil {
			return err
		}
		emit := func(ctx context.Context, e api.EventRequest) error {
			_, err := c.Events.Emit(ctx, e)
			return err
		}

		watcher, err := filewatch.New(filewatch.Config{
			Dir:     dir,
			Settle:  flags.settle,
			AgentID: agentID,
			Emit:    emit,
			Log:     log,
		})
		if err != nil {
			return exit.Usagef("--watch: %s", err)
		}
		go watcher.Run(ctx)
	}
	return nil
}
