package cli

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/filewatch"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/sdk/go/agent"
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
func (a *app) startWatchers(ctx context.Context, flags watchFlags, cfg *agent.Config, agentID string) error {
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
			Dir:       dir,
			Settle:    flags.settle,
			AgentID:   agentID,
			StateFile: a.watchStateFile(cfg, dir),
			Emit:      emit,
			Log:       cfg.Log,
		})
		if err != nil {
			return exit.Usagef("--watch: %s", err)
		}
		go watcher.Run(ctx)
	}
	return nil
}

// watchStateFile returns the file that lists the reported files of a watched directory, or "" if there is none.
func (a *app) watchStateFile(cfg *agent.Config, dir string) string {
	// Runs that were addressed to a generated ID cannot reach the restarted agent, so it must report their files again.
	if cfg.ID == "" {
		cfg.Log.Info("a restart will report every watched file again; set --id to prevent that", "directory", dir)
		return ""
	}
	stateDir := cmp.Or(cfg.Outbox, a.userStateDir())
	if stateDir == "" {
		cfg.Log.Warn("a restart will report every watched file again; set --outbox or HOME to prevent that", "directory", dir)
		return ""
	}

	dir, _ = filepath.Abs(dir) // filewatch.New reports the error
	key := sha256.Sum256(fmt.Appendf(nil, "%q %q %q", cmp.Or(cfg.Namespace, job.DefaultNamespace), cfg.ID, dir))
	return filepath.Join(stateDir, fmt.Sprintf(".watch-%x.jsonl", key[:16])) // hidden, in case it is inside a watched directory
}

// userStateDir returns Orrery's directory in the user's state directory, or "" if the environment names none.
func (a *app) userStateDir() string {
	if dir := cmp.Or(a.getenv("XDG_STATE_HOME"), a.getenv("LOCALAPPDATA")); dir != "" {
		return filepath.Join(dir, "orrery")
	}
	if home := a.getenv("HOME"); home != "" {
		return filepath.Join(home, ".local", "state", "orrery")
	}
	return ""
}
