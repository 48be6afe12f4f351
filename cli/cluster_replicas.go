package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/sdk/go/client"
)

const (
	// clusterViewRounds is the maximum number of times that findClusterView asks the nodes while none of them
	// reports a leader. Once is not enough, because the network of a new pod can be slow to start.
	clusterViewRounds  = 4
	clusterViewTimeout = 5 * time.Second
)

// A scalePlan is the size that the nodes' StatefulSet is about to have.
type scalePlan struct {
	namespace, name string
	replicas        int
}

func newClusterCheckReplicasCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "check-replicas NAMESPACE STATEFULSET REPLICAS",
		Short: "Check that scaling a StatefulSet stops no member",
		Long: `Check that scaling a Kubernetes StatefulSet stops no member of the cluster. The Helm chart runs
this command as a hook, with the addresses of the Service and then of every possible pod in --addr.
The check passes if no node answers, because the cluster may not exist yet or may need a repair.`,
		Hidden: true,
		Args:   cobra.ExactArgs(3),
		RunE: withArgs(func(ctx context.Context, args []string) error {
			replicas, err := strconv.Atoi(args[2])
			if err != nil || replicas < 1 {
				return exit.Usagef("invalid number of replicas %q; use a positive integer", args[2])
			}

			view, errs := a.findClusterView(ctx)
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}

			// errs follows the order of --addr: the Service, then the pods that remain, then the pods that would stop.
			// If one of the latter rejects the credentials, it is a running node that may be a member, so the
			// check must not pass as if there were no cluster.
			stoppedPodErrs := errs[min(1+replicas, len(errs)):]
			if view == nil && slices.ContainsFunc(stoppedPodErrs, isCredentialError) {
				return exit.Failuref("change the keys and server.replicas in separate upgrades",
					"server.replicas=%d would stop a node that rejects this check's credentials:\n%v", replicas, errors.Join(errs...))
			}
			if view == nil {
				a.out.Printf("skipped the check, because no member of a cluster answered:\n%v\n", errors.Join(errs...))
				return nil
			}

			plan := scalePlan{namespace: args[0], name: args[1], replicas: replicas}
			if text := plan.objection(view); text != "" {
				a.out.Printf("%s", text)
				return &exit.Error{Code: exit.Failure}
			}
			a.out.Printf("the cluster can run with server.replicas=%d\n", replicas)
			return nil
		}),
	}
}

// findClusterView asks every address for its view of the cluster, and returns the most recent one.
// It prefers a view that has a leader. It also returns each address's error, and then that of the configuration.
func (a *app) findClusterView(ctx context.Context) (best *api.ClusterInfo, errs []error) {
	cfg, configErr := a.loadClientConfig()
	if configErr == nil {
		_, configErr = newClientFromConfig(cfg) // reads the CA file
	}
	if configErr != nil {
		// The keys may not exist before the first installation. A running node rejects a request without them.
		cfg = a.clientConfig("")
		cfg.CAFile = ""
	}

	for range clusterViewRounds {
		var views []*api.ClusterInfo
		views, errs = fetchClusterViews(ctx, cfg, cfg.Addrs)
		for _, view := range views {
			isMember := view != nil && len(view.Servers) > 0
			if isMember && (best == nil || isBetterView(view, best)) {
				best = view
			}
		}

		hasLeader := best != nil && best.Leader != ""
		if hasLeader || !ctxutil.Sleep(ctx, time.Second) {
			break
		}
	}
	return best, append(errs, configErr)
}

// fetchClusterViews returns a view or an error for each address.
func fetchClusterViews(ctx context.Context, cfg client.Config, addrs []string) ([]*api.ClusterInfo, []error) {
	views, errs := make([]*api.ClusterInfo, len(addrs)), make([]error, len(addrs))
	var wg sync.WaitGroup
	for i := range addrs {
		cfg.Addrs = addrs[i : i+1]
		c, err := newClientFromConfig(cfg)
		if err != nil {
			errs[i] = err
			continue
		}
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, clusterViewTimeout)
			defer cancel()
			views[i], errs[i] = c.Cluster.Get(ctx)
		})
	}
	wg.Wait()
	return views, errs
}

func isCredentialError(err error) bool {
	return hasCode(err, client.CodeUntrusted) || hasStatus(err, http.StatusUnauthorized) || hasStatus(err, http.StatusForbidden)
}

// isBetterView prefers a view that has a leader, and otherwise the one with the higher commit index.
func isBetterView(view, other *api.ClusterInfo) bool {
	if (view.Leader == "") != (other.Leader == "") {
		return view.Leader != ""
	}
	return view.Commit > other.Commit
}

// podOf returns the name of the pod that m runs in, and whether the plan stops that pod.
func (p scalePlan) podOf(m api.Member) (pod string, stops bool) {
	// The address starts with the pod's name, STATEFULSET-ORDINAL. Scaling down stops the highest ordinals.
	pod, _, _ = strings.Cut(m.Address, ".")
	suffix, ok := strings.CutPrefix(pod, p.name+"-")
	ordinal, err := strconv.Atoi(suffix)
	return pod, ok && err == nil && ordinal >= p.replicas
}

// objection explains why the plan is unsafe and what to do. It returns "" if the plan is safe.
func (p scalePlan) objection(view *api.ClusterInfo) string {
	var stoppingAlive, stoppingDown []api.Member
	voters := 0
	keptVoters := 0
	execPod := p.name + "-0" // where the suggested commands run; replaced below by a live voter that remains

	for _, member := range membersOrLocalView(view) {
		pod, stops := p.podOf(member)
		switch {
		case stops && member.Alive:
			stoppingAlive = append(stoppingAlive, member)
		case stops:
			stoppingDown = append(stoppingDown, member)
		case member.Alive && member.Voter && strings.HasPrefix(pod, p.name+"-"):
			execPod = pod
		}
		if member.Voter {
			voters++
			if !stops {
				keptVoters++
			}
		}
	}

	// Remove the nodes that are down first, because the others are needed for a quorum until then.
	toRemove := slices.Concat(stoppingDown, stoppingAlive)
	// Without a leader, no node can be removed, so allow any plan that can restore the quorum.
	restoresQuorum := view.Leader == "" && keptVoters > voters/2
	if len(toRemove) == 0 || restoresQuorum {
		return ""
	}

	var b strings.Builder
	fmt.Fprintf(&b, "server.replicas=%d would stop members of the cluster. Stopped nodes remain voters, so the cluster could lose its quorum.\n",
		p.replicas)
	if view.Leader == "" {
		fmt.Fprintf(&b, "The cluster has no leader, so it cannot remove them. Keep all %d voters in server.replicas until it has recovered.\n", voters)
		return b.String()
	}

	b.WriteString("Keep the previous number, or run these commands and then try again:\n")
	var claims []string
	for _, member := range toRemove {
		pod, _ := p.podOf(member)
		// Delete the volume too, because a later pod could not start with the data of a removed node.
		claims = append(claims, "data-"+pod)
		fmt.Fprintf(&b, "  kubectl -n %s exec %s -- orrery cluster remove %s --yes\n", p.namespace, execPod, member.Address)
	}
	fmt.Fprintf(&b, "  kubectl -n %s delete pvc %s --wait=false\n", p.namespace, strings.Join(claims, " "))
	return b.String()
}
