package job

import (
	"fmt"
	"strings"
)

// PlacementWay is how the agent is chosen that gets a job, of those that may have it and have a
// free slot.
type PlacementWay string

// The ways. All but LeastLoaded, RoundRobin and Pack go by something, see Placement.By.
const (
	// LeastLoaded takes the agent that has the fewest jobs for its slots.
	LeastLoaded PlacementWay = "least_loaded"
	// RoundRobin takes the one that got its newest job longest ago, however many it has.
	RoundRobin PlacementWay = "round_robin"
	// Pack takes the fullest, so that others stay empty.
	Pack PlacementWay = "pack"
	// Lowest and Highest take the one that reports the least, or the most, of a gauge.
	Lowest  PlacementWay = "lowest"
	Highest PlacementWay = "highest"
	// Spread takes one where the fewest such jobs run, by the value of a label.
	Spread PlacementWay = "spread"
	// Sticky takes the agent that had the last job with the same key, for as long as it is there.
	Sticky PlacementWay = "sticky"
)

// Placement is a way to choose an agent. The zero value is LeastLoaded.
type Placement struct {
	Way PlacementWay
	// By names a gauge, a label or a key.
	By string
}

// MaxPlacement bounds the text of a placement, in bytes.
const MaxPlacement = 200

const placementForm = `least_loaded, round_robin, pack, "lowest GAUGE", "highest GAUGE", "spread LABEL" or "sticky KEY"`

// PlacementOf reads a placement, as it stands in a Spec. wrong says in a clause what is wrong
// with it; "" is nothing.
func PlacementOf(text string) (p Placement, wrong string) {
	way, by, _ := strings.Cut(text, " ")
	p = Placement{PlacementWay(way), by}
	if len(text) > MaxPlacement || !printable(text) || by != strings.TrimSpace(by) {
		return p, fmt.Sprintf("must be %s, in at most %d printable bytes", placementForm, MaxPlacement)
	}
	needs := ""
	switch p.Way {
	case "", LeastLoaded, RoundRobin, Pack:
		if by != "" {
			return p, fmt.Sprintf("has %q behind %s, which stands alone", by, way)
		}
		if p.Way == LeastLoaded {
			p.Way = ""
		}
	case Lowest, Highest:
		needs = "gauge"
	case Spread:
		needs = "label"
	case Sticky:
		needs = "key"
	default:
		return p, fmt.Sprintf("is %q; it must be %s", text, placementForm)
	}
	if needs != "" && by == "" {
		return p, fmt.Sprintf("names no %s, as in %q", needs, way+" "+strings.ToUpper(needs))
	}
	return p, ""
}

// String is the text that PlacementOf reads.
func (p Placement) String() string {
	switch {
	case p.Way == "":
		return string(LeastLoaded)
	case p.By == "":
		return string(p.Way)
	}
	return string(p.Way) + " " + p.By
}
