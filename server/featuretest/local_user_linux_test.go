package featuretest_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/coder/websocket"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/localuser"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/testing/processtest"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server"
)

// clientOfUser returns a client whose sockets belong to uid.
func clientOfUser(t *testing.T, uid int) *http.Client {
	transport := &http.Transport{DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		// A socket's owner is the file system user of the thread that creates it. syscall.Setfsuid would change every thread.
		syscall.RawSyscall(syscall.SYS_SETFSUID, uintptr(uid), 0, 0)
		defer syscall.RawSyscall(syscall.SYS_SETFSUID, 0, 0, 0)
		return new(net.Dialer).DialContext(ctx, network, addr)
	}}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}

func TestNodeWithoutTokenRejectsOtherUsers(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 || !localuser.CanIdentify() {
		t.Skip("requires root, and a system that reveals the owners of sockets")
	}

	for _, addr := range []string{"127.0.0.1:0", "[::1]:0"} {
		t.Run(addr, func(t *testing.T) {
			probe, err := new(net.ListenConfig).Listen(t.Context(), "tcp", addr)
			if err != nil {
				t.Skip(err)
			}
			probe.Close()

			profileAddr := processtest.FreeAddr(t)
			node := succeeds(server.New(server.Config{Data: t.TempDir(), HTTP: addr, PprofAddr: profileAddr, BackupEvery: -1}))(t)
			ended := make(chan error)
			go func() { ended <- node.Run(t.Context()) }()
			t.Cleanup(func() { mustSucceed(t, <-ended) })

			url := node.URL()
			admin := succeeds(client.New(client.Config{Addr: url, IgnoreEnvironment: true}))(t)
			token := createToken(t, admin, "guest", job.RoleBinding{Role: "operator", Namespace: "default"}).Secret
			owner, other := clientOfUser(t, 0), clientOfUser(t, 54321)

			for _, tt := range []struct {
				client                   *http.Client
				method, url, token, body string
				wantStatus               int
				wantText                 string
			}{
				{owner, "POST", url + "/v1/jobs", "", `{"type":"x"}`, 201, ""},
				{other, "POST", url + "/v1/jobs", "", `{"type":"x"}`, 401, "orrery token create"},
				{other, "POST", url + "/v1/jobs", "made-up", `{"type":"x"}`, 401, "another user"},
				{other, "POST", url + "/v1/jobs", token, `{"type":"x"}`, 201, ""},
				{other, "GET", url + "/v1/jobs/1", "", "", 401, "another user"}, // on the connection that had a token
				{other, "GET", url + "/metrics", "", "", 401, ""},
				{other, "GET", url + "/healthz", "", "", 200, ""},
				{owner, "GET", url + "/dashboard/session", "", "", 200, `"signed_in":true`},
				{other, "GET", url + "/dashboard/session", "", "", 200, `"signed_in":false`},
				{other, "PUT", url + "/dashboard/session", "", `{"token":"x"}`, 401, "--token-file"},
				{owner, "GET", "http://" + profileAddr + "/debug/pprof/", "", "", 200, ""},
				{other, "GET", "http://" + profileAddr + "/debug/pprof/", "", "", 403, ""},
			} {
				request := succeeds(http.NewRequestWithContext(t.Context(), tt.method, tt.url, strings.NewReader(tt.body)))(t)
				request.Header.Set("Content-Type", "application/json")
				if tt.token != "" {
					request.Header.Set("Authorization", "Bearer "+tt.token)
				}
				response := succeeds(tt.client.Do(request))(t)
				body := string(succeeds(io.ReadAll(response.Body))(t))
				response.Body.Close()
				if response.StatusCode != tt.wantStatus || !strings.Contains(body, tt.wantText) {
					t.Errorf("%s %s: got %d %s, want %d with %q", tt.method, tt.url, response.StatusCode, body, tt.wantStatus, tt.wantText)
				}
			}

			for c, want := range map[*http.Client]int{owner: http.StatusSwitchingProtocols, other: http.StatusUnauthorized} {
				conn, response, err := websocket.Dial(t.Context(), url+wire.ConnectPath, &websocket.DialOptions{HTTPClient: c, Subprotocols: []string{wire.SubprotocolJSON}})
				if response == nil || response.StatusCode != want {
					t.Errorf("connect an agent: got %v, %v; want status %d", response, err, want)
				}
				if err == nil {
					conn.CloseNow()
				}
			}
		})
	}
}
