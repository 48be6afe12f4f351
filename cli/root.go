package cli

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/sdk/go/client"
)

func newRootCmd(a *app) *cobra.Command {
	root := &cobra.Command{
		Use:   "orrery",
		Short: "Run durable jobs on many machines",
		Long: `Orrery is a job orchestrator in one binary. Nodes store and schedule jobs, agents execute
them, and clients use an HTTP API.

Get started:
  orrery demo             Watch jobs survive an agent crash
  orrery dev --exec       Run a node and an agent on this machine
  orrery job submit echo --payload '{"hello":"world"}' --wait

Environment variables:
  ORRERY_ADDR             Node addresses (same as --addr)
  ORRERY_CONTEXT          Saved context (same as --context)
  ORRERY_NAMESPACE        Namespace (same as --namespace)
  TRACEPARENT             W3C trace context for new jobs, runs and calls
  ORRERY_TOKEN_FILE       Token file (same as --token-file)
  ORRERY_TOKEN            Token, used if no token file is set
  ORRERY_CA_FILE          CA certificate file (same as --ca-file)
  ORRERY_PIN              Pinned public keys (same as --pin)
  ORRERY_INSECURE         Set to true for --insecure

Exit codes:
  0    Success
  1    The command failed
  2    Invalid usage
  3    The job, batch or run that the command waited for did not succeed
  4    "orrery doctor" found a warning
  5    "orrery doctor" found a critical problem
  6    "orrery diff --exit-code" found differences
  130  Interrupted`,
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
	flags.StringSliceVar(&a.addrsFlag, "addr", nil, "node `address`, or several separated by commas (default "+client.DefaultAddr+")")
	flags.StringVar(&a.namespaceFlag, "namespace", "", "`namespace` to operate in (default \"default\")")
	flags.StringVar(&a.tokenFileFlag, "token-file", "", "`file` that contains the cluster's authentication token")
	flags.StringVar(&a.caFileFlag, "ca-file", "", "CA certificate `file` for verifying HTTPS nodes (default: the system's trusted CAs)")
	flags.StringSliceVar(&a.pinsFlag, "pin", nil, "trust a node or CA by its public key `hash` (sha256/…, as shown in the node's log), "+
		"without needing a CA file; may be repeated")
	flags.BoolVar(&a.insecureFlag, "insecure", false, "allow sending the token over the network without TLS")
	flags.StringVar(&a.contextFlag, "context", "", "`name` of the saved context to use (default: the current one, unless an address is set)")
	flags.BoolVar(&a.out.JSONMode, "json", false, "print JSON instead of human-readable output")
	for _, group := range []struct {
		title    string
		commands []*cobra.Command
	}{
		{"Nodes and agents:", []*cobra.Command{newDemoCmd(a), newDevCmd(a), newInitCmd(a), newServerCmd(a), newAgentCmd(a)}},
		{"Jobs:", []*cobra.Command{newJobCmd(a), newBatchCmd(a), newScheduleCmd(a), newImportCmd(a), newDeadCmd(a), newOperationCmd(a)}},
		{"Workflows:", []*cobra.Command{newWorkflowCmd(a), newRunCmd(a), newRolloutCmd(a)}},
		{"Configuration:", []*cobra.Command{newApplyCmd(a), newDiffCmd(a), newExportCmd(a), newSchemaCmd(a), newQueueCmd(a), newTypeCmd(a), newLimitCmd(a), newTwinCmd(a), newSecretCmd(a), newChannelCmd(a)}},
		{"Monitoring:", []*cobra.Command{newDoctorCmd(a), newTopCmd(a), newStatsCmd(a), newHistoryCmd(a), newAgentsCmd(a), newEventsCmd(a), newAlertCmd(a), newAuditCmd(a), newDebugCmd(a)}},
		{"Remote execution:", []*cobra.Command{newCallCmd(a), newExecCmd(a), newCpCmd(a), newArtifactCmd(a)}},
		{"Access control:", []*cobra.Command{
			newLoginCmd(a), newLogoutCmd(a), newContextCmd(a), newWhoAmICmd(a), newAuthCmd(a),
			newIdentityCmd(a), newTokenCmd(a),
		}},
		{"Cluster administration:", []*cobra.Command{newNamespaceCmd(a), newSettingsCmd(a), newClusterCmd(a), newBackupCmd(a), newRestoreCmd(a), newBenchCmd(a)}},
	} {
		root.AddGroup(&cobra.Group{ID: group.title, Title: group.title})
		for _, c := range group.commands {
			c.GroupID = group.title
			root.AddCommand(c)
		}
	}
	root.AddCommand(newVersionCmd(a), newDemoAgentCmd(a), newManCmd())
	registerSuggestions(root)
	flagtypes.RejectRepeatedFlags(root)
	root.PersistentPreRunE = a.prepare
	return root
}

// prepare runs before every command. It checks the flags, applies the saved context and creates the client.
func (a *app) prepare(cmd *cobra.Command, args []string) (err error) {
	if err := rejectEmptyFlags(cmd, args); err != nil {
		return err
	}
	if err := a.applyContext(cmd); err != nil {
		return err
	}
	if needsClient(cmd) {
		a.client, err = a.newClient()
	}
	return err
}

// needsClient reports whether a command uses app.client. Other commands work without a cluster or
// create their own clients, so an unreadable token file must not stop them from starting.
func needsClient(cmd *cobra.Command) bool {
	switch strings.TrimPrefix(cmd.CommandPath(), "orrery ") {
	case "logout", "debug bundle", "workflow test", "job search save", "job search ls", "job search rm":
		return false
	case "agents", "backup", "events", "settings": // other commands with subcommands only print their help
		return true
	}
	return !cmd.HasSubCommands() && !ignoresContexts(cmd)
}
