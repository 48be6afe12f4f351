package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"github.com/spf13/pflag"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	err := runCommand(ctx, os.Stdout, os.Args[1:])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "conformance:", err)
		os.Exit(1)
	}
}

func runCommand(ctx context.Context, out io.Writer, args []string) error {
	flags := pflag.NewFlagSet("conformance [flags] -- PROGRAM [ARGUMENT...]", pflag.ExitOnError)
	names := flags.StringSlice("case", nil, "run only the case with this `name`; may be repeated")
	list := flags.Bool("list", false, "list the cases and the rule that each one checks")
	verbose := flags.Bool("verbose", false, "show all protocol messages and the program's output")
	asJSON := flags.Bool("json", false, "print each result as a line of JSON")
	parallel := flags.Int("parallel", 8, "`number` of cases to run concurrently")
	_ = flags.Parse(args) // exits on an error

	cases, err := selectCases(*names)
	if err != nil {
		return err
	}
	if *list {
		for _, c := range cases {
			fmt.Fprintf(out, "%s\n    %s\n", c.Name, c.RuleDescription)
		}
		return nil
	}

	failed := 0
	report := func(r Result) {
		if !r.Passed {
			failed++
		}
		if !*verbose {
			r.Transcript = nil
			r.AgentOutputTail = ""
		}
		if *asJSON {
			_ = json.NewEncoder(out).Encode(r) // the exit code also reports the outcome
		} else {
			printResult(out, r)
		}
	}

	err = Run(ctx, Config{AgentCommand: flags.Args(), MaxParallelCases: *parallel, OnResult: report}, cases)
	if err == nil && failed > 0 {
		return fmt.Errorf("%d of %d cases failed; add --case NAME --verbose to see the protocol messages and the program's output",
			failed, len(cases))
	}
	return err
}

// selectCases returns the named cases, or all cases if names is empty.
func selectCases(names []string) (chosen []Case, _ error) {
	cases, err := LoadCases()
	if err != nil || len(names) == 0 {
		return cases, err
	}

	for _, name := range names {
		i := slices.IndexFunc(cases, func(c Case) bool { return c.Name == name })
		if i < 0 {
			return nil, fmt.Errorf("unknown case %q; --list shows the cases", name)
		}
		chosen = append(chosen, cases[i])
	}
	return chosen, nil
}

func printResult(out io.Writer, r Result) {
	switch {
	case r.SkipReason != "":
		fmt.Fprintf(out, "skip  %s (%s)\n", r.Case, r.SkipReason)
	case r.Passed:
		fmt.Fprintf(out, "ok    %s (%dms)\n", r.Case, r.ElapsedMillis)
	default:
		fmt.Fprintf(out, "FAIL  %s (%dms): %s\n", r.Case, r.ElapsedMillis, r.Violation)
	}

	for _, line := range r.Transcript {
		fmt.Fprintln(out, "   ", line)
	}
	if r.AgentOutputTail != "" {
		fmt.Fprintf(out, "    program output:\n%s\n", r.AgentOutputTail)
	}
}
