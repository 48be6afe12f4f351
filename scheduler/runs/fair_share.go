package runs

import (
	"cmp"
	"iter"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// Namespaces take turns in a shard's queue, but that alone does not keep a wait short. A shard
// dequeues nothing while its proposal is in flight, and the log commits proposals in order of
// arrival. A run therefore waits for about two proposals from every shard, event matcher and large
// cancellation. While namespaces compete, the limits in this file keep those proposals small. A
// namespace that has the leader to itself uses full batches.
const (
	// contendedRunsPerProposal limits the runs or jobs of one namespace in a proposal.
	contendedRunsPerProposal = 64
	// contendedInboxMessages limits the messages that one transition consumes.
	contendedInboxMessages = 1024
	// contentionWindow is how long a namespace counts as active after one of its runs was enqueued.
	contentionWindow = time.Second
)

// namespaceActivity tracks whether namespaces compete for the leader. It is safe for concurrent use,
// and the zero value is ready for use.
type namespaceActivity struct {
	mu sync.Mutex
	// latest is the namespace that was active last, at latestAt. otherAt is the last time at which
	// any other namespace was active.
	latest            string
	latestAt, otherAt time.Time
}

// record notes that a namespace has work.
func (a *namespaceActivity) record(namespace string) {
	namespace = cmp.Or(namespace, job.DefaultNamespace)
	a.mu.Lock()
	defer a.mu.Unlock()
	if namespace != a.latest {
		a.latest, a.otherAt = namespace, a.latestAt
	}
	a.latestAt = time.Now()
}

// isContended reports whether a namespace other than the given one is active.
func (a *namespaceActivity) isContended(namespace string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	at := a.latestAt
	if cmp.Or(namespace, job.DefaultNamespace) == a.latest {
		at = a.otherAt
	}
	return time.Since(at) < contentionWindow
}

// maxRunsPerProposal returns how many runs or jobs of a namespace the next proposal may change.
func (a *namespaceActivity) maxRunsPerProposal(namespace string) int {
	if a.isContended(namespace) {
		return contendedRunsPerProposal
	}
	return maxRunsPerBatch
}

// proposals divides the commands of one namespace into proposals. It chooses the size of each
// proposal when the caller is ready for it.
func (a *namespaceActivity) proposals(items []command.Item) iter.Seq[[]command.Item] {
	return func(yield func([]command.Item) bool) {
		for rest := items; len(rest) > 0; {
			n := min(len(rest), a.maxRunsPerProposal(rest[0].Namespace))
			if !yield(rest[:n:n]) {
				return
			}
			rest = rest[n:]
		}
	}
}
