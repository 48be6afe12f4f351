package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// Mode selects the kind of benchmark.
type Mode string

// The benchmark modes.
const (
	// ModeSubmit measures submission throughput without executing the jobs.
	ModeSubmit Mode = "submit"
	// ModeProcess measures how fast agents execute a backlog of jobs.
	ModeProcess Mode = "process"
	// ModeEndToEnd submits and executes jobs concurrently, and measures how many results the
	// cluster records.
	ModeEndToEnd Mode = "e2e"
	// ModeLatency measures the latency of jobs on an otherwise idle cluster.
	ModeLatency Mode = "latency"
	// ModeCalls measures direct calls to agents, which create no jobs.
	ModeCalls Mode = "calls"
	// ModeIdleAgents measures the cost of connected agents that have no work.
	ModeIdleAgents Mode = "idle-agents"
)

// AllModes lists all benchmark modes.
var AllModes = []Mode{ModeSubmit, ModeProcess, ModeEndToEnd, ModeLatency, ModeCalls, ModeIdleAgents}

// Config configures a benchmark. Fields that are zero get the mode's default.
type Config struct {
	Mode Mode
	// Addrs lists the addresses of the nodes to benchmark. The benchmark distributes its load
	// across these nodes round-robin and samples their metrics. The default is client.DefaultAddr.
	Addrs []string
	// Token, if not empty, is sent as a bearer token.
	Token string
	// AgentToken, if not empty, is the agents' API token or join token. The default is Token.
	AgentToken string
	// CAFile, TLSPins and Insecure correspond to the TLS options of client.Config.
	CAFile   string
	TLSPins  []string
	Insecure bool
	// Dial, if not nil, opens the connections to the nodes.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)

	// Connections is the number of concurrent submitters. For ModeIdleAgents, it is the number of agents that
	// connect concurrently.
	Connections int
	// BatchSize is the number of jobs per request. With 1, the benchmark uses the single-job
	// endpoint.
	BatchSize int
	// PayloadBytes is the size of each job's JSON payload, in bytes.
	PayloadBytes int
	Shape        JobShape
	// Duration is the length of the measured interval. Warmup is how long load is generated before
	// the measured interval starts. A negative Warmup disables the warm-up.
	//
	// If TotalJobs is set, there is no warm-up, and the measured interval ends with the last job.
	Duration, Warmup time.Duration
	// OpenLoopJobsPerSecond is a fixed rate at which to submit jobs, regardless of how fast the
	// cluster responds (an open loop). If the value is zero, each connection sends its next request
	// when the previous response arrives (a closed loop).
	OpenLoopJobsPerSecond float64
	// TotalJobs is the number of jobs to submit. With zero, jobs are submitted until Duration has
	// passed.
	TotalJobs int64
	// AgentCount is the number of agents. SlotsPerAgent is the number of jobs that each agent runs
	// concurrently.
	AgentCount, SlotsPerAgent int
	// CallAllAgents broadcasts each call to all agents instead of calling one agent.
	CallAllAgents bool
	// SharedCallConnections is the number of multiplexed connections (client.CallConn) that the
	// callers share. With zero, each call is a separate HTTP request.
	SharedCallConnections int
	// MaxJobsInFlight limits how many submitted jobs may be waiting for their result to be
	// recorded. It applies only if OpenLoopJobsPerSecond is zero. A negative value means no limit.
	MaxJobsInFlight int
	// JobRetention is how long the cluster retains the benchmark's finished jobs. The default is
	// long enough to outlast the benchmark.
	JobRetention time.Duration
	// KeepJobs skips the cleanup, so pending jobs remain in the queue. If KeepJobs is set and
	// JobRetention is zero, finished jobs get the cluster's default retention.
	KeepJobs bool

	// OnProgress, when set, is called about once per second.
	OnProgress func(Progress)
	// Log receives the agents' log output. If it is nil, the output is discarded.
	Log *slog.Logger
}

// Limits for the fields of Config.
const (
	minPayloadBytes  = timestampDigits + 2 // a payload is a JSON string that contains a timestamp; the 2 bytes are its quotes
	maxConnections   = 10_000
	maxAgents        = 1_000_000
	maxJobsPerSecond = 10_000_000
)

// UsageError is returned for an invalid Config.
type UsageError struct{ error }

// Unwrap returns the underlying validation error.
func (e *UsageError) Unwrap() error { return e.error }

// validateWithDefaults returns the configuration with its defaults filled in. The error includes
// every validation failure.
func (c Config) validateWithDefaults() (Config, error) {
	if !slices.Contains(AllModes, c.Mode) {
		return c, &UsageError{fmt.Errorf("unknown benchmark mode %q", c.Mode)}
	}
	if len(c.Addrs) == 0 {
		c.Addrs = []string{client.DefaultAddr}
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	c = c.WithModeDefaults()
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	between := func(name string, n, minimum, maximum int) {
		if n < minimum || n > maximum {
			bad("%s is %d; it must be between %d and %d", name, n, minimum, maximum)
		}
	}
	between("the number of connections", c.Connections, 1, maxConnections)
	between("the batch size", c.BatchSize, 1, job.MaxBatchJobs)
	between("the payload size", c.PayloadBytes, minPayloadBytes, job.MaxPayloadBytes)
	between("the number of agents", c.AgentCount, 0, maxAgents)
	between("the number of slots", c.SlotsPerAgent, 1, 10_000)
	between("the number of log lines", c.Shape.LogLines, 0, 10_000)
	if c.Shape.ResultBytes != 0 {
		between("the result size", int(c.Shape.ResultBytes), 2, job.MaxPayloadBytes)
	}
	if c.Shape.Work < 0 || c.Shape.Work >= jobStallTimeout {
		bad("the work time is %s; it must be at least 0 and less than %s", c.Shape.Work, jobStallTimeout)
	}
	if c.BatchSize > c.maxBatchSize() {
		bad("a batch of %d jobs with %d bytes each exceeds the request size limit of %d MiB; use --batch %d or less", c.BatchSize, c.PayloadBytes, maxRequestBytes>>20, c.maxBatchSize())
	}
	if c.OpenLoopJobsPerSecond < 0 || c.OpenLoopJobsPerSecond > maxJobsPerSecond {
		bad("the rate is %g; it must be between 0 and %d jobs per second", c.OpenLoopJobsPerSecond, maxJobsPerSecond)
	}
	if c.OpenLoopJobsPerSecond > 0 && (c.Mode == ModeProcess || c.Mode == ModeIdleAgents) {
		bad("mode %s does not support a rate", c.Mode)
	}
	if c.Mode == ModeCalls {
		between("the number of agents", c.AgentCount, 1, 99_999)
	}
	if c.TotalJobs < 0 || c.Mode == ModeProcess && c.TotalJobs < 1 {
		bad("the number of jobs is %d; it must be positive", c.TotalJobs)
	}
	if c.MaxJobsInFlight > 0 && c.MaxJobsInFlight < c.BatchSize {
		bad("the in-flight limit of %d jobs is smaller than the batch size of %d; raise the limit or use smaller batches", c.MaxJobsInFlight, c.BatchSize)
	}
	if len(errs) > 0 {
		return c, &UsageError{errors.Join(errs...)}
	}
	return c, nil
}

const (
	// maxRequestBytes is the nodes' limit for the body of a bulk submission (body_batch).
	maxRequestBytes = 16 << 20
	// jobOverheadBytes is an upper bound for the size of an encoded job without its payload.
	jobOverheadBytes = 256
)

// maxBatchSize returns the number of jobs that fit in one request. It is at least 1.
func (c Config) maxBatchSize() int {
	return max(maxRequestBytes/(max(c.PayloadBytes, 0)+jobOverheadBytes), 1)
}

// WithModeDefaults returns the configuration with the defaults of its mode filled in.
func (c Config) WithModeDefaults() Config {
	config := Config{Connections: 64, BatchSize: 1, PayloadBytes: 200, Duration: 10 * time.Second, Warmup: time.Second, AgentCount: 0, SlotsPerAgent: 64, MaxJobsInFlight: -1}
	switch c.Mode {
	case ModeSubmit:
	case ModeProcess:
		config.Connections, config.BatchSize, config.TotalJobs, config.AgentCount = 4, 500, 200_000, 4
	case ModeEndToEnd:
		config.Connections, config.BatchSize, config.AgentCount, config.MaxJobsInFlight = 4, 500, 4, 20_000
	case ModeLatency:
		config.Connections, config.AgentCount, config.SlotsPerAgent, config.MaxJobsInFlight = 1, 1, 4, 1
		if c.OpenLoopJobsPerSecond > 0 {
			config.Connections, config.MaxJobsInFlight = 16, -1
		}
	case ModeCalls:
		config.AgentCount, config.SlotsPerAgent = 100, 1
		if c.CallAllAgents {
			config.Connections = 1
		}
	case ModeIdleAgents:
		config.AgentCount, config.SlotsPerAgent, config.Duration = 1000, 1, 20*time.Second
	}
	c.Connections = cmp.Or(c.Connections, config.Connections)
	c.PayloadBytes = cmp.Or(c.PayloadBytes, config.PayloadBytes)
	c.BatchSize = cmp.Or(c.BatchSize, min(config.BatchSize, c.maxBatchSize()))
	c.Duration = cmp.Or(c.Duration, config.Duration)
	c.Warmup = max(cmp.Or(c.Warmup, config.Warmup), 0)
	c.TotalJobs = cmp.Or(c.TotalJobs, config.TotalJobs)
	if c.TotalJobs > 0 {
		c.Warmup = 0
	}
	c.AgentCount = cmp.Or(c.AgentCount, config.AgentCount)
	c.SlotsPerAgent = cmp.Or(c.SlotsPerAgent, config.SlotsPerAgent)
	c.MaxJobsInFlight = cmp.Or(c.MaxJobsInFlight, config.MaxJobsInFlight)
	if c.OpenLoopJobsPerSecond > 0 {
		c.MaxJobsInFlight = -1
	}
	if c.JobRetention == 0 && !c.KeepJobs {
		c.JobRetention = 2*(c.Warmup+c.Duration) + time.Minute
		if c.TotalJobs > 0 {
			c.JobRetention = 10 * time.Minute
		}
	}
	return c
}

// executesJobs reports whether the mode runs jobs on agents.
func (c Config) executesJobs() bool { return c.createsJobs() && c.Mode != ModeSubmit }

// createsJobs reports whether the mode submits jobs.
func (c Config) createsJobs() bool { return c.Mode != ModeCalls && c.Mode != ModeIdleAgents }
