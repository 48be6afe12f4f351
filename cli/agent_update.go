package cli

import (
	"context"
	"crypto/ed25519"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/internal/lang/selector"
	"github.com/orrery-io/orrery/internal/shared/textfile"
	"github.com/orrery-io/orrery/internal/sys/supervise"
	"github.com/orrery-io/orrery/internal/sys/updater"
	"github.com/orrery-io/orrery/server/builtin"
)

// selfUpdateConfig controls whether agent.update jobs may replace the agent's executable.
type selfUpdateConfig struct {
	publicKeyFile string
	publicKey     ed25519.PublicKey
	updaterClient *updater.Client // nil if self-update is disabled
}

// runUpdaterIfEnabled enables self-update if --update-key is set. Self-update uses two processes,
// the updater and the agent. Both call this function:
//   - The process that the user started becomes the updater, and runs the agent as its child. The
//     call blocks until the updater is done, and then returns ranAsUpdater = true.
//   - In the agent process, the call returns immediately. The returned context is cancelled when
//     the updater asks the agent to stop.
func (a *app) runUpdaterIfEnabled(
	ctx context.Context, cfg *selfUpdateConfig, drainTimeout time.Duration, log *slog.Logger,
) (_ context.Context, ranAsUpdater bool, err error) {
	if cfg.publicKeyFile == "" {
		return ctx, false, nil
	}

	text, err := textfile.Read(cfg.publicKeyFile, textfile.MaxBytes)
	if err != nil {
		return ctx, false, exit.Usagef("--update-key: %s", err)
	}
	cfg.publicKey, err = builtin.ParseUpdateKey(text)
	if err != nil {
		return ctx, false, exit.Usagef("--update-key %s: %s; export a public key with `openssl pkey -in key.pem -pubout`",
			cfg.publicKeyFile, err)
	}
	if runtime.GOOS == "windows" {
		return ctx, false, exit.Usagef("--update-key is not supported on Windows")
	}

	agentCtx, cancel := context.WithCancelCause(ctx)
	onStop := func() { cancel(exit.ErrInterrupted) }
	onUpdaterExit := func() { a.flushAndExit(exit.Failure) }
	cfg.updaterClient = updater.Connect(onStop, onUpdaterExit)
	if cfg.updaterClient != nil {
		// An updater started this process, so it is the agent. Only the updater may notify systemd.
		return agentCtx, false, os.Unsetenv("NOTIFY_SOCKET")
	}

	// No updater is running yet, so this process becomes the updater and does not need agentCtx.
	cancel(nil)
	return ctx, true, a.runUpdater(ctx, drainTimeout, log)
}

// runUpdater runs the agent as a child process, until it exits without asking for a restart or an update.
func (a *app) runUpdater(ctx context.Context, drainTimeout time.Duration, log *slog.Logger) error {
	path, err := os.Executable()
	if err != nil {
		return err
	}
	path, err = filepath.EvalSymlinks(path)
	if err != nil {
		return err
	}

	// Prevent other processes from inspecting the updater process. Otherwise, a command started by
	// a job could read ORRERY_TOKEN from the updater.
	if err := supervise.HideProcess("ORRERY_TOKEN"); err != nil {
		log.Warn("cannot hide the agent process from job commands", "error", err)
	}

	a.markStarted()
	// systemd accepts notifications only from the main process, which is the updater.
	a.notifyStarted("Running")
	stopNotifying := context.AfterFunc(ctx, func() { a.notifyDraining(drainTimeout) })
	defer stopNotifying()

	streams := a.daemonOutput.Load()
	code, err := updater.Run(ctx, updater.Config{
		ExecutablePath: path,
		Args:           os.Args[1:],
		Log:            log,
		Stdout:         streams.unqueuedStdout,
		Stderr:         streams.unqueuedStderr,
	})
	if err == nil && code != 0 {
		err = &exit.Error{Code: code} // the child agent has already printed the error
	}
	return err
}

// versionCheckTimeout is how long a new binary may take to print its version.
const versionCheckTimeout = 30 * time.Second

// rejectDowngrade returns an error if the program at path is older than the running program. It
// also returns an error if the program at path does not report a version. If either program is a
// development build, the versions are not compared.
func rejectDowngrade(ctx context.Context, path string) error {
	ctx, cancel := context.WithTimeout(ctx, versionCheckTimeout)
	defer cancel()

	out, err := exec.CommandContext(ctx, path, "version", "--json").Output()
	var candidate struct {
		Version string `json:"version"`
	}
	if err == nil {
		err = json.Unmarshal(out, &candidate)
	}
	if err != nil {
		return fmt.Errorf("cannot determine the version of the new executable: %w", err)
	}

	running := version()
	areReleases := !strings.HasSuffix(running, "devel") && !strings.HasSuffix(candidate.Version, "devel")
	if areReleases && selector.CompareVersions(candidate.Version, running) < 0 {
		return fmt.Errorf("version %s is older than the running version %s", candidate.Version, running)
	}
	return nil
}
