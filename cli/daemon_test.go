//go:build unix

package cli

import (
	"context"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/internal/testing/processtest"
)

// newTestPipe returns a pipe that is closed when the test ends.
func newTestPipe(t *testing.T) (r, w *os.File) {
	t.Helper()
	r, w, err := os.Pipe()
	failOnError(t, err)
	t.Cleanup(func() { _, _ = r.Close(), w.Close() })
	return r, w
}

// fullPipe returns a pipe on which every write blocks until r is read.
func fullPipe(t *testing.T) (r, w *os.File) {
	t.Helper()
	r, w = newTestPipe(t)
	fd := int(w.Fd())
	failOnError(t, syscall.SetNonblock(fd, true))
	for _, size := range []int{4096, 1} {
		for err := error(nil); err == nil; {
			_, err = syscall.Write(fd, []byte(strings.Repeat("\n", size)))
		}
	}
	failOnError(t, syscall.SetNonblock(fd, false))
	return r, w
}

// closedPipe returns the write end of a pipe that has no reader.
func closedPipe(t *testing.T) *os.File {
	t.Helper()
	r, w := newTestPipe(t)
	failOnError(t, r.Close())
	return w
}

// daemonProcess is an orrery process started by a test. The process is killed if it is still
// running after a minute.
type daemonProcess struct {
	t   *testing.T
	cmd *exec.Cmd
}

func startDaemon(t *testing.T, output *os.File, args ...string) daemonProcess {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	cmd := exec.CommandContext(ctx, "orrery", args...) // TestMain puts orrery on the PATH
	cmd.Stdout, cmd.Stderr = output, output
	failOnError(t, cmd.Start())
	t.Cleanup(func() { cancel(); _ = cmd.Wait() })
	return daemonProcess{t, cmd}
}

// terminate sends SIGTERM and expects exit code 0.
func (d daemonProcess) terminate() {
	d.t.Helper()
	failOnError(d.t, d.cmd.Process.Signal(syscall.SIGTERM))
	failOnError(d.t, d.cmd.Wait())
}

// awaitBody polls url until the ok function returns true for the response body.
func awaitBody(t *testing.T, url string, ok func(body string) bool) {
	t.Helper()
	web := &http.Client{Timeout: time.Minute}
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		if resp, err := web.Get(url); err == nil {
			body, _ := io.ReadAll(resp.Body)
			_ = resp.Body.Close()
			if resp.StatusCode == http.StatusOK && ok(string(body)) {
				return
			}
		}
	}
	t.Fatalf("%s did not return the expected response", url)
}

func TestDaemonsSurviveBlockedAndClosedOutput(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"blocked", "closed"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			output := closedPipe(t)
			if name == "blocked" {
				_, output = fullPipe(t)
			}
			addr := processtest.FreeAddr(t)
			url := "http://" + addr
			node := startDaemon(t, output, "server", "-v", "--data", t.TempDir(), "--http", addr)
			awaitBody(t, url+"/readyz", func(string) bool { return true })
			agent := startDaemon(t, output, "agent", "start", "-v", "--exec", "--addr", url)

			// The job starts a child shell that sends itself SIGPIPE. The job succeeds only if the
			// signal kills that shell, which shows that SIGPIPE is not being ignored.
			const payload = `{"argv":["sh","-c","sh -c 'kill -PIPE $$'; test $? = 141"]}`
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			out, err := exec.CommandContext(ctx, "orrery", "job", "submit", "exec", "--addr", url, "--wait", "--payload", payload).CombinedOutput()
			if err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
			if name == "closed" {
				awaitBody(t, url+"/metrics", func(body string) bool {
					_, value, found := strings.Cut(body, "\norrery_server_log_lines_dropped_total ")
					return found && value[0] != '0'
				})
				awaitBody(t, url+"/v1/agents", func(body string) bool { return strings.Contains(body, "log_lines_dropped") })
			}
			agent.terminate()
			node.terminate()
		})
	}
}

func TestOrdinaryCommandDiesOfSIGPIPE(t *testing.T) {
	t.Parallel()
	d := startDaemon(t, closedPipe(t), "version")
	_ = d.cmd.Wait()
	if status, _ := d.cmd.ProcessState.Sys().(syscall.WaitStatus); status.Signal() != syscall.SIGPIPE {
		t.Errorf("got %s, want termination by SIGPIPE", d.cmd.ProcessState)
	}
}

func TestFatalErrorWithBlockedOutputStillExits(t *testing.T) {
	t.Parallel()
	_, output := fullPipe(t)
	d := startDaemon(t, output, "dev", "--data", t.TempDir(), "--http", "no address")
	if _ = d.cmd.Wait(); d.cmd.ProcessState.ExitCode() != exit.Usage {
		t.Errorf("got %s, want exit code 2", d.cmd.ProcessState)
	}
}
