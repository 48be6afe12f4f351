package smoke

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

func TestAttemptsDoNotOverlap(t *testing.T) {
	requireEnv(t, "ORRERY_ADDR")
	for _, jobType := range []string{"exec", "work"} {
		t.Run(jobType, func(t *testing.T) {
			addr, nextChild := listenForChildren(t)
			flags := []string{"--exec", "--worker", `"` + self + `" worker ` + addr}
			agent := startAgent(t, flags...)
			id := submit(t, jobType, "--quiet", "--max-attempts", "5", "--payload", fmt.Sprintf(`{"argv":[%q,"wait",%q]}`, self, addr))
			first := nextChild()
			check(t, agent.Kill())
			startAgent(t, flags...)
			second := nextChild()
			if isAlive(t, first) || !isAlive(t, second) {
				t.Fatal("want only the second attempt's child to be alive")
			}
			orrery(t, "job", "cancel", id)
			eventually(t, "the cancelled job's child to exit", func() bool { return !isAlive(t, second) })
		})
	}
}

func TestKeepBackground(t *testing.T) {
	requireEnv(t, "ORRERY_ADDR")
	addr, nextChild := listenForChildren(t)
	startAgent(t, "--exec")
	submit(t, "exec", "--wait", "--payload", fmt.Sprintf(`{"argv":[%q,"leave",%q],"keep_background":true}`, self, addr))
	if !isAlive(t, nextChild()) {
		t.Error("the background process has exited")
	}
}

func TestEnvironment(t *testing.T) {
	requireEnv(t, "ORRERY_ADDR")
	inherited := map[string]bool{"PATH": true, "PRIVATE": false}
	t.Setenv("PRIVATE", "secret")
	if runtime.GOOS == "windows" {
		inherited["USERPROFILE"] = true
		path := os.Getenv("PATH")
		t.Setenv("PATH", path) // restores it afterward
		check(t, os.Unsetenv("PATH"))
		t.Setenv("Path", path)
	}
	startAgent(t, "--exec")
	for variable, want := range inherited {
		out := submit(t, "exec", "--follow", "--", self, "getenv", variable)
		if got := strings.Contains(out, "["+os.Getenv(variable)+"]"); got != want {
			t.Errorf("%s inherited: %t, want %t\n%s", variable, got, want, out)
		}
	}
}

func TestCopyWithAbsolutePaths(t *testing.T) {
	requireEnv(t, "ORRERY_ADDR")
	dir := tempDir(t)
	check(t, os.WriteFile(filepath.Join(dir, "notes"), []byte("hello"), 0o600))
	startAgent(t, "--file", tempDir(t))
	submit(t, "echo", "--wait")
	orrery(t, "cp", filepath.Join(dir, "notes"), name(t)+":")
	orrery(t, "cp", name(t)+":notes", filepath.Join(dir, "new")+string(filepath.Separator))
	if got, err := os.ReadFile(filepath.Join(dir, "new", "notes")); string(got) != "hello" {
		t.Errorf("the copy contains %q: %v", got, err)
	}
}

func TestOutboxIsLocked(t *testing.T) {
	outbox := tempDir(t)
	flags := []string{"--addr", "127.0.0.1:1", "--outbox", outbox}
	startAgent(t, flags...)
	awaitFile(t, filepath.Join(outbox, "owner"))
	if out, _ := command(t, agentArgs(t, flags...)...).CombinedOutput(); !strings.Contains(string(out), "in use by another process") {
		t.Errorf("the second agent printed:\n%s", out)
	}
}

func TestInitAgent(t *testing.T) {
	requireEnv(t, "ORRERY_ADDR")
	dir := filepath.Join(tempDir(t), "config")
	t.Setenv("ORRERY_TOKEN", orrery(t, "agent", "join-token", "create"))
	out, err := command(t, "init", "agent", "--dir", dir).CombinedOutput()
	if err != nil || !strings.Contains(string(out), "orrery agent start --config") {
		t.Errorf("%v\n%s", err, out)
	}
}
