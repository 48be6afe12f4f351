package cli

import (
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newRootCmd(a *app) *cobra.Command {
	root := &cobra.Command{
		Use:   "orrery",
		Short: "Run jobs on many machines, durably",
		Long: `Orrery is a job orchestrator in one binary: nodes store and schedule jobs,
agents execute them, and everything speaks HTTP.

Start with:
  orrery demo             see it work, a killed agent included
  orrery dev --exec       a node and an agent on this machine
  orrery job submit echo --payload '{"hello":"world"}' --wait

Environment:
  ORRERY_ADDR             address of a node, for --addr
  ORRERY_NAMESPACE        namespace, for --namespace
  ORRERY_TOKEN_FILE       file with the token, for --token-file
  ORRERY_TOKEN            the token itself
  ORRERY_CA_FILE          certificate of the authority, for --ca-file
  ORRERY_PIN              keys of nodes, for --pin
  ORRERY_INSECURE         true, for --insecure

Exit codes:
  0 done   1 failed   2 wrong usage   3 the job waited for ended badly   130 interrupted`,
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	asCommandGroup(root)
	root.SetIn(a.stdin)
	root.SetOut(a.out)
	root.SetErr(a.out.Stderr)
	registerVersionFlag(a, root)
	root.SetFlagErrorFunc(explainFlagError)
	flags := root.PersistentFlags()
	flags.StringSliceVar(&a.addrsFlag, "addr", nil, "`address` of a node, several separated by commas (default "+client.DefaultAddr+")")
	flags.StringVar(&a.namespaceFlag, "namespace", "", "`namespace` of all that the command is about (default: the one that is called default)")
	flags.StringVar(&a.tokenFileFlag, "token-file", "", "`file` with the token of the cluster")
	flags.StringVar(&a.caFileFlag, "ca-file", "", "`file` with the certificate of the authority that vouches for https nodes (default: those of this machine)")
	flags.StringSliceVar(&a.pinsFlag, "pin", nil, "`key` of a node or its authority, sha256/… as nodes log it; may be repeated, and needs no authority")
	flags.BoolVar(&a.insecureFlag, "insecure", false, "allow a token without TLS where others could read it")
	flags.BoolVar(&a.out.JSONMode, "json", false, "write JSON for scripts instead of tables")
	for _, group := range []struct {
		title    string
		commands []*cobra.Command
	}{
		{"Run a node or an agent:", []*cobra.Command{newDemoCmd(a), newDevCmd(a), newServerCmd(a), newAgentCmd(a)}},
		{"Jobs:", []*cobra.Command{newJobCmd(a), newBatchCmd(a), newScheduleCmd(a), newDeadCmd(a), newOperationCmd(a)}},
		{"Workflows:", []*cobra.Command{newWorkflowCmd(a), newRunCmd(a)}},
		{"What jobs go by:", []*cobra.Command{newQueueCmd(a), newTypeCmd(a), newLimitCmd(a), newTwinCmd(a)}},
		{"What is going on:", []*cobra.Command{newTopCmd(a), newStatsCmd(a), newAgentsCmd(a), newEventsCmd(a)}},
		{"Agents, without a job:", []*cobra.Command{newCallCmd(a), newExecCmd(a), newCpCmd(a)}},
		{"The cluster:", []*cobra.Command{newNamespaceCmd(a), newSettingsCmd(a), newClusterCmd(a), newBackupCmd(a), newRestoreCmd(a), newBenchCmd(a)}},
	} {
		root.AddGroup(&cobra.Group{ID: group.title, Title: group.title})
		for _, c := range group.commands {
			c.GroupID = group.title
			root.AddCommand(c)
		}
	}
	root.AddCommand(newVersionCmd(a), newDemoAgentCmd(a))
	registerSuggestions(root)
	a.registerCompletions(root)
	flagtypes.RejectRepeatedFlags(root)
	return root
}
