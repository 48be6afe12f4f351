package connectiontest

import (
	"bufio"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/internal/testing/processtest"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/servertest"
)

// patience limits every wait for an event.
const patience = 2 * time.Minute

type testCase struct {
	name string
	run  func(*scenario)
	// needsProcess is set if the case cannot run in virtual time.
	needsProcess bool
}

func allCases() []testCase { return slices.Concat(clientCases, leaderCases, agentCases) }

// TestDriverProcess tests the driver whose command follows the test's flags.
func TestDriverProcess(t *testing.T) {
	if flag.NArg() == 0 {
		t.Skip("needs a driver's command; run scripts/sdk-python.sh or scripts/sdk-node.sh")
	}
	runWithProcesses(t, allCases(), flag.Args())
}

// runWithProcesses runs all cases concurrently, regardless of -parallel, because they mostly wait.
func runWithProcesses(t *testing.T, cases []testCase, command []string) {
	node := servertest.Start(t)
	startingClients := make(chan struct{}, runtime.GOMAXPROCS(0))
	var wg sync.WaitGroup
	for _, c := range cases {
		wg.Go(func() {
			t.Run(c.name, func(t *testing.T) {
				s := &scenario{
					t: t, nodeURL: node.URL, httpClient: &http.Client{Transport: new(http.Transport)}, slack: 10 * time.Second,
					listen: new(net.ListenConfig).Listen, freeAddr: func() string { return processtest.FreeAddr(t) },
					startingClients: startingClients,
				}
				s.launch = func(mode string, env []string, stderr io.Writer) (io.Writer, io.Reader) {
					return s.startProcess(append(slices.Clone(command), mode), env, stderr)
				}
				s.run(c)
			})
		})
	}
	wg.Wait()
}

// A scenario is one run of a case. It has its own namespace on the node.
type scenario struct {
	t          *testing.T
	nodeURL    string
	httpClient *http.Client
	listen     func(ctx context.Context, network, addr string) (net.Listener, error)
	freeAddr   func() string
	// launch runs a driver until the test ends.
	launch func(mode string, env []string, stderr io.Writer) (stdin io.Writer, stdout io.Reader)
	// slack is how much later than specified an event may occur.
	slack time.Duration
	// startingClients is a semaphore, or nil in virtual time. Without it, dozens of starting interpreters would
	// starve the node and the clients that are already running.
	startingClients chan struct{}

	namespace, dir string
	// node bypasses the proxies.
	node *client.Client
}

func (s *scenario) run(c testCase) {
	s.namespace, s.dir = strings.ReplaceAll(c.name, " ", "-"), s.t.TempDir()
	s.t.Cleanup(s.httpClient.CloseIdleConnections)
	var err error
	s.node, err = client.New(client.Config{Addr: s.nodeURL, HTTP: s.httpClient, Namespace: s.namespace, Timeout: patience, EnqueueTimeout: patience})
	s.check(err)
	_, err = s.node.Namespaces.Put(s.t.Context(), s.namespace, "")
	s.check(err)
	c.run(s)
}

func (s *scenario) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *scenario) eventually(what string, isDone func() bool) {
	s.t.Helper()
	for start := time.Now(); !isDone(); time.Sleep(100 * time.Millisecond) {
		if time.Since(start) > patience {
			s.t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// writeFile replaces a file atomically and returns its path.
func (s *scenario) writeFile(name, text string) string {
	path := filepath.Join(s.dir, name)
	s.check(os.WriteFile(path+".new", []byte(text), 0o600))
	s.check(os.Rename(path+".new", path))
	return path
}

func (s *scenario) startProcess(command, env []string, stderr io.Writer) (io.Writer, io.Reader) {
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Env = append(slices.DeleteFunc(os.Environ(), func(variable string) bool {
		name, _, _ := strings.Cut(strings.ToUpper(variable), "=")
		return strings.HasPrefix(name, "ORRERY_") || strings.HasSuffix(name, "_PROXY")
	}), env...)
	stdout, output := io.Pipe()
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = output, stderr, time.Second
	stdin, err := cmd.StdinPipe()
	s.check(err)
	process, err := processtest.Start(cmd, func() { output.Close() })
	s.check(err)
	s.t.Cleanup(func() {
		stdout.Close()
		process.Kill()
	})
	return stdin, stdout
}

// A driver is a running client or agent.
type driver struct {
	*scenario
	stdin  io.Writer
	lines  chan string
	stderr *testenv.LogBuffer
	lastID int
}

// start starts a driver. Its enqueue timeout is long, unless env sets one.
func (s *scenario) start(mode, addrs string, env ...string) *driver {
	d := &driver{scenario: s, lines: make(chan string, 1000), stderr: new(testenv.LogBuffer)}
	s.t.Cleanup(func() {
		if s.t.Failed() {
			s.t.Logf("the driver's stderr:\n%s", d.stderr)
		}
	})
	var stdout io.Reader
	if i := slices.Index(env, withDefaultDeadline); i >= 0 {
		env = slices.Delete(env, i, i+1)
	} else {
		env = slices.Insert(env, 0, "ORRERY_ENQUEUE_TIMEOUT=60s")
	}
	if mode == "client" && s.startingClients != nil {
		s.startingClients <- struct{}{}
		defer func() { <-s.startingClients }()
	}
	d.stdin, stdout = s.launch(mode, append(env, "ORRERY_ADDR="+addrs), d.stderr)
	go func() {
		defer close(d.lines)
		for lines := bufio.NewScanner(stdout); lines.Scan(); {
			d.lines <- lines.Text()
		}
	}()
	if mode == "client" {
		if line := d.readLine(); line != "ready" {
			s.t.Fatalf("the driver printed %q, want ready", line)
		}
	}
	return d
}

func (d *driver) readLine() string {
	d.t.Helper()
	select {
	case line, ok := <-d.lines:
		if !ok {
			d.t.Fatal("the driver exited")
		}
		return line
	case <-time.After(patience):
		d.t.Fatal("the driver did not respond")
		return ""
	}
}

type command struct {
	ID      int `json:"id"`
	Payload any `json:"payload"`
}

type result struct {
	ID        int    `json:"id"`
	Job       string `json:"job,omitempty"`
	Code      string `json:"code,omitempty"`
	RequestID string `json:"request_id,omitempty"`
	Message   string `json:"message,omitempty"`
	elapsed   time.Duration
}

// send starts one enqueue for each payload.
func (d *driver) send(payloads ...string) {
	d.t.Helper()
	for _, payload := range payloads {
		d.lastID++
		d.check(json.NewEncoder(d.stdin).Encode(command{d.lastID, payload}))
	}
}

func (d *driver) readResult() (r result) {
	d.t.Helper()
	d.check(json.Unmarshal([]byte(d.readLine()), &r))
	return r
}

// enqueueAll submits one job for each payload, concurrently.
func (d *driver) enqueueAll(payloads ...string) (results []result) {
	d.t.Helper()
	start := time.Now()
	d.send(payloads...)
	for range payloads {
		r := d.readResult()
		r.elapsed = time.Since(start)
		results = append(results, r)
	}
	return results
}

func (d *driver) enqueue(payload string) result {
	d.t.Helper()
	return d.enqueueAll(payload)[0]
}

// expect enqueues a job and checks the error's code, which is "" for success.
func (d *driver) expect(payload, code string) result {
	d.t.Helper()
	r := d.enqueue(payload)
	if r.Code != code || (r.Job != "") != (code == "") {
		d.t.Fatalf("enqueuing %q returned %+v, want the code %q", payload, r, code)
	}
	return r
}

// awaitSuccess enqueues until it succeeds, because a busy machine can miss a short deadline.
func (d *driver) awaitSuccess(payload string) {
	d.t.Helper()
	d.eventually(fmt.Sprintf("the enqueue of %q", payload), func() bool { return d.enqueue(payload).Job != "" })
}

func (s *scenario) expectDuration(r result, least, most time.Duration) {
	s.t.Helper()
	if r.elapsed < least || r.elapsed > most+s.slack {
		s.t.Errorf("the enqueue took %s, want %s to %s: %+v", r.elapsed, least, most, r)
	}
}

func (s *scenario) expectJobCount(want int) {
	s.t.Helper()
	count := 0
	for _, err := range s.node.Jobs.List(s.t.Context(), client.ListOptions{}) {
		s.check(err)
		count++
	}
	if count != want {
		s.t.Errorf("the cluster has %d jobs, want %d", count, want)
	}
}

// expectOneRequestID checks that all tries have the same request ID, and returns it.
func (s *scenario) expectOneRequestID(tries []exchange, least int) string {
	s.t.Helper()
	if len(tries) < least || slices.ContainsFunc(tries, func(e exchange) bool { return e.requestID == "" || e.requestID != tries[0].requestID }) {
		s.t.Fatalf("the tries are %+v, want at least %d with one request ID", tries, least)
	}
	return tries[0].requestID
}
