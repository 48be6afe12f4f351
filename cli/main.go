package cli

import (
	"context"
	"io"
	"os"

	"github.com/orrery-io/orrery/sdk/go/agent/builtin"
)

// Main runs the program and returns its exit code; see handleSignals for what signals do.
func Main() int {
	builtin.Main()
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	a := newApp(Env{In: os.Stdin, Out: os.Stdout, Err: os.Stderr, Getenv: os.Getenv, HangupHandler: new(HangupHandler)})
	handleSignals(cancel, a.hangupHandler, a.flushAndExit)
	return a.execute(ctx, os.Args[1:])
}

// Env is what a command sees of the process.
type Env struct {
	In       io.Reader
	Out, Err io.Writer
	// Getenv is os.Getenv, or less.
	Getenv func(string) string
	// HangupHandler is what SIGHUP does; nil when it does nothing.
	HangupHandler *HangupHandler
}

// Run runs one command line, without the program's name, and returns the exit
// code. It returns soon after ctx has ended.
func Run(ctx context.Context, env Env, args []string) int {
	return newApp(env).execute(ctx, args)
}

func (a *app) execute(ctx context.Context, args []string) int {
	defer a.flushOutput() // also during a panic
	defer a.markStarted()
	root := newRootCmd(a)
	root.SetArgs(args)
	err := root.ExecuteContext(ctx)
	if err == nil {
		err = a.out.Err()
	}
	return reportError(a.out.Stderr, err, a.rewriteHintForCLI)
}
