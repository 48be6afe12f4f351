package cli

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

func newClusterRemoveCmd(a *app) *cobra.Command {
	var yes, force bool
	cmd := &cobra.Command{
		Use:   "remove ID",
		Short: "Permanently remove a node from the cluster",
		Long: `Permanently remove a node from the cluster. ID can be a unique prefix of the node's ID,
or the node's cluster address.

If the node is running, it stops. It can rejoin only as a new node: once the cluster is
healthy, move its data directory aside and start it with --join.

A lost node still counts toward the quorum size, so remove it before another node fails.`,
		Example: `  orrery cluster remove n-k3xq7w2abc
  orrery cluster drain n-k3xq7w2abc && orrery cluster remove n-k3xq7w2abc --yes`,
		Args: oneArg("a node ID"),
		RunE: withArgs(func(ctx context.Context, args []string) error {
			member, err := a.resolveMember(ctx, args[0])
			if err != nil {
				return err
			}

			if !yes {
				if err := a.requireConfirmation(ctx, removeMemberPrompt(member)); err != nil {
					return err
				}
			}

			cluster, err := a.client.Cluster.RemoveMember(ctx, member.ID, force)
			if err != nil {
				return err
			}
			if len(cluster.Servers) == 0 { // the response came from the removed node, which no longer lists any members
				return a.out.PrintResult(cluster, "%s was removed from the cluster\n", member.ID)
			}
			return a.out.PrintResult(cluster, "%s was removed from the cluster; %s left\n",
				member.ID, textutil.FormatCount(len(cluster.Servers), "node"))
		}),
	}

	registerYesFlag(cmd, &yes)
	cmd.Flags().BoolVar(&force, "force", false,
		"remove the node even if too few other nodes are reachable for a quorum; the removal takes effect when enough nodes are reachable again")
	return cmd
}

func removeMemberPrompt(member api.Member) string {
	label := member.ID
	if member.Address != "" {
		label += " (" + member.Address + ")"
	}
	switch {
	case member.Leader:
		return label + " is the leader. It will transfer leadership and stop, and can rejoin only as a new node. Continue?"
	case member.Alive:
		return label + " is running. It will stop, and can rejoin only as a new node. Continue?"
	}
	return label + " will be removed from the cluster, and can rejoin only as a new node. Continue?"
}

func newClusterTransferCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "transfer [ID]",
		Short: "Transfer leadership to another node",
		Long: `Transfer leadership to the given node or, without an ID, to the most up-to-date follower.
Requests are delayed briefly during the transfer, but do not fail.`,
		Example: `  orrery cluster transfer
  orrery cluster transfer n-k3xq7w2abc`,
		Args: requireArgCount(0, 1, "at most one node ID"),
		RunE: withArgs(func(ctx context.Context, args []string) error {
			targetID := ""
			if len(args) > 0 {
				member, err := a.resolveMember(ctx, args[0])
				if err != nil {
					return err
				}
				targetID = member.ID
			}

			leader, err := a.client.Cluster.TransferLeadership(ctx, targetID)
			if err != nil {
				return err
			}
			return a.out.PrintResult(map[string]string{"leader": leader}, "%s is now the leader\n", leader)
		}),
	}
}

func newClusterDrainCmd(a *app) *cobra.Command {
	var off bool
	cmd := &cobra.Command{
		Use:   "drain ID",
		Short: "Move agents off a node before maintenance",
		Long: `Move agents off a node before you stop it. The agents reconnect to other nodes without
interrupting their jobs. While the node is draining, it accepts no new agents and /readyz
reports that it is not ready. It remains a voting member of the cluster.

The drain ends when you run this command with --off or restart the node.`,
		Example: `  orrery cluster drain n-k3xq7w2abc
  orrery cluster drain n-k3xq7w2abc --off`,
		Args: oneArg("a node ID"),
		RunE: withArgs(func(ctx context.Context, args []string) error {
			member, err := a.resolveMember(ctx, args[0])
			if err != nil {
				return err
			}

			cluster, err := a.client.Cluster.DrainNode(ctx, member.ID, !off)
			switch {
			case err != nil:
				return err
			case off:
				return a.out.PrintResult(cluster, "%s is accepting agents again\n", member.ID)
			}
			return a.out.PrintResult(cluster, "%s is draining; its agents are moving to other nodes\n", member.ID)
		}),
	}

	cmd.Flags().BoolVar(&off, "off", false, "end the drain")
	return cmd
}

func newClusterVerifyCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "verify",
		Short: "Verify that all nodes have identical data",
		Long: `Verify that all nodes have identical data. Each node hashes all of its rows at the same log
index, and the hashes are compared. The exit code is 1 if a node differs or does not respond.

A node that differs from a majority of the voters stops, quarantines its database and
fetches the state from the leader.

This command also lists anomalies (intact rows that break a consistency rule) and how to
repair them. Conflicts, such as a node that the leader does not list, are printed as
warnings. Neither anomalies nor conflicts affect the exit code.`,
		Args: noArgs,
		RunE: withArgs(func(ctx context.Context, _ []string) error {
			verification, err := a.client.Cluster.Verify(ctx)
			if err != nil {
				return err
			}

			if a.out.JSONMode {
				err = a.out.PrintJSON(verification)
			} else {
				err = a.showVerification(verification)
			}
			if err != nil {
				return err
			}

			a.warnAboutConflicts(ctx)
			return checkHashesMatch(verification)
		}),
	}
}

// warnAboutConflicts prints a warning for each conflict that a cluster member reports. For example,
// a member may have seen a node that is missing from the leader's member list. Verification
// compares only the listed nodes, so it would overlook that node.
//
// If the cluster status is unavailable, warnAboutConflicts prints nothing.
func (a *app) warnAboutConflicts(ctx context.Context) {
	cluster, err := a.client.Cluster.Get(ctx)
	if err != nil {
		return
	}
	for _, member := range cluster.Members {
		for _, conflict := range member.Conflicts {
			a.out.StderrPrintf("warning: only the nodes that the leader lists as members were compared, and %s reports: %s\n", member.ID, conflict)
		}
	}
}

func (a *app) showVerification(result *api.Verification) error {
	table := a.out.NewTable("ID", "HASH AT "+fmt.Sprint(result.Index))
	for _, id := range slices.Sorted(maps.Keys(result.Hashes)) {
		table.AddRow(id, result.Hashes[id])
	}
	for _, id := range slices.Sorted(maps.Keys(result.Inconsistencies)) {
		table.AddRow(id, result.Inconsistencies[id])
	}
	for _, id := range result.Missing {
		table.AddRow(id, "no response")
	}
	if err := table.Flush(); err != nil {
		return err
	}

	if result.Equal && len(result.Missing) == 0 {
		a.out.Printf("\nall nodes have identical data (%d verified)\n", len(result.Hashes))
	}
	if result.Anomalies != nil {
		a.showAnomalies(result)
	}
	return nil
}

func (a *app) showAnomalies(result *api.Verification) {
	anomalies := result.Anomalies
	if isVerified := checkHashesMatch(result) == nil; !isVerified {
		// Withhold the repairs. Some of them involve restoring a backup, and a backup from a diverged node
		// would spread that node's data to all nodes.
		a.out.Printf("\nanomalies: %d (do not repair them until all nodes have identical data)\n", anomalies.Count)
		for _, anomaly := range anomalies.List {
			a.out.Printf("\n%s %s\n", anomaly.Resource, anomaly.Problem)
		}
	} else {
		a.out.Printf("\nanomalies: %d (backups and restores still work)\n", anomalies.Count)
		for _, anomaly := range anomalies.List {
			a.out.Printf("\n%s %s\n  repair: %s\n", anomaly.Resource, anomaly.Problem, anomaly.Repair)
		}
	}

	if omitted := anomalies.Count - len(anomalies.List); omitted > 0 {
		a.out.Printf("\n%d more not shown\n", omitted)
	}
}

// noMajorityDocs is the section of the documentation that explains how to resolve a divergence.
const noMajorityDocs = "/docs/operations/troubleshooting#if-no-majority-agrees"

// checkHashesMatch returns an error unless every node responded with the same hash. A node that finds its
// own database inconsistent appears in result.Inconsistencies instead of result.Hashes. If there are
// several problems, the error describes only the first.
func checkHashesMatch(result *api.Verification) error {
	noneIsConsistent := len(result.Inconsistencies) > 0 && len(result.Hashes) == 0
	switch {
	case len(result.Resyncing) > 0:
		return exit.Failuref("check the disk, keep db/quarantine-* in the data directory for a bug report, and run `orrery cluster verify` again when the node is ready",
			"diverged from the majority and now resynchronizing: %s", strings.Join(result.Resyncing, ", "))
	case noneIsConsistent && len(result.Missing) > 0:
		return exit.Failuref("start the other nodes, which may have intact copies, and verify again",
			"every node that responded has an inconsistent database")
	case noneIsConsistent:
		return exit.Failuref("revert any change that a SQLite tool made; otherwise leave the data directories unchanged, check the disks, and restore an earlier backup; please report this as a bug",
			"every node has an inconsistent database")
	case len(result.Inconsistencies) > 0:
		return exit.Failuref("if a majority of the nodes are healthy and have identical data, stop each affected node, check its disk, "+
			"move its db directory aside and restart it to fetch a snapshot from the leader",
			"the database is inconsistent on %s", textutil.FormatCount(len(result.Inconsistencies), "node"))
	case !result.Equal:
		return exit.Failuref("no copy of the data is shared by a majority of the voters, so nothing was changed; keep all data directories, start any voters that are down, and verify again; "+
			"if the nodes still differ, see "+noMajorityDocs,
			"the nodes have different data")
	case len(result.Missing) > 0:
		others := "the others have identical data"
		if len(result.Hashes) == 1 {
			others = "only one node responded, so nothing was compared"
		}
		return exit.Failuref("run `orrery cluster status`, and check the log of each node that did not respond; a node exits if verification finds that its database is damaged",
			"%s did not respond; %s", textutil.FormatCount(len(result.Missing), "node"), others)
	}
	return nil
}

func newClusterSnapshotCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "snapshot",
		Short: "Snapshot a node's database and compact its Raft log",
		Long: `Sync the database of the node at --addr to disk and compact its Raft log. Nodes do this
automatically, but a node starts faster if you run this command before you restart it.`,
		Args: noArgs,
		RunE: withArgs(func(ctx context.Context, _ []string) error {
			index, err := a.client.Cluster.Snapshot(ctx)
			if err != nil {
				return err
			}
			return a.out.PrintResult(map[string]uint64{"index": index}, "snapshot saved at log index %d\n", index)
		}),
	}
}
