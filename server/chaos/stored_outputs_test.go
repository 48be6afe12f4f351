//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// valuesJobType streams JSON values, which the cluster stores.
const valuesJobType = "values"

// valuesPerStage is the number of values that a job sends between two steps or checkpoints.
const valuesPerStage = 6

// valuesPayload is the payload of a job that sends its values in stages.
type valuesPayload struct {
	StageCount int `json:"stages"`
	// ValueBytes is the size of each value, including its newline.
	ValueBytes int `json:"size"`
	// UsesCheckpoints ends each stage with a checkpoint instead of a step.
	UsesCheckpoints bool `json:"checkpoints"`
	// FailingStage is the stage in the middle of which the first attempt fails, if the job has that stage.
	FailingStage int `json:"failing_stage"`
}

func (p valuesPayload) valueCount() int { return p.StageCount * valuesPerStage }

// value returns the string that an attempt sends at the given index of the job's output.
func (p valuesPayload) value(id job.ID, attempt, index int) string {
	return fmt.Sprintf("%-*s", p.ValueBytes-len("\"\"\n"), fmt.Sprintf("%d %d %d", id, attempt, index))
}

// sendValues handles valuesJobType. Half of a stage's values precede its step, so a replay sends them again.
func sendValues(ctx context.Context, j *agent.Job[valuesPayload]) (struct{}, error) {
	const half = valuesPerStage / 2
	sendHalf := func(first int) error {
		for index := first; index < first+half; index++ {
			if err := j.Send(j.Args.value(j.ID, j.Attempt, index)); err != nil {
				return err
			}
			if !ctxutil.Sleep(ctx, sleepStepDuration) {
				return context.Cause(ctx)
			}
		}
		return nil
	}
	runStage := func(stage int) error {
		first := stage * valuesPerStage
		if err := sendHalf(first); err != nil {
			return err
		}
		if j.Attempt == 1 && stage == j.Args.FailingStage {
			return errors.New("the first attempt fails")
		}

		if !j.Args.UsesCheckpoints {
			_, err := agent.Step(ctx, fmt.Sprint("stage-", stage), func(context.Context) (struct{}, error) {
				return struct{}{}, sendHalf(first + half)
			})
			return err
		}
		if err := sendHalf(first + half); err != nil {
			return err
		}
		return j.Checkpoint(ctx, []byte(strconv.Itoa(stage+1)))
	}

	savedStages, _ := strconv.Atoi(string(j.LastCheckpoint)) // 0 without a checkpoint
	for stage := savedStages; stage < j.Args.StageCount; stage++ {
		if err := runStage(stage); err != nil {
			return struct{}{}, err
		}
	}
	return struct{}{}, nil
}

// storedOutputWorkload submits jobs of valuesJobType. It reads each job's output while the job runs, and again at
// the end of the run.
type storedOutputWorkload struct {
	jobWorkload *jobWorkload
	violations  *violationLog

	liveReaderWG sync.WaitGroup
	mu           sync.Mutex
	liveOutputs  []*receivedValues
}

// submitAndFollowLoop submits jobs until ctx is done, and reads their streams until streamCtx is done.
func (w *storedOutputWorkload) submitAndFollowLoop(ctx, streamCtx context.Context, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 9300))
	c := w.jobWorkload.newShuffledClient(r, credentials.submitter)
	for n := uint64(0); ctxutil.Sleep(ctx, time.Duration(400+r.IntN(800))*time.Millisecond); n++ {
		// An agent can resend all output of a small job, or a whole stage of a large one, so
		// no disconnection excuses a gap. Few jobs are large, because the nodes' disks are small.
		p := valuesPayload{StageCount: 2 + r.IntN(6), ValueBytes: 64, UsesCheckpoints: r.IntN(2) == 0, FailingStage: r.IntN(8)}
		if isLarge := n == 5 || n == 25; isLarge {
			p = valuesPayload{StageCount: 14, ValueBytes: 16 << 10, UsesCheckpoints: true, FailingStage: r.IntN(14)}
		}

		// Without the priority, most jobs would wait behind the other workloads until the faults are over.
		retry := api.RetryPolicy{Backoff: job.BackoffFixed, Initial: 50 * time.Millisecond}
		j, err := c.Submit(ctx, api.Submission{Type: valuesJobType, Payload: p, Priority: new(9), MaxAttempts: 20, Retry: retry})
		if err != nil {
			continue // the job may have been created despite the error, but its output is not checked
		}
		w.liveReaderWG.Go(func() {
			live := &receivedValues{jobID: j.ID, payload: p}
			if err := w.jobWorkload.followStream(streamCtx, rand.New(rand.NewPCG(seed, 9400+n)), j.ID, live.add); err != nil {
				w.violations.add(33, "live reader of job %d: %v", j.ID, err)
				return
			}
			w.mu.Lock()
			defer w.mu.Unlock()
			w.liveOutputs = append(w.liveOutputs, live)
		})
	}
}

// checkStoredOutputs reads the output of each finished job from every node, and compares it with the live reader's.
func (ha *harness) checkStoredOutputs(ctx context.Context) {
	w := ha.storedOutputWorkload
	w.liveReaderWG.Wait()

	for _, n := range ha.nodes {
		c := newClient(client.Config{Addr: n.httpAddr})
		for _, live := range w.liveOutputs {
			if err := live.compareWithLateReader(ctx, c); err != nil {
				ha.violations.add(33, "late reader of job %d on %s: %v", live.jobID, n.name, err)
			}
		}
	}

	discarded := 0
	for _, live := range w.liveOutputs {
		discarded += live.discardedCount
	}
	ha.logf("%d stored outputs, from which live readers discarded %d values", len(w.liveOutputs), discarded)
}
