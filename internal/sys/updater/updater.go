package updater

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/orrery-io/orrery/internal/shared/atomicfs"
)

// The child's file descriptors for the pipes from and to the updater.
const (
	stopPipeFD    = 3
	messagePipeFD = 4
)

// executablePathEnvVar holds the path of the executable that an update replaces. Its presence marks
// a process as the child of an updater.
const executablePathEnvVar = "ORRERY_UPDATER_EXECUTABLE"

// Config describes the program that Run supervises.
type Config struct {
	// ExecutablePath is the program to run. Args are its arguments, excluding the program name.
	ExecutablePath string
	Args           []string
	// ReadyTimeout is how long a new version has to report that it is ready. Zero means one minute.
	ReadyTimeout time.Duration
	// Log receives messages about updates and rollbacks. Nil means slog.Default().
	Log *slog.Logger
	// Stdout and Stderr receive the child's output. Nil discards it.
	Stdout, Stderr io.Writer
}

// NextVersionPath returns the path at which the updater expects the new version of a program.
func NextVersionPath(path string) string { return path + ".next" }

// RejectedVersionPath returns the path at which the updater keeps the last version that it rolled
// back.
func RejectedVersionPath(path string) string { return path + ".refused" }

// previousVersionPath returns the path of the rollback copy, which exists until the new version is
// ready.
func previousVersionPath(path string) string { return path + ".old" }

// child is a running instance of the program.
type child struct {
	cmd            *exec.Cmd
	stopPipe       *os.File
	statusMessages chan string
	exited         chan struct{}
}

// updater holds the state of Run.
type updater struct {
	Config
	*child
	// pendingAction is the action to take when the child exits: "update", "restart", or "" for
	// none.
	pendingAction string
	// readyTimeoutCh fires if a new version does not report ready in time. It is nil unless the
	// updater is waiting for that report.
	readyTimeoutCh <-chan time.Time
}

// Run runs the program as a child process, and starts it again whenever it requests an update or
// restart. When the program exits without such a request, Run returns its exit code. When ctx ends,
// Run asks the program to stop. If the updater process dies, the program exits immediately.
func Run(ctx context.Context, cfg Config) (code int, err error) {
	cfg.ReadyTimeout = cmp.Or(cfg.ReadyTimeout, time.Minute)
	cfg.Log = cmp.Or(cfg.Log, slog.Default())

	if _, err := os.Stat(previousVersionPath(cfg.ExecutablePath)); err == nil {
		cfg.Log.Warn("the previous updater exited during an update; rolling back to the old version",
			"path", cfg.ExecutablePath)
		if err := rollBack(cfg.ExecutablePath); err != nil {
			return 0, err
		}
	}

	u := &updater{Config: cfg}
	u.child, err = cfg.startChild()
	if err != nil {
		return 0, err
	}

	done := ctx.Done()
	for {
		select {
		case message := <-u.statusMessages:
			u.handleMessage(message)
		case <-done:
			done = nil // ask only once
			u.requestStop()
		case <-u.readyTimeoutCh:
			u.Log.Error("the new version did not become ready in time", "path", u.ExecutablePath)
			kill(u.cmd.Process)
			<-u.exited
			err = u.restartUpdateOrRollBack(ctx.Err() != nil)
		case <-u.exited:
			exitedForGood := u.readyTimeoutCh == nil && u.pendingAction == ""
			if exitedForGood {
				return u.cmd.ProcessState.ExitCode(), nil
			}
			err = u.restartUpdateOrRollBack(ctx.Err() != nil)
		}
		if err != nil || u.child == nil { // there is no child if ctx ended before a restart
			return 0, err
		}
	}
}

// handleMessage handles a status message from the child.
func (u *updater) handleMessage(message string) {
	switch {
	case message == "ready" && u.readyTimeoutCh != nil:
		u.readyTimeoutCh = nil
		_ = os.Remove(previousVersionPath(u.ExecutablePath))
		u.Log.Info("the new version is ready", "path", u.ExecutablePath)
	case message == "update" && u.readyTimeoutCh == nil:
		u.pendingAction = message
		u.requestStop()
	case message == "restart":
		u.pendingAction = cmp.Or(u.pendingAction, message) // no need to stop the child; it exits on its own
	}
}

func (c *child) requestStop() { _, _ = io.WriteString(c.stopPipe, "stop\n") }

// restartUpdateOrRollBack starts a new child after the previous child has exited. It first chooses
// the version to run:
//   - If the previous child was a new version that never became ready, it rolls back the update.
//   - Otherwise, if the previous child requested an update, it installs the new version.
//
// If the updater is stopping, it still performs a rollback if needed. But it installs no update and
// starts no child, and it sets u.child to nil.
func (u *updater) restartUpdateOrRollBack(stopping bool) (err error) {
	if u.readyTimeoutCh != nil {
		u.readyTimeoutCh = nil
		u.Log.Error("the new version exited before it was ready; rolling back to the old version",
			"path", u.ExecutablePath, "exit", u.cmd.ProcessState.String())
		if err := rollBack(u.ExecutablePath); err != nil {
			return err
		}
	} else if !stopping && u.pendingAction == "update" {
		if err := installNextVersion(u.ExecutablePath); err != nil {
			u.Log.Error("failed to install the new version; keeping the old version", "error", err)
		} else {
			u.readyTimeoutCh = time.After(u.ReadyTimeout)
		}
	}

	u.pendingAction = ""
	if stopping {
		u.child = nil
		return nil
	}

	u.child, err = u.startChild()
	if err != nil && u.readyTimeoutCh != nil {
		u.readyTimeoutCh = nil
		u.Log.Error("failed to start the new version; rolling back to the old version", "path", u.ExecutablePath, "error", err)
		if err := rollBack(u.ExecutablePath); err != nil {
			return err
		}
		u.child, err = u.startChild()
	}
	return err
}

// rollBack restores the previous version and keeps the failed one at RejectedVersionPath.
func rollBack(path string) error {
	_ = os.Remove(RejectedVersionPath(path))
	_ = os.Link(path, RejectedVersionPath(path)) // keep the failed version for inspection and to avoid retrying it
	if err := os.Rename(previousVersionPath(path), path); err != nil {
		return fmt.Errorf("restore the previous version: %w", err)
	}
	syncParent(path)
	return nil
}

// installNextVersion replaces the executable with the new version, keeping a rollback copy of the
// old one.
func installNextVersion(path string) error {
	_ = os.Remove(previousVersionPath(path))
	if err := os.Link(path, previousVersionPath(path)); err != nil {
		return err
	}
	syncParent(path) // the rollback copy must be durable before the binary is replaced
	if err := os.Rename(NextVersionPath(path), path); err != nil {
		return errors.Join(err, os.Remove(previousVersionPath(path)))
	}
	syncParent(path)
	return nil
}

// syncParent flushes the directory that contains path, where the file system supports it.
func syncParent(path string) {
	_ = atomicfs.SyncDir(filepath.Dir(path))
}

func (cfg *Config) startChild() (*child, error) {
	stopReader, stopWriter, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	messageReader, messageWriter, err := os.Pipe()
	if err != nil {
		return nil, errors.Join(err, stopReader.Close(), stopWriter.Close())
	}
	defer stopReader.Close()
	defer messageWriter.Close()

	c := &child{stopPipe: stopWriter, statusMessages: make(chan string), exited: make(chan struct{})}
	//nolint:noctx // the child is stopped gracefully, through the stop pipe
	c.cmd = exec.Command(cfg.ExecutablePath, cfg.Args...)
	c.cmd.Env = append(os.Environ(), executablePathEnvVar+"="+cfg.ExecutablePath)
	c.cmd.Stdout = cfg.Stdout
	c.cmd.Stderr = cfg.Stderr
	c.cmd.ExtraFiles = []*os.File{stopReader, messageWriter}
	c.cmd.SysProcAttr = newProcessGroup()
	if err := c.cmd.Start(); err != nil {
		return nil, errors.Join(err, stopWriter.Close(), messageReader.Close())
	}

	readDone := make(chan struct{})
	go func() {
		defer close(readDone)
		for lines := bufio.NewScanner(messageReader); lines.Scan(); {
			select {
			case c.statusMessages <- lines.Text():
			case <-c.exited:
			}
		}
		_ = messageReader.Close()
	}()

	go func() {
		_ = c.cmd.Wait()
		_ = stopWriter.Close()
		select {
		case <-readDone: // the child's final message has been delivered
		case <-time.After(time.Second): // another process still holds the pipe open
		}
		close(c.exited)
	}()
	return c, nil
}
