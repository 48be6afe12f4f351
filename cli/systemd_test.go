//go:build linux

package cli

import (
	"crypto/rand"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// startUnit starts orrery with a notification socket, as systemd does. The returned function waits
// for a notification that contains the given text.
func startUnit(t *testing.T, args ...string) (daemonProcess, func(string)) {
	t.Helper()
	socket, err := net.ListenPacket("unixgram", "@orrery-"+rand.Text())
	failOnError(t, err)
	cmd := exec.CommandContext(t.Context(), "orrery", args...)
	cmd.Env, cmd.Stderr = append(os.Environ(), "NOTIFY_SOCKET="+socket.LocalAddr().String()), t.Output()
	failOnError(t, cmd.Start())
	t.Cleanup(func() { _, _ = cmd.Wait(), socket.Close() })
	return daemonProcess{t, cmd}, func(want string) {
		t.Helper()
		failOnError(t, socket.SetReadDeadline(time.Now().Add(time.Minute)))
		for buf, n := make([]byte, 4096), 0; !strings.Contains(string(buf[:n]), want); {
			if n, _, err = socket.ReadFrom(buf); err != nil {
				t.Fatalf("waiting for %q: %v", want, err)
			}
		}
	}
}

func TestSystemdStandaloneNodeIsReady(t *testing.T) {
	t.Parallel()
	node, await := startUnit(t, "server", "--data", t.TempDir(), "--http", "127.0.0.1:0")
	await("READY=1\nSTATUS=Listening at http://127.0.0.1:")
	node.terminate()
}

func TestSystemdFirstNodeStartsWithoutPeers(t *testing.T) {
	t.Parallel()
	key := filepath.Join(t.TempDir(), "key")
	failOnError(t, exec.Command("orrery", "cluster", "key", "--out", key).Run())
	node, await := startUnit(t, "server", "--data", t.TempDir(), "--http", "127.0.0.1:0",
		"--cluster", "127.0.0.1:0", "--cluster-key-file", key, "--bootstrap-expect", "3", "--join", "127.0.0.1:1")
	await("READY=1\nSTATUS=Waiting")
	node.terminate()
}

func TestSystemdAgentStartsOfflineAndExtendsStopTimeout(t *testing.T) {
	t.Parallel()
	agent, await := startUnit(t, "agent", "start", "--addr", "127.0.0.1:1", "--drain-timeout", "10m")
	await("READY=1")
	failOnError(t, agent.cmd.Process.Signal(syscall.SIGTERM))
	await("EXTEND_TIMEOUT_USEC=630000000")
}
