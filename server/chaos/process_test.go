//go:build linux

package chaos

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"github.com/orrery-io/orrery/internal/testing/processtest"
)

// process is a child process, either a node or an agent.
type process struct {
	*processtest.Process
	name      string
	startedAt time.Time
	logPipe   *logPipe // nil except for nodes
}

// spawn starts a program in network namespace ns, or in the current namespace if ns is nil. The
// program's output is appended to the file named by the log argument.
func spawn(ns *os.File, name, log string, env []string, argv ...string) (*process, error) {
	return spawnOptionallyPiped(false, ns, name, log, env, argv...)
}

// spawnOptionallyPiped is like spawn. If piped is set, the output passes through a logPipe.
func spawnOptionallyPiped(piped bool, ns *os.File, name, log string, env []string, argv ...string) (*process, error) {
	out, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	fmt.Fprintf(out, "=== start %s\n", time.Now().Format(time.RFC3339Nano))
	p := &process{name: name, startedAt: time.Now()}
	closeOutput := func() { _ = out.Close() }
	if piped {
		if p.logPipe, err = newLogPipe(out); err != nil {
			closeOutput()
			return nil, err
		}
		out, closeOutput = p.logPipe.writeEnd, p.logPipe.close
	}
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Env = append(os.Environ(), env...)
	cmd.Stdout, cmd.Stderr = out, out
	if err := startInNamespace(ns, cmd); err != nil {
		closeOutput()
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	processes.add(name, cmd.Process.Pid)
	p.Process = processtest.Watch(cmd, func() {
		processes.remove(cmd.Process.Pid)
		closeOutput()
	})
	return p, nil
}

// alive reports whether the process is running. It returns false if p is nil.
func (p *process) alive() bool { return p != nil && p.Alive() }

// kill kills the process. It does nothing if p is nil.
func (p *process) kill() {
	if p != nil {
		p.Kill()
	}
}

func (p *process) pause()  { _ = p.Signal(syscall.SIGSTOP) }
func (p *process) resume() { _ = p.Signal(syscall.SIGCONT) }

// stop sends SIGTERM. It returns an error if the process fails or does not exit within the time
// limit.
func (p *process) stop(limit time.Duration) error {
	_ = p.Signal(syscall.SIGTERM)
	if !p.WaitExit(limit) {
		_ = p.Signal(syscall.SIGQUIT) // prints the goroutine stacks
		p.WaitExit(5 * time.Second)
		p.Kill()
		return fmt.Errorf("%s did not exit within %s of SIGTERM", p.name, limit)
	}
	if p.ExitErr != nil {
		return fmt.Errorf("%s failed after SIGTERM: %w", p.name, p.ExitErr)
	}
	return nil
}

// processRegistry maps the PIDs of the run's processes to their names. The proxies use it to
// identify the source of a connection.
type processRegistry struct {
	mu         sync.Mutex
	namesByPID map[int]string
}

var processes = processRegistry{namesByPID: map[int]string{}}

func (r *processRegistry) add(name string, pid int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.namesByPID[pid] = name
}

func (r *processRegistry) remove(pid int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.namesByPID, pid)
}

func (r *processRegistry) all() map[int]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.namesByPID)
}
