package processtest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// NodeConfig describes how to start one node of a cluster.
type NodeConfig struct {
	// URL is the base URL of the node's HTTP API.
	URL string
	// DataDir is the node's data directory.
	DataDir string
	// Args holds the arguments for the orrery program. The same arguments restart the node with its
	// existing data.
	Args []string
}

// PrepareCluster returns the nodes of a new cluster on the loopback interface, without starting
// them. The nodes log at warning level and otherwise use the default settings. Node i stores its
// data in the subdirectory "n<i>" of dir. If size is above 1, PrepareCluster runs the given program
// to create dir/cluster.key. That file must not already exist.
func PrepareCluster(ctx context.Context, program, dir string, size int) ([]NodeConfig, error) {
	ports, err := FreePorts(2 * size)
	if err != nil {
		return nil, err
	}
	httpPorts, clusterPorts := ports[:size], ports[size:]
	var members []string
	for _, port := range clusterPorts {
		members = append(members, "127.0.0.1:"+port)
	}

	keyFile := filepath.Join(dir, "cluster.key")
	if size > 1 {
		if out, err := exec.CommandContext(ctx, program, "cluster", "key", "--out", keyFile).CombinedOutput(); err != nil {
			return nil, fmt.Errorf("create the cluster key: %w: %s", err, out)
		}
	}

	nodes := make([]NodeConfig, size)
	for i := range nodes {
		addr := "127.0.0.1:" + httpPorts[i]
		dataDir := filepath.Join(dir, "n"+strconv.Itoa(i))
		args := []string{"server", "--data", dataDir, "--http", addr, "--log-level", "warn"}
		if size > 1 {
			args = append(args, "--cluster", members[i], "--cluster-key-file", keyFile,
				"--bootstrap-expect", strconv.Itoa(size), "--join", strings.Join(members, ","))
		}
		nodes[i] = NodeConfig{URL: "http://" + addr, DataDir: dataDir, Args: args}
	}
	return nodes, nil
}

// CheckReady sends one request to /readyz of the node at url. It returns nil if the node is ready.
func CheckReady(ctx context.Context, url string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/readyz", nil)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("GET %s: %s: %s", req.URL, resp.Status, strings.TrimSpace(string(body)))
	}
	return err
}

const (
	// portsPerBlock is the number of consecutive ports that a process claims at a time.
	portsPerBlock = 50
	firstPort     = 20_000
	blockCount    = 9_000 / portsPerBlock // orrery demo takes the ports from 29000 on
)

// portBlocks holds this process's blocks of ports. A process claims a block by listening on its first
// port until it exits, so packages that are tested at the same time use different ports.
var portBlocks struct {
	sync.Mutex
	claims []net.Listener // prevents the garbage collector from closing them
	next   int
}

// FreePort returns a loopback port that is free for TCP and UDP. It never returns the same port
// twice, or to two running processes. The port is below the ephemeral range, so that an outgoing
// connection cannot take the port while a node restarts.
func FreePort() (int, error) {
	portBlocks.Lock()
	defer portBlocks.Unlock()

	var lc net.ListenConfig
	for range 1000 {
		if needsBlock := portBlocks.next%portsPerBlock == 0; needsBlock {
			first := firstPort + portsPerBlock*rand.IntN(blockCount)
			claim, err := lc.Listen(context.Background(), "tcp", "127.0.0.1:"+strconv.Itoa(first))
			if err != nil {
				continue
			}
			portBlocks.claims = append(portBlocks.claims, claim)
			portBlocks.next = first + 1
		}

		port := portBlocks.next
		portBlocks.next++

		addr := "127.0.0.1:" + strconv.Itoa(port)
		tcp, err := lc.Listen(context.Background(), "tcp", addr)
		if err != nil {
			continue
		}
		udp, err := lc.ListenPacket(context.Background(), "udp", addr)
		_ = tcp.Close()
		if err == nil {
			return port, udp.Close()
		}
	}
	return 0, errors.New("no loopback port is free for both TCP and UDP")
}

// FreePorts returns n results of [FreePort] as strings, for command lines.
func FreePorts(n int) ([]string, error) {
	ports := make([]string, n)
	for i := range ports {
		port, err := FreePort()
		if err != nil {
			return nil, err
		}
		ports[i] = strconv.Itoa(port)
	}
	return ports, nil
}

// FreeAddr returns a loopback address with a port from [FreePort], or fails the test.
func FreeAddr(t testing.TB) string {
	t.Helper()
	port, err := FreePort()
	if err != nil {
		t.Fatal(err)
	}
	return "127.0.0.1:" + strconv.Itoa(port)
}
