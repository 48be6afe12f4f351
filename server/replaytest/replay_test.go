package replaytest

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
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
	keepGoing      = flag.Bool("keep-going", false, "run the remaining programs after one has failed")
)

const (
	// longPrograms is the number of programs that each SDK and each helper runs in the long tests.
	longPrograms     = 5000
	concurrentTrials = 64
	// agentSlots lets the functions of a parent and its child wait for each other in every trial.
	agentSlots = 3 * concurrentTrials
	// agentID survives a restart, so that the node need not wait for the old process's lease.
	agentID = "interpreter"
)

func TestMain(m *testing.M) { os.Exit(testenv.RunMain(m)) }

// countPrograms returns the number of programs for a test that runs the given number by default.
func countPrograms(normal uint64) uint64 {
	return cmp.Or(*programCount, testenv.NormalOrLong(normal, longPrograms))
}

func mustStop(t *testing.T) bool {
	t.Helper()
	return t.Failed() && !*keepGoing
}

func TestGoHandlers(t *testing.T) {
	simtest.Run(t, func(t *testing.T, c *simtest.Cluster) {
		c.StartStandalone()
		p := &proxy{nodeURL: c.URLs()[0], httpClient: c.Host.HTTPClient()}
		cfg := agent.Config{ID: agentID, Addrs: []string{c.Host.StartServer(t, p.handler()).URL}, Slots: agentSlots}
		register := func(a *agent.Agent) {
			agent.Handle(a, jobType, func(ctx context.Context, j *agent.Job[program]) (string, error) {
				return handler{job: j, trial: p.trial(j.Args.ID)}.run(ctx)
			})
		}
		start := func() func() { return c.StartAgent(cfg, register).Crash }
		suite{proxy: p, startAgent: start, client: c.Client(), programs: countPrograms(testenv.ShortOrNormal[uint64](10, 100))}.run(t.Context(), t)
	})
}

// TestAgentProcess tests the agent whose command follows the test's flags.
func TestAgentProcess(t *testing.T) {
	if flag.NArg() == 0 {
		t.Skip("needs an agent's command; run scripts/sdk-python.sh or scripts/sdk-node.sh")
	}
	node := servertest.Start(t)
	// A lease that expires on a busy machine would repeat effects that the predictions count only once.
	// A much longer one would space the heartbeats further apart than programTimeout.
	_, err := node.Settings.Patch(t.Context(), client.SettingsChange{Values: map[string]string{"lease": "1m"}})
	testenv.NoError(t, err)
	p := &proxy{nodeURL: node.URL}
	server := httptest.NewServer(p.handler())
	t.Cleanup(server.Close)

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	start := func() func() {
		cmd := exec.CommandContext(t.Context(), flag.Arg(0), flag.Args()[1:]...)
		cmd.Env = append(os.Environ(), "ORRERY_ADDR="+server.URL, "ORRERY_AGENT_ID="+agentID, fmt.Sprint("ORRERY_AGENT_SLOTS=", agentSlots))
		cmd.Stderr = t.Output()
		var isKilled atomic.Bool
		process, err := processtest.Start(cmd, func() {
			if !isKilled.Load() {
				cancel() // the trials fail immediately if the agent exits by itself
			}
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(process.Kill)
		return func() {
			isKilled.Store(true)
			process.Kill()
		}
	}
	suite{proxy: p, startAgent: start, client: node.Client, programs: countPrograms(96), nativeRaces: true}.run(ctx, t)
}

type suite struct {
	proxy       *proxy
	client      *client.Client
	programs    uint64
	nativeRaces bool
	startAgent  func() (kill func())
}

func (s suite) run(ctx context.Context, t *testing.T) {
	t.Helper()
	kill := s.startAgent()
	var killedSeeds []uint64
	var trials errgroup.Group
	trials.SetLimit(concurrentTrials)
	for i := range s.programs {
		if mustStop(t) {
			break
		}
		seed := *firstSeed + i
		if needsKill(seed) {
			killedSeeds = append(killedSeeds, seed)
			continue
		}
		trials.Go(func() error {
			s.runTrial(ctx, t, seed, nil)
			return nil
		})
	}
	_ = trials.Wait()

	for seeds := range slices.Chunk(killedSeeds, concurrentTrials) {
		if mustStop(t) {
			break
		}
		s.runAcrossRestart(ctx, t, seeds, func() {
			kill()
			kill = s.startAgent()
		})
	}

	t.Logf("%d replays and %d suspensions", s.proxy.replays.Load(), s.proxy.suspensions.Load())
	if *programCount == 0 && s.proxy.replays.Load() == 0 {
		t.Error("no handler was replayed")
	}
}

// runAcrossRestart restarts the agent when every trial is blocked, so that the repeated effects are predictable.
func (s suite) runAcrossRestart(ctx context.Context, t *testing.T, seeds []uint64, restart func()) {
	t.Helper()
	var ready, finished sync.WaitGroup
	defer finished.Wait()
	ready.Add(len(seeds))
	for _, seed := range seeds {
		finished.Go(func() {
			markReady := sync.OnceFunc(ready.Done)
			defer markReady() // a failed trial may never block
			s.runTrial(ctx, t, seed, markReady)
		})
	}

	ready.Wait()
	restart()
}

func (s suite) runTrial(ctx context.Context, t *testing.T, seed uint64, readyForKill func()) {
	t.Helper()
	// Some programs get fewer replays, so that their concurrent steps overlap more.
	replayPercent := []int{100, 25, 100, 0}[seed%4]
	p := generate(fmt.Sprint(seed), seed, s.nativeRaces)
	tr := newTrial(s.client, p, seed, replayPercent)
	tr.readyForKill = readyForKill
	s.proxy.trials.Store(p.ID, tr)
	if problems := tr.run(ctx); len(problems) > 0 {
		t.Errorf("with replays at %d%% of the boundaries (repeat with -seed %d -programs 1 -messages):\n%s\nprogram: %s\n%s",
			replayPercent, seed, strings.Join(problems, "\n"), encodeJSON(p), tr.transcript())
	}
}
