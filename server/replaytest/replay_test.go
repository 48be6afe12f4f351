package replaytest

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/orrery-io/orrery/internal/testing/processtest"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/servertest"
	"github.com/orrery-io/orrery/server/simtest"
)

var (
	firstSeed      = flag.Uint64("seed", 1, "the seed of the first program")
	programCount   = flag.Uint64("programs", 0, "the number of programs, instead of the test's default")
	programTimeout = flag.Duration("program-timeout", 3*time.Minute, "the time without an effect after which a program counts as stuck")
	showMessages   = flag.Bool("messages", false, "print the protocol messages of a failed program")
)

// concurrentTrials is also the agent's number of slots.
const concurrentTrials = 32

func TestMain(m *testing.M) { os.Exit(testenv.RunMain(m)) }

func TestGoHandlers(t *testing.T) {
	simtest.Run(t, func(t *testing.T, c *simtest.Cluster) {
		c.StartStandalone()
		p := &proxy{nodeURL: c.URLs()[0], httpClient: c.Host.HTTPClient()}
		cfg := agent.Config{Addrs: []string{c.Host.StartServer(t, p.handler()).URL}, Slots: concurrentTrials}
		c.StartAgent(cfg, func(a *agent.Agent) {
			agent.Handle(a, jobType, func(ctx context.Context, j *agent.Job[program]) (string, error) {
				return handler{job: j, trial: p.trial(j.Args.ID)}.run(ctx)
			})
		})
		suite{proxy: p, client: c.Client(), programs: testenv.NormalOrLong[uint64](testenv.ShortOrNormal[uint64](10, 50), 3000)}.run(t.Context(), t)
	})
}

// TestAgentProcess tests the agent whose command follows the test's flags.
func TestAgentProcess(t *testing.T) {
	if flag.NArg() == 0 {
		t.Skip("needs an agent's command; run scripts/sdk-python.sh or scripts/sdk-node.sh")
	}
	node := servertest.Start(t)
	p := &proxy{nodeURL: node.URL}
	server := httptest.NewServer(p.handler())
	t.Cleanup(server.Close)

	cmd := exec.CommandContext(t.Context(), flag.Arg(0), flag.Args()[1:]...)
	cmd.Env = append(os.Environ(), "ORRERY_ADDR="+server.URL, fmt.Sprint("ORRERY_AGENT_SLOTS=", concurrentTrials))
	cmd.Stderr = t.Output()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	process, err := processtest.Start(cmd, cancel) // the trials fail immediately if the agent exits
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(process.Kill)
	suite{proxy: p, client: node.Client, programs: testenv.NormalOrLong[uint64](30, 600), nativeRaces: true}.run(ctx, t)
}

type suite struct {
	proxy       *proxy
	client      *client.Client
	programs    uint64
	nativeRaces bool
}

func (s suite) run(ctx context.Context, t *testing.T) {
	t.Helper()
	var trials errgroup.Group
	trials.SetLimit(concurrentTrials)
	for i := range cmp.Or(*programCount, s.programs) {
		if t.Failed() {
			break
		}
		trials.Go(func() error {
			s.runTrial(ctx, t, *firstSeed+i)
			return nil
		})
	}
	_ = trials.Wait()
	t.Logf("%d replays and %d suspensions", s.proxy.replays.Load(), s.proxy.suspensions.Load())
	if *programCount == 0 && s.proxy.replays.Load() == 0 {
		t.Error("no handler was replayed")
	}
}

func (s suite) runTrial(ctx context.Context, t *testing.T, seed uint64) {
	t.Helper()
	// Some programs get fewer replays, so that their concurrent steps overlap more.
	replayPercent := []int{100, 25, 100, 0}[seed%4]
	p := generate(fmt.Sprint(seed), seed, s.nativeRaces)
	tr := newTrial(s.client, p, seed, replayPercent)
	s.proxy.trials.Store(p.ID, tr)
	if problems := tr.run(ctx); len(problems) > 0 {
		t.Errorf("with replays at %d%% of the boundaries (repeat with -seed %d -programs 1 -messages):\n%s\nprogram: %s\n%s",
			replayPercent, seed, strings.Join(problems, "\n"), encodeJSON(p), tr.transcript())
	}
}
