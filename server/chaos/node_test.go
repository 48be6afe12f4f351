//go:build linux

package chaos

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/testing/processtest"
)

// node is one server of the cluster under test.
type node struct {
	name    string
	disk    *nodeDisk
	logFile string
	// The node listens on httpAddr and clusterAddr. Other hosts reach it at proxyHTTPAddr and
	// proxyClusterAddr.
	httpAddr, clusterAddr           string
	proxyHTTPAddr, proxyClusterAddr string
	httpAddrForAgents               string   // HTTP address that agents connect to
	netns                           *os.File // network namespace, or nil
	clockOffsetFile                 string   // holds the node's clock offset in milliseconds
	openFileLimit                   int      // open file limit for the next start; if zero, the limit is inherited
	startCount                      int

	mu          sync.Mutex
	proc        *process
	exitAllowed bool // set when a fault is expected to end the process
}

func (n *node) dataDir() string {
	return filepath.Join(n.disk.mountDir, "data")
}

// wipe deletes the data directory of a stopped node.
func (n *node) wipe() error {
	if err := os.RemoveAll(n.dataDir()); err != nil {
		return err
	}
	return n.markLog(wipedMarker)
}

// markLog appends a line to the log of a stopped node.
func (n *node) markLog(marker string) error {
	f, err := os.OpenFile(n.logFile, os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(f, marker)
	return errors.Join(err, f.Close())
}

// process returns the node's latest process, which may have exited.
func (n *node) process() *process {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.proc
}

// cluster is the system under test.
type cluster struct {
	dir                string
	net                *network
	nodes              []*node
	orreryBinary       string
	lease              time.Duration
	useDefaultSettings bool // keep the default snapshot threshold
	// retainLog keeps the default limit on the retained log, even without useDefaultSettings.
	retainLog      bool
	cutsPower      bool // the run includes power cuts; see filterRole
	disableSyncs   bool // applies to nodes that start later
	clusterKeyFile string
	tokenFile      string
	httpClient     *http.Client
}

// spawnNode starts a node's process.
func (c *cluster) spawnNode(n *node) error {
	argv := []string{
		c.orreryBinary, "server", "--data", n.dataDir(), "--http", n.httpAddr, "--log-level", "info",
		"--token-file", c.tokenFile, "--tls-auto", "--cluster-key-file", c.clusterKeyFile,
	}
	env := []string{"ORRERY_CHAOS_CLOCK=" + n.clockOffsetFile}
	if len(c.nodes) > 1 {
		var join []string
		for _, o := range c.nodes {
			if o != n {
				join = append(join, o.proxyClusterAddr)
			}
		}
		argv = append(argv, "--http-advertise", "https://"+n.httpAddrForAgents, "--cluster", n.clusterAddr, "--advertise", n.proxyClusterAddr,
			"--join", strings.Join(join, ","), "--bootstrap-expect", strconv.Itoa(len(c.nodes)))
		if !c.useDefaultSettings {
			env = append(env, "ORRERY_CHAOS_SNAPSHOT_BYTES=32768") // small, to compact the log often
		}
		if !c.useDefaultSettings && !c.retainLog {
			env = append(env, "ORRERY_CHAOS_RETAINED_BYTES=32768") // a lagging node then needs a snapshot
		}
	}
	n.startCount++
	if role := c.filterRole(n); role != "" {
		argv = append([]string{os.Args[0]}, argv...)
		env = append(env, roleEnv+"="+role)
	}
	if n.openFileLimit > 0 {
		argv = append([]string{"sh", "-c", `ulimit -n "$0" && exec "$@"`, strconv.Itoa(n.openFileLimit)}, argv...)
	}
	p, err := spawnOptionallyPiped(true, n.netns, n.name, n.logFile, env, argv...)
	if err != nil {
		return err
	}
	n.mu.Lock()
	n.proc, n.exitAllowed = p, false
	n.mu.Unlock()
	return nil
}

// newCluster prepares n nodes without starting them.
func newCluster(dir, binary string, n int, lease time.Duration, s *netNamespaces) (*cluster, error) {
	c := &cluster{dir: dir, net: newNetwork(), orreryBinary: binary, lease: lease, clusterKeyFile: filepath.Join(dir, "cluster.key"), tokenFile: filepath.Join(dir, "token")}
	c.net.netNamespaces = s
	c.httpClient = newHTTPClient(&http.Transport{MaxIdleConnsPerHost: 4})
	c.httpClient.Timeout = 3 * time.Second
	if err := os.WriteFile(c.tokenFile, []byte(rootToken+"\n"), 0o600); err != nil {
		return nil, err
	}
	for i := range n {
		name := "n" + strconv.Itoa(i+1)
		d, err := newDisk(dir, name)
		if err != nil {
			return nil, err
		}
		x := &node{name: name, disk: d, logFile: filepath.Join(dir, name+".log"), clockOffsetFile: filepath.Join(dir, name+".clock")}
		if err := c.attachToNetwork(x); err != nil {
			return nil, err
		}
		c.nodes = append(c.nodes, x)
	}
	return c, os.WriteFile(c.clusterKeyFile, []byte(clusterKey+"\n"), 0o600)
}

// attachToNetwork assigns a node's addresses and creates its namespace or proxies.
func (c *cluster) attachToNetwork(x *node) (err error) {
	if n := c.net.netNamespaces; n != nil {
		if err := n.add(x.name); err != nil {
			return err
		}
		x.netns = n.namespaceByHost[x.name]
		x.httpAddr, x.clusterAddr = namespaceIPOf(x.name)+":7700", namespaceIPOf(x.name)+":7701"
		x.httpAddrForAgents, x.proxyClusterAddr = x.httpAddr, x.clusterAddr
		x.proxyHTTPAddr, err = c.net.proxyTCP(x.name, x.httpAddr)
		return err
	}
	hp, err := processtest.FreePort()
	if err != nil {
		return err
	}
	cp, err := processtest.FreePort()
	if err != nil {
		return err
	}
	x.httpAddr, x.clusterAddr = loopbackAddr(hp), loopbackAddr(cp)
	c.net.registerPort(cp, x.name)
	if x.proxyHTTPAddr, err = c.net.proxyTCP(x.name, x.httpAddr); err != nil {
		return err
	}
	x.httpAddrForAgents = x.proxyHTTPAddr
	x.proxyClusterAddr, err = c.net.proxyTCPAndUDP(x.name, x.clusterAddr)
	return err
}

// clusterStatus is a node's response to GET /v1/cluster.
type clusterStatus struct {
	ClusterID string `json:"cluster_id"`
	Node      string `json:"node"`
	Leader    string `json:"leader"`
	State     string `json:"state"`
	Term      uint64 `json:"term"`
	Commit    uint64 `json:"commit"`
	Applied   uint64 `json:"applied"`
	Snapshot  uint64 `json:"snapshot"`
	LogLast   uint64 `json:"log_last"`
	Servers   []struct {
		ID    string `json:"id"`
		Voter bool   `json:"voter"`
	} `json:"servers"`
}

// fetchStatus gets a node's view of the cluster, bypassing the proxies.
func (c *cluster) fetchStatus(ctx context.Context, n *node) (clusterStatus, error) {
	var st clusterStatus
	err := c.requestDirect(ctx, n, http.MethodGet, "/v1/cluster", &st)
	return st, err
}

// requestDirect sends a request to a node, bypassing the proxies, and decodes the response into
// out.
func (c *cluster) requestDirect(ctx context.Context, n *node, method, path string, out any) error {
	req, err := http.NewRequestWithContext(ctx, method, "https://"+n.httpAddr+path, nil)
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+rootToken)
	resp, err := c.httpClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s %s on %s: %s: %s", method, path, n.name, resp.Status, body)
	}
	if out == nil {
		return nil
	}
	return json.Unmarshal(body, out)
}

// applySettings sets the lease and the other settings that a run needs. It turns retention_size off,
// because the checks would report evicted jobs as lost. It tries the nodes in turn until one
// succeeds or the time limit has passed.
func (c *cluster) applySettings(ctx context.Context, lease time.Duration, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for i := 0; ; i++ {
		n := c.nodes[i%len(c.nodes)]
		body := strings.NewReader(fmt.Sprintf(`{"lease":%q,"cancel_grace":"1s","retention_size":"off"}`, lease))
		req, err := http.NewRequestWithContext(ctx, http.MethodPatch, "https://"+n.httpAddr+"/v1/settings", body)
		if err != nil {
			return err
		}
		req.Header.Set("Authorization", "Bearer "+rootToken)
		req.Header.Set("Content-Type", "application/json")
		resp, err := c.httpClient.Do(req)
		if err == nil {
			_ = resp.Body.Close()
			if resp.StatusCode == http.StatusOK {
				return nil
			}
			err = fmt.Errorf("%s", resp.Status)
		}
		if ctx.Err() != nil {
			return fmt.Errorf("apply the settings with a lease of %s: %w", lease, err)
		}
		ctxutil.Sleep(ctx, 200*time.Millisecond)
	}
}

// findLeader returns the node that claims to be the leader, or nil if none does. If several do, it
// returns the one with the highest term.
func (c *cluster) findLeader(ctx context.Context) *node {
	type claim struct {
		n  *node
		st clusterStatus
	}
	claims := make(chan claim, len(c.nodes))
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	for _, n := range c.nodes {
		go func() {
			var st clusterStatus
			if n.process().alive() {
				st, _ = c.fetchStatus(ctx, n)
			}
			claims <- claim{n, st}
		}()
	}
	var best claim
	var limit <-chan time.Time
	for range c.nodes {
		select {
		case x := <-claims:
			if x.st.State == "leader" && x.st.Term >= best.st.Term {
				best = x
				// An isolated former leader may also claim leadership, so wait briefly for the
				// other nodes to respond.
				limit = time.After(200 * time.Millisecond)
			}
		case <-limit:
			return best.n
		}
	}
	return best.n
}

// awaitLeader waits until the cluster has a leader, and returns it.
func (c *cluster) awaitLeader(ctx context.Context, limit time.Duration) (*node, error) {
	end := time.Now().Add(limit)
	for time.Now().Before(end) && ctx.Err() == nil {
		if n := c.findLeader(ctx); n != nil {
			return n, nil
		}
		time.Sleep(20 * time.Millisecond)
	}
	return nil, fmt.Errorf("no leader after %s", limit)
}

// waitReady waits until the node's readiness check succeeds. The node may need a copy of the database,
// which grows throughout a soak, so the time for that copy is added to the limit.
func (c *cluster) waitReady(ctx context.Context, n *node, limit time.Duration) error {
	limit += c.timeToCopyDatabase()
	end := time.Now().Add(limit)
	var last error
	for time.Now().Before(end) && ctx.Err() == nil {
		if !n.process().alive() {
			return fmt.Errorf("%s exited: %w", n.name, n.process().ExitErr)
		}
		quick, cancel := context.WithTimeout(ctx, time.Second)
		last = c.requestDirect(quick, n, http.MethodGet, "/readyz", nil)
		cancel()
		if last == nil {
			return nil
		}
		time.Sleep(20 * time.Millisecond)
	}
	return fmt.Errorf("%s is not ready after %s: %w", n.name, limit, last)
}
