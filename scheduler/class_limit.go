package scheduler

import (
	"fmt"
	"hash/maphash"

	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wire"
)

// Each agent class has a link to every group of jobs that the class serves. There can be one group
// for each combination of the class's queues and job types. These groups cannot be evicted from
// memory. When an agent connects, the leader therefore checks that the links fit within a memory
// limit. Agents with the same queues and types share a class, so their links are counted only once.

const (
	// groupLinkBytes is the estimated memory for one group in one class.
	groupLinkBytes = 96
	// maxFreeGroupLinksPerClass is the number of links that a class may have without counting
	// toward the memory limit.
	maxFreeGroupLinksPerClass = 256
)

var classHashSeed = maphash.MakeSeed()

// classMemoryCost describes how much an agent's class counts toward the memory limit. It is the
// zero value for a small class, which has at most maxFreeGroupLinksPerClass combinations of queue
// and job type.
type classMemoryCost struct {
	classHash      uint64 // hash of the class's namespace, queues and types
	groupLinkCount int
}

func classMemoryCostOf(row *model.Agent) classMemoryCost {
	links := len(row.Queues) * len(row.Capabilities)
	if links <= maxFreeGroupLinksPerClass {
		return classMemoryCost{}
	}
	return classMemoryCost{maphash.String(classHashSeed, queuesAndTypesKeyOf(row)), links}
}

// checkClassMemoryLimit returns an error if adding the agent's class would make the group links of
// all large classes exceed maxBytes. As an exception, a class of any size is accepted if it would
// be the only large class. A class is large if it has more than maxFreeGroupLinksPerClass links.
func (reg *agentRegistry) checkClassMemoryLimit(key model.Key, b classMemoryCost, maxBytes int) *wire.Error {
	if b.groupLinkCount == 0 {
		return nil
	}
	counted, links := make(map[uint64]bool), b.groupLinkCount
	for _, other := range reg.byKey {
		switch x := other.classMemoryCost; {
		case x.groupLinkCount == 0 || !other.connected || counted[x.classHash]:
		case x.classHash == b.classHash:
			return nil
		case other.key != key:
			counted[x.classHash], links = true, links+x.groupLinkCount
		}
	}
	if len(counted) == 0 || links*groupLinkBytes <= maxBytes {
		return nil
	}
	return &wire.Error{Code: "memory_full", Message: fmt.Sprintf(
		"the leader does not have enough memory for this agent's %d combinations of queue and job type; "+
			"give the agent fewer queues or types, use the same queues and types as a connected agent, or raise --memory", b.groupLinkCount)}
}
