package health

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/lang/selector"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/scheduler/runs"
)

const (
	// refreshInterval is the minimum time between two runs of a check.
	refreshInterval = time.Second
	// maxCacheLifetime limits how long the results of expensive checks are reused.
	maxCacheLifetime = 5 * time.Second
	// checkTimeout limits how long Check waits for new results.
	checkTimeout = 5 * time.Second
	// maxClusterAge is the age at which the results of the cluster checks are no longer used.
	maxClusterAge = 15 * time.Second
)

// Cluster is the part of *cluster.Node that the checks use.
type Cluster interface {
	Leader() string
	ReadIndex(ctx context.Context) (uint64, error)
	Members(ctx context.Context) ([]api.Member, error)
}

// Config configures a Checker. Every field except ClusterCAIDs and CallNode is required.
type Config struct {
	NodeID      string
	Machine     *fsm.Machine
	Cluster     Cluster
	Definitions *runs.DefinitionCache
	// LocalStatus returns this node's status. It must not block.
	LocalStatus func() NodeStatus
	// CheckChannel returns an error if this node cannot send to a channel. It must not block or reveal secrets.
	CheckChannel func(*model.Channel) error
	// KeyUsage asks the leader for the usage of up to limit keys with a prefix. A key that equals the prefix is first.
	KeyUsage func(ctx context.Context, namespace, prefix string, limit int) ([]api.KeyUsage, int, error)
	// ClusterCAIDs returns the key IDs of the cluster's CAs, starting with the one in use. It is nil without --tls-auto.
	ClusterCAIDs func() []string
	// CallNode sends an RPC to another member. It is nil on a standalone node.
	CallNode func(ctx context.Context, node, method string, body []byte) ([]byte, error)
}

// Checker produces health reports. It is safe for concurrent use.
type Checker struct {
	cfg Config
	// requests carries a buffered channel for the results of the namespace checks.
	requests       chan chan *findings
	latestCluster  atomic.Pointer[clusterFindings]
	latestChannels atomic.Pointer[channelReport]

	// Only the goroutine that runs the namespace checks uses the remaining fields.
	selectors        selector.Cache
	gaps             gapCache
	approvals        approvalCache
	hangs            HangFinder
	openWork         map[string]map[job.ID]openWork // by namespace and schedule
	workflowVerdicts map[model.Key]workflowVerdict
	round            uint64                   // counts the calls of checkOpenWork
	costByNamespace  map[string]time.Duration // how long the latest checks took
	keyBlockers      map[string][]job.ID      // by namespace; see findKeyBlockers
	// releasable is nil until the current check of the namespaces has read the jobs.
	releasable *[]query.ReleasableJobs
	// owedRollbacks is cached in the same way.
	owedRollbacks *[]query.OwedRollbacks
}

// New returns a Checker. Its reports have the status unknown unless Run is running.
func New(cfg Config) *Checker {
	return &Checker{
		keyBlockers:      map[string][]job.ID{},
		cfg:              cfg,
		gaps:             gapCache{},
		openWork:         map[string]map[job.ID]openWork{},
		workflowVerdicts: map[model.Key]workflowVerdict{},
		requests:         make(chan chan *findings),
		selectors:        selector.Cache{MaxBytes: 1 << 20},
	}
}

// Run serves Check until ctx ends, and then returns nil. It checks namespaces only on demand. It checks
// the members of a cluster continuously, in order to know how long a problem has lasted.
func (c *Checker) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()

	standalone := c.cfg.CallNode == nil
	if !standalone {
		wg.Go(func() {
			c.checkCluster(ctx)
			for ctxutil.Sleep(ctx, refreshInterval) {
				c.checkCluster(ctx)
			}
		})
	}

	var cached *findings
	var expiry time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case reply := <-c.requests:
			if start := time.Now(); !start.Before(expiry) {
				if standalone {
					c.checkCluster(ctx)
				}
				cached = c.checkNamespaces(ctx)
				// Reuse the results for ten times as long as they took, so that frequent requests add little load.
				lifetime := min(max(10*time.Since(start), refreshInterval), maxCacheLifetime)
				expiry = time.Now().Add(lifetime)
			}
			reply <- cached
		}
	}
}

// Check returns the conditions of the cluster and of all namespaces. The results can be a few seconds
// old. Check returns within five seconds, or when ctx ends, and lists the kinds for which it has no
// results as unchecked. The caller may modify the report.
func (c *Checker) Check(ctx context.Context) api.HealthReport {
	namespaces := c.awaitNamespaces(ctx)
	cluster := c.currentCluster()
	if namespaces == nil || !cluster.caughtUp {
		namespaces = uncheckedNamespaces()
	}
	return newReport(&cluster.findings, namespaces)
}

// awaitNamespaces returns the results of the namespace checks, or nil after a timeout.
func (c *Checker) awaitNamespaces(ctx context.Context) *findings {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()

	reply := make(chan *findings, 1)
	select {
	case c.requests <- reply:
	case <-ctx.Done():
	}

	select {
	case f := <-reply:
		return f
	case <-ctx.Done():
		return nil
	}
}

// currentCluster returns the latest results of the cluster checks, unless they are outdated.
func (c *Checker) currentCluster() *clusterFindings {
	latest := c.latestCluster.Load()
	recent := latest != nil && time.Since(latest.startedAt) <= maxClusterAge
	if !recent || (latest.caughtUp && c.cfg.Cluster.Leader() == "") {
		latest = &clusterFindings{findings: findings{now: c.cfg.Machine.Now()}}
		latest.skip(ClusterKinds()...)
	}
	return latest
}

// NodeStatuses returns each member's latest status, which is nil if the member did not respond. The
// caller must not modify the result.
func (c *Checker) NodeStatuses() map[string]*NodeStatus { return c.currentCluster().statusByNode }
