package simulation

import (
	"cmp"
	"flag"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

var (
	flagFirstSeed     = flag.Uint64("seed", 1, "seed of the first episode; later episodes use the following seeds")
	flagTotalOps      = flag.Int("ops", testenv.NormalOrLong(300, 15_000), "total number of operations")
	flagOpsPerEpisode = flag.Int("episode", 1_500, "number of operations in each episode; an episode starts with an empty cluster")
	flagTrees         = flag.Int("trees", testenv.NormalOrLong(1, 4), "number of trees in TestRandomTrees")
	flagReplayDir     = flag.String("replay", "", "`directory` of a saved failure for TestReplayLog and TestReplayOperations")
	flagTraceOps      = flag.Bool("trace-ops", false, "print every operation, response and log entry")
)

func TestMain(m *testing.M) { testenv.RunMain(m) }

// testSize returns the number of seeds or steps for a run with -short, a normal run or a long run.
func testSize[T any](short, normal, long T) T {
	if testing.Short() {
		return short
	}
	return testenv.NormalOrLong(normal, long)
}

// TestSimulation runs random episodes.
func TestSimulation(t *testing.T) {
	total, start := *flagTotalOps, time.Now()
	if testing.Short() { // -short runs usually have the race detector enabled, which is slow
		total = min(total, 80)
	}
	t.Cleanup(func() {
		t.Logf("%d operations, %.0f per second", total, float64(total)/time.Since(start).Seconds())
	})
	seed := *flagFirstSeed
	for left := total; left > 0; left -= *flagOpsPerEpisode {
		c, n := &replayCase{seed: seed, nodes: clusterSize}, min(left, *flagOpsPerEpisode)
		seed++
		t.Run(fmt.Sprint("seed=", c.seed), func(t *testing.T) {
			t.Parallel()
			// Print the seed in advance, because a panic on one of the server's goroutines would
			// end the process before the case is saved.
			fmt.Printf("starting episode: -seed %d -ops %d -episode %[2]d\n", c.seed, n)
			c.ops = generateOperations(c.seed, n)
			simulate(t, c)
		})
	}
}

// TestEveryCommandKind fails if the generators do not produce every kind of command. It runs each
// scenario once, one after another and without faults, so the result does not depend on a seed or
// on goroutine scheduling.
func TestEveryCommandKind(t *testing.T) {
	t.Parallel()
	c := &replayCase{nodes: 1, ops: allScenarioOps()}
	simulate(t, c)
	if t.Failed() {
		return
	}
	applied := succeededCommandKinds(t, c.logRecords)
	for _, k := range command.Kinds() {
		if !applied[k] && k != command.KindMigrate { // only an upgrade migrates
			t.Errorf("no generator produced a successful %s command; add a scenario for it to scenarios_test.go", k)
		}
	}
}

// TestGenerateIsDeterministic checks that a seed is enough to reproduce the operations.
func TestGenerateIsDeterministic(t *testing.T) {
	t.Parallel()
	if !slices.Equal(generateOperations(7, 1000), generateOperations(7, 1000)) {
		t.Error("the same seed produced different operations")
	}
}

// TestReplayOperations re-executes the operations of a saved failure. Goroutine scheduling may
// differ from the original run, so repeat the test with the -count flag if the failure depends on
// timing.
func TestReplayOperations(t *testing.T) {
	c := loadReplayCaseOrSkip(t)
	c.logRecords = nil
	simulate(t, c)
}

// TestReplayLog applies the log of a saved failure to the replicas. It is deterministic.
func TestReplayLog(t *testing.T) {
	c := loadReplayCaseOrSkip(t)
	synctest.Test(t, func(t *testing.T) {
		recomputeOutcomes(t, c.logRecords)
		checkReplicas(t, c.seed, c.logRecords)
	})
}

func loadReplayCaseOrSkip(t *testing.T) *replayCase {
	t.Helper()
	if *flagReplayDir == "" {
		t.Skip("no -replay directory")
	}
	c, err := loadCase(*flagReplayDir)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// simulate executes the operations of c, stores the resulting log in c, and applies it to the
// replicas. If anything fails, it saves the case.
func simulate(t *testing.T, c *replayCase) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		e := newEpisode(t, c.seed)
		defer func() {
			if c.logRecords = e.log.records; t.Failed() {
				c.saveAndPrintReplay(t)
			}
		}()
		e.run(int(c.nodes), c.ops)
		if !t.Failed() {
			checkReplicas(t, c.seed, e.log.records)
		}
	})
}

// succeededCommandKinds returns the kinds of the commands that were applied without an error.
func succeededCommandKinds(t *testing.T, log []*logRecord) map[command.Kind]bool {
	t.Helper()
	kinds := map[command.Kind]bool{}
	for _, r := range log {
		if r.Data == nil {
			continue
		}
		entry, err := command.Decode(r.Data)
		if err != nil {
			t.Fatal(err)
		}
		for i, item := range entry.Items {
			k := item.Command.Kind()
			kinds[k] = cmp.Or(kinds[k], r.results[i].Err == nil)
		}
	}
	return kinds
}
