//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// sdkWaitTimeout limits each wait for a handler to start or a job to complete.
const sdkWaitTimeout = 90 * time.Second

// sdkJob is a job for the handlers in testdata. Its exported fields are the payload.
type sdkJob struct {
	Behavior string `json:"behavior"`
	// Records is a file to which the handler and its children append a line several times per
	// second, without using the SDK. A line has the fence, the PID and the Unix time in microseconds.
	// A handler writes its first record only when it is blocked or its child is running.
	Records string `json:"records"`
	// Hold is a file whose removal makes the handler and its children return.
	Hold string `json:"hold"`
	// Once makes an attempt complete normally if an earlier attempt has written a record.
	Once bool `json:"once"`
	// SagaStep and Ledger are set for a saga; see sdk_saga_test.go.
	SagaStep string `json:"saga_step,omitempty"`
	Ledger   string `json:"ledger,omitempty"`

	id job.ID
}

func (j *sdkJob) createFiles() error {
	return errors.Join(os.WriteFile(j.Records, nil, 0o600), os.WriteFile(j.Hold, nil, 0o600))
}

func (j *sdkJob) hasRecords() bool {
	info, err := os.Stat(j.Records)
	return err == nil && info.Size() > 0
}

func (j *sdkJob) release() { _ = os.Remove(j.Hold) }

// sdkCase executes one scenario with its own queue and agents.
type sdkCase struct {
	sdkScenario
	name    string // also the queue's name and the first agent's ID
	harness *harness
	client  *client.Client
	addrs   []string
	agents  []*process
	// submitterEnv has the credentials of an agent that may submit compensations.
	submitterEnv []string
	// target is the job that misbehaves. bystander is a well-behaved job on the same agent.
	target, bystander sdkJob
	err               error // the reason that the case could not continue
}

func newSDKCase(h *harness, s sdkScenario, r *rand.Rand, submitterEnv []string) *sdkCase {
	name := fmt.Sprintf("%s.%d", s, s.tries+1)
	path := filepath.Join(h.workDir, name)
	var direct []string
	for _, n := range h.nodes {
		direct = append(direct, "https://"+n.httpAddr)
	}
	return &sdkCase{
		sdkScenario: s, name: name, harness: h, addrs: h.shuffledAddrs(r), submitterEnv: submitterEnv,
		client:    newClient(client.Config{Addrs: direct, Token: credentials.operator}),
		target:    sdkJob{Behavior: s.behavior, Records: path + ".target.log", Hold: path + ".target.hold", Once: true},
		bystander: sdkJob{Behavior: "sleep", Records: path + ".bystander.log", Hold: path + ".bystander.hold"},
	}
}

func (c *sdkCase) logFile() string { return filepath.Join(c.harness.workDir, c.name+".log") }

func (c *sdkCase) startAgent(id string) error {
	script := filepath.Join(*flagSDKAgents, c.runtime.script)
	token, env := credentials.joinToken, []string(nil)
	if c.sagaStep != "" {
		token, env = "", c.submitterEnv
	}
	p, err := spawn(nil, id, c.logFile(), env, c.runtime.interpreter, script, c.runtime.name, strings.Join(c.addrs, ","), token, id, c.name,
		filepath.Join(c.harness.workDir, id+".key"))
	if err == nil {
		c.agents = append(c.agents, p)
	}
	return err
}

// setUp starts the first agent and the bystander.
func (c *sdkCase) setUp(ctx context.Context) error {
	if err := c.startAgent(c.name); err != nil {
		return err
	}
	return c.startJob(ctx, &c.bystander, 0)
}

// injectFault starts the target, and injects the fault once the handler misbehaves.
func (c *sdkCase) injectFault(ctx context.Context) error {
	if err := c.startTarget(ctx); err != nil {
		return err
	}
	if c.fault.inject != nil {
		if err := c.fault.inject(ctx, c); err != nil {
			return err
		}
	}
	if c.runtime.inProcess && c.fault.waitsForHandler {
		// Outlast the lease, which expires if the handler prevents heartbeats.
		time.AfterFunc(c.harness.lease+2*time.Second, c.target.release)
	}
	if c.needsStandby() {
		return c.startAgent(c.name + ".standby")
	}
	return nil
}

func (c *sdkCase) startTarget(ctx context.Context) error {
	if c.sagaStep != "" {
		return c.startSaga(ctx)
	}
	return c.startJob(ctx, &c.target, c.fault.jobTimeout)
}

// needsStandby reports whether the first agent may be unable to run the retry.
func (c *sdkCase) needsStandby() bool { return c.fault.disablesAgent || c.runtime.inProcess }

// finish waits until both jobs have finished.
func (c *sdkCase) finish(ctx context.Context) error {
	if err := c.awaitTarget(ctx); err != nil {
		return err
	}
	c.bystander.release()
	return c.awaitCompletion(ctx, &c.bystander)
}

func (c *sdkCase) awaitTarget(ctx context.Context) error {
	if c.sagaStep != "" {
		return c.settleSaga(ctx)
	}
	return c.awaitCompletion(ctx, &c.target)
}

func (c *sdkCase) tearDown() {
	c.target.release()
	c.bystander.release()
	for _, p := range c.agents {
		p.kill()
	}
}

// startJob submits a job and waits for its first record.
func (c *sdkCase) startJob(ctx context.Context, j *sdkJob, timeout time.Duration) error {
	if err := j.createFiles(); err != nil {
		return err
	}
	created, err := c.client.Submit(ctx, api.Submission{
		Type: "misbehave", Queue: c.name, Payload: j, Timeout: timeout,
		MaxAttempts: 50, Retry: api.RetryPolicy{Backoff: job.BackoffFixed, Initial: time.Millisecond},
	})
	if err != nil {
		return err
	}
	j.id = created.ID
	return c.poll(ctx, fmt.Sprintf("job %d did not start", j.id), func(context.Context) bool { return j.hasRecords() })
}

// awaitCompletion waits until a job has completed. It retries the job as soon as it is cancelled.
func (c *sdkCase) awaitCompletion(ctx context.Context, j *sdkJob) error {
	return c.poll(ctx, fmt.Sprintf("job %d did not complete", j.id), func(ctx context.Context) bool {
		current, err := c.client.Jobs.Get(ctx, j.id)
		if err == nil && current.State == job.Cancelled {
			_, _ = c.client.Jobs.Retry(ctx, j.id) // the next poll repeats a failed request
		}
		return err == nil && current.State == job.Completed
	})
}

// poll waits until done returns true. It gives up early if the newest agent exits.
func (c *sdkCase) poll(ctx context.Context, problem string, done func(context.Context) bool) error {
	ctx, cancel := context.WithTimeout(ctx, sdkWaitTimeout)
	defer cancel()
	for !done(ctx) {
		if !c.agents[len(c.agents)-1].alive() {
			return fmt.Errorf("%s because the agent exited", problem)
		}
		if !ctxutil.Sleep(ctx, 200*time.Millisecond) {
			return fmt.Errorf("%s within %s", problem, sdkWaitTimeout)
		}
	}
	return nil
}

// check checks the records of both jobs. It returns an error if they do not show the scenario.
func (c *sdkCase) check(jobs map[job.ID]*job.Job) (missed error) {
	violations := c.harness.violations
	if c.err != nil {
		violations.add(0, "%s: %v; the agent's log ends with: %s", c.name, c.err, lastLines(c.logFile(), 5))
	}
	for _, j := range []*sdkJob{&c.target, &c.bystander} {
		if j.id == 0 {
			continue
		}
		spans, err := readAttemptSpans(j.Records)
		switch stored := jobs[j.id]; {
		case err != nil:
			violations.add(23, "%s: %v", c.name, err)
		case stored == nil:
			violations.add(1, "%s: job %d does not exist", c.name, j.id)
		default:
			checkAttemptSpans(fmt.Sprintf("%s: job %d", c.name, j.id), spans, stored.Attempts, violations)
			switch {
			case j != &c.target, c.err != nil:
			case c.sagaStep != "":
				missed = c.checkSaga(stored, spans)
			default:
				missed = checkFaultOccurred(spans, stored.Attempts, c.fault.outcomes)
			}
		}
	}
	return missed
}
