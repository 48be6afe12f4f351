package cli

import (
	"context"
	"io"
	"os"
	"slices"

	"github.com/orrery-io/orrery/server/builtin"
	"github.com/spf13/cobra"
)

// Main runs the orrery command with the process's arguments, streams and environment, and returns
// the exit code. It installs handlers for SIGINT, SIGTERM and SIGHUP.
func Main() int {
	builtin.Main()
	if runAsService() {
		return 0 // the service has reported its own exit code
	}

	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)

	a := newApp(Env{In: os.Stdin, Out: os.Stdout, Err: os.Stderr, Getenv: os.Getenv, HangupHandler: new(SIGHUPHandler)})
	a.ownsProcess = true
	handleSignals(cancel, a.hangupHandler, a.flushAndExit)
	return a.execute(ctx, os.Args[1:])
}

// Env is the process environment in which a command runs.
type Env struct {
	In       io.Reader
	Out, Err io.Writer
	// Getenv looks up an environment variable, like os.Getenv.
	Getenv func(string) string
	// HangupHandler lets a command reload its files on SIGHUP. It may be nil.
	HangupHandler *SIGHUPHandler
}

// Run runs one command line and returns the exit code. args does not include the program name. Run
// returns soon after ctx is done.
func Run(ctx context.Context, env Env, args []string) int {
	return newApp(env).execute(ctx, args)
}

func (a *app) execute(ctx context.Context, args []string) int {
	defer a.flushOutput() // runs even if the command panics
	defer a.markStarted()

	a.args = args
	root := newRootCmd(a, args...)
	if slices.Contains(args, cobra.ShellCompRequestCmd) || slices.Contains(args, cobra.ShellCompNoDescRequestCmd) {
		a.registerCompletions(root) // takes longer than most commands
	}

	root.SetArgs(args)
	err := root.ExecuteContext(ctx)
	if err == nil {
		err = a.out.Err()
	}
	return a.reportError(err)
}
