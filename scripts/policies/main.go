//go:build ignore

// Policies measures what the policies of jobs promise; scripts/policies.sh says how.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// patience bounds everything that is waited for.
const patience = 20 * time.Minute

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "policies:", err)
		stop()
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	binary := flag.String("binary", "", "the program")
	dir := flag.String("dir", "/var/tmp", "folder for data")
	only := flag.String("only", "", "some of keys, turns, redrive, speed, speed3, items, runs, large, history, divided by commas")
	large := flag.Bool("large", false, "also with 10 million waiting jobs, and with as many that have ended")
	flag.Parse()
	parts := []struct {
		name string
		run  func(context.Context, *node) error
	}{{"keys", keys}, {"turns", turns}, {"redrive", redrive}, {"speed", speed}, {"speed3", speedOfThree}, {"items", items}, {"runs", runs}, {"large", waiting}, {"history", history}}
	chosen := strings.Split(strings.ReplaceAll(*only, "workflows", "speed,speed3,items,runs"), ",")
	fmt.Printf("%-72s %12s %12s\n", "", "measured", "bound")
	for _, p := range parts {
		if *only == "" && (p.name == "large" || p.name == "history") && !*large || *only != "" && !slices.Contains(chosen, p.name) {
			continue
		}
		if err := with(ctx, *binary, *dir, p.run); err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
	}
	if missed > 0 {
		return fmt.Errorf("%d bounds are missed", missed)
	}
	return nil
}

var missed int

// say prints a figure, and whether it is within its bound.
func say(what string, value, bound float64, unit string) {
	verdict := ""
	if value > bound {
		verdict = "  MISSED"
		missed++
	}
	fmt.Printf("%-72s %9.4g %-2s %9.4g %s%s\n", what, value, unit, bound, unit, verdict)
}

// node is a node alone.
type node struct {
	*client.Client
	binary, data, addr string
	cmd                *exec.Cmd
}

// with runs f with a new node.
func with(ctx context.Context, binary, dir string, f func(context.Context, *node) error) (err error) {
	data, err := os.MkdirTemp(dir, "orrery-policies")
	if err != nil {
		return err
	}
	defer os.RemoveAll(data)
	addrs, err := freeAddresses(1)
	if err != nil {
		return err
	}
	n := &node{binary: binary, data: data, addr: addrs[0]}
	if n.Client, err = client.New(client.Config{Addr: n.url()}); err != nil {
		return err
	}
	if _, err := n.start(ctx); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, n.stop()) }()
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	return f(ctx, n)
}

func (n *node) url() string { return "http://" + n.addr }

// start returns how long it took until the node was ready.
func (n *node) start(ctx context.Context) (time.Duration, error) {
	if err := n.launch(); err != nil {
		return 0, err
	}
	return n.ready(ctx)
}

// freeAddresses returns loopback addresses on which nobody listens.
func freeAddresses(count int) (addrs []string, err error) {
	for range count {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		defer l.Close()
		addrs = append(addrs, l.Addr().String())
	}
	return addrs, nil
}

// launch starts the process, with more flags.
func (n *node) launch(flags ...string) error {
	log, err := os.Create(filepath.Join(n.data, "log"))
	if err != nil {
		return err
	}
	defer log.Close()
	n.cmd = exec.Command(n.binary, append([]string{"server", "--data", filepath.Join(n.data, "data"), "--http", n.addr, "--backup-every", "off"}, flags...)...)
	n.cmd.Stdout, n.cmd.Stderr = log, log
	return n.cmd.Start()
}

// ready waits until the node is, and returns how long that took.
func (n *node) ready(ctx context.Context) (time.Duration, error) {
	began := time.Now()
	for ; time.Since(began) < time.Minute; time.Sleep(5 * time.Millisecond) {
		if ctx.Err() != nil {
			return 0, ctx.Err()
		}
		if text, err := get(ctx, n.url()+"/readyz"); err == nil && text != "" {
			return time.Since(began), nil
		}
	}
	text, _ := os.ReadFile(filepath.Join(n.data, "log"))
	return 0, fmt.Errorf("the node is not ready: %s", text)
}

func (n *node) stop() error {
	if err := n.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	return n.cmd.Wait()
}

// work runs an agent until the function is called that it returns.
func (n *node) work(ctx context.Context, id string, slots int, handlers func(*agent.Agent)) (func(), error) {
	a, err := agent.New(agent.Config{Addrs: []string{n.url()}, ID: id, Slots: slots, Log: slog.New(slog.NewTextHandler(io.Discard, nil)), DrainTimeout: time.Second})
	if err != nil {
		return nil, err
	}
	handlers(a)
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = a.Run(ctx)
	}()
	return func() { cancel(); <-done }, nil
}

// submit submits n jobs in large requests.
func (n *node) submit(ctx context.Context, count int, make func(i int) client.Submission) error {
	const most = 5000
	list := []client.Submission{}
	for i := range count {
		if list = append(list, make(i)); len(list) < most && i < count-1 {
			continue
		}
		r, err := n.SubmitBatch(ctx, list, client.BatchOptions{})
		if err != nil {
			return err
		}
		if r.Refused > 0 {
			return fmt.Errorf("%d jobs were refused", r.Refused)
		}
		list = list[:0]
	}
	return nil
}
