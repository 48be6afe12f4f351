package main

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	localProfile = "local"
	cloudProfile = "cloud"

	jobType   = "bench"
	batchSize = 500
	// slots is the number of concurrent handlers. Orrery's scheduler lets an agent hold up to five
	// jobs per slot, so other systems may hold heldJobs too.
	slots    = 200
	heldJobs = 5 * slots
)

var profiles = []string{localProfile, cloudProfile}

// shape describes the jobs and how they are submitted. The programs in apps/ receive it as JSON.
type shape struct {
	name, title string
	// Callers is the number of concurrent submitters, and Batch is the number of jobs in each call.
	Callers, Batch int
	// Payload and Result are sizes in bytes. A job with a result also reports its progress once.
	Payload, Result int
	LogLines, Steps int
	Keys            bool
	// FanOut makes each batch the children of one parent, whose result the caller waits for.
	FanOut bool
	// OrderingKeys is the number of keys whose jobs run one at a time. Each caller waits for its job's result.
	OrderingKeys int
	// Rate is the mean number of jobs per second in an open loop with Poisson arrivals. A shape with
	// a rate measures latency instead of throughput.
	Rate int
	// ownConnections gives each caller a connection, so that no client can combine requests.
	ownConnections bool
	// backlog submits all jobs before the worker starts.
	backlog bool
	// work is the average time that a handler sleeps.
	work time.Duration
}

func (sh shape) measuresLatency() bool { return sh.Rate > 0 }

var shapes = []shape{
	{name: "batch", title: "Batched no-op jobs", Callers: 4, Batch: batchSize, Payload: 200},
	{name: "log", title: "Batched, one log line", Callers: 4, Batch: batchSize, Payload: 200, LogLines: 1},
	{name: "keys", title: "Batched, idempotency keys", Callers: 4, Batch: batchSize, Payload: 200, Keys: true},
	{name: "realistic", title: "Batched realistic jobs", Callers: 4, Batch: batchSize, Payload: 200, Keys: true, LogLines: 10, Result: 1024},
	{name: "backlog", title: "Draining a backlog", Callers: 4, Batch: batchSize, Payload: 200, backlog: true},
	{name: "work", title: "100 ms jobs in 200 slots", Callers: 4, Batch: 100, Payload: 200, work: 100 * time.Millisecond},
	{name: "single", title: "Single jobs, 64 connections", Callers: 64, Batch: 1, Payload: 200, ownConnections: true},
	{name: "single-16k", title: "Single 16 KB jobs, 64 connections", Callers: 64, Batch: 1, Payload: 16 << 10, ownConnections: true},
	{name: "shared", title: "Single jobs, 64 callers share a client", Callers: 64, Batch: 1, Payload: 200},
	{name: "shared-16k", title: "Single 16 KB jobs, 64 callers share a client", Callers: 64, Batch: 1, Payload: 16 << 10},
	{name: "sequential", title: "Single jobs, one caller", Callers: 1, Batch: 1, Payload: 200},
	{name: "steps", title: "Three steps, 64 callers", Callers: 64, Batch: 1, Payload: 200, Steps: 3},
	{name: "fanout", title: "100 children, four parents at a time", Callers: 4, Batch: 100, Payload: 200, FanOut: true},
	{name: "fanout-1", title: "100 children, one parent at a time", Callers: 1, Batch: 100, Payload: 200, FanOut: true},
	{name: "ordered", title: "Ordered jobs, 10 keys, 64 callers", Callers: 64, Batch: 1, Payload: 200, OrderingKeys: 10},
	{name: "latency", title: "Enqueue to start, 100 jobs/s", Callers: 64, Batch: 1, Payload: 200, Rate: 100},
}

// system is a job system in one configuration.
type system struct {
	name, title string
	// durability describes where a job is when its submission is acknowledged.
	durability string
	// isVariant marks another configuration of Orrery, which the chart omits.
	isVariant bool
	// note, if not nil, returns a remark about how the system runs a shape. If supported is false,
	// the system has no equivalent feature and is not measured.
	note func(shape) (text string, supported bool)
	// start starts the servers and connects to them.
	start func(context.Context, *environment) (application, error)
}

func (s system) remark(sh shape) (text string, supported bool) {
	if s.note == nil {
		return "", true
	}
	return s.note(sh)
}

const (
	synced         = "fsync"
	syncedMajority = "fsync on a majority"
)

// group is a set of comparable systems. The first one is Orrery.
type group struct {
	title   string
	systems []system
	// shapes lists the shapes that the group can run. local and cloud list the ones that it runs
	// by default in each profile. The defaults must include the shapes in which Orrery does worst.
	shapes, local, cloud string
}

const goShapes = "batch log keys realistic backlog work single single-16k shared shared-16k sequential"

// The values of natsSystem's fsync parameter.
const withFsync, withoutFsync = true, false

var oneNodeSystems = []system{
	orrerySystem("orrery", 1),
	natsSystem("nats", 1, withoutFsync),
	natsSystem("nats-sync", 1, withFsync),
	riverSystem(),
}

var threeNodeSystems = []system{
	orrerySystem("orrery3", 3),
	balancedOrrerySystem("orrery3-balanced", 3),
	natsSystem("nats3", 3, withoutFsync),
	natsSystem("nats3-sync", 3, withFsync),
}

var groups = []group{
	{
		title:   "Go, one node",
		systems: append(oneNodeSystems, asynqSystem()),
		shapes:  goShapes,
		local:   "batch realistic backlog single single-16k sequential",
		cloud:   "batch realistic single sequential",
	},
	{
		title:   "Go, three nodes",
		systems: threeNodeSystems,
		shapes:  goShapes,
		local:   "batch realistic single single-16k",
		cloud:   "batch realistic single sequential",
	},
	{
		title:   "Node.js, one node",
		systems: []system{orreryNode, bullMQ, bullMQSync},
		shapes:  "batch log keys realistic backlog shared shared-16k sequential",
		local:   "shared sequential",
		cloud:   "shared sequential",
	},
	{
		title:   "Python, one node",
		systems: []system{orreryPython, celery},
		shapes:  "shared shared-16k sequential",
		local:   "shared sequential",
		cloud:   "shared sequential",
	},
	{
		title:   "Celery on Orrery, one node",
		systems: []system{celeryOrrery, celerySync},
		shapes:  "shared shared-16k sequential",
		local:   "shared sequential",
		cloud:   "shared sequential",
	},
	{
		title:   "Durable steps in Node.js, one node",
		systems: []system{orreryNode, restate, dbos},
		shapes:  "steps",
		local:   "steps",
		cloud:   "steps",
	},
	{
		title:   "Fan-out in Node.js, one node",
		systems: []system{orreryNode, restate, dbos, bullMQ, bullMQSync},
		shapes:  "fanout fanout-1",
		local:   "fanout",
	},
	{
		title:   "Fan-out in Python, one node",
		systems: []system{orreryPython, celery},
		shapes:  "fanout fanout-1",
		local:   "fanout",
	},
	{
		title:   "Ordered jobs in Node.js, one node",
		systems: []system{orreryNode, restate},
		shapes:  "ordered",
		local:   "ordered",
		cloud:   "ordered",
	},
	{
		// Asynq polls for jobs, so its latency would reflect our choice of interval.
		title:   "Latency in Go, one node",
		systems: oneNodeSystems,
		shapes:  "latency",
		local:   "latency",
		cloud:   "latency",
	},
	{
		title:   "Latency in Go, three nodes",
		systems: threeNodeSystems,
		shapes:  "latency",
		local:   "latency",
		cloud:   "latency",
	},
	{
		title:   "Latency in Node.js, one node",
		systems: []system{orreryNode, bullMQ, bullMQSync},
		shapes:  "latency",
		local:   "latency",
		cloud:   "latency",
	},
}

func hasWord(list, word string) bool { return slices.Contains(strings.Fields(list), word) }

// row identifies one row of the results.
type row struct{ Profile, Shape, System string }

func (r row) resolve() (shape, system, error) {
	i := slices.IndexFunc(shapes, func(s shape) bool { return s.name == r.Shape })
	for _, g := range groups {
		for _, s := range g.systems {
			if i >= 0 && s.name == r.System {
				return shapes[i], s, nil
			}
		}
	}
	return shape{}, system{}, fmt.Errorf("unknown shape or system in %v", r)
}

// selection holds the names from the command line. An empty list selects the default.
type selection struct{ profiles, shapes, systems []string }

func (s *selection) addFlags(flags *flag.FlagSet) {
	addListFlag := func(list *[]string, name string, known []string) {
		choices := "all, " + strings.Join(known, ", ")
		flags.Func(name, "comma-separated `list` of: "+choices, func(text string) error {
			*list = strings.Split(text, ",")
			if text == "all" {
				*list = known
			}
			for _, item := range *list {
				if !slices.Contains(known, item) {
					return fmt.Errorf("unknown name %q; choose from %s", item, choices)
				}
			}
			return nil
		})
	}

	var shapeNames, systemNames []string
	for _, sh := range shapes {
		shapeNames = append(shapeNames, sh.name)
	}
	for _, g := range groups {
		for _, sys := range g.systems {
			systemNames = append(systemNames, sys.name)
		}
	}
	slices.Sort(systemNames)

	addListFlag(&s.profiles, "profiles", profiles)
	addListFlag(&s.shapes, "shapes", shapeNames)
	addListFlag(&s.systems, "systems", slices.Compact(systemNames))
}

func selects(list []string, name string) bool { return len(list) == 0 || slices.Contains(list, name) }

// plan returns the trials of one round, grouped by results table. The rows of a table are compared
// with each other, so they run consecutively.
func (s *selection) plan() (tables [][]row) {
	for _, profile := range profiles {
		for _, g := range groups {
			for _, sh := range shapes {
				if rows := s.table(profile, g, sh); len(rows) > 0 {
					tables = append(tables, rows)
				}
			}
		}
	}
	return tables
}

// table returns the selected rows of one results table, or nil if the table is not selected.
func (s *selection) table(profile string, g group, sh shape) (rows []row) {
	available := g.local
	if len(s.shapes) > 0 {
		available = g.shapes
	} else if profile == cloudProfile {
		available = g.cloud
	}
	isSelected := selects(s.profiles, profile) && selects(s.shapes, sh.name) && hasWord(available, sh.name)
	if !isSelected {
		return nil
	}

	for _, sys := range g.systems {
		if _, supported := sys.remark(sh); supported && selects(s.systems, sys.name) {
			rows = append(rows, row{profile, sh.name, sys.name})
		}
	}
	return rows
}
