//go:build ignore

package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// cluster is what is measured: one node, or three.
type cluster struct {
	settings

	data  string
	nodes []*node
	*client.Client
}

// node is one of its nodes.
type node struct {
	url string
	cmd *exec.Cmd
}

// with runs f with new nodes.
func with(ctx context.Context, s settings, count int, f func(context.Context, *cluster) error) (err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	c := &cluster{settings: s}
	if c.data, err = os.MkdirTemp(s.dir, "orrery-mesh"); err != nil {
		return err
	}
	defer os.RemoveAll(c.data)
	defer func() {
		if err = errors.Join(err, c.stop()); err != nil && ctx.Err() == nil {
			c.showLogs()
		}
	}()
	if err := c.start(ctx, count); err != nil {
		return err
	}
	return f(ctx, c)
}

// freePorts returns addresses that nobody listens on.
func freePorts(n int) (out []string, err error) {
	for range n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		defer l.Close()
		out = append(out, l.Addr().String())
	}
	return out, nil
}

func (c *cluster) orrery() string { return filepath.Join(c.programs, "orrery") }

func (c *cluster) start(ctx context.Context, count int) error {
	if count == 0 {
		return nil
	}
	ports, err := freePorts(2 * count)
	if err != nil {
		return err
	}
	key := filepath.Join(c.data, "key")
	text, err := exec.CommandContext(ctx, c.orrery(), "cluster", "key").Output()
	if err != nil {
		return err
	}
	if err := os.WriteFile(key, text, 0o600); err != nil {
		return err
	}
	for i := range count {
		args := []string{"server", "--data", filepath.Join(c.data, "n"+strconv.Itoa(i+1)), "--http", ports[i], "--backup-every", "off"}
		if count > 1 {
			args = append(args, "--cluster", ports[count+i], "--join", strings.Join(ports[count:], ","), "--bootstrap-expect", strconv.Itoa(count), "--cluster-key-file", key)
		}
		log, err := os.Create(filepath.Join(c.data, fmt.Sprintf("n%d.log", i+1)))
		if err != nil {
			return err
		}
		n := &node{url: "http://" + ports[i], cmd: exec.Command(c.orrery(), args...)}
		n.cmd.Stdout, n.cmd.Stderr = log, log
		err = n.cmd.Start()
		_ = log.Close()
		if err != nil {
			return err
		}
		c.nodes = append(c.nodes, n)
	}
	for _, n := range c.nodes {
		for {
			if _, err := get(ctx, n.url+"/readyz"); err == nil {
				break
			}
			if ctx.Err() != nil {
				return fmt.Errorf("%s does not become ready: %w", n.url, ctx.Err())
			}
			time.Sleep(10 * time.Millisecond)
		}
	}
	c.Client, err = client.New(client.Config{Addrs: c.urls()})
	return err
}

func (c *cluster) urls() (out []string) {
	for _, n := range c.nodes {
		out = append(out, n.url)
	}
	return out
}

// at returns a client that speaks with one node alone.
func (c *cluster) at(i int) *client.Client {
	x, err := client.New(client.Config{Addr: c.nodes[i].url})
	if err != nil {
		panic(err)
	}
	return x
}

// stop ends what was started.
func (c *cluster) stop() (err error) {
	for _, n := range c.nodes {
		_ = n.cmd.Process.Signal(syscall.SIGTERM)
	}
	for _, n := range c.nodes {
		if e := n.cmd.Wait(); e != nil && n.cmd.ProcessState.ExitCode() >= 0 { // else it was killed
			err = errors.Join(err, fmt.Errorf("%s: %w", n.url, e))
		}
	}
	return err
}

// showLogs prints how the nodes' logs end, without what is ordinary.
func (c *cluster) showLogs() {
	for i := range c.nodes {
		text, err := os.ReadFile(filepath.Join(c.data, fmt.Sprintf("n%d.log", i+1)))
		if err != nil {
			continue
		}
		lines := strings.Split(strings.TrimSpace(string(text)), "\n")
		lines = slices.DeleteFunc(lines, func(l string) bool { return strings.Contains(l, "level=INFO") })
		fmt.Fprintf(os.Stderr, "the log of node %d ends with:\n%s\n", i+1, strings.Join(lines[max(0, len(lines)-20):], "\n"))
	}
}

// kill ends a node at once.
func (n *node) kill() { _ = n.cmd.Process.Kill() }

func get(ctx context.Context, url string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = errors.New(resp.Status)
	}
	return string(b), err
}

// metric returns the sum of a metric over all nodes.
func (c *cluster) metric(ctx context.Context, name string) (sum float64, err error) {
	for _, n := range c.nodes {
		text, err := get(ctx, n.url+"/metrics")
		if err != nil {
			return 0, err
		}
		for s := bufio.NewScanner(strings.NewReader(text)); s.Scan(); {
			if value, ok := strings.CutPrefix(s.Text(), name+" "); ok {
				x, err := strconv.ParseFloat(value, 64)
				if err != nil {
					return 0, err
				}
				sum += x
			}
		}
	}
	return sum, nil
}

// together calls f for 0 to n-1, some at once, and returns the errors.
func together(n, atOnce int, f func(i int) error) error {
	next, errs := atomic.Int64{}, make([]error, atOnce)
	var all sync.WaitGroup
	for worker := range atOnce {
		all.Go(func() {
			for i := int(next.Add(1)) - 1; i < n && errs[worker] == nil; i = int(next.Add(1)) - 1 {
				errs[worker] = f(i)
			}
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

// work connects an agent to a node, and returns when it is connected. It runs until ctx ends, and
// lost is called whenever its connection ends before that.
func (c *cluster) work(ctx context.Context, cfg agent.Config, handlers func(*agent.Agent)) error {
	connected := make(chan struct{}, 1)
	more := cfg.Hooks.Connected
	cfg.Hooks.Connected = func(addr string) {
		if more != nil {
			more(addr)
		}
		select {
		case connected <- struct{}{}:
		default:
		}
	}
	cfg.Log, cfg.DrainTimeout = slog.New(slog.DiscardHandler), -1
	a, err := agent.New(cfg)
	if err != nil {
		return err
	}
	handlers(a)
	failed := make(chan error, 1)
	go func() { failed <- a.Run(ctx) }()
	select {
	case <-connected:
		return nil
	case err := <-failed:
		return errors.Join(err, ctx.Err())
	}
}
