package main

import (
	"cmp"
	"context"
	"errors"
	"net"
	"os"
	"runtime"
	"sync"
	"time"
)

// Config configures Run.
type Config struct {
	// AgentCommand is the program and arguments that start the agent under test.
	AgentCommand []string
	// MaxParallelCases is the number of cases that run concurrently, each with its own agent
	// process. The default is 8.
	MaxParallelCases int
	// StepTimeout is how long the agent has to perform each expected action. The default is 10
	// seconds. A longer timeout does not slow down passing cases, because a step ends as soon as
	// the agent performs the action.
	StepTimeout time.Duration
	// OnResult is called with the result of each case as it finishes. Calls are never concurrent.
	OnResult func(Result)

	// Run sets these functions. Tests use others to run a case in virtual time.
	listen     func(ctx context.Context, network, addr string) (net.Listener, error)
	startAgent func(ctx context.Context, env ...string) (*agentProcess, error)
}

// Result is the outcome of a case.
type Result struct {
	Case string `json:"case"`
	Rule string `json:"rule"`
	// Passed is true if the case passed or was skipped. For a skipped case, SkipReason is set.
	Passed     bool   `json:"passed"`
	SkipReason string `json:"skipped,omitempty"`
	*Violation
	ElapsedMillis int64 `json:"duration_ms"`
	// Transcript lists the messages and events of the case, with their times.
	Transcript []string `json:"transcript,omitempty"`
	// AgentOutputTail is the end of the agent's combined stdout and stderr.
	AgentOutputTail string `json:"output,omitempty"`
}

// Run runs the cases and passes their results to cfg.OnResult. It returns an error only if the
// cases could not be run. If the agent fails a case, the failure is reported in the Result instead.
func Run(ctx context.Context, cfg Config, cases []Case) error {
	if len(cfg.AgentCommand) == 0 {
		return errors.New("no agent command was specified")
	}

	cfg.MaxParallelCases = cmp.Or(max(cfg.MaxParallelCases, 0), 8)
	cfg.StepTimeout = cmp.Or(cfg.StepTimeout, 10*time.Second)
	cfg.listen = new(net.ListenConfig).Listen
	cfg.startAgent = func(ctx context.Context, env ...string) (*agentProcess, error) {
		return startProcess(ctx, cfg.AgentCommand, env)
	}

	// Run the cases with large frames last. They use enough CPU time to make a correct agent miss
	// the short heartbeat deadlines of the other cases.
	var small, large []Case
	for _, c := range cases {
		if c.hasLargeFrames {
			large = append(large, c)
		} else {
			small = append(small, c)
		}
	}
	if err := cfg.runConcurrently(ctx, small, cfg.MaxParallelCases); err != nil {
		return err
	}
	return cfg.runConcurrently(ctx, large, min(cfg.MaxParallelCases, runtime.GOMAXPROCS(0)))
}

// runConcurrently runs the cases, at most limit at a time.
func (cfg *Config) runConcurrently(ctx context.Context, cases []Case, limit int) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	var (
		wg       sync.WaitGroup
		reportMu sync.Mutex
		slots    = make(chan struct{}, limit)
	)
	for i := range cases {
		select {
		case slots <- struct{}{}:
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			break
		}

		wg.Go(func() {
			defer func() { <-slots }()
			r, err := cfg.runCase(ctx, &cases[i])
			if err != nil {
				cancel(err)
				return
			}
			reportMu.Lock()
			defer reportMu.Unlock()
			cfg.OnResult(r)
		})
	}
	wg.Wait()
	return context.Cause(ctx)
}

// runCase runs one case. A protocol violation is reported in the Result, not as an error.
func (cfg *Config) runCase(ctx context.Context, c *Case) (Result, error) {
	result := Result{Case: c.Name, Rule: c.RuleDescription}
	start := time.Now()
	caseCtx, endCase := context.WithCancel(ctx)
	defer endCase()

	releaseDir, err := os.MkdirTemp("", "orrery-conformance-")
	if err != nil {
		return result, err
	}
	defer func() { _ = os.RemoveAll(releaseDir) }()

	run, err := newCaseRun(caseCtx, cfg, "conformance-"+c.Name)
	if err != nil {
		return result, err
	}
	run.jobReleaseFileDir = releaseDir
	err = run.runScript(caseCtx, c)

	if run.agentProcess != nil {
		run.agentProcess.stop()
		result.AgentOutputTail = run.agentProcess.outputTail.String()
	}
	endCase()
	for _, n := range run.nodes {
		n.close()
	}

	result.ElapsedMillis = time.Since(start).Milliseconds()
	result.Transcript = run.transcript
	if skip, ok := errors.AsType[skipError](err); ok {
		result.Passed = true
		result.SkipReason = string(skip)
		return result, nil
	}
	if v, ok := errors.AsType[*Violation](err); ok {
		result.Violation = v
		return result, nil
	}
	result.Passed = err == nil
	return result, err
}
