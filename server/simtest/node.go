package simtest

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/nettest"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server"
	"github.com/orrery-io/orrery/server/internal/seam"
)

// Node is a machine that runs a server. It keeps its data directory and addresses across restarts.
type Node struct {
	// Server is the most recently started server, and Components are its parts.
	*server.Server
	seam.Components
	// Config and Overrides apply to the next start.
	Config    server.Config
	Overrides seam.Overrides
	// Client is connected to this node only. It sends the node's first token and trusts any
	// certificate.
	Client *client.Client
	// Log holds the node's messages from the info level up, across restarts.
	Log *testenv.LogBuffer

	cluster *Cluster
	process *process // nil before the first start, and once the test has seen the exit
}

// process is one run of a server or an agent.
type process struct {
	host   *nettest.Host
	cancel context.CancelFunc
	exited chan struct{}
	err    error
}

func startProcess(host *nettest.Host, run func(context.Context) error) *process {
	ctx, cancel := context.WithCancel(context.Background())
	p := &process{host: host, cancel: cancel, exited: make(chan struct{})}
	go func() {
		p.err = run(ctx)
		host.Close()
		close(p.exited)
	}()
	return p
}

// kill closes the sockets first, so that no other process sees the graceful shutdown.
func (p *process) kill() {
	p.host.Close()
	p.cancel()
	<-p.exited
}

// AddNode adds a machine with an empty data directory, without starting the node. Set its
// Config.Join or Config.BootstrapExpect before you start it.
func (c *Cluster) AddNode(configure ...func(*server.Config)) *Node {
	ip := c.NewIP()
	n := &Node{cluster: c, Log: new(testenv.LogBuffer), Overrides: seam.Overrides{IDsStartAtOne: true}}
	n.Config = server.Config{
		Data:           filepath.Join(c.dir, ip, "data"),
		ClusterKeyFile: c.KeyFile,
		Memory:         8 << 30, // all tests share one heap
		Version:        "test",
		Log:            slog.New(slog.NewTextHandler(n.Log, nil)),
	}
	n.MoveTo(ip)

	for _, f := range configure {
		f(&n.Config)
	}
	c.Nodes = append(c.Nodes, n)
	return n
}

// MoveTo sets the IP address for the node's next start.
func (n *Node) MoveTo(ip string) {
	n.Config.HTTP = ip + ":7700"
	n.Config.Cluster = ip + ":7701"
}

// IP returns the address of the node's machine.
func (n *Node) IP() string {
	ip, _, _ := net.SplitHostPort(n.Config.HTTP)
	return ip
}

// token returns the first token in the node's token file, or else Config.Token.
func (n *Node) token() string {
	text, _ := os.ReadFile(n.Config.TokenFile)
	for line := range strings.Lines(string(text)) {
		if words := strings.Fields(line); len(words) > 0 && words[0][0] != '#' {
			return words[0]
		}
	}
	return n.Config.Token
}

// Start starts or restarts the node and waits until it is ready, which needs a quorum.
func (n *Node) Start() {
	n.cluster.t.Helper()
	n.cluster.check(n.Launch())
	n.AwaitReady()
}

// Launch is like Start, but does not wait, and returns the error of server.New.
func (n *Node) Launch() error {
	n.reportUnexpectedExit()
	host := n.cluster.Net.Host(n.IP())
	n.Overrides.Network = host
	srv, components, err := server.NewSimulated(n.Config, n.Overrides)
	if err != nil {
		return err
	}

	n.Server = srv
	n.Components = components
	n.process = startProcess(host, srv.Run)

	transport := n.cluster.Host.Transport()
	transport.TLSClientConfig = &tls.Config{InsecureSkipVerify: true} // tests of TLS use NewClient
	n.Client = n.cluster.NewClient(client.Config{
		Addr:     srv.URL(),
		Token:    n.token(),
		Insecure: true,
		HTTP:     &http.Client{Transport: transport},
	})
	return nil
}

// NewServer is like server.New on the given host, for tests that run the server themselves. It
// disables the watchdog, which measures real time.
func NewServer(host *nettest.Host, cfg server.Config) (*server.Server, error) {
	cfg.Watchdog = 0
	s, _, err := server.NewSimulated(cfg, seam.Overrides{Network: host, IDsStartAtOne: true})
	return s, err
}

// AwaitReady waits until the node has caught up with a leader.
func (n *Node) AwaitReady() {
	n.cluster.t.Helper()
	select {
	case <-n.Ready():
	case <-n.process.exited:
		n.cluster.t.Fatalf("%s exited before it was ready: %v", n.IP(), n.AwaitExit())
	case <-time.After(Timeout):
		n.cluster.t.Fatalf("%s did not become ready", n.IP())
	}
}

// AwaitExit waits until the node stops by itself, and returns its error. Without this call, such an
// exit fails the test.
func (n *Node) AwaitExit() error {
	n.cluster.t.Helper()
	if !chanutil.WaitTimeout(n.process.exited, Timeout) {
		n.cluster.t.Fatalf("%s did not exit", n.IP())
	}
	err := n.process.err
	n.process = nil
	return err
}

func (n *Node) reportUnexpectedExit() {
	if n.process != nil && !n.IsRunning() {
		n.cluster.t.Errorf("%s exited unexpectedly: %v", n.IP(), n.AwaitExit())
	}
}

// IsRunning reports whether the node has started and has not exited.
func (n *Node) IsRunning() bool {
	return n.process != nil && !chanutil.IsClosed(n.process.exited)
}

// Stop shuts the node down as SIGTERM does.
func (n *Node) Stop() {
	n.cluster.t.Helper()
	n.process.cancel()
	n.cluster.check(n.AwaitExit())
}

// Crash ends the node as SIGKILL does: it sends nothing more, and loses what it has not written to
// its files. Goroutines cannot be killed, so Crash copies the data directory while all of them are
// blocked, shuts the server down without a network, and then puts the copy back.
func (n *Node) Crash() {
	c := n.cluster
	dir := n.Config.Data
	c.t.Helper()
	synctest.Wait()
	if !n.IsRunning() {
		c.t.Fatalf("%s cannot crash, because it is not running", n.IP())
	}

	c.check(os.CopyFS(dir+".crashed", os.DirFS(dir)))
	n.process.kill()
	n.process = nil
	c.check(os.RemoveAll(dir))
	c.check(os.Rename(dir+".crashed", dir))
}

// Others returns the other running nodes.
func (n *Node) Others() []*Node {
	return slices.DeleteFunc(n.cluster.Running(), func(other *Node) bool { return other == n })
}

// Isolate cuts the node off from the other nodes until Net.Heal. Clients and agents still reach it.
func (n *Node) Isolate() {
	for _, other := range n.cluster.Nodes {
		n.cluster.Net.Cut(n.IP(), other.IP())
		n.cluster.Net.Cut(other.IP(), n.IP())
	}
}
