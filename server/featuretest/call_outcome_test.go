package featuretest_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/builtin"
	"github.com/orrery-io/orrery/server/simtest"
)

func TestFileGetFailsIfFileShrinks(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		c, path := sim.StartStandalone().Client, filepath.Join(t.TempDir(), "log")
		writeFile(t, path, "")
		mustSucceed(t, os.Truncate(path, 1<<30))
		sim.StartAgent(agent.Config{}, func(a *agent.Agent) {
			mustSucceed(t, builtin.RegisterFile(a, builtin.FileConfig{Dir: filepath.Dir(path)}))
		})
		time.Sleep(time.Second)
		var err error
		for _, err = range client.Stream[[]byte](t.Context(), c, "file.get", map[string]string{"path": "log"}, client.CallOptions{}) {
			mustSucceed(t, os.Truncate(path, 0))
		}
		if err == nil || !strings.Contains(err.Error(), "changed") {
			t.Errorf("got %v, want an error about the change", err)
		}
	})
}

func TestBroadcastCountsSilentAgentAsFailure(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		c := sim.StartStandalone().Client
		sim.StartAgent(agent.Config{}, func(a *agent.Agent) {
			agent.Handle(a, "hang", func(ctx context.Context, _ *agent.Job[any]) (any, error) {
				<-ctx.Done()
				return nil, ctx.Err()
			})
		})
		time.Sleep(time.Second)
		all := succeeds(client.Broadcast[any](t.Context(), c, "hang", nil, client.CallOptions{IdleTimeout: time.Second}))(t)
		equal(t, len(all.Failures), 1)
	})
}
