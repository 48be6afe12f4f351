package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

// callFlags say who is called.
type callFlags struct {
	opts            client.CallOptions
	allAgents       bool
	inputPath       string
	stopOnValueJSON string
}

func (f *callFlags) register(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.opts.Agent, "on", "", "the `agent` with this id, or all that fit a selector such as env=prod or id=a|b")
	flags.StringVar(&f.opts.Selector, "select", "", selectorFlagHelp)
	flags.StringVar(&f.opts.Target, "target", "", "how many of them, taken at random: a `number`, 20% or all (default 1)")
	flags.BoolVar(&f.allAgents, "all", false, "all of them, as --target all")
	flags.IntVar(&f.opts.Enough, "enough", 0, "end when so `many` have answered")
	flags.StringVar(&f.stopOnValueJSON, "sentinel", "", "end when an agent sends or returns this `JSON`")
	flags.BoolVar(&f.opts.FireAndForget, "forget", false, "return as soon as the agents have the call")
	flags.DurationVar(&f.opts.Timeout, "timeout", 0, "how `long` they have (default 30s)")
	flags.DurationVar(&f.opts.IdleTimeout, "stall", 0, "end when nobody has said anything for so `long`")
	flags.StringVar(&f.inputPath, "input", "", "what the handlers read while they run: a `file`, or - for stdin")
	cmd.MarkFlagsMutuallyExclusive("on", "select")
	cmd.MarkFlagsMutuallyExclusive("target", "all")
}

// callOptions are those of the call.
func (f *callFlags) callOptions() client.CallOptions {
	opts := f.opts
	opts.Sentinel = job.JSON(f.stopOnValueJSON)
	if f.allAgents {
		opts.Target = "all"
	}
	if opts.Agent != "" && job.ValidateName(opts.Agent) != "" { // what can't be an id is a selector
		opts.Agent, opts.Selector, opts.Target = "", opts.Agent, cmp.Or(opts.Target, "all")
	}
	return opts
}

// targetsMultipleAgents reports whether more than one agent may answer.
func targetsMultipleAgents(opts client.CallOptions) bool {
	return opts.Agent == "" && !slices.Contains([]string{"", "1", "one"}, opts.Target)
}

func newCallCmd(a *app) *cobra.Command {
	var f callFlags
	var payload string
	cmd := &cobra.Command{
		Use:   "call TYPE",
		Short: "Have agents answer at once, without a job",
		Long: `Have agents answer at once, with the handlers that they have for jobs of a type.

No job is made: nothing is recorded, and Ctrl-C ends the handlers. What they log is
shown while they work. One agent that handles the type is asked unless --on, --select
and --target or --all say otherwise.`,
		Example: `  orrery call echo --payload '{"hello":"world"}'
  orrery call cache.clear --select group=web --all
  orrery call metrics.read --on worker-7 --json | jq .answer.result`,
		Args: requireArgCount(1, 1, "a type of jobs"),
		RunE: func(cmd *cobra.Command, args []string) error {
			body, err := a.readPayload(cmd, payload)
			if err != nil {
				return err
			}
			return a.callWithInput(cmd.Context(), args[0], body, &f)
		},
	}
	f.register(cmd)
	cmd.Flags().StringVar(&payload, "payload", "", "`JSON` for the handlers; @FILE reads a file, - stdin")
	return cmd
}

func newExecCmd(a *app) *cobra.Command {
	var f callFlags
	cmd := &cobra.Command{
		Use:   "exec [flags] -- PROGRAM [ARGUMENT...]",
		Short: "Run a program on agents at once, and watch it",
		Long: `Run a program on agents at once, and show what it writes as it comes. The agents must
allow it ("orrery agent --exec"). No job is made: Ctrl-C ends the program, as does the
end of this command in whatever way. "orrery job submit exec" is for what has to be done
whatever happens.

What is piped into this command the program reads as its input while it comes, on several
agents each all of it, at the pace of the slowest. "--input /dev/null" keeps a script's own
input from it.

The exit code is that of the program, or 1 when it has failed on one of several agents.`,
		Example: `  orrery exec -- uname -a
  orrery exec --all -- df -h /
  orrery exec --on group=web --timeout 10m -- systemctl restart nginx
  tar c site | orrery exec --on web-1 -- tar x -C /srv`,
		Args: requireArgCount(1, -1, "a program after --"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if f.inputPath == "" && !f.opts.FireAndForget && isPiped(a.stdin) {
				f.inputPath = "-"
			}
			payload := map[string]any{"argv": args}
			if !targetsMultipleAgents(f.callOptions()) && !a.out.JSONMode {
				payload["raw"] = true // its output may be piped on, and need not be text
			}
			return a.callWithInput(cmd.Context(), "exec", payload, &f)
		},
	}
	f.register(cmd)
	return cmd
}

// isPiped reports whether a command's input is a pipe or a file, and not a terminal or nothing.
func isPiped(in io.Reader) bool {
	f, ok := in.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&(os.ModeCharDevice|os.ModeDir) == 0
}

// callWithInput makes a call with the input that the flags name.
func (a *app) callWithInput(ctx context.Context, typ string, payload any, f *callFlags) error {
	opts := f.callOptions()
	switch f.inputPath {
	case "", os.DevNull:
	case "-":
		opts.Input = a.stdin
	default:
		file, err := os.Open(f.inputPath)
		if err != nil {
			return exit.Failuref("", "%s", err)
		}
		defer file.Close()
		opts.Input = file
	}
	return a.runCall(ctx, typ, payload, opts)
}

// runCall makes a call and shows what comes of it: the agent in front of each line when there may
// be several.
func (a *app) runCall(ctx context.Context, typ string, payload any, opts client.CallOptions) error {
	c, err := a.newClient()
	if err != nil {
		return err
	}
	printer := callPrinter{app: a, multipleAgents: targetsMultipleAgents(opts), isExec: typ == "exec"}
	for p, err := range c.Call(ctx, typ, payload, opts) {
		if err != nil {
			return err
		}
		if a.out.JSONMode {
			if err := a.out.PrintJSONLine(p); err != nil {
				return err
			}
		}
		printer.printAndTallyCallPart(&p)
		if err := a.out.Err(); err != nil {
			return err
		}
	}
	return printer.reportFailures()
}

// callPrinter shows a call.
type callPrinter struct {
	app            *app
	multipleAgents bool
	isExec         bool // its output was shown as it came
	failedReplies  []*api.CallAnswer
	successCount   int
	endSummary     api.CallEnd
}

func (c *callPrinter) printAndTallyCallPart(p *api.CallPart) {
	switch {
	case p.Answer != nil && p.Answer.Outcome != job.Completed.String():
		c.failedReplies = append(c.failedReplies, p.Answer)
	case p.Answer != nil:
		c.successCount++
		if !c.isExec {
			c.printData(p.Agent, p.Answer.Result, p.Answer.ResultBytes)
			break
		}
		var out struct {
			Files json.RawMessage `json:"files"`
		}
		if json.Unmarshal(p.Answer.Result, &out) == nil {
			c.printLines(p.Agent, string(out.Files), false)
		}
	case p.End != nil:
		c.endSummary = *p.End
	case p.Line != nil:
		c.printLines(p.Agent, p.Line.Text+"\n", p.Line.Level == "stderr" || !c.isExec)
	case p.Progress != nil:
	default:
		c.printData(p.Agent, p.Data, p.DataBytes)
	}
}

// printData shows JSON as a line, and the raw bytes of a single agent as they are.
func (c *callPrinter) printData(agent string, text job.JSON, raw []byte) {
	if len(raw) > 0 && !c.multipleAgents && !c.app.out.JSONMode {
		c.app.out.Printf("%s", raw)
		return
	}
	c.printLines(agent, string(text)+string(raw), false)
}

// printLines prints an agent's lines to stdout, or to stderr if toStderr is set.
func (c *callPrinter) printLines(agent, text string, toStderr bool) {
	if c.app.out.JSONMode || text == "" {
		return
	}
	printf := c.app.out.Printf
	if toStderr {
		printf = c.app.out.StderrPrintf
	}
	for line := range strings.SplitSeq(strings.TrimSuffix(text, "\n"), "\n") {
		if c.multipleAgents {
			printf("%s  %s\n", agent, output.Sanitize(line))
		} else {
			printf("%s\n", line)
		}
	}
}

// reportFailures says what has gone wrong.
func (c *callPrinter) reportFailures() error {
	if !c.endSummary.TimedOut() {
		c.endSummary.UnresponsiveAgents = nil // they were not waited for
	}
	if len(c.failedReplies) == 0 && len(c.endSummary.UnresponsiveAgents) == 0 {
		return nil
	}
	if !c.multipleAgents && len(c.failedReplies) == 1 {
		a := c.failedReplies[0]
		if a.Error != nil && a.Error.ExitCode != nil && c.isExec {
			return &exit.Error{Code: *a.Error.ExitCode} // what it has written says why
		}
		return exit.Failuref("", "%s", (&client.CallError{Answer: a}).Error())
	}
	if !c.app.out.JSONMode {
		for _, a := range c.failedReplies {
			c.app.out.StderrPrintf("%s\n", (&client.CallError{Answer: a}).Error())
		}
	}
	if n := len(c.endSummary.UnresponsiveAgents); n > 0 {
		shown := c.endSummary.UnresponsiveAgents[:min(n, 10)]
		more := ""
		if n > len(shown) {
			more = " and " + strconv.Itoa(n-len(shown)) + " others"
		}
		c.app.out.StderrPrintf("no answer (%s) of %s%s\n", c.endSummary.Reason, strings.Join(slices.Clone(shown), ", "), more)
	}
	return exit.Failuref("", "%d of %d agents have answered well", c.successCount, c.endSummary.CalledAgentCount)
}
