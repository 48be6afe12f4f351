package bench

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// Mode is what is measured.
type Mode string

// The modes.
const (
	// ModeSubmit is submissions alone: nobody executes them.
	ModeSubmit Mode = "submit"
	// ModeProcess executes jobs that were submitted before.
	ModeProcess Mode = "process"
	// ModeEndToEnd submits and executes at the same time, and counts recorded results.
	ModeEndToEnd Mode = "e2e"
	// ModeLatency is how long a job takes while nothing else is to do.
	ModeLatency Mode = "latency"
	// ModeCalls has agents answer at once, without jobs.
	ModeCalls Mode = "calls"
	// ModeIdleAgents connects agents and gives them nothing to do.
	ModeIdleAgents Mode = "idle-agents"
)

// AllModes are all of them.
var AllModes = []Mode{ModeSubmit, ModeProcess, ModeEndToEnd, ModeLatency, ModeCalls, ModeIdleAgents}

// Config says what to measure, and how. A zero field has the default of the mode.
type Config struct {
	Mode Mode
	// Addrs are the nodes that are loaded in turn, and watched; none means
	// client.DefaultAddr.
	Addrs []string
	// Token is sent as a bearer token; empty sends none.
	Token string
	// CAFile, TLSPins and Insecure correspond to the TLS options of client.Config.
	CAFile   string
	TLSPins  []string
	Insecure bool

	// Connections is the number of concurrent submitters. For ModeIdleAgents, it is the number of agents that
	// connect concurrently.
	Connections int
	// BatchSize is how many jobs one request submits; 1 uses the request for one job.
	BatchSize int
	// PayloadBytes is the size of a job's payload, in bytes of JSON.
	PayloadBytes int
	// Duration is the length of the measured interval, and Warmup the length of the load before it. A negative
	// Warmup means none. With TotalJobs, the interval ends with the last job and there is no warm-up.
	Duration, Warmup time.Duration
	// OpenLoopJobsPerSecond is how many jobs per second are due, in an open loop; zero means a closed
	// loop.
	OpenLoopJobsPerSecond float64
	// TotalJobs is how many are submitted in all; zero leaves that to Duration.
	TotalJobs int64
	// AgentCount is the number of agents, and SlotsPerAgent the number of jobs that each runs concurrently.
	AgentCount, SlotsPerAgent int
	// CallAllAgents has each call answered by all agents instead of one.
	CallAllAgents bool
	// SharedCallConnections is how many connections the callers share, each with a call on a line (client.MultiplexedCall);
	// zero has each caller send requests of its own.
	SharedCallConnections int
	// MaxJobsInFlight bounds, in a closed loop, how many jobs may be submitted and not
	// recorded. Less than zero means no bound.
	MaxJobsInFlight int
	// JobRetention is how long the cluster keeps a job after it has ended; zero means
	// until the measurement is surely over.
	JobRetention time.Duration
	// KeepJobs leaves what was made, as it is: waiting jobs wait on, and ended ones are
	// kept as long as the cluster keeps them, unless JobRetention says otherwise.
	KeepJobs bool

	// OnProgress, when set, is called about once per second.
	OnProgress func(Progress)
	// Log gets what the agents have to tell; nil means nowhere.
	Log *slog.Logger
}

// Bounds of a configuration.
const (
	minPayloadBytes  = timestampDigits + 2 // the quotes
	maxConnections   = 10_000
	maxAgents        = 1_000_000
	maxJobsPerSecond = 10_000_000
)

// UsageError is a configuration that makes no sense.
type UsageError struct{ error }

// Unwrap returns what is wrong.
func (e *UsageError) Unwrap() error { return e.error }

// validateWithDefaults returns the configuration as it will be used, and all that is wrong
// with it.
func (c Config) validateWithDefaults() (Config, error) {
	if !slices.Contains(AllModes, c.Mode) {
		return c, &UsageError{fmt.Errorf("there is no mode %q", c.Mode)}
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
			bad("%s is %d; it must be %d to %d", name, n, minimum, maximum)
		}
	}
	between("the number of connections", c.Connections, 1, maxConnections)
	between("the size of a batch", c.BatchSize, 1, job.MaxBatchJobs)
	between("the size of the payload", c.PayloadBytes, minPayloadBytes, job.MaxPayloadBytes)
	between("the number of agents", c.AgentCount, 0, maxAgents)
	between("the number of slots", c.SlotsPerAgent, 1, 10_000)
	if c.BatchSize*c.PayloadBytes > maxRequestBytes {
		bad("a batch of %d jobs with %d bytes each is larger than a request may be; the limit is %d bytes", c.BatchSize, c.PayloadBytes, maxRequestBytes)
	}
	if c.OpenLoopJobsPerSecond < 0 || c.OpenLoopJobsPerSecond > maxJobsPerSecond {
		bad("the rate is %g; it must be at most %d jobs per second", c.OpenLoopJobsPerSecond, maxJobsPerSecond)
	}
	if c.OpenLoopJobsPerSecond > 0 && (c.Mode == ModeProcess || c.Mode == ModeIdleAgents) {
		bad("%s has no rate", c.Mode)
	}
	if c.Mode == ModeCalls {
		between("the number of agents", c.AgentCount, 1, 99_999)
	}
	if c.TotalJobs < 0 || c.Mode == ModeProcess && c.TotalJobs < 1 {
		bad("the number of jobs is %d", c.TotalJobs)
	}
	if c.MaxJobsInFlight > 0 && c.MaxJobsInFlight < c.BatchSize {
		bad("with %d jobs in flight a batch of %d could never be sent", c.MaxJobsInFlight, c.BatchSize)
	}
	if len(errs) > 0 {
		return c, &UsageError{errors.Join(errs...)}
	}
	return c, nil
}

// maxRequestBytes leaves room for what surrounds the payloads. Nodes take 64 MiB.
const maxRequestBytes = 32 << 20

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
	c.BatchSize = cmp.Or(c.BatchSize, config.BatchSize)
	c.PayloadBytes = cmp.Or(c.PayloadBytes, config.PayloadBytes)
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

// executesJobs reports whether agents execute jobs.
func (c Config) executesJobs() bool { return c.createsJobs() && c.Mode != ModeSubmit }

// createsJobs reports whether jobs are made.
func (c Config) createsJobs() bool { return c.Mode != ModeCalls && c.Mode != ModeIdleAgents }
