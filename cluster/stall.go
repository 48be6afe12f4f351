package cluster

import (
	"bytes"
	"context"
	"errors"
	"runtime/pprof"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/orrery-io/orrery/cluster/membership"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// The stall detector counts periodic checks instead of measuring elapsed time. This keeps it from
// mistaking a pause of the whole process for a stall. A pause, such as SIGSTOP or a suspended
// virtual machine, counts as only one check.
const (
	stallCheckInterval = time.Second
	// maxStalledChecks is the number of consecutive checks without progress after which a stage of
	// the write path is considered stuck. Checks during a database flush do not count, because
	// every stage may have to wait for a flush.
	maxStalledChecks = 10
	// maxStalledChecksWithFlush is a second, higher limit on consecutive checks without progress.
	// Unlike maxStalledChecks, it includes the checks made during a database flush, so it detects a
	// flush that never finishes.
	maxStalledChecksWithFlush = 120
)

// stageActivity counts the times that one goroutine enters or leaves a stage of the write path. The
// count is odd while the goroutine is inside the stage.
type stageActivity struct{ enterLeaveCount atomic.Uint64 }

func (a *stageActivity) enter() { a.enterLeaveCount.Add(1) }
func (a *stageActivity) leave() { a.enterLeaveCount.Add(1) }

func (a *stageActivity) sample() (progress uint64, busy bool) {
	n := a.enterLeaveCount.Load()
	return n, n%2 == 1
}

// writeStage is a stage of the write path that the stallDetector monitors.
type writeStage struct {
	// stallMessage is reported when the stage is stuck.
	stallMessage string
	// sampleProgress samples the stage. The first result is a counter that changes whenever the
	// stage makes progress. The second result is true if the stage has work to do.
	sampleProgress func() (progress uint64, busy bool)

	lastProgressValue                       uint64
	stalledChecks, stalledChecksDuringFlush int // consecutive checks without progress
}

// checkStuck samples the stage's progress and reports whether the stage has made none for too many
// checks.
func (s *writeStage) checkStuck(flushing bool) bool {
	progress, busy := s.sampleProgress()
	switch {
	case !busy || progress != s.lastProgressValue:
		s.lastProgressValue = progress
		s.stalledChecks = 0
		s.stalledChecksDuringFlush = 0
	case flushing:
		s.stalledChecksDuringFlush++
	default:
		s.stalledChecks++
	}

	return s.stalledChecks >= maxStalledChecks || s.stalledChecks+s.stalledChecksDuringFlush >= maxStalledChecksWithFlush
}

// stallDetector detects when this node's write path is stuck. Raft does not notice this condition,
// because heartbeats continue. Without the detector, the node would remain the leader even though
// no write completes.
//
// Only local work is monitored. Waiting for followers or installing a snapshot is not a stall. Disk
// writes to the log are not monitored here either, because the log store has its own deadline.
type stallDetector struct {
	nodeDeps
	applyActivity, prepareActivity, resultCallbackActivity, termShutdownActivity stageActivity

	stallCause atomic.Pointer[string] // nil unless the write path is stuck
}

// currentStallCause describes why the write path is stuck. It returns "" if it is not.
func (d *stallDetector) currentStallCause() string {
	if cause := d.stallCause.Load(); cause != nil {
		return *cause
	}
	return ""
}

// stages returns the monitored stages. If one stage can block another, the blocking stage is listed
// first. The first stuck stage in the list is therefore the root cause.
func (d *stallDetector) stages() []writeStage {
	return []writeStage{
		{stallMessage: "writing to the database is taking too long", sampleProgress: d.cfg.Machine.FlushProgress},
		{
			stallMessage: "applying a log entry is taking too long",
			sampleProgress: func() (uint64, bool) {
				batches, busy := d.applyActivity.sample()
				applied, _ := d.cfg.Machine.AppliedPosition() // this index advances even during a single long call to Apply
				return batches + applied, busy
			},
		},
		{stallMessage: "preparing a log entry is taking too long", sampleProgress: d.prepareActivity.sample},
		{stallMessage: "processing the results of a log entry is taking too long", sampleProgress: d.resultCallbackActivity.sample},
		{stallMessage: "the leader services of the previous term have not stopped", sampleProgress: d.termShutdownActivity.sample},
	}
}

// run checks the stages until ctx is cancelled. If a check finds a stuck stage and this node is the
// leader, the node tries to step down.
func (d *stallDetector) run(ctx context.Context, r *raft.Raft) {
	stages := d.stages()
	for ctxutil.Tick(ctx, stallCheckInterval) {
		cause := ""
		_, flushing := d.cfg.Machine.FlushProgress()
		// Check every stage, even after one is found stuck, because each check updates the stage's counters.
		for i := range stages {
			if stages[i].checkStuck(flushing) && cause == "" {
				cause = stages[i].stallMessage
			}
		}

		d.setCause(ctx, cause)
		if cause != "" && r.State() == raft.Leader {
			d.stepDown(ctx, r)
		}
	}
}

func (d *stallDetector) setCause(ctx context.Context, cause string) {
	previous := d.currentStallCause()
	switch cause {
	case previous: // unchanged
	case "":
		d.stallCause.Store(nil)
		d.log.InfoContext(ctx, "the write path has recovered", obs.PreviousValue(previous))
	default:
		d.stallCause.Store(&cause)
		d.log.ErrorContext(ctx, "the write path is stuck; this node reports not ready and steps down if it is the leader",
			obs.Reason(cause), obs.GoroutineStacks(goroutineStacks()))
	}
}

// stepDown transfers leadership. The node stays leader if no other voter can take over.
func (d *stallDetector) stepDown(ctx context.Context, r *raft.Raft) {
	ctx, cancel := context.WithTimeout(ctx, resignTimeout)
	defer cancel()
	if err := d.node.membership.TransferToAnyVoter(ctx, r); err != nil && !errors.Is(err, membership.ErrNoTransferTarget) {
		d.log.WarnContext(ctx, "the stuck leader could not transfer leadership and will retry", obs.Err(err))
	}
}

// monitoredPrepare calls Config.PrepareEntry and records when the call starts and ends, so that a
// stall can be detected.
func (d *stallDetector) monitoredPrepare(items []command.Item) func([]command.Result, error) {
	d.prepareActivity.enter()
	done := d.cfg.PrepareEntry(items)
	d.prepareActivity.leave()
	return func(results []command.Result, err error) {
		d.resultCallbackActivity.enter()
		done(results, err)
		d.resultCallbackActivity.leave()
	}
}

// monitoredMachine records when each Apply call starts and ends, so that a stall can be detected.
type monitoredMachine struct {
	Machine
	applyActivity *stageActivity
}

// Apply implements Machine.
func (m monitoredMachine) Apply(entries []fsm.Entry) ([][]command.Result, error) {
	m.applyActivity.enter()
	defer m.applyActivity.leave()
	return m.Machine.Apply(entries)
}

func goroutineStacks() string {
	var stacks bytes.Buffer
	_ = pprof.Lookup("goroutine").WriteTo(&stacks, 1) // writing to a buffer cannot fail
	return stacks.String()
}
