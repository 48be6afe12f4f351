package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

// callFlags holds the flags that the call and exec commands share.
type callFlags struct {
	opts            client.CallOptions
	allAgents       bool
	inputPath       string
	stopOnValueJSON string
}

// register adds the flags to cmd. defaultTarget and defaultTimeout appear only in the help text. The flags
// themselves default to zero values, so that the command can tell whether the user has set them.
func (f *callFlags) register(cmd *cobra.Command, defaultTarget, defaultTimeout string) {
	flags := cmd.Flags()
	flags.StringVar(&f.opts.Agent, "on", "", "ID of the `agent` to call, or a selector such as env=prod or id=a|b to call all matching agents")
	flags.StringVar(&f.opts.Selector, "selector", "", selectorFlagHelp)
	flags.StringVar(&f.opts.Target, "target", "",
		"how many of the matching agents to call: a `number`, a percentage such as 20%, or all (default "+defaultTarget+")")
	flags.StringVar(&f.opts.Placement, "placement", "", "`strategy` for choosing among the matching agents: least_loaded, round_robin, pack, "+
		"lowest GAUGE, highest GAUGE, spread LABEL or sticky KEY (default: at random)")
	flags.StringVar(&f.opts.Offline, "offline", "",
		"`action` for agents that are offline or draining: fail, skip, or wait until --timeout (default fail)")
	flags.BoolVar(&f.allAgents, "all", false, "call all matching agents (same as --target all)")
	flags.IntVar(&f.opts.MaxReplies, "max-replies", 0, "end the call after this `number` of replies (default: wait for all)")
	flags.StringVar(&f.stopOnValueJSON, "sentinel", "", "end the call when an agent sends or returns this `JSON` value")
	flags.BoolVar(&f.opts.FireAndForget, "fire-and-forget", false, "return as soon as the call is sent, without waiting for replies")
	flags.DurationVar(&f.opts.Timeout, "timeout", 0, "maximum `duration` of the call (default "+defaultTimeout+")")
	flags.DurationVar(&f.opts.IdleTimeout, "idle-timeout", 0, "end the call if no agent sends anything for this `duration` (default: no limit)")
	flags.StringVar(&f.inputPath, "input", "", "`file` to stream to the handlers as input, or - for stdin")
	cmd.MarkFlagsMutuallyExclusive("on", "selector")
	cmd.MarkFlagsMutuallyExclusive("target", "all")
}

func (f *callFlags) callOptions() client.CallOptions {
	opts := f.opts
	opts.Sentinel = job.JSON(f.stopOnValueJSON)
	if f.allAgents {
		opts.Target = "all"
	}

	// --on accepts either an agent ID or a selector. A selector calls all matching agents by default.
	onIsSelector := opts.Agent != "" && job.ValidateName(opts.Agent) != ""
	if onIsSelector {
		opts.Selector = opts.Agent
		opts.Agent = ""
		opts.Target = cmp.Or(opts.Target, "all")
	}
	return opts
}

// validate rejects the same options as the client, with errors that name the flags.
func (f *callFlags) validate() error {
	opts := f.callOptions()
	choosesAgents := opts.Placement != "" || (opts.Target != "" && opts.Target != "all")
	awaitsReplies := opts.MaxReplies != 0 || len(opts.Sentinel) > 0 || opts.IdleTimeout != 0

	switch {
	case opts.Timeout < 0, opts.IdleTimeout < 0, opts.MaxReplies < 0:
		return exit.Usagef("--timeout, --idle-timeout and --max-replies must not be negative")
	case opts.Agent != "" && choosesAgents:
		return exit.Usagef("--on %s names one agent, so it cannot be combined with --target or --placement", opts.Agent).
			WithHint("remove them, or use --selector instead of --on")
	case opts.FireAndForget && awaitsReplies:
		return exit.Usagef("--fire-and-forget waits for no replies; remove --max-replies, --sentinel and --idle-timeout")
	case f.stopOnValueJSON != "":
		return checkJSONArg("--sentinel", f.stopOnValueJSON)
	}
	return nil
}

// targetsMultipleAgents reports whether the call may go to more than one agent.
func targetsMultipleAgents(opts client.CallOptions) bool {
	return opts.Agent == "" && !slices.Contains([]string{"", "1", "one"}, opts.Target)
}

func newCallCmd(a *app) *cobra.Command {
	var f callFlags
	var payload string
	cmd := &cobra.Command{
		Use:   "call TYPE",
		Short: "Call a handler on agents directly, without creating a job",
		Long: `Call the handler for a job type on one or more agents, and print the replies.

A call is not a job: it is not stored, and Ctrl-C cancels the handlers. Their log output
is shown while they run.

By default, the call goes to one agent that handles TYPE. Use --on or --selector to choose
the agents, and --target or --all to call more than one.

Matching agents that are offline are listed by name, and the exit code is then 1. Use
--offline to skip them or to wait for them.`,
		Example: `  orrery call echo --payload '{"hello":"world"}'
  orrery call cache.clear --selector group=web --all
  orrery call metrics.read --on worker-7 --json | jq .reply.result`,
		Args: oneArg("a job type"),
		RunE: func(cmd *cobra.Command, args []string) error {
			body, err := a.readPayload(cmd, payload)
			if err != nil {
				return err
			}
			return a.callWithInput(cmd.Context(), args[0], body, &f)
		},
	}

	f.register(cmd, "1", "30s")
	cmd.Flags().StringVar(&payload, "payload", "", "`JSON` payload for the handlers, @FILE to read a file, or - for stdin")
	return cmd
}

// callWithInput opens the --input source, if any, and makes the call.
func (a *app) callWithInput(ctx context.Context, jobType string, payload any, f *callFlags) error {
	if err := f.validate(); err != nil {
		return err
	}

	opts := f.callOptions()
	switch f.inputPath {
	case "", os.DevNull: // the call has no input
	case "-":
		opts.Input = a.stdin
	default:
		file, err := os.Open(f.inputPath)
		if err != nil {
			return err
		}
		defer file.Close()
		opts.Input = file
	}
	return a.runCall(ctx, jobType, payload, opts)
}

// runCall makes a call and prints its output. If the call may go to several agents, each line is
// prefixed with the agent's ID.
func (a *app) runCall(ctx context.Context, jobType string, payload any, opts client.CallOptions) error {
	printer := callPrinter{
		app:            a,
		multipleAgents: targetsMultipleAgents(opts),
		isExec:         jobType == "exec",
		opts:           opts,
		partialLines:   map[agentStream]string{},
	}
	defer printer.endLines()

	for part, err := range a.client.Call(ctx, jobType, payload, opts) {
		if err != nil {
			return err
		}

		if a.out.JSONMode {
			if err := a.out.PrintJSONLine(part); err != nil {
				return err
			}
		}
		printer.handlePart(&part)
		if err := a.out.Err(); err != nil {
			return err
		}
	}
	if err := printer.reportFailures(); err != nil {
		return err
	}
	return printer.checkStdout()
}

// callPrinter prints the output and replies of a call to agents as they arrive, and counts the
// replies.
type callPrinter struct {
	app            *app
	multipleAgents bool
	isExec         bool // set for the exec command, which streams its output and so does not print the result
	opts           client.CallOptions
	failedReplies  []*api.CallReply
	successCount   int
	endSummary     api.CallEnd
	stdoutDamage   stdoutDamage // the damage to the standard output of any agent's command
	// partialLines holds the unfinished last line of each stream. If there are several agents, only whole
	// lines are printed, so that the output of different agents is not mixed within a line.
	partialLines map[agentStream]string
}

// maxPartialLineBytes is the length at which a line is printed without waiting for its end.
const maxPartialLineBytes = 1 << 20

// agentStream identifies the stdout or stderr of an agent.
type agentStream struct {
	agent  string
	stderr bool
}

// handlePart prints one part of the call's response, and keeps what reportFailures needs.
func (c *callPrinter) handlePart(part *api.CallPart) {
	switch {
	case part.Reply != nil && part.Reply.Outcome != job.Completed.String():
		c.failedReplies = append(c.failedReplies, part.Reply)
	case part.Reply != nil:
		c.successCount++
		c.printResult(part.Agent, part.Reply)
	case part.End != nil:
		c.endSummary = *part.End
	case part.Line != nil:
		text := part.Line.Text
		if !part.Line.Continued {
			text += "\n"
		}
		isStdout := c.isExec && part.Line.Level == "stdout"
		c.print(agentStream{agent: part.Agent, stderr: !isStdout}, text)
	case part.Progress != nil: // not shown
	default:
		c.printData(part.Agent, part.Data, part.DataBytes)
	}
}

// printResult prints the result of a successful reply. For exec, it prints only the result's files,
// because the command's output has already been streamed.
func (c *callPrinter) printResult(agent string, reply *api.CallReply) {
	if !c.isExec {
		c.printData(agent, reply.Result, reply.ResultBytes)
		return
	}

	var result struct {
		Files job.JSON `json:"files"`
	}
	if json.Unmarshal(reply.Result, &result) == nil {
		c.printData(agent, result.Files, nil)
	}

	damage := stdoutDamageOf(reply.Result)
	damage.truncated = damage.truncated && c.app.out.JSONMode // the streamed output is complete
	c.stdoutDamage = cmp.Or(c.stdoutDamage, damage)
}

// printData prints a JSON value on its own line, or raw bytes.
func (c *callPrinter) printData(agent string, text job.JSON, raw []byte) {
	if len(text) > 0 {
		c.endLine(agentStream{agent: agent})
		raw = fmt.Appendf(nil, "%s\n", text)
	}
	c.print(agentStream{agent: agent}, string(raw))
}

// print prints text unchanged if the call has one agent. Otherwise, it prints the lines that are
// complete, each with the agent's ID.
func (c *callPrinter) print(stream agentStream, text string) {
	if c.app.out.JSONMode || text == "" {
		return
	}

	printf := c.app.out.Printf
	if stream.stderr {
		printf = c.app.out.StderrPrintf
	}
	if !c.multipleAgents {
		printf("%s", text)
		return
	}

	text = c.partialLines[stream] + text
	delete(c.partialLines, stream)
	for line := range strings.Lines(text) {
		line, complete := strings.CutSuffix(line, "\n")
		if complete || len(line) > maxPartialLineBytes {
			printf("%s  %s\n", stream.agent, output.Sanitize(line))
		} else {
			c.partialLines[stream] = line
		}
	}
}

// endLine prints the incomplete line of stream, if there is one.
func (c *callPrinter) endLine(stream agentStream) {
	if c.partialLines[stream] != "" {
		c.print(stream, "\n")
	}
}

func (c *callPrinter) endLines() {
	for stream := range c.partialLines {
		c.endLine(stream)
	}
}

// checkStdout fails if a program could mistake the output for the command's own. That is not so for the
// prefixed lines of several agents.
func (c *callPrinter) checkStdout() error {
	problem := c.stdoutDamage.problem()
	if problem == "" || c.multipleAgents && !c.app.out.JSONMode {
		return nil
	}
	return exit.Failuref(`set "raw" in the payload, or use `+c.app.command("exec")+" without --json",
		"the command succeeded, but its stdout %s, so some bytes were lost", problem)
}

// reportFailures returns the command's error after the call has ended. If the only agent failed, that is
// the agent's own error, or the remote exit code for exec. Otherwise, it prints a line for every agent on
// which the call did not succeed, and the error only counts them.
func (c *callPrinter) reportFailures() error {
	var hint string
	timedOut := func(reply *api.CallReply) bool { return reply.Outcome == job.OutcomeTimedOut.String() }
	if slices.ContainsFunc(c.failedReplies, timedOut) {
		hint = "use a longer --timeout"
	}

	if !c.multipleAgents && len(c.failedReplies) == 1 {
		reply := c.failedReplies[0]
		if reply.Error != nil && reply.Error.ExitCode != nil && c.isExec {
			return exit.Remote(*reply.Error.ExitCode)
		}
		return exit.Failuref(hint, "%s", (&client.CallError{Reply: reply}).Error())
	}

	stateByAgent := map[string]api.TargetState{}
	for _, target := range c.endSummary.Targets {
		stateByAgent[target.Agent] = target.Status
		if target.Status == api.TargetUnreachable {
			hint = "use --offline skip or --offline wait, or remove a retired agent with " + c.app.command("agent rm")
			if c.opts.Offline == "wait" {
				hint = "use a longer --timeout or --offline skip, or remove a retired agent with " + c.app.command("agent rm")
			}
		}
	}

	if !c.app.out.JSONMode {
		// Leave out the unreachable agents here, because DescribeUnconfirmed lists them.
		for _, reply := range c.failedReplies {
			if stateByAgent[reply.Agent] != api.TargetUnreachable {
				c.app.out.StderrPrintf("%s\n", (&client.CallError{Reply: reply}).Error())
			}
		}
		for _, line := range c.endSummary.DescribeUnconfirmed() {
			c.app.out.StderrPrintf("%s\n", line)
		}
	}

	if c.multipleAgents && c.opts.Offline == "skip" && c.endSummary.CalledAgentCount == 0 {
		return exit.Failuref("use --offline wait to wait for them", "the call ran nowhere, because every agent was skipped")
	}

	// An agent that did not reply counts as a failure only if the call timed out.
	hasMissingReplies := c.endSummary.TimedOut() && len(c.endSummary.UnresponsiveAgents) > 0
	if len(c.failedReplies) == 0 && !hasMissingReplies {
		return nil
	}

	result := "succeeded on"
	if c.opts.FireAndForget {
		result = "was sent to"
	}
	return exit.Failuref(hint, "the call %s %d of %d agents", result, c.successCount, c.endSummary.CalledAgentCount)
}
