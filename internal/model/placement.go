package model

import (
	"fmt"
	"strings"

	"github.com/orrery-io/orrery/api/job"
)

// PlacementStrategy is how the agent is chosen that gets a job, of those that may have it and have a
// free slot.
type PlacementStrategy string

// The strategies. All except LeastLoaded, RoundRobin and Pack need a Placement.Argument.
const (
	// LeastLoaded takes the agent that has the fewest jobs for its slots.
	LeastLoaded PlacementStrategy = "least_loaded"
	// RoundRobin takes the one that got its newest job longest ago, however many it has.
	RoundRobin PlacementStrategy = "round_robin"
	// Pack takes the fullest, so that others stay empty.
	Pack PlacementStrategy = "pack"
	// Lowest and Highest take the one that reports the least, or the most, of a gauge.
	Lowest  PlacementStrategy = "lowest"
	Highest PlacementStrategy = "highest"
	// Spread takes one where the fewest such jobs run, by the value of a label.
	Spread PlacementStrategy = "spread"
	// Sticky takes the agent that had the last job with the same key, for as long as it is there.
	Sticky PlacementStrategy = "sticky"
)

// Placement is a way to choose an agent. The zero value is LeastLoaded.
type Placement struct {
	Strategy PlacementStrategy
	// Argument names a gauge, a label or a key.
	Argument string
}

const placementSyntax = `least_loaded, round_robin, pack, "lowest GAUGE", "highest GAUGE", "spread LABEL" or "sticky KEY"`

// ParsePlacement parses the Placement field of a job.Spec. problem describes why text is invalid,
// and is "" if it is valid.
func ParsePlacement(text string) (p Placement, problem string) {
	strategy, by, _ := strings.Cut(text, " ")
	p = Placement{PlacementStrategy(strategy), by}
	if len(text) > job.MaxPlacementBytes || !isPrintable(text) || by != strings.TrimSpace(by) {
		return p, fmt.Sprintf("must be %s, in at most %d printable bytes", placementSyntax, job.MaxPlacementBytes)
	}
	needs := ""
	switch p.Strategy {
	case "", LeastLoaded, RoundRobin, Pack:
		if by != "" {
			return p, fmt.Sprintf("has %q behind %s, which stands alone", by, strategy)
		}
		if p.Strategy == LeastLoaded {
			p.Strategy = ""
		}
	case Lowest, Highest:
		needs = "gauge"
	case Spread:
		needs = "label"
	case Sticky:
		needs = "key"
	default:
		return p, fmt.Sprintf("is %q; it must be %s", text, placementSyntax)
	}
	if needs != "" && by == "" {
		return p, fmt.Sprintf("names no %s, as in %q", needs, strategy+" "+strings.ToUpper(needs))
	}
	return p, ""
}

// String is the text that ParsePlacement reads.
func (p Placement) String() string {
	switch {
	case p.Strategy == "":
		return string(LeastLoaded)
	case p.Argument == "":
		return string(p.Strategy)
	}
	return string(p.Strategy) + " " + p.Argument
}
