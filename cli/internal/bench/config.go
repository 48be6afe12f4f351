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
	// Submit is submissions alone: nobody executes them.
	Submit Mode = "submit"
	// Process executes jobs that were submitted before.
	Process Mode = "process"
	// EndToEnd submits and executes at the same time, and counts recorded results.
	EndToEnd Mode = "e2e"
	// Latency is how long a job takes while nothing else is to do.
	Latency Mode = "latency"
	// Calls has agents answer at once, without jobs.
	Calls Mode = "calls"
	// IdleAgents connects agents and gives them nothing to do.
	IdleAgents Mode = "idle-agents"
)

// Modes are all of them.
var Modes = []Mode{Submit, Process, EndToEnd, Latency, Calls, IdleAgents}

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
	Pins     []string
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
	// Rate is how many jobs per second are due, in an open loop; zero means a closed
	// loop.
	Rate float64
	// Jobs is how many are submitted in all; zero leaves that to Duration.
	Jobs int64
	// AgentCount is the number of agents, and SlotsPerAgent the number of jobs that each runs concurrently.
	Agents, Slots int
	// CallAllAgents has each call answered by all agents instead of one.
	CallAllAgents bool
	// SharedConnections is how many connections the callers share, each with a call on a line (client.MultiplexedCall);
	// zero has each caller send requests of its own.
	SharedConnections int
	// MaxInFlight bounds, in a closed loop, how many jobs may be submitted and not
	// recorded. Less than zero means no bound.
	MaxInFlight int
	// Retention is how long the cluster keeps a job after it has ended; zero means
	// until the measurement is surely over.
	Retention time.Duration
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
	minPayloadBytes = timestampDigits + 2 // the quotes
	maxConnections  = 10_000
	maxAgents       = 1_000_000
	maxRate         = 10_000_000
)

// UsageError is a configuration that makes no sense.
type UsageError struct{ error }

// Unwrap returns what is wrong.
func (e *UsageError) Unwrap() error { return e.error }

// validateWithDefaults returns the configuration as it will be used, and all that is wrong
// with it.
func (c Config) validateWithDefaults() (Config, error) {
	if !slices.Contains(Modes, c.Mode) {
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
	between("the number of agents", c.Agents, 0, maxAgents)
	between("the number of slots", c.Slots, 1, 10_000)
	if c.BatchSize*c.PayloadBytes > maxRequestBytes {
		bad("a batch of %d jobs with %d bytes each is larger than a request may be; the limit is %d bytes", c.BatchSize, c.PayloadBytes, maxRequestBytes)
	}
	if c.Rate < 0 || c.Rate > maxRate {
		bad("the rate is %g; it must be at most %d jobs per second", c.Rate, maxRate)
	}
	if c.Rate > 0 && (c.Mode == Process || c.Mode == IdleAgents) {
		bad("%s has no rate", c.Mode)
	}
	if c.Mode == Calls {
		between("the number of agents", c.Agents, 1, 99_999)
	}
	if c.Jobs < 0 || c.Mode == Process && c.Jobs < 1 {
		bad("the number of jobs is %d", c.Jobs)
	}
	if c.MaxInFlight > 0 && c.MaxInFlight < c.BatchSize {
		bad("with %d jobs in flight a batch of %d could never be sent", c.MaxInFlight, c.BatchSize)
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
	d := Config{Connections: 64, BatchSize: 1, PayloadBytes: 200, Duration: 10 * time.Second, Warmup: time.Second, Agents: 0, Slots: 64, MaxInFlight: -1}
	switch c.Mode {
	case Submit:
	case Process:
		d.Connections, d.BatchSize, d.Jobs, d.Agents = 4, 500, 200_000, 4
	case EndToEnd:
		d.Connections, d.BatchSize, d.Agents, d.MaxInFlight = 4, 500, 4, 20_000
	case Latency:
		d.Connections, d.Agents, d.Slots, d.MaxInFlight = 1, 1, 4, 1
		if c.Rate > 0 {
			d.Connections, d.MaxInFlight = 16, -1
		}
	case Calls:
		d.Agents, d.Slots = 100, 1
		if c.CallAllAgents {
			d.Connections = 1
		}
	case IdleAgents:
		d.Agents, d.Slots, d.Duration = 1000, 1, 20*time.Second
	}
	c.Connections = cmp.Or(c.Connections, d.Connections)
	c.BatchSize = cmp.Or(c.BatchSize, d.BatchSize)
	c.PayloadBytes = cmp.Or(c.PayloadBytes, d.PayloadBytes)
	c.Duration = cmp.Or(c.Duration, d.Duration)
	c.Warmup = max(cmp.Or(c.Warmup, d.Warmup), 0)
	c.Jobs = cmp.Or(c.Jobs, d.Jobs)
	if c.Jobs > 0 {
		c.Warmup = 0
	}
	c.Agents = cmp.Or(c.Agents, d.Agents)
	c.Slots = cmp.Or(c.Slots, d.Slots)
	c.MaxInFlight = cmp.Or(c.MaxInFlight, d.MaxInFlight)
	if c.Rate > 0 {
		c.MaxInFlight = -1
	}
	if c.Retention == 0 && !c.KeepJobs {
		c.Retention = 2*(c.Warmup+c.Duration) + time.Minute
		if c.Jobs > 0 {
			c.Retention = 10 * time.Minute
		}
	}
	return c
}

// executesJobs reports whether agents execute jobs.
func (c Config) executesJobs() bool { return c.createsJobs() && c.Mode != Submit }

// createsJobs reports whether jobs are made.
func (c Config) createsJobs() bool { return c.Mode != Calls && c.Mode != IdleAgents }
