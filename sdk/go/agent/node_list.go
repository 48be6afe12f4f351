package agent

import (
	"math/rand/v2"
	"slices"
	"sync"
)

// maxAdvertisedAddrs is far above the size of a real cluster.
const maxAdvertisedAddrs = 100

// nodeList holds the cluster's addresses. Each agent has its own random order, so the agents of a failed
// node spread over the remaining nodes. It is safe for concurrent use.
type nodeList struct {
	mu         sync.Mutex
	configured []string
	// advertised holds the addresses from the nodes that are not also configured.
	advertised []string
	// preferred holds the addresses that were ready when the session stopped responding.
	preferred []string
}

func newNodeList(addrs []string) *nodeList { return &nodeList{configured: shuffled(addrs)} }

func shuffled(addrs []string) []string {
	addrs = slices.Clone(addrs)
	rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	return addrs
}

// takeFirstChoices returns the preferred addresses and then the configured ones, and clears the preference.
func (n *nodeList) takeFirstChoices() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	addrs := slices.Concat(n.configured, n.advertised)
	addrs = slices.DeleteFunc(addrs, func(addr string) bool { return !slices.Contains(n.preferred, addr) })
	n.preferred = nil
	return appendMissing(addrs, n.configured)
}

func appendMissing(to, addrs []string) []string {
	for _, addr := range addrs {
		if !slices.Contains(to, addr) {
			to = append(to, addr)
		}
	}
	return to
}

func (n *nodeList) prefer(addrs []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.preferred = slices.Clone(addrs)
}

// moveToEnd makes addr the last to try among the configured or the advertised addresses.
func (n *nodeList) moveToEnd(addr string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, list := range [][]string{n.configured, n.advertised} {
		if i := slices.Index(list, addr); i >= 0 {
			copy(list[i:], list[i+1:])
			list[len(list)-1] = addr
		}
	}
}

// all returns the configured addresses and then the advertised ones.
func (n *nodeList) all() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Concat(n.configured, n.advertised)
}

func (n *nodeList) count() int { return len(n.all()) }

func (n *nodeList) advertisedAddrs() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.advertised)
}

func (n *nodeList) setAdvertised(addrs []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	all := appendMissing(slices.Clone(n.configured), addrs[:min(len(addrs), maxAdvertisedAddrs)])
	n.advertised = shuffled(all[len(n.configured):])
}
