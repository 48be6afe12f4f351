package connectiontest

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/simtest"
)

// goDriverArg makes the test binary act as a driver.
const goDriverArg = "go-driver"

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == goDriverArg {
		goDriver{getenv: os.Getenv, stdin: os.Stdin, stdout: os.Stdout, stderr: os.Stderr}.run(context.Background(), os.Args[2])
		return
	}
	os.Exit(testenv.RunMain(m))
}

func TestGoInVirtualTime(t *testing.T) {
	for _, c := range allCases() {
		if c.needsProcess {
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			simtest.Run(t, func(t *testing.T, cluster *simtest.Cluster) { newSimulatedScenario(t, cluster).run(c) })
		})
	}
}

func TestGoProcess(t *testing.T) {
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	runWithProcesses(t, slices.DeleteFunc(allCases(), func(c testCase) bool { return !c.needsProcess }), []string{program, goDriverArg})
}

func newSimulatedScenario(t *testing.T, c *simtest.Cluster) *scenario {
	port := 9000
	s := &scenario{t: t, nodeURL: c.StartStandalone().URL(), httpClient: c.Host.HTTPClient(), listen: c.Host.Listen, slack: 100 * time.Millisecond}
	s.freeAddr = func() string {
		port++
		return fmt.Sprint("127.0.0.1:", port)
	}
	s.launch = func(mode string, env []string, stderr io.Writer) (io.Writer, io.Reader) {
		variables := map[string]string{}
		for _, variable := range env {
			name, value, _ := strings.Cut(variable, "=")
			variables[name] = value
		}
		stdin, input := io.Pipe()
		output, stdout := io.Pipe()
		d := goDriver{func(name string) string { return variables[name] }, c.Host.DialContext, stdin, stdout, stderr}
		var running sync.WaitGroup
		running.Go(func() {
			defer stdout.Close()
			d.run(t.Context(), mode)
		})
		t.Cleanup(func() {
			input.Close()
			running.Wait()
		})
		return input, output
	}
	return s
}

type goDriver struct {
	getenv         func(string) string
	dial           func(ctx context.Context, network, addr string) (net.Conn, error)
	stdin          io.Reader
	stdout, stderr io.Writer
}

func (d goDriver) run(ctx context.Context, mode string) {
	run := d.runClient
	if mode == "agent" {
		run = d.runAgent
	}
	if err := run(ctx, strings.Split(d.getenv("ORRERY_ADDR"), ",")); err != nil {
		fmt.Fprintln(d.stderr, err)
	}
}

func (d goDriver) runClient(ctx context.Context, addrs []string) error {
	timeout, err := time.ParseDuration(d.getenv("ORRERY_ENQUEUE_TIMEOUT"))
	if err != nil {
		return err
	}
	c, err := client.New(client.Config{
		Addrs: addrs, TokenFile: d.getenv("ORRERY_TOKEN_FILE"), CAFile: d.getenv("ORRERY_CA_FILE"), EnqueueTimeout: timeout, Dial: d.dial,
	})
	if err != nil {
		return err
	}
	fmt.Fprintln(d.stdout, "ready")
	var enqueues sync.WaitGroup
	defer enqueues.Wait()
	for lines := bufio.NewScanner(d.stdin); lines.Scan(); {
		var cmd command
		if err := json.Unmarshal(lines.Bytes(), &cmd); err != nil {
			return err
		}
		enqueues.Go(func() {
			r := result{ID: cmd.ID}
			j, err := c.Submit(ctx, api.Submission{Type: "echo", Payload: cmd.Payload})
			if e, ok := errors.AsType[*client.Error](err); ok {
				r.Code, r.RequestID, r.Message = e.Code, e.RequestID, e.Error()
			} else if err == nil {
				r.Job = j.ID.String()
			}
			json.NewEncoder(d.stdout).Encode(r)
		})
	}
	return nil
}

func (d goDriver) runAgent(ctx context.Context, addrs []string) error {
	a, err := agent.New(agent.Config{
		Addrs: addrs, TokenFile: d.getenv("ORRERY_TOKEN_FILE"), CAFile: d.getenv("ORRERY_CA_FILE"), Dial: d.dial,
		Log: slog.New(slog.NewTextHandler(d.stderr, nil)),
	})
	if err != nil {
		return err
	}
	agent.Handle(a, "echo", func(_ context.Context, j *agent.Job[any]) (any, error) { return j.Args, nil })
	go func() {
		io.Copy(io.Discard, d.stdin)
		a.Close()
	}()
	return a.Run(ctx)
}
