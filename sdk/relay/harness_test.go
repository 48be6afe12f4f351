package main

import (
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/internal/testing/processtest"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// TestMain runs the relay instead of the tests in the processes that startRelay creates.
func TestMain(m *testing.M) {
	if os.Getenv("ORRERY_TEST_RUN_RELAY") != "" {
		main()
		return
	}
	m.Run()
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func requireEnv(t *testing.T, name string) string {
	t.Helper()
	if os.Getenv(name) == "" {
		t.Skipf("%s is not set; run scripts/integration/relay.sh", name)
	}
	return os.Getenv(name)
}

func uniqueName() string { return "test_" + strings.ToLower(rand.Text()) }

func waitFor(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !condition(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}

type process struct {
	*processtest.Process
	logPath string
}

func (p process) output() string {
	text, _ := os.ReadFile(p.logPath)
	return string(text)
}

func (p process) waitForLog(t *testing.T, text string) {
	t.Helper()
	waitFor(t, fmt.Sprintf("%q in the log", text), func() bool { return strings.Contains(p.output(), text) })
}

func startProcess(t *testing.T, cmd *exec.Cmd) process {
	p := process{logPath: filepath.Join(t.TempDir(), "log")}
	log, err := os.Create(p.logPath)
	check(t, err)
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	p.Process, err = processtest.Start(cmd, nil)
	check(t, err)
	t.Cleanup(func() {
		p.Kill()
		if text := p.output(); t.Failed() {
			t.Logf("%s:\n%s", cmd.Args[1], text[max(0, len(text)-1500):])
		}
	})
	return p
}

// startRelay runs program, which is the test binary or a relay.
func startRelay(t *testing.T, program string, b *broker, addr string, flags ...string) process {
	cmd := exec.Command(program, slices.Concat(b.args, flags)...)
	cmd.Env = []string{"ORRERY_TEST_RUN_RELAY=1", "ORRERY_RELAY_URL=" + b.url, "ORRERY_ADDR=" + addr}
	return startProcess(t, cmd)
}

type cluster struct {
	*client.Client
	configs []processtest.NodeConfig
	nodes   []process
}

func startCluster(t *testing.T, size int) *cluster {
	configs, err := processtest.PrepareCluster(t.Context(), requireEnv(t, "ORRERY_BINARY"), t.TempDir(), size)
	check(t, err)
	c := &cluster{configs: configs, nodes: make([]process, size)}
	var addrs []string
	for i, node := range configs {
		c.startNode(t, i)
		addrs = append(addrs, node.URL)
	}
	for _, addr := range addrs {
		waitFor(t, addr, func() bool { return processtest.CheckReady(t.Context(), addr) == nil })
	}
	c.Client, err = client.New(client.Config{Addrs: addrs, EnqueueTimeout: 30 * time.Second})
	check(t, err)
	return c
}

func (c *cluster) startNode(t *testing.T, i int) {
	c.nodes[i] = startProcess(t, exec.Command(os.Getenv("ORRERY_BINARY"), c.configs[i].Args...))
}

func (c *cluster) leader(t *testing.T) (index int) {
	waitFor(t, "a leader", func() bool {
		index = slices.IndexFunc(c.Addrs(), func(addr string) bool {
			node, err := client.New(client.Config{Addr: addr})
			check(t, err)
			info, err := node.Cluster.Get(t.Context())
			return err == nil && info.State == "leader"
		})
		return index >= 0
	})
	return index
}

// jobCounts returns the number of jobs for each correlation ID.
func (c *cluster) jobCounts(t *testing.T) (counts map[string]int) {
	waitFor(t, "the list of jobs", func() bool {
		counts = map[string]int{}
		for j, err := range c.Jobs.List(t.Context(), client.ListOptions{PageSize: 500}) {
			if err != nil {
				t.Log(err)
				return false
			}
			counts[j.CorrelationID]++
		}
		return true
	})
	return counts
}

func jobMessage(id string) string { return fmt.Sprintf(`{"type":"echo","correlation_id":%q}`, id) }
