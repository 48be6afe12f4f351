//go:build unix

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/orrery-io/orrery/internal/sliceutil"
)

// A process that is killed by signal number n has the exit status signalExitStatusBase+n.
const signalExitStatusBase = 128

const commandNotFoundStatus = 127

var (
	httpPortPattern = regexp.MustCompile(`--http[ =]\S*:(\d+)`)
	// jobNoticePattern matches the notice that Bash prints some time after a background job is killed.
	jobNoticePattern = regexp.MustCompile(`(?m)^.*/command: line \d+: +\d+ (Killed|Terminated|Hangup).*\n`)
	// problemPattern matches an error response of the API. The output must be checked because curl
	// exits with status 0 for such a response.
	problemPattern = regexp.MustCompile(`"status": ?[45]\d\d\b`)
)

// pageRun runs the steps of one page.
type pageRun struct {
	cfg        config
	sandbox    *sandbox
	shell      *shell
	processes  []backgroundProcess
	transcript io.Writer
}

// backgroundProcess is a command that runs in the background.
type backgroundProcess struct {
	step
	pid int // 0 once checkProcesses has seen the exit
}

// runPage runs the commands on a documentation page and stops at the first failure. It returns the
// number of commands on the page.
func runPage(ctx context.Context, cfg config, file string, transcript io.Writer) (commands int, err error) {
	source, err := os.ReadFile(file)
	if err != nil {
		return 0, err
	}

	steps, err := parsePage(ctx, source)
	for _, s := range steps {
		if s.file == "" {
			commands++
		}
	}
	if err != nil || commands == 0 {
		return 0, err
	}

	r := &pageRun{cfg: cfg, transcript: transcript}
	r.sandbox, err = newSandbox(ctx, cfg, steps)
	if err != nil {
		return 0, err
	}
	defer r.sandbox.close()

	r.shell, err = startShell(ctx, r.sandbox.path("example"), r.sandbox.env)
	if err != nil {
		return 0, err
	}
	defer func() { r.shell.stop(r.processes) }()

	if !slices.ContainsFunc(steps, step.startsNode) {
		steps = slices.Insert(steps, 0, step{command: "orrery dev --exec --slots 8 --data ../data", background: true})
	}
	for _, s := range steps {
		if err := r.runStep(ctx, s); err != nil {
			return commands, fmt.Errorf("line %d: %w\n%s", s.line, err, r.sandbox.unmapPorts(r.describeFailure(s)))
		}
	}
	return commands, nil
}

func (r *pageRun) runStep(ctx context.Context, s step) error {
	if s.file != "" {
		return r.sandbox.write(filepath.Join("example", s.file), s.content)
	}

	ctx, cancel := context.WithTimeoutCause(ctx, r.cfg.timeout, fmt.Errorf("timed out after %s", r.cfg.timeout))
	defer cancel()
	run := r.runCommand
	if s.background {
		run = r.startProcess
	}
	err := run(ctx, s)

	retrying, stop := context.WithTimeout(ctx, r.cfg.retryTimeout)
	defer stop()
	mayRetry := s.retry && !s.background
	for mayRetry && err != nil && retrying.Err() == nil {
		time.Sleep(250 * time.Millisecond)
		err = run(ctx, s)
	}
	if err != nil {
		return err
	}

	if r.cfg.verbose && s.line != 0 {
		fmt.Fprintf(r.transcript, "$ %s\n%s\n", s.command, strings.TrimRight(r.sandbox.unmapPorts(r.output(s)), "\n"))
	}
	return r.checkProcesses(ctx)
}

// sourceScript runs a script in the page's shell and redirects the script's output to the step's log
// file. It then evaluates a Bash expression, such as "$?", and returns the value.
func (r *pageRun) sourceScript(ctx context.Context, s step, script, expression string) (int, error) {
	if err := r.sandbox.write("command", script+"\n"); err != nil {
		return 0, err
	}
	line := fmt.Sprintf("source %q </dev/null >%q 2>&1; echo %s", r.sandbox.path("command"), r.logFile(s), expression)
	return r.shell.evalInt(ctx, line)
}

func (r *pageRun) logFile(s step) string { return r.sandbox.path(fmt.Sprint("output-", s.line)) }

func (r *pageRun) output(s step) string {
	out, _ := os.ReadFile(r.logFile(s))
	return jobNoticePattern.ReplaceAllString(string(out), "")
}

func (r *pageRun) runCommand(ctx context.Context, s step) error {
	status, err := r.sourceScript(ctx, s, s.command, "$?")
	if err != nil {
		return err
	}

	want, got := r.sandbox.mapPorts(s.want), r.output(s)
	// SIGPIPE is expected in a pipeline such as "| head".
	succeeded := status == 0 || status == signalExitStatusBase+int(syscall.SIGPIPE)
	switch {
	case status == commandNotFoundStatus:
		return errors.New("the command was not found")
	case s.fails && status == 0:
		return errors.New(`the command is marked "# fails" but succeeded`)
	case !s.fails && !succeeded:
		return fmt.Errorf(`exit status %d; if that is intended, add "# fails" after the command`, status)
	case normalizeWhitespace(want) != "":
		return r.compare(want, got)
	case !s.fails && strings.Contains(s.command, "curl ") && problemPattern.MatchString(got):
		return errors.New("the API returned an error; if that is intended, show the response")
	}
	return nil
}

func (r *pageRun) compare(want, got string) error {
	if outputMatches(want, got) {
		return nil
	}
	if line := firstMismatch(want, got); line != "" {
		return fmt.Errorf("the output does not match this line: %s", r.sandbox.unmapPorts(line))
	}
	return errors.New(`the output has more lines than the page shows; add them or "..."`)
}

// startProcess starts a command in the background. It waits until the command has printed the
// expected output and is ready (see isReady).
func (r *pageRun) startProcess(ctx context.Context, s step) error {
	script := s.command + " &"
	if s.line == 0 {
		// This is the implicit default node. Keep job number %1 free for the page's first background job.
		script += " disown"
	}

	pid, err := r.sourceScript(ctx, s, script, "$!")
	if err != nil {
		return err
	}
	r.processes = append(r.processes, backgroundProcess{s, pid})

	for start := time.Now(); ; time.Sleep(25 * time.Millisecond) {
		exited := syscall.Kill(pid, 0) != nil // signal 0 only checks that the process exists
		// The command keeps running, so "..." lets more output follow the expected lines.
		err := r.compare(r.sandbox.mapPorts(s.want)+"...", r.output(s))
		switch {
		case exited:
			return cmp.Or(r.checkProcesses(ctx), err)
		case err == nil && r.isReady(ctx, s, time.Since(start)):
			return nil
		case ctx.Err() != nil:
			return errors.Join(context.Cause(ctx), err)
		}
	}
}

// isReady reports whether the page can continue after a background command.
// The commands that start a node or an agent are ready when they say so. Any other command is ready once
// it has printed its expected output, or after a short time if the page shows none.
func (r *pageRun) isReady(ctx context.Context, s step, elapsed time.Duration) bool {
	daemon := daemonPattern.FindStringSubmatch(s.command)
	switch {
	case daemon == nil:
		return s.want != "" || elapsed > 500*time.Millisecond
	case daemon[1] == "dev": // "orrery dev" prints its address once its agent has connected
		return strings.Contains(r.output(s), "/docs")
	case daemon[1] == "agent start":
		return strings.Contains(r.output(s), "connected") || elapsed > 3*time.Second
	case strings.Contains(s.command, "--join"): // a joining node may be waiting for nodes that the page starts next
		if m := httpPortPattern.FindStringSubmatch(r.sandbox.mapPorts(s.command)); m != nil {
			return isListening(ctx, m[1])
		}
	}
	return strings.Contains(r.output(s), " ready") || elapsed > 5*time.Second
}

// checkProcesses returns an error if a background command has failed. A process that the page
// killed on purpose is not a failure.
func (r *pageRun) checkProcesses(ctx context.Context) error {
	for i, p := range r.processes {
		if p.pid == 0 || syscall.Kill(p.pid, 0) == nil {
			continue
		}

		r.processes[i].pid = 0
		status, err := r.shell.evalInt(ctx, fmt.Sprintf("wait %d; echo $?", p.pid))
		if err != nil {
			return err
		}
		wasKilled := status > signalExitStatusBase
		if status != 0 && !wasKilled && !p.fails {
			return fmt.Errorf("the background command on line %d exited with status %d", p.line, status)
		}
	}
	return nil
}

// describeFailure returns a report with a step's expected and actual output, followed by the last
// few output lines of the page's background commands.
func (r *pageRun) describeFailure(s step) string {
	var b strings.Builder
	fmt.Fprintf(&b, "$ %s\n", s.command)
	if s.want != "" {
		fmt.Fprintf(&b, "--- expected\n%s", s.want)
	}
	fmt.Fprintf(&b, "--- actual\n%s", r.output(s))

	for _, p := range r.processes {
		if p.line == 0 || p.line == s.line {
			continue
		}
		if lines := slices.Collect(strings.Lines(r.output(p.step))); len(lines) > 0 {
			tail := sliceutil.Last(lines, 5)
			fmt.Fprintf(&b, "\n--- background command on line %d\n%s", p.line, strings.Join(tail, ""))
		}
	}
	return strings.TrimRight(b.String(), "\n")
}
