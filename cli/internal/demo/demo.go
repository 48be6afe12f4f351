package demo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// Config configures Run.
type Config struct {
	// InputDir is the directory whose files are hashed, up to MaxFiles of them.
	InputDir string
	MaxFiles int
	// ExcludedDirNames are the names of subdirectories that the scan skips.
	ExcludedDirNames []string
	// ExitWhenDone makes Run return when the demo is over, instead of waiting for Ctrl-C.
	ExitWhenDone bool
}

// demo holds the state of a running demo.
type demo struct {
	out     io.Writer // receives the narration: stdout, or stderr in JSON mode
	tempDir string
	client  *client.Client

	nodes, agents []*process
	nodesByID     map[string]*process
	// failScenario interrupts the scenario. It has no effect once the scenario is over.
	failScenario context.CancelCauseFunc

	inputFiles []inputFile
	report     report
}

// report holds the results of the demo. It is printed in JSON mode.
type report struct {
	FileCount         int      `json:"files"`
	SkippedFileCount  int      `json:"skipped"`
	MatchingHashCount int      `json:"matching"`
	MismatchCount     int      `json:"mismatching"`
	ChangedFileCount  int      `json:"changed"`
	RetriedJobs       []job.ID `json:"retried"`
	ElapsedText       string   `json:"duration"`
}

// Run runs the demo. It returns an error unless every hash matches and all nodes store the same data.
func Run(ctx context.Context, cfg Config, out *output.Printer) (err error) {
	start := time.Now()
	found, err := listRegularFiles(cfg.InputDir, cfg.ExcludedDirNames, cfg.MaxFiles)
	if err != nil {
		return err
	}
	basePort, claim, err := claimPorts(ctx)
	if err != nil {
		return err
	}
	defer claim.Close()

	scenarioCtx, failScenario := context.WithCancelCause(ctx)
	defer failScenario(nil)
	d := &demo{out: out.Stdout, nodesByID: map[string]*process{}, failScenario: failScenario}
	if out.JSONMode {
		d.out = out.Stderr
	}

	// If this process is killed, the nodes delete the temporary directory. Start them before any sample
	// files are written to it.
	d.tempDir, err = os.MkdirTemp("", "orrery-demo-")
	if err != nil {
		return exit.Failuref("", "create a temporary directory: %s", err)
	}
	defer func() { err = cmp.Or(err, d.cleanUp()) }()
	if err := d.startNodes(basePort); err != nil {
		return err
	}
	if err := d.chooseFiles(found, cfg.MaxFiles); err != nil {
		return err
	}

	if err := d.runScenario(scenarioCtx); err != nil {
		err = cmp.Or(context.Cause(scenarioCtx), err)
		if !errors.Is(err, exit.ErrInterrupted) {
			d.printLogTails()
		}
		return err
	}

	d.report.ElapsedText = output.FormatElapsed(time.Since(start))
	if out.JSONMode {
		if err := out.PrintJSON(d.report); err != nil {
			return err
		}
	}
	if d.report.MismatchCount > 0 {
		return exit.Failuref("", "the demo failed: %d of %d results are wrong", d.report.MismatchCount, d.report.FileCount)
	}
	d.printf("\nAn agent and the leader crashed, and no job was lost.\n")
	if cfg.ExitWhenDone {
		return nil
	}

	if err := d.showNextSteps(ctx); err != nil {
		return err
	}
	return d.restartKilledNodes(ctx)
}

// chooseFiles uses the files that were found, or creates sample files if there are none.
func (d *demo) chooseFiles(found *fileScanResult, maxFiles int) (err error) {
	d.showFiles(found)
	d.report.SkippedFileCount = found.skipped
	if len(found.files) == 0 {
		found, err = createSampleFiles(filepath.Join(d.tempDir, "samples"), maxFiles)
		if err != nil {
			return err
		}
	}

	d.inputFiles = found.files
	d.report.FileCount = len(found.files)
	return nil
}

// cleanUp kills the processes, whose data need not be saved, and deletes the temporary directory.
func (d *demo) cleanUp() error {
	for _, p := range slices.Concat(d.agents, d.nodes) {
		p.kill()
	}
	return os.RemoveAll(d.tempDir)
}

func (d *demo) printf(format string, args ...any) { fmt.Fprintf(d.out, format, args...) }

// step prints one line of the narration.
func (d *demo) step(label, format string, args ...any) {
	d.printf("%-8s  %s\n", label, fmt.Sprintf(format, args...))
}
