package demo

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
)

// process is a node or an agent that the demo runs as a child process.
type process struct {
	name string
	args []string
	// url is a node's own address, or the address that an agent is given.
	url string

	cmd *exec.Cmd
	// exited is closed after the process has exited.
	exited chan struct{}
	// killed is set if the demo itself has killed the process.
	killed atomic.Bool
}

// start starts or restarts p by running this executable. See [RunChild] for the other end.
func (d *demo) start(p *process) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	logFile, err := os.OpenFile(d.logPath(p), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer logFile.Close()

	args := append([]string{"demo-process", "--dir", d.tempDir, "--name", p.name}, p.args...)
	cmd := exec.Command(self, args...) //nolint:noctx // Run kills the process
	cmd.Stdout, cmd.Stderr = logFile, logFile
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "ORRERY_") })
	// A node whose directory disappears saves a copy of its database in TMPDIR.
	cmd.Env = append(cmd.Env, "TMPDIR="+d.tempDir)
	detach(cmd)
	if _, err := cmd.StdinPipe(); err != nil { // cmd holds the pipe open until Wait returns
		return err
	}
	if err := cmd.Start(); err != nil {
		return exit.Failuref("", "start %s: %s", p.name, err)
	}

	exited := make(chan struct{})
	p.cmd = cmd
	p.exited = exited
	p.killed.Store(false)
	go func() {
		defer close(exited)
		_ = cmd.Wait()
		if !p.killed.Load() {
			d.failScenario(fmt.Errorf("%s stopped unexpectedly (%s)", p.name, cmd.ProcessState))
		}
	}()
	return nil
}

func (d *demo) logPath(p *process) string { return filepath.Join(d.tempDir, p.name+".log") }

func (p *process) pid() int { return p.cmd.Process.Pid }

func (p *process) hasExited() bool {
	return chanutil.IsClosed(p.exited)
}

// kill sends SIGKILL and waits for the process to exit. It does nothing if p is not running.
func (p *process) kill() {
	if p.cmd != nil {
		p.killed.Store(true)
		_ = p.cmd.Process.Kill()
		<-p.exited
	}
}

// RunChild calls run in one of the demo's child processes. Stdin is a pipe from the demo, so it
// closes only if the demo dies without cleaning up. RunChild then stops run and deletes dir. Every
// child does this, so the last one to stop leaves nothing behind.
func RunChild(ctx context.Context, dir string, stdin io.Reader, run func(context.Context) error) error {
	if _, err := os.Stat(filepath.Join(dir, KeyFile)); err != nil {
		return exit.Usagef("%s does not belong to a running demo", dir)
	}

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var isOrphan atomic.Bool
	go func() {
		_, _ = io.Copy(io.Discard, stdin)
		isOrphan.Store(true)
		cancel(exit.ErrInterrupted)
	}()

	err := exit.IgnoreInterrupt(run(ctx))
	if isOrphan.Load() {
		return cmp.Or(os.RemoveAll(dir), err)
	}
	return err
}
