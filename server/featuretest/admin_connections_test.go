package featuretest_test

import (
	"bufio"
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/server"
	"github.com/orrery-io/orrery/server/simtest"
)

const (
	whoamiRequest  = "GET /v1/auth/whoami HTTP/1.1\r\n"
	upgradeRequest = "GET /v1/agents/connect HTTP/1.1\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n" +
		"Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Protocol: orrery.v1.json\r\n"
)

func TestAgentsAndClientsLeaveConnectionsForOthers(t *testing.T) {
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		n := sim.StartStandalone(withToken, func(cfg *server.Config) { cfg.MaxConnections = 64 })
		user := createToken(t, n.Client, "user", job.RoleBinding{Role: "agent", Namespace: job.DefaultNamespace}).Secret
		// fill opens connections until one is rejected. They stay open until the test ends.
		fill := func(token, head string) (accepted int) {
			for ; ; accepted++ {
				c, err := sim.Host.DialContext(t.Context(), "tcp", n.Addr())
				mustSucceed(t, err)
				fmt.Fprintf(c, "%sHost: 127.0.0.1\r\nAuthorization: Bearer %s\r\n\r\n", head, token)
				if succeeds(http.ReadResponse(bufio.NewReader(c), nil))(t).StatusCode >= http.StatusBadRequest {
					return accepted
				}
				synctest.Wait()
			}
		}
		agents, clients, admins := fill(user, upgradeRequest), fill(user, whoamiRequest), fill(tokenA, whoamiRequest)
		if agents != 48 || clients < 10 || admins != 2 {
			t.Errorf("accepted %d agents, %d clients and %d administrators; want 48, at least 10, and 2", agents, clients, admins)
		}
	})
}
