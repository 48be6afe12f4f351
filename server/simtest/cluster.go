package simtest

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/cluster/keyring"
	"github.com/orrery-io/orrery/internal/shared/nettest"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server"
)

// Timeout is how long the methods of this package wait, in virtual time, before they fail the test.
const Timeout = 3 * time.Minute

// The network's initial range of delays. With a delay, a fault can strike between any two messages.
const (
	MinDelay = 100 * time.Microsecond
	MaxDelay = 500 * time.Microsecond
)

// Cluster is a set of nodes that share a network and a cluster key. Call its methods, and those of
// its nodes, from the test's goroutine.
type Cluster struct {
	Net *nettest.Network
	// Host is the test's own process at 127.0.0.1. Clients dial from it, and it can serve webhooks.
	Host *nettest.Host
	// Nodes lists every node that was added, running or not.
	Nodes []*Node
	// KeyFile is the path of the cluster key.
	KeyFile string

	t        *testing.T
	dir      string
	machines int
}

// Run calls test in a new bubble, with a cluster that has no nodes yet.
func Run(t *testing.T, test func(t *testing.T, c *Cluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { test(t, New(t, 1)) })
}

// New returns a cluster without nodes. Call it inside a bubble. The seed selects the network's
// delays. When the test ends, the nodes stop, and their logs are printed if the test has failed.
func New(t *testing.T, seed uint64) *Cluster {
	t.Helper()
	c := &Cluster{Net: nettest.New(seed), t: t, dir: t.TempDir()}
	c.Net.SetDelay(MinDelay, MaxDelay)
	c.Host = c.Net.Host(c.NewIP())
	c.KeyFile = filepath.Join(c.dir, "cluster.key")
	c.check(os.WriteFile(c.KeyFile, []byte(keyring.GenerateKey()+"\n"), 0o600))
	t.Cleanup(c.close)
	return c
}

func (c *Cluster) close() {
	for _, n := range c.Nodes {
		n.reportUnexpectedExit()
	}
	if c.t.Failed() {
		for _, n := range c.Nodes {
			lines := strings.Split(n.Log.String(), "\n")
			tail := sliceutil.Last(lines, 30)
			c.t.Logf("end of the log of %s:\n%s", n.IP(), strings.Join(tail, "\n"))
		}
	}

	c.Host.Close()
	for _, n := range c.Running() {
		n.process.kill()
	}
	// Some goroutines of Raft and memberlist exit only after a timeout, and the bubble must not end while they
	// are blocked. An hour of virtual time lets all of those timeouts expire.
	time.Sleep(time.Hour)
}

func (c *Cluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// NewIP returns the loopback address of a new machine.
func (c *Cluster) NewIP() string {
	c.machines++
	return fmt.Sprintf("127.0.%d.%d", c.machines>>8, c.machines&0xff)
}

// Start bootstraps a cluster of new nodes, and returns them when all are ready voters.
func (c *Cluster) Start(size int, configure ...func(*server.Config)) []*Node {
	c.t.Helper()
	var nodes []*Node
	var addrs []string
	for range size {
		n := c.AddNode(configure...)
		nodes = append(nodes, n)
		addrs = append(addrs, n.Config.Cluster)
	}

	for _, n := range nodes {
		n.Config.BootstrapExpect = size
		if size > 1 {
			n.Config.Join = addrs
		}
		c.check(n.Launch())
	}

	for _, n := range nodes {
		n.AwaitReady()
	}
	c.AwaitVoters(nodes...)
	return nodes
}

// StartStandalone starts a node without a cluster port. It costs much less CPU time than three.
func (c *Cluster) StartStandalone(configure ...func(*server.Config)) *Node {
	c.t.Helper()
	n := c.AddNode(configure...)
	n.Config.Cluster = ""
	n.Start()
	return n
}

// Running returns the nodes that are running.
func (c *Cluster) Running() []*Node {
	return sliceutil.Filter(c.Nodes, (*Node).IsRunning)
}

// Leader waits until the given nodes agree that one of them is the leader, and returns it. The
// default is all running nodes.
func (c *Cluster) Leader(among ...*Node) (leader *Node) {
	c.t.Helper()
	if len(among) == 0 {
		among = c.Running()
	}

	c.Eventually("a leader", func() error {
		leader = nil
		var reported []string
		for _, n := range among {
			info, err := n.Client.Cluster.Get(c.t.Context())
			if err != nil {
				return err
			}
			reported = append(reported, info.Leader)
			if info.Leader == info.Node {
				leader = n
			}
		}

		reported = slices.Compact(reported)
		if leader == nil || len(reported) > 1 {
			return fmt.Errorf("the nodes report the leaders %q", reported)
		}
		return nil
	})
	return leader
}

// Followers returns the running nodes other than the leader.
func (c *Cluster) Followers() []*Node {
	c.t.Helper()
	return c.Leader().Others()
}

// AwaitVoters waits until each of the nodes lists exactly these nodes as members, and as live voters
// at their current addresses.
func (c *Cluster) AwaitVoters(nodes ...*Node) {
	c.t.Helper()
	isUnexpected := func(m api.Member) bool {
		isKnown := slices.ContainsFunc(nodes, func(n *Node) bool { return n.ID() == m.ID && n.ClusterAddr() == m.Address })
		return !isKnown || !m.Voter || !m.Alive
	}

	for _, n := range nodes {
		c.Eventually(fmt.Sprint(len(nodes), " voters"), func() error {
			info, err := n.Client.Cluster.Get(c.t.Context())
			if err != nil {
				return err
			}
			if len(info.Members) != len(nodes) || slices.ContainsFunc(info.Members, isUnexpected) {
				return fmt.Errorf("%s lists %+v", n.IP(), info.Members)
			}
			return nil
		})
	}
}

// Eventually advances the clock until check returns nil. After Timeout, it fails the test with the
// last error.
func (c *Cluster) Eventually(what string, check func() error) {
	c.t.Helper()
	start := time.Now()
	for {
		err := check()
		if err == nil {
			return
		}
		if time.Since(start) > Timeout {
			c.t.Fatalf("timed out waiting for %s: %v", what, err)
		}
		// Poll less often as the wait grows, so that a long wait needs few checks.
		time.Sleep(10*time.Millisecond + time.Since(start)/10)
	}
}

// URLs returns the API URLs of the running nodes.
func (c *Cluster) URLs() []string {
	return sliceutil.Map(c.Running(), (*Node).URL)
}

// Client returns a client that fails over between the running nodes, with the first node's token.
func (c *Cluster) Client() *client.Client {
	c.t.Helper()
	return c.NewClient(client.Config{Token: c.Nodes[0].token()})
}

// NewClient returns a client on the simulated network. By default, it connects to the running nodes.
func (c *Cluster) NewClient(cfg client.Config) *client.Client {
	c.t.Helper()
	if cfg.Addr == "" && len(cfg.Addrs) == 0 {
		cfg.Addrs = c.URLs()
	}
	if cfg.HTTP == nil {
		cfg.Dial = c.Host.DialContext
	}
	cfg.EnqueueTimeout = cmp.Or(cfg.EnqueueTimeout, cfg.Timeout, 30*time.Second) // most tests wait out faults and overload
	cfg.IgnoreEnvironment = true

	cl, err := client.New(cfg)
	c.check(err)
	return cl
}
