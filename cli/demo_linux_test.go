package cli

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"golang.org/x/sys/unix"
)

// terminalDemo is `orrery demo` on a pseudoterminal.
type terminalDemo struct {
	cmd      *exec.Cmd
	terminal *os.File
	tempDir  string
	// screen is the output up to the request to press Ctrl-C.
	screen string
}

func startTerminalDemo(t *testing.T) *terminalDemo {
	t.Helper()
	terminal, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	failOnError(t, err)
	t.Cleanup(func() { _ = terminal.Close() })
	failOnError(t, unix.IoctlSetPointerInt(int(terminal.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetInt(int(terminal.Fd()), unix.TIOCGPTN)
	failOnError(t, err)
	device, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	failOnError(t, err)

	d := &terminalDemo{cmd: exec.Command("orrery", "demo", "--dir", "internal/demo"), terminal: terminal, tempDir: t.TempDir()}
	d.cmd.Env = append(os.Environ(), "TMPDIR="+d.tempDir)
	d.cmd.Stdin, d.cmd.Stdout, d.cmd.Stderr = device, device, device
	d.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	failOnError(t, d.cmd.Start())
	failOnError(t, device.Close())
	t.Cleanup(func() { _ = d.cmd.Process.Kill() })

	for lines := bufio.NewScanner(terminal); !strings.Contains(d.screen, "Ctrl-C"); {
		if !lines.Scan() {
			t.Fatalf("the demo exited:\n%s", d.screen)
		}
		d.screen += lines.Text() + "\n"
	}
	return d
}

func (d *terminalDemo) find(t *testing.T, pattern string) string {
	t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(d.screen)
	if match == nil {
		t.Fatalf("nothing matches %s:\n%s", pattern, d.screen)
	}
	return match[1]
}

// leftovers returns the demo's child processes and temporary files.
func (d *terminalDemo) leftovers() []string {
	found, _ := filepath.Glob(filepath.Join(d.tempDir, "*"))
	commandLines, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	for _, file := range commandLines {
		if args, _ := os.ReadFile(file); strings.Contains(string(args), d.tempDir) {
			found = append(found, file)
		}
	}
	return found
}

func TestDemoStaysUpOnTerminal(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	d := startTerminalDemo(t)
	if lines := strings.Count(d.screen, "\n"); lines > 23 {
		t.Errorf("%d lines and the cursor do not fit on a screen:\n%s", lines, d.screen)
	}

	// Follow the printed commands.
	leaderPID, err := strconv.Atoi(d.find(t, `kill -9 (\d+)`))
	failOnError(t, err)
	failOnError(t, syscall.Kill(leaderPID, syscall.SIGKILL))
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, d.find(t, `curl (\S+/v1/jobs)`), strings.NewReader(d.find(t, `-d '(.*)'`)))
	failOnError(t, err)
	for _, header := range regexp.MustCompile(`-H ['"](\S+): (.*?)['"]`).FindAllStringSubmatch(d.screen, -1) {
		req.Header.Set(header[1], strings.ReplaceAll(header[2], "$RANDOM", "7"))
	}
	resp, err := http.DefaultClient.Do(req)
	failOnError(t, err)
	defer resp.Body.Close()
	var submitted job.Job
	failOnError(t, json.NewDecoder(resp.Body).Decode(&submitted))
	if string(submitted.Result) != `"hello"` {
		t.Errorf("after the leader's crash, got %s and the job %+v", resp.Status, submitted)
	}

	_, err = d.terminal.WriteString("\x03") // Ctrl-C
	failOnError(t, err)
	failOnError(t, d.cmd.Wait())
	if left := d.leftovers(); len(left) > 0 {
		t.Errorf("Ctrl-C left %q", left)
	}
}

func TestKilledDemoLeavesNothing(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	d := startTerminalDemo(t)
	if running := d.leftovers(); len(running) != 7 {
		t.Fatalf("want one directory and six processes, got %q", running)
	}

	failOnError(t, syscall.Kill(-d.cmd.Process.Pid, syscall.SIGKILL))
	_ = d.cmd.Wait()
	for deadline := time.Now().Add(scriptTimeout); len(d.leftovers()) > 0; time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("SIGKILL left %q", d.leftovers())
		}
	}
}
