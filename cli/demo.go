package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server"
	"github.com/spf13/cobra"
)

// demoLease is short, so that a killed agent's jobs are rescued while one watches.
const demoLease = 2 * time.Second

type demoOptions struct {
	dir      string
	exit     bool
	maxFiles int
}

func newDemoCmd(a *app) *cobra.Command {
	var opts demoOptions
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "See it work: hash files by durable jobs, with an agent killed on the way",
		Long: `Start a node (on loopback, a free port, in a temporary folder) and an agent as a
process of its own; submit one durable job for each file below a folder, which
computes its SHA-256; kill the agent in the middle, start another, and watch the
jobs that it had being rescued; compare every result with the hash computed
directly. Then stay up to look around, until Ctrl-C.

The exit code is 0 only when everything agreed.`,
		Example: `  orrery demo
  orrery demo --dir /usr/share/doc --exit`,
		Args: noArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.runDemo(cmd.Context(), opts)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&opts.dir, "dir", ".", "`folder` whose files are hashed")
	flags.BoolVar(&opts.exit, "exit", false, "end when all is done instead of staying up")
	flags.IntVar(&opts.maxFiles, "max-files", 2000, "how many files at most")
	_ = cmd.MarkFlagDirname("dir")
	return cmd
}

// demo is one run of the demonstration.
type demo struct {
	opts    demoOptions
	out     io.Writer // for people: stdout, or stderr when stdout gets JSON
	tty     bool
	tempDir string
	url     string
	client  *client.Client
	feed    *demoFeed
	agent   *demoAgent
	// agentsStarted counts the agents.
	agentsStarted int
	files         []demoFile
	// lastQuarterShown is how far plain progress was shown.
	lastQuarterShown int
}

// demoReport is what the demonstration found.
type demoReport struct {
	Files       int          `json:"files"`
	Skipped     int          `json:"skipped"`
	Matching    int          `json:"agree"`
	Mismatching int          `json:"disagree"`
	Changed     int          `json:"changed"`
	Rescued     []rescuedJob `json:"rescued"`
	KilledPID   int          `json:"killed_pid"`
	Elapsed     string       `json:"took"`
	Mismatches  []mismatch   `json:"wrong,omitempty"`
}

// ok reports whether everything went as promised.
func (r *demoReport) ok() bool { return r.Mismatching == 0 && len(r.Rescued) > 0 }

func (a *app) runDemo(ctx context.Context, opts demoOptions) (err error) {
	d := &demo{opts: opts, out: a.out, tty: isTerminal(a.out)}
	if a.json {
		d.out, d.tty = a.err, isTerminal(a.err)
	}
	found, err := findFiles(opts.dir, opts.maxFiles)
	if err != nil {
		return err
	}
	d.files = found.files
	d.showFiles(found)

	if d.tempDir, err = os.MkdirTemp("", "orrery-demo-"); err != nil {
		return failuref("", "make a temporary folder: %s", err)
	}
	defer func() {
		if rerr := os.RemoveAll(d.tempDir); rerr != nil && err == nil {
			err = failuref("", "remove the temporary folder: %s", rerr)
		}
	}()
	logFile, err := os.Create(filepath.Join(d.tempDir, "node.log"))
	if err != nil {
		return failuref("", "%s", err)
	}
	defer logFile.Close()

	cfg := server.Config{
		Data: filepath.Join(d.tempDir, "data"), HTTP: "127.0.0.1:0", Version: version(),
		Log: slog.New(slog.NewTextHandler(logFile, nil)),
	}
	return a.withNode(ctx, cfg, func(ctx context.Context, s *server.Server) error {
		d.url = localURL(s)
		return d.run(ctx, a, found)
	})
}

// run does everything that needs the node.
func (d *demo) run(ctx context.Context, a *app, found *demoFiles) error {
	began := time.Now()
	var err error
	if d.client, err = client.New(client.Config{Addr: d.url}); err != nil {
		return err
	}
	d.printf("node     %s, data in %s\n", d.url, d.tempDir)
	if _, err := d.client.ChangeSettings(ctx, client.SettingsChange{Values: map[string]string{"lease": demoLease.String()}}); err != nil {
		return err
	}
	d.feed = followFeed(ctx, d.client)
	defer d.feed.stop()
	defer func() { d.agent.stop() }()
	if err := d.startAgent(); err != nil {
		return err
	}
	rep := &demoReport{Files: len(d.files), Skipped: found.skipped()}
	if err := d.runScenario(ctx, rep); err != nil {
		return d.printLogTails(err)
	}
	if err := d.verifyResults(ctx, rep); err != nil {
		return d.printLogTails(err)
	}
	rep.Elapsed = formatElapsed(time.Since(began))
	d.showReport(rep)
	if a.json {
		if err := a.printJSON(rep); err != nil {
			return err
		}
	}
	if !d.opts.exit {
		d.showNextSteps()
		if err := waitForInterrupt(ctx); err != nil {
			return err
		}
		d.printf("\nstopped\n")
	}
	if !rep.ok() {
		return failuref("", "not everything agreed: %d of %d results differ, %d rescued", rep.Mismatching, rep.Files, len(rep.Rescued))
	}
	return nil
}

// runScenario submits one job per file, kills the agent when half of them are done, and
// waits for the end of all.
func (d *demo) runScenario(ctx context.Context, rep *demoReport) error {
	// The first job takes its time in its first attempt, so there always is one in
	// the agent's hands when it is killed.
	slow, err := d.submit(ctx, d.files[:1], longDelay)
	if err != nil {
		return err
	}
	half := 1 + (len(d.files)-1)/2
	early, err := d.submit(ctx, d.files[1:half], noDelay)
	if err != nil {
		return err
	}
	d.printf("jobs     %s submitted, each stored durably before it was acknowledged\n", pluralize(half, "job"))
	err = d.waitUntil(ctx, "the first half of the jobs", func() bool { return d.feed.allFinished(early) && d.feed.isRunning(slow[0]) })
	if err != nil {
		return err
	}
	late, err := d.submit(ctx, d.files[half:], noDelay)
	if err != nil {
		return err
	}
	d.setStatusLine("")
	d.printf("jobs     %s more submitted\n", pluralize(len(late), "job"))

	killed := d.agent
	rep.KilledPID = killed.pid()
	d.printf("kill -9  agent %s, process %d, in the middle of job %d\n", killed.id, rep.KilledPID, slow[0])
	if err := killed.kill(); err != nil {
		return err
	}
	d.printf("         within its lease of %s its jobs go back to the queue, for another agent\n", formatElapsed(demoLease))
	if err := d.startAgent(); err != nil {
		return err
	}
	err = d.waitUntil(ctx, "the rest of the jobs", func() bool { return d.feed.allFinished(slow) && d.feed.allFinished(early) && d.feed.allFinished(late) })
	if err != nil {
		return err
	}
	d.setStatusLine("")
	d.feed.stop() // nobody reads it any more
	rep.Rescued = d.feed.rescues()
	return nil
}

// printLogTails adds the end of the log to an error that is not the user's doing.
func (d *demo) printLogTails(err error) error {
	if errors.Is(err, errInterrupted) || errors.Is(err, context.Canceled) {
		return err
	}
	for _, name := range []string{"node.log", "agent-1.log", "agent-2.log"} {
		if tail := lastLines(filepath.Join(d.tempDir, name), 5); tail != "" {
			d.printf("end of %s:\n%s\n", name, sanitize(tail))
		}
	}
	return err
}

func (d *demo) printf(format string, args ...any) { fmt.Fprintf(d.out, format, args...) }
