package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newClusterCmd(a *app) *cobra.Command {
	cmd := asCommandGroup(&cobra.Command{
		Use:   "cluster",
		Short: "See and change the nodes of the cluster",
		Long: `See and change the nodes of the cluster. Any node can be asked; what only the
leader can do is handed on to it.`,
		Example: `  orrery cluster status
  orrery cluster drain n-k3xq7w2abc && … && orrery cluster drain n-k3xq7w2abc --off
  orrery cluster remove n-k3xq7w2abc`,
	})
	cmd.AddCommand(
		newClusterStatusCmd(a), newClusterMembersCmd(a), newClusterJoinCmd(a), newClusterRemoveCmd(a), newClusterTransferCmd(a),
		newClusterDrainCmd(a), newClusterVerifyCmd(a), newClusterSnapshotCmd(a), newClusterKeyCmd(a), newClusterRecoverCmd(a),
	)
	return cmd
}

func newClusterStatusCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "status",
		Short: "Show the nodes, and what is wrong with them",
		Long: `Show the nodes as the leader sees them, and what is wrong with them. Without a
leader it shows what the node that was asked knows, and ends with code 1.`,
		Args: noArgs(),
		RunE: a.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
			cl, err := c.Cluster(ctx)
			if err != nil {
				return err
			}
			if a.out.JSONMode {
				err = a.out.PrintJSON(cl)
			} else {
				err = a.showCluster(cl, time.Now())
			}
			if err == nil && cl.Leader == "" {
				err = &exit.Error{Code: exit.Failure} // what is wrong was said
			}
			return err
		}),
	}
}

// showCluster writes one line about the cluster, the table of its nodes, and a
// sentence for each thing that is wrong.
func (a *app) showCluster(cl *api.ClusterInfo, now time.Time) error {
	name := cl.ClusterID
	switch {
	case name == "" && cl.Refetching:
		a.out.Printf("node %s has lost its database, and waits for the leader to send it a copy\n", cl.Node)
	case name == "":
		a.out.Printf("node %s belongs to no cluster yet\n", cl.Node)
	case cl.Leader == "":
		a.out.Printf("cluster %s, %s, no leader\n", name, textutil.Plural(len(cl.Servers), "node"))
	default:
		a.out.Printf("cluster %s, %s, %s leads in term %d\n", name, textutil.Plural(len(cl.Servers), "node"), cl.Leader, cl.Term)
	}
	members := membersOrLocalView(cl)
	if len(members) > 0 && name != "" {
		a.out.Printf("\n")
		if err := membersTable(a.out.Stdout, members, now).Flush(); err != nil {
			return err
		}
	}
	if warnings := clusterWarnings(cl, members, now); len(warnings) > 0 {
		a.out.Printf("\n")
		for _, text := range warnings {
			a.out.Printf("%s\n", output.Sanitize(text))
		}
	}
	return nil
}

// membersOrLocalView are the members, or what is known of them without the leader.
func membersOrLocalView(cl *api.ClusterInfo) []api.Member {
	if len(cl.Members) > 0 {
		return cl.Members
	}
	members := make([]api.Member, len(cl.Servers))
	for i, s := range cl.Servers {
		m := api.Member{Server: s, Leader: s.ID == cl.Leader, Stale: true}
		if s.ID == cl.Node {
			m.Alive, m.Applied, m.Version, m.Installing = true, cl.Applied, cl.Version, cl.Installing
		}
		members[i] = m
	}
	return members
}

func membersTable(w io.Writer, members []api.Member, now time.Time) *output.Table {
	t := output.NewTable(w, "ID", "ROLE", "STATE", "ADDRESS", "API", "VERSION", "APPLIED", "LAG", "MEMORY", "CONTACT")
	t.DroppableHeaders = []string{"API", "VERSION", "MEMORY", "APPLIED"}
	for _, m := range members {
		applied, lag, memory := "", "", ""
		if m.Applied > 0 {
			applied = fmt.Sprint(m.Applied)
		}
		if !m.Stale {
			lag = fmt.Sprint(m.Lag)
		}
		if m.Memory != nil {
			memory = textutil.FormatBytes(m.Memory.Used) + " of " + textutil.FormatBytes(m.Memory.Limit)
		}
		t.AddRow(m.ID, memberRole(m), memberState(m), m.Address, m.HTTP, m.Version, applied, lag, memory, output.FormatAge(job.TimeOf(m.LastContact), now))
	}
	return t
}

func memberRole(m api.Member) string {
	switch {
	case m.Leader:
		return "leader"
	case m.Voter:
		return "voter"
	}
	return "joining"
}

func memberState(m api.Member) string {
	switch {
	case m.Installing != nil:
		return "receiving " + snapshotProgressText(m.Installing)
	case m.State == "troubled":
		return "in trouble"
	case m.State != "":
		return string(m.State)
	case m.Alive: // the node that was asked, which says no more of itself
		return "ready"
	}
	return "unknown"
}

func snapshotProgressText(in *api.SnapshotProgress) string {
	if in.Size <= 0 {
		return textutil.FormatBytes(in.Bytes)
	}
	return fmt.Sprintf("%d%%", 100*in.Bytes/in.Size)
}

// lagWarningThreshold is from which lag on a node is worth a sentence, in entries of the log.
const lagWarningThreshold = 1000

// clusterWarnings are sentences about what is wrong with the cluster, the worst first.
func clusterWarnings(cl *api.ClusterInfo, members []api.Member, now time.Time) []string {
	var all []string
	warnf := func(format string, args ...any) { all = append(all, fmt.Sprintf(format, args...)) }
	voters, alive, stale := 0, 0, false
	versions := map[string]bool{}
	for _, m := range members {
		stale = stale || m.Stale
		if m.Version != "" {
			versions[m.Version] = true
		}
		if m.Voter {
			voters++
			if m.Alive {
				alive++
			}
		}
	}
	majority := voters/2 + 1
	switch {
	case cl.ClusterID == "" && cl.Refetching:
		warnf("start the other nodes; if every node has lost its database, keep the data directories: stop all nodes and run `orrery cluster recover` on the one with the most recent data (compare them with --dry-run)")
	case cl.ClusterID == "":
		warnf("%s", cmp.Or(cl.Waiting, "it waits for the other nodes, or for one to let it join; its log says whom it waits for"))
	case cl.Leader == "":
		warnf("there is no leader: nothing can be recorded until %d of the %s reach each other; start those that are down", majority, textutil.Plural(voters, "voter"))
		warnf("when all came back with other addresses, start one again with --join and the address of another")
		warnf("when that many are gone for good: `orrery cluster recover --help`")
	case stale:
		warnf("the leader could not be asked; this is what node %s knows: %s", cl.Node, cmp.Or(cl.MembersError, "it may be old"))
	case voters == 2:
		warnf("a cluster of two stands the loss of neither; add a third node")
	case voters > 2 && alive-1 < majority:
		warnf("one more failure loses the majority: %d of %d voters live, and %d are needed", alive, voters, majority)
	}
	for _, m := range members {
		switch {
		case m.Installing != nil && m.Installing.Size > 0:
			warnf("%s receives a copy of the database: %s of %s", m.ID, textutil.FormatBytes(m.Installing.Bytes), textutil.FormatBytes(m.Installing.Size))
		case m.Installing != nil:
			warnf("%s receives a copy of the database: %s so far", m.ID, textutil.FormatBytes(m.Installing.Bytes))
		case m.State == "stopping":
			warnf("%s is stopping", m.ID)
		case m.State == "stopped":
			warnf("%s was stopped %s ago; start it again, or take it out with `orrery cluster remove %s`", m.ID, output.FormatAge(job.TimeOf(m.LastContact), now), m.ID)
		case m.State == "restoring":
			warnf("%s restores a backup", m.ID)
		case m.State == "joining" && !m.Alive:
			warnf("%s is joining: it has not answered yet", m.ID)
		case !m.Alive && !m.Stale && !m.LastContact.IsZero():
			warnf("%s has been silent for %s; start it again, or take it out with `orrery cluster remove %s`", m.ID, output.FormatAge(job.TimeOf(m.LastContact), now), m.ID)
		case !m.Alive && !m.Stale:
			warnf("%s has not been heard of; start it, or take it out with `orrery cluster remove %s`", m.ID, m.ID)
		case !m.Voter && !m.Stale:
			warnf("%s is joining: it gets its vote when it has caught up", m.ID)
		case m.Lag > lagWarningThreshold:
			warnf("%s is %d entries behind", m.ID, m.Lag)
		}
		if m.DiskProblem != "" {
			warnf("%s: %s", m.ID, m.DiskProblem)
		}
		if m.Stuck != "" {
			warnf("the write path of %s is stuck: %s; see its log, and restart it if it does not recover", m.ID, m.Stuck)
		}
		if m.Divergence != "" {
			warnf("%s reports diverged replicas without a majority: %s; keep all data directories and start any voters that are down", m.ID, m.Divergence)
		}
		for _, conflict := range m.Conflicts {
			warnf("%s reports: %s", m.ID, conflict)
		}
		if m.Memory != nil && m.Memory.Full {
			warnf("%s is near the end of its memory and takes no new jobs; give it more with --memory, or less to do", m.ID)
		}
		if m.Draining {
			warnf("%s is being drained: it has no agents; `orrery cluster drain %s --off` ends that", m.ID, m.ID)
		}
	}
	if len(versions) > 1 {
		warnf("versions differ: finish the upgrade")
	}
	return all
}

func newClusterMembersCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "members",
		Aliases: []string{"ls", "list"},
		Short:   "List the nodes",
		Args:    noArgs(),
		RunE: a.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
			members, err := c.Members(ctx)
			switch {
			case err != nil:
				return err
			case a.out.JSONMode:
				return output.PrintJSONLines(a.out, members)
			case slices.ContainsFunc(members, func(m api.Member) bool { return m.Stale }):
				a.out.StderrPrintf("there is no leader to ask; this is what one node knows\n")
			}
			return membersTable(a.out.Stdout, members, time.Now()).Flush()
		}),
	}
}

func newClusterJoinCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "join ADDRESS",
		Short: "Tell a node of another one",
		Long: `Tell the node that is asked of another one, by the address of its cluster port.
The two find each other and all that either knows. One that has never been in a
cluster joins that of the other: it gets a copy of the database, and its vote when
it has caught up. Two clusters are never merged.

A new node can name another one itself, with --join at its start.`,
		Example: `  orrery cluster join 10.0.0.4:7701
  orrery --addr http://10.0.0.4:7700 cluster join 10.0.0.1:7701`,
		Args: requireArgCount(1, 1, "the address of a node's cluster port"),
		RunE: a.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			cl, err := c.Join(ctx, args[0])
			if err != nil {
				return err
			}
			return a.out.PrintResult(cl, "%s has answered; `orrery cluster status` shows how the joining goes on\n", args[0])
		}),
	}
}

// resolveMember finds the member that a person means: by its id, or by a beginning of it
// that no other has.
func (a *app) resolveMember(ctx context.Context, c *client.Client, text string) (api.Member, error) {
	cl, err := c.Cluster(ctx)
	if err != nil {
		return api.Member{}, err
	}
	var found []api.Member
	for _, m := range membersOrLocalView(cl) {
		if m.ID == text {
			return m, nil
		}
		if text != "" && strings.HasPrefix(m.ID, text) {
			found = append(found, m)
		}
	}
	switch len(found) {
	case 1:
		return found[0], nil
	case 0:
		return api.Member{}, exit.Failuref("`orrery cluster members` lists them", "no node of the cluster is called %q", output.CollapseAndTruncate(text, 40))
	}
	return api.Member{}, exit.Failuref("give more of the id", "%q is the beginning of several: %s and %s", output.CollapseAndTruncate(text, 40), found[0].ID, found[1].ID)
}
