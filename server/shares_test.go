package server_test

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/server"
	"github.com/orrery-io/orrery/server/simtest"
)

const (
	whoamiRequest  = "GET /v1/auth/whoami HTTP/1.1\r\n"
	upgradeRequest = "GET /v1/agents/connect HTTP/1.1\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n" +
		"Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Protocol: orrery.v1.json\r\n"
)

// sharedNode is a node with 64 connections and 40 MiB for request bodies.
// It has a token for each namespace, and one without roles.
type sharedNode struct {
	*simtest.Node
	sim    *simtest.Cluster
	t      *testing.T
	tokens map[string]string
}

func newSharedNode(t *testing.T, sim *simtest.Cluster, namespaces ...string) *sharedNode {
	t.Helper()
	s := sim.StartStandalone(withToken, withLittleMemory, func(cfg *server.Config) { cfg.MaxConnections = 64 })
	admin := s.Client
	n := &sharedNode{s, sim, t, map[string]string{"admin": tokenA, "none": createToken(t, admin, "none").Secret}}
	for _, name := range namespaces {
		if name != job.DefaultNamespace {
			succeeds(admin.SetNamespace(t.Context(), name, ""))(t)
		}
		n.tokens[name] = createToken(t, admin, name, job.RoleBinding{Role: "operator", Namespace: name}, job.RoleBinding{Role: "agent", Namespace: name}).Secret
	}
	return n
}

// send sends a request on a new connection, which stays open until the test ends.
func (n *sharedNode) send(token, namespace, head, body string) net.Conn {
	n.t.Helper()
	c, err := n.sim.Host.DialContext(n.t.Context(), "tcp", n.Addr())
	mustSucceed(n.t, err)
	c.SetDeadline(time.Now().Add(simtest.Timeout))
	fmt.Fprintf(c, "%sHost: 127.0.0.1\r\nAuthorization: Bearer %s\r\nOrrery-Namespace: %s\r\n\r\n%s", head, n.tokens[token], namespace, body)
	return c
}

func (n *sharedNode) status(c net.Conn) int {
	n.t.Helper()
	resp, err := http.ReadResponse(bufio.NewReader(c), nil)
	mustSucceed(n.t, err)
	return resp.StatusCode
}

// wantConnections opens connections until one is rejected, and checks how many were accepted.
func (n *sharedNode) wantConnections(token, namespace, head string, least, most int) {
	n.t.Helper()
	got := 0
	for got <= most && n.status(n.send(token, namespace, head, "")) < http.StatusBadRequest {
		got++
	}
	if got < least || got > most {
		n.t.Errorf("token %q opened %d connections, want %d to %d", token, got, least, most)
	}
}

func TestTenantsShareConnections(t *testing.T) {
	t.Run("one namespace", func(t *testing.T) {
		simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
			n := newSharedNode(t, sim, "default")
			n.wantConnections("none", "default", whoamiRequest, 29, 31)
			n.wantConnections("default", "default", whoamiRequest, 29, 31)
			n.wantConnections("admin", "default", whoamiRequest, 2, 2)
		})
	})
	t.Run("naming a foreign namespace", func(t *testing.T) {
		simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
			n := newSharedNode(t, sim, "a", "b")
			n.wantConnections("a", "b", whoamiRequest, 29, 31)
			n.wantConnections("a", "a", whoamiRequest, 0, 0)
			n.wantConnections("b", "b", whoamiRequest, 14, 16)
		})
	})
	t.Run("agents without a hello", func(t *testing.T) {
		simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
			n := newSharedNode(t, sim, "a", "b")
			// A session is counted just after its upgrade, so the node can upgrade a few more and close them.
			n.wantConnections("a", "a", upgradeRequest, 24, 28)
			n.wantConnections("b", "b", upgradeRequest, 12, 16)
		})
	})
}

func TestTenantsShareBodyMemory(t *testing.T) {
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		n := newSharedNode(t, sim, "a", "b")
		body := `{"type":"none","payload":"` + strings.Repeat("x", 1_000_000) + `"}`
		head := fmt.Sprintf("POST /v1/jobs HTTP/1.1\r\nContent-Type: application/json\r\nContent-Length: %d\r\n", len(body))
		// Ten unfinished bodies fill half of the pool.
		for range 10 {
			n.send("a", "a", head, body[:len(body)-1])
		}
		settle()
		for name, want := range map[string]int{"a": http.StatusTooManyRequests, "b": http.StatusCreated} {
			if got := n.status(n.send(name, name, head, body)); got != want {
				t.Errorf("namespace %s: got status %d, want %d", name, got, want)
			}
		}
	})
}
