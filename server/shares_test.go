package server

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/memory"
	"github.com/orrery-io/orrery/sdk/go/client"
)

const (
	sharesAdminToken = "admin-admin-admin-admin"
	whoamiRequest    = "GET /v1/auth/whoami HTTP/1.1\r\n"
	upgradeRequest   = "GET /v1/agents/connect HTTP/1.1\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n" +
		"Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Protocol: orrery.v1.json\r\n"
)

// sharedNode is a node with 64 connections. It has a token for each namespace, and one without roles.
type sharedNode struct {
	*Server
	t      *testing.T
	tokens map[string]string
}

func newSharedNode(t *testing.T, namespaces ...string) *sharedNode {
	t.Helper()
	cfg := Config{Token: sharesAdminToken, MaxConnections: 64}
	s := newNode(t, cfg)
	// Shrink only this pool. A small Config.Memory would also count the heap of the other tests.
	*s.apiMemoryBudget.RequestBodies = *memory.NewPool("request_bodies", 40<<20)
	runNode(t, s)
	admin, err := client.New(client.Config{Addr: s.URL(), Token: sharesAdminToken})
	if err != nil {
		t.Fatal(err)
	}
	n := &sharedNode{s, t, map[string]string{"admin": sharesAdminToken, "none": createToken(t, admin, "none").Secret}}
	for _, name := range namespaces {
		if name != job.DefaultNamespace {
			if _, err := admin.SetNamespace(t.Context(), name, ""); err != nil {
				t.Fatal(err)
			}
		}
		n.tokens[name] = createToken(t, admin, name, job.RoleBinding{Role: "operator", Namespace: name}, job.RoleBinding{Role: "agent", Namespace: name}).Secret
	}
	return n
}

// send sends a request on a new connection, which stays open until the test ends.
func (n *sharedNode) send(token, namespace, head, body string) net.Conn {
	n.t.Helper()
	c, err := net.Dial("tcp", strings.TrimPrefix(n.URL(), "http://"))
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { c.Close() })
	c.SetDeadline(time.Now().Add(testTimeout))
	fmt.Fprintf(c, "%sHost: 127.0.0.1\r\nAuthorization: Bearer %s\r\nOrrery-Namespace: %s\r\n\r\n%s", head, n.tokens[token], namespace, body)
	return c
}

func (n *sharedNode) status(c net.Conn) int {
	n.t.Helper()
	resp, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		n.t.Fatal(err)
	}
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
	t.Parallel()
	t.Run("one namespace", func(t *testing.T) {
		n := newSharedNode(t, "default")
		n.wantConnections("none", "default", whoamiRequest, 29, 31)
		n.wantConnections("default", "default", whoamiRequest, 29, 31)
		n.wantConnections("admin", "default", whoamiRequest, 2, 2)
	})
	t.Run("naming a foreign namespace", func(t *testing.T) {
		n := newSharedNode(t, "a", "b")
		n.wantConnections("a", "b", whoamiRequest, 29, 31)
		n.wantConnections("a", "a", whoamiRequest, 0, 0)
		n.wantConnections("b", "b", whoamiRequest, 14, 16)
	})
	t.Run("agents without a hello", func(t *testing.T) {
		n := newSharedNode(t, "a", "b")
		// A session is counted just after its upgrade, so the node can upgrade a few more and close them.
		n.wantConnections("a", "a", upgradeRequest, 24, 28)
		n.wantConnections("b", "b", upgradeRequest, 12, 16)
	})
}

func TestTenantsShareBodyMemory(t *testing.T) {
	t.Parallel()
	n := newSharedNode(t, "a", "b")
	body := `{"type":"none","payload":"` + strings.Repeat("x", 1_000_000) + `"}`
	head := fmt.Sprintf("POST /v1/jobs HTTP/1.1\r\nContent-Type: application/json\r\nContent-Length: %d\r\n", len(body))
	// Ten unfinished bodies fill half of the pool.
	for range 10 {
		n.send("a", "a", head, body[:len(body)-1])
	}
	for ctx := timeoutContext(t); n.apiMemoryBudget.RequestBodies.UsedBytes() < int64(20*len(body)); time.Sleep(time.Millisecond) {
		if ctx.Err() != nil {
			t.Fatal("the node did not reserve memory for the bodies")
		}
	}
	for name, want := range map[string]int{"a": http.StatusTooManyRequests, "b": http.StatusCreated} {
		if got := n.status(n.send(name, name, head, body)); got != want {
			t.Errorf("namespace %s: got status %d, want %d", name, got, want)
		}
	}
}
