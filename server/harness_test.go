package server

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"log/slog"
	"math/big"
	"net"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// The helpers in this file run nodes and agents inside the test process. Tests that kill or pause a
// node use harness_process_test.go and harness_cluster_test.go instead.

// newNode creates a node on a free loopback port. The node uses a temporary data directory unless
// cfg.Data is set.
func newNode(tb testing.TB, cfg Config) *Server {
	tb.Helper()
	if cfg.Data == "" {
		cfg.Data = tb.TempDir()
	}
	cfg.HTTP = "127.0.0.1:0"
	s, err := New(cfg)
	if err != nil {
		tb.Fatal(err)
	}
	return s
}

// runNode runs s until the test ends or stop is called. It returns when the node is ready.
func runNode(tb testing.TB, s *Server) (stop func()) {
	tb.Helper()
	ctx, cancel := context.WithCancel(context.WithoutCancel(tb.Context())) // keep the node running while the test's other cleanup functions run
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := s.Run(ctx); err != nil {
			tb.Errorf("node: %v", err)
		}
	}()
	stop = func() {
		cancel()
		select {
		case <-done:
		case <-time.After(testTimeout):
			tb.Fatal("the node did not stop")
		}
	}
	tb.Cleanup(stop)
	select {
	case <-s.Ready():
	case <-done:
		tb.Fatal("the node stopped before it was ready")
	case <-time.After(testTimeout):
		tb.Fatal("the node did not become ready")
	}
	return stop
}

// startNode creates a node and runs it until the test ends.
func startNode(tb testing.TB, cfg Config) *Server {
	tb.Helper()
	s := newNode(tb, cfg)
	runNode(tb, s)
	return s
}

// runAgent starts an agent that stays connected until the test ends. It returns as soon as the
// agent is ready.
func runAgent(t *testing.T, c *client.Client, url, id string, register func(a *agent.Agent)) {
	t.Helper()
	connected := make(chan struct{}, 1)
	a, err := agent.New(agent.Config{Addrs: []string{url}, ID: id, Slots: 2, Hooks: agent.Hooks{Connected: func(string) {
		select {
		case connected <- struct{}{}:
		default:
		}
	}}})
	if err != nil {
		t.Fatal(err)
	}
	register(a)
	ctx, stop := context.WithCancel(context.WithoutCancel(t.Context())) // cancelled by the cleanup below
	ended := make(chan error, 1)
	go func() { ended <- a.Run(ctx) }()
	t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	select {
	case <-connected:
	case err := <-ended:
		t.Fatal(err)
	}
	// A follower may welcome the agent before it has applied the registration.
	for limit := timeoutContext(t); ; time.Sleep(10 * time.Millisecond) {
		if _, err := c.Agent(limit, id); err == nil {
			return
		} else if limit.Err() != nil {
			t.Fatal(err)
		}
	}
}

const tokenA = "aaaaaaaaaaaaaaaaaaaa"

func mustSucceed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// writeCertificate writes a self-signed certificate and its key to dir.
func writeCertificate(t *testing.T, dir string, serial int64, expires time.Duration, changes ...func(*x509.Certificate)) (certFile, keyFile string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	tmpl := &x509.Certificate{
		SerialNumber: big.NewInt(serial), Subject: pkix.Name{CommonName: "node"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore: time.Now().Add(-48 * time.Hour), NotAfter: time.Now().Add(expires), IsCA: true, BasicConstraintsValid: true,
	}
	for _, change := range changes {
		change(tmpl)
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	raw, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	certFile, keyFile = filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	writeFile(t, certFile, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))
	writeFile(t, keyFile, string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: raw})))
	return certFile, keyFile
}

// startFleet connects count agents to the nodes, and waits until all are registered. For each job of the
// type "do", an agent calls do with its ID and the job's payload.
func (t *testCluster) startFleet(count int, do func(ctx context.Context, agentID, action string) error) {
	t.t.Helper()
	var running sync.WaitGroup
	ctx, stop := context.WithCancel(context.Background())
	t.t.Cleanup(func() { stop(); running.Wait() })
	for i := range count {
		cfg := agent.Config{ID: fmt.Sprintf("a%05d", i), Slots: 1, Log: slog.New(slog.DiscardHandler)}
		for j := range t.nodes {
			cfg.Addrs = append(cfg.Addrs, "http://"+t.nodes[(i+j)%len(t.nodes)].httpAddr)
		}
		a, err := agent.New(cfg)
		if err != nil {
			t.t.Fatal(err)
		}
		agent.Handle(a, "do", func(ctx context.Context, j *agent.Job[string]) (bool, error) { return true, do(ctx, cfg.ID, j.Args) })
		running.Go(func() { _ = a.Run(ctx) })
	}
	t.eventually("all agents are registered", func() (bool, string) {
		agents, err := t.nodes[0].client.Agents(timeoutContext(t.t))
		return len(agents) == count, fmt.Sprintf("%d agents, %v", len(agents), err)
	})
}

// startWorkflow defines a workflow from the given YAML fields and starts a run of it.
func (n *testNode) startWorkflow(fields string) job.ID {
	t := n.testCluster.t
	t.Helper()
	if _, err := n.client.PutWorkflow(timeoutContext(t), "w", []byte("workflow: w\n"+fields), client.Precondition{}); err != nil {
		t.Fatal(err)
	}
	r, err := n.client.StartRun(timeoutContext(t), "w", nil, client.RunOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return r.ID
}
