package featuretest

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"
)

func TestOpenFileLimitTooLow(t *testing.T) {
	out := runUntilStartupError(t, newTestCluster(t).addNodes(1)[0].configure, standalone, withOpenFileLimit(100))
	if !strings.Contains(out, "the limit on open files is 100") || !strings.Contains(out, "ulimit -n") {
		t.Error(out)
	}
}

// getAndKeepOpen sends a request on a new connection, which the client never closes.
func getAndKeepOpen(t *testing.T, addr, path string) (status int, err error) {
	t.Helper()
	conn := dialIdle(t, addr)
	_ = conn.SetDeadline(time.Now().Add(testTimeout))
	fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: localhost\r\n\r\n", path)
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return 0, err
	}
	return resp.StatusCode, resp.Body.Close()
}

func dialIdle(t *testing.T, addr string) net.Conn {
	t.Helper()
	conn, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

func TestFollowerRejoinsWhileClientsHoldEveryConnection(t *testing.T) {
	const limit = 256
	c := newTestCluster(t)
	limits := func(c *childConfig) { c.OpenFileLimit, c.MaxConnections = limit, 5000 }
	list := c.startAndBootstrap(3, limits)
	restarted := list[0]
	if c.waitForAgreement(3, list...).Leader == restarted.fetchNodeID() {
		restarted = list[1]
	}
	restarted.waitForOutput("--max-connections was lowered")
	restarted.Kill()
	for _, n := range list {
		for i := 0; n != restarted && i < limit; i++ {
			_, err := getAndKeepOpen(t, n.httpAddr, "/healthz")
			mustSucceed(t, err)
		}
		for i := 0; n != restarted && i < limit; i++ {
			dialIdle(t, n.httpAddr)
			dialIdle(t, n.clusterAddr)
		}
	}
	restarted.spawn(limits)
	waitForNodesReady(t, restarted)
	for _, n := range list {
		c.eventually("the node is ready", func() (bool, string) {
			status, err := getAndKeepOpen(t, n.httpAddr, "/readyz")
			return status == http.StatusOK, fmt.Sprint(status, err)
		})
		if log := n.stderr.String(); strings.Contains(log, "too many open files") {
			t.Errorf("a node ran out of file descriptors:\n%s", log)
		}
	}
}
