package scheduler

import (
	"fmt"
	"hash/maphash"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

// Each class of agents is linked to every group that it serves, and a class can serve one group for
// each combination of its queues and types. Those groups cannot be spilled, so the links are limited
// when agents connect. Agents with the same queues and types share a class and count once.

const (
	// groupLinkBytes is the estimated memory for one group in one class.
	groupLinkBytes = 96
	// maxUncountedLinks is the number of combinations up to which a class is not counted.
	maxUncountedLinks = 256
)

var classHashSeed = maphash.MakeSeed()

// classCost describes the class of an agent that serves more than maxUncountedLinks combinations of queue and
// type. It is zero for other agents.
type classCost struct {
	classHash uint64 // a hash of the class's signature
	linkCount int
}

func classCostOf(row *job.Agent) classCost {
	links := len(row.Queues) * len(row.Capabilities)
	if links <= maxUncountedLinks {
		return classCost{}
	}
	return classCost{maphash.String(classHashSeed, classSignature(row)), links}
}

// checkClassCost returns an error if a connecting agent would take the links of all classes beyond
// maxBytes. The first class is always accepted.
func (reg *agentRegistry) checkClassCost(key job.Key, b classCost, maxBytes int) *wire.Error {
	if b.linkCount == 0 {
		return nil
	}
	counted, links := make(map[uint64]bool), b.linkCount
	for _, other := range reg.byKey {
		switch x := other.classCost; {
		case x.linkCount == 0 || !other.connected || counted[x.classHash]:
		case x.classHash == b.classHash:
			return nil
		case other.key != key:
			counted[x.classHash], links = true, links+x.linkCount
		}
	}
	if len(counted) == 0 || links*groupLinkBytes <= maxBytes {
		return nil
	}
	return &wire.Error{Code: "memory_full", Message: fmt.Sprintf(
		"the leader has no memory for another distinct set of %d combinations of queue and job type; "+
			"give the agent fewer queues or types, or the same ones as a connected agent, or raise --memory", b.linkCount)}
}
