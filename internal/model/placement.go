package model

import (
	"fmt"
	"math"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// PlacementStrategy is a method of choosing among the eligible agents that have a free slot.
type PlacementStrategy string

// Placement strategies. All except LeastLoaded, RoundRobin and Pack need a Placement.Argument.
const (
	// LeastLoaded chooses the agent with the fewest jobs relative to its slots.
	LeastLoaded PlacementStrategy = "least_loaded"
	// RoundRobin chooses the agent that least recently received a job, regardless of its load.
	RoundRobin PlacementStrategy = "round_robin"
	// Pack chooses the busiest agent, so that other agents stay idle.
	Pack PlacementStrategy = "pack"
	// Lowest and Highest choose the agent that reports the lowest or highest value of a gauge.
	Lowest  PlacementStrategy = "lowest"
	Highest PlacementStrategy = "highest"
	// Spread groups agents by the value of a label. It chooses an agent from the least busy group.
	// Only jobs with the same placement count toward how busy a group is.
	Spread PlacementStrategy = "spread"
	// Sticky chooses the agent that received the previous job with the same key, as long as that
	// agent is available.
	Sticky PlacementStrategy = "sticky"
)

// Placement is a placement strategy with its argument. The zero value means LeastLoaded.
type Placement struct {
	Strategy PlacementStrategy
	// Argument is the gauge, label or key that the strategy uses.
	Argument string
}

const placementSyntax = `least_loaded, round_robin, pack, "lowest GAUGE", "highest GAUGE", "spread LABEL" or "sticky KEY"`

// ParsePlacement parses the Placement field of a job.Spec. The second result describes why the text
// is invalid, and is "" if it is valid.
func ParsePlacement(text string) (p Placement, problem string) {
	strategy, argument, _ := strings.Cut(text, " ")
	p = Placement{Strategy: PlacementStrategy(strategy), Argument: argument}
	if len(text) > job.MaxPlacementBytes || !textutil.IsPrintable(text) || argument != strings.TrimSpace(argument) {
		return p, fmt.Sprintf("must be %s, and at most %d bytes of printable text", placementSyntax, job.MaxPlacementBytes)
	}

	argumentKind := ""
	switch p.Strategy {
	case "", LeastLoaded, RoundRobin, Pack:
		if argument != "" {
			return p, fmt.Sprintf("has the argument %q, but %s takes no argument", argument, strategy)
		}
		if p.Strategy == LeastLoaded {
			p.Strategy = ""
		}
	case Lowest, Highest:
		argumentKind = "gauge"
	case Spread:
		argumentKind = "label"
	case Sticky:
		argumentKind = "key"
	default:
		return p, fmt.Sprintf("is %q; it must be %s", text, placementSyntax)
	}

	if argumentKind != "" && argument == "" {
		return p, fmt.Sprintf("is missing a %s; use %q", argumentKind, strategy+" "+strings.ToUpper(argumentKind))
	}
	return p, ""
}

// GaugeRank returns an agent's rank under the Lowest or Highest strategy, given the agent's gauges.
// Lower ranks are preferred, and an agent that does not report the gauge ranks last.
func (p Placement) GaugeRank(gauges map[string]float64) float64 {
	value, ok := gauges[p.Argument]
	switch {
	case !ok || math.IsNaN(value):
		return math.Inf(1)
	case p.Strategy == Highest:
		return -value
	}
	return value
}

// String formats p in the syntax that ParsePlacement accepts.
func (p Placement) String() string {
	switch {
	case p.Strategy == "":
		return string(LeastLoaded)
	case p.Argument == "":
		return string(p.Strategy)
	}
	return string(p.Strategy) + " " + p.Argument
}
