package featuretest_test

import (
	"io"
	"log/slog"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/server"
	"github.com/orrery-io/orrery/server/simtest"
)

func TestNodeWorksAndStopsWhileItsLogIsBlocked(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		r, w := io.Pipe() // never read
		defer r.Close()
		n := sim.StartStandalone(func(cfg *server.Config) {
			cfg.Log = slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: slog.LevelDebug}))
		})
		succeeds(n.Client.Submit(t.Context(), api.Submission{Type: "echo"}))(t)
		n.Stop()
	})
}
