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
)

// process is a child: a node or an agent.
type process struct {
	name      string
	cmd       *exec.Cmd
	exited    chan struct{}
	exitErr   error // how it ended, once exited is closed
	startedAt time.Time
	logPipe   *logPipe // nil except for nodes
}

// spawn starts a program in a network namespace (nil: this one's) and appends its output to a file.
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
	p := &process{name: name, exited: make(chan struct{}), startedAt: time.Now()}
	closeOutput := func() { _ = out.Close() }
	if piped {
		if p.logPipe, err = newLogPipe(out); err != nil {
			closeOutput()
			return nil, err
		}
		out, closeOutput = p.logPipe.writeEnd, p.logPipe.close
	}
	p.cmd = exec.Command(argv[0], argv[1:]...)
	p.cmd.Env = append(append(os.Environ(), "ORRERY_INSECURE=true"), env...) // in namespaces, which nobody else is in
	p.cmd.Stdout, p.cmd.Stderr = out, out
	if err := startInNamespace(ns, p.cmd); err != nil {
		closeOutput()
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	processes.add(name, p.pid())
	go func() {
		p.exitErr = p.cmd.Wait()
		processes.remove(p.pid())
		closeOutput()
		close(p.exited)
	}()
	return p, nil
}

func (p *process) pid() int { return p.cmd.Process.Pid }

func (p *process) alive() bool {
	if p == nil {
		return false
	}
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

// waitExit waits until the process has ended by itself, or the limit has passed.
func (p *process) waitExit(limit time.Duration) {
	select {
	case <-p.exited:
	case <-time.After(limit):
	}
}

// kill is kill -9. It waits until the process is gone.
func (p *process) kill() {
	if p == nil {
		return
	}
	_ = p.cmd.Process.Signal(syscall.SIGKILL)
	<-p.exited
}

func (p *process) pause()  { _ = p.cmd.Process.Signal(syscall.SIGSTOP) }
func (p *process) resume() { _ = p.cmd.Process.Signal(syscall.SIGCONT) }

// stop ends the process as an operator would. It reports an error when that takes
// longer than the limit, or the process says that it ended badly.
func (p *process) stop(limit time.Duration) error {
	_ = p.cmd.Process.Signal(syscall.SIGTERM)
	select {
	case <-p.exited:
		if p.exitErr != nil {
			return fmt.Errorf("%s was told to stop and ended with %w", p.name, p.exitErr)
		}
		return nil
	case <-time.After(limit):
		_ = p.cmd.Process.Signal(syscall.SIGQUIT) // shows where it stands
		select {
		case <-p.exited:
		case <-time.After(5 * time.Second):
			p.kill()
		}
		return fmt.Errorf("%s was told to stop and did not in %s", p.name, limit)
	}
}

// processRegistry are the processes of the run by name, for the proxies, which must know
// who connects.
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
