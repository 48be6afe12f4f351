package cli

import (
	"context"
	"crypto/ed25519"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"

	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/internal/supervise"
	"github.com/orrery-io/orrery/internal/updater"
	"github.com/orrery-io/orrery/sdk/go/agent/builtin"
)

// selfUpdateConfig says whether jobs may replace the agent's program.
type selfUpdateConfig struct {
	keyFile    string
	publicKey  ed25519.PublicKey
	supervised *updater.Client // nil when they may not
}

// superviseAgent makes this process the keeper of an agent that can be updated, until that has ended. In the agent
// itself it returns at once, with a context that ends when the keeper says so.
func (a *app) superviseAgent(ctx context.Context, u *selfUpdateConfig, log *slog.Logger) (_ context.Context, ended bool, err error) {
	if u.keyFile == "" {
		return ctx, false, nil
	}
	text, err := os.ReadFile(u.keyFile)
	if err != nil {
		return ctx, false, exit.Usagef("--update-key: %s", err)
	}
	if u.publicKey, err = builtin.ParseUpdateKey(text); err != nil {
		return ctx, false, exit.Usagef("--update-key %s: %s; `openssl pkey -in key.pem -pubout` writes one", u.keyFile, err)
	}
	if runtime.GOOS == "windows" {
		return ctx, false, exit.Usagef("--update-key doesn't work on Windows")
	}
	within, cancel := context.WithCancelCause(ctx)
	if u.supervised = updater.Connect(func() { cancel(exit.ErrInterrupted) }, func() { a.exit(exit.Failure) }); u.supervised != nil {
		return within, false, nil
	}
	cancel(nil)
	path, err := os.Executable()
	if err != nil {
		return ctx, false, err
	}
	if path, err = filepath.EvalSymlinks(path); err != nil {
		return ctx, false, err
	}
	// Programs that the agent runs for jobs are to read the token nowhere.
	if err := supervise.HideProcess("ORRERY_TOKEN"); err != nil {
		log.Warn("programs of jobs can look into the agent's process", "error", err)
	}
	a.markStarted()
	streams := a.daemon.Load()
	code, err := updater.Run(ctx, updater.Config{Path: path, Args: os.Args[1:], Log: log, Stdout: streams.stdout, Stderr: streams.stderr})
	if err == nil && code != 0 {
		err = &exit.Error{Code: code} // the agent has said why
	}
	return ctx, true, err
}
