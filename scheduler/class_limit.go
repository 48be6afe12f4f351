package scheduler

import (
	"fmt"
	"hash/maphash"

	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/share"
	"github.com/orrery-io/orrery/internal/wire"
)

// The leader limits the memory that links between agent classes and job groups can use. An agent
// class is the set of agents with the same queues and job types. The class has a link to every
// group that it serves, and there can be one group for each pair of queue and type. These groups
// cannot be evicted from memory. When an agent connects, the leader therefore checks that the links
// of its class fit within the limit. Additional agents of the same class add no links.

const (
	// groupLinkBytes is the estimated memory of one link between an agent class and a group that
	// the class serves.
	groupLinkBytes = 96
	// maxFreeGroupLinksPerClass is the size of the largest agent class that is exempt from the
	// memory limit. A class's size is its number of links: one for each combination of queue and
	// job type.
	maxFreeGroupLinksPerClass = 256
)

var classHashSeed = maphash.MakeSeed()

// classMemoryCost describes how much an agent's class counts toward the memory limit. A small class
// is free, and its cost is the zero value. A class is small if it serves at most
// maxFreeGroupLinksPerClass combinations of queue and job type.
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

// checkClassMemoryLimit returns an error if the leader lacks the memory for a connecting agent's
// class. A class needs one group link for each combination of queue and job type that it serves.
//
// Only large classes count, which are those with more than maxFreeGroupLinksPerClass links.
// Together, their links may use at most maxBytes. However, a class of any size is accepted if it
// would be the only large class. If shared is set, each namespace is limited to its default share.
func (reg *agentRegistry) checkClassMemoryLimit(key model.Key, b classMemoryCost, maxBytes int, shared bool) *wire.Error {
	if b.groupLinkCount == 0 {
		return nil
	}
	var links share.Ledger
	counted := make(map[uint64]bool)
	for _, other := range reg.byKey {
		switch x := other.classMemoryCost; {
		case x.groupLinkCount == 0 || !other.connected || counted[x.classHash]:
		case x.classHash == b.classHash:
			return nil
		case other.key != key:
			counted[x.classHash] = true
			links.Add(other.namespace, int64(x.groupLinkCount))
		}
	}
	namespace, _ := key.Split()
	added, maxLinks := int64(b.groupLinkCount), int64(maxBytes/groupLinkBytes)
	overShare := shared && links.Exceeds(namespace, added, maxLinks)
	if len(counted) == 0 || links.Total()+added <= maxLinks && !overShare {
		return nil
	}
	return &wire.Error{Code: "memory_full", Message: fmt.Sprintf(
		"the leader does not have enough memory for this agent's %d combinations of queue and job type; "+
			"give the agent fewer queues or types, use the same queues and types as a connected agent, or raise --memory", b.groupLinkCount)}
}
