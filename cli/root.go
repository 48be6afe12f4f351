package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/token"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

// app is what all commands share: the streams, and the persistent flags.
type app struct {
	in     io.Reader
	out    *output.Printer
	getenv func(string) string
	hangup *HangupHandler

	// Both are nil unless the command has called daemonize.
	daemon     atomic.Pointer[daemonOutput]
	endStartup func()

	addrs     []string
	tokenFile string
	namespace string
	caFile    string
	pins      []string
	insecure  bool
}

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
	asGroup(root)
	root.SetIn(a.in)
	root.SetOut(a.out)
	root.SetErr(a.out.Stderr)
	registerVersionFlag(a, root)
	root.SetFlagErrorFunc(flagError)
	flags := root.PersistentFlags()
	flags.StringSliceVar(&a.addrs, "addr", nil, "`address` of a node, several separated by commas (default "+client.DefaultAddr+")")
	flags.StringVar(&a.namespace, "namespace", "", "`namespace` of all that the command is about (default: the one that is called default)")
	flags.StringVar(&a.tokenFile, "token-file", "", "`file` with the token of the cluster")
	flags.StringVar(&a.caFile, "ca-file", "", "`file` with the certificate of the authority that vouches for https nodes (default: those of this machine)")
	flags.StringSliceVar(&a.pins, "pin", nil, "`key` of a node or its authority, sha256/… as nodes log it; may be repeated, and needs no authority")
	flags.BoolVar(&a.insecure, "insecure", false, "allow a token without TLS where others could read it")
	flags.BoolVar(&a.out.JSON, "json", false, "write JSON for scripts instead of tables")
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
	flagtypes.RejectRepeats(root)
	return root
}

// asGroup makes cmd a command that only holds others: alone it shows its help, and
// of a word that it does not know it says which are near.
func asGroup(cmd *cobra.Command) *cobra.Command {
	cmd.Args = cobra.ArbitraryArgs
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return cmd.Help()
		}
		return unknownCommandError(cmd, args[0])
	}
	return cmd
}

// argRange checks the number of arguments; usage says in words what is wanted.
func argRange(least, most int, usage string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) >= least && (most < 0 || len(args) <= most) {
			return nil
		}
		e := exit.Usagef("`%s` takes %s", cmd.CommandPath(), usage)
		if len(args) > most && most >= 0 && len(args) > 0 {
			e.Text += fmt.Sprintf(", not also %q", output.Truncate(args[most], 40))
		}
		e.Hint = fmt.Sprintf("`%s --help` shows examples", cmd.CommandPath())
		return e
	}
}

// noArgs is the check of commands that take no arguments.
func noArgs() cobra.PositionalArgs { return argRange(0, 0, "no arguments") }

// newClient speaks with the node that flags and environment name.
func (a *app) newClient() (*client.Client, error) {
	token, err := a.token()
	if err != nil {
		return nil, err
	}
	c, err := client.New(client.Config{Addrs: a.nodeAddrs(), Token: token, CAFile: a.caFilePath(), Pins: a.keyPins(), Insecure: a.isInsecure(), Namespace: a.activeNamespace(), UserAgent: "orrery/" + version()})
	if err != nil {
		return nil, exit.Usagef("%s", err)
	}
	return c, nil
}

// forEach does something to each of several things that a command names, up to the first error.
func forEach[T any](ctx context.Context, a *app, list []T, do func(context.Context, *client.Client, T) error) error {
	c, err := a.newClient()
	if err != nil {
		return err
	}
	for _, x := range list {
		if err := do(ctx, c, x); err != nil {
			return err
		}
	}
	return nil
}

// nodeAddrs are the addresses that flags and environment name.
func (a *app) nodeAddrs() []string {
	if len(a.addrs) > 0 {
		return a.addrs
	}
	if env := a.getenv("ORRERY_ADDR"); env != "" {
		return strings.Split(env, ",")
	}
	return []string{client.DefaultAddr}
}

// activeNamespace is the namespace that flag or environment name, "" for the default one.
func (a *app) activeNamespace() string { return cmp.Or(a.namespace, a.getenv("ORRERY_NAMESPACE")) }

// tokenPath is the file that holds the token, "" when none is named.
func (a *app) tokenPath() string { return cmp.Or(a.tokenFile, a.getenv("ORRERY_TOKEN_FILE")) }

// token comes from the flag, the file that the environment names, or the
// environment; "" when there is none.
func (a *app) token() (string, error) {
	if file := a.tokenPath(); file != "" {
		secret, err := token.ReadFirst(file)
		if err != nil {
			const hint = "a node and all who speak with it have the same token; name the file that the node was started with"
			return "", exit.Failuref(hint, "%s", err)
		}
		return secret, nil
	}
	return strings.TrimSpace(a.getenv("ORRERY_TOKEN")), nil
}

// nodeToken is token for a command that runs a node, whose first one may have to be made.
func (a *app) nodeToken() (string, error) {
	file := a.tokenPath()
	if _, err := os.Stat(file); file != "" && errors.Is(err, fs.ErrNotExist) {
		hint := fmt.Sprintf("make one with `head -c 24 /dev/urandom | base64 > %s`; a node of a cluster gets that of the others", file)
		return "", exit.Failuref(hint, "there is no token file %s", file)
	}
	return a.token()
}

// caFilePath, pinned and isInsecure are what flags and environment say of TLS.
func (a *app) caFilePath() string { return cmp.Or(a.caFile, a.getenv("ORRERY_CA_FILE")) }

func (a *app) keyPins() []string {
	if env := a.getenv("ORRERY_PIN"); len(a.pins) == 0 && env != "" {
		return strings.Split(env, ",")
	}
	return a.pins
}

func (a *app) isInsecure() bool {
	on, err := strconv.ParseBool(a.getenv("ORRERY_INSECURE"))
	return a.insecure || err == nil && on
}

// readInput reads what --payload and the like name: "-" is stdin, "@name" a file,
// anything else is the text itself. More than most bytes are refused.
func (a *app) readInput(text string, most int64) ([]byte, error) {
	var from io.Reader
	switch {
	case text == "-":
		from = a.in
	case strings.HasPrefix(text, "@"):
		f, err := os.Open(text[1:])
		if err != nil {
			return nil, exit.Failuref("", "%s", err)
		}
		defer f.Close()
		from = f
	default:
		return []byte(text), nil
	}
	b, err := io.ReadAll(io.LimitReader(from, most+1))
	if err != nil {
		return nil, exit.Failuref("", "read %s: %s", text, err)
	}
	if int64(len(b)) > most {
		return nil, exit.Failuref("", "%s holds more than %d bytes, the limit", text, most)
	}
	return b, nil
}
