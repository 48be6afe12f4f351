package cli

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/cli/internal/config"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/internal/memory"
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/orrery-io/orrery/server"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

const (
	defaultDataDir = "orrery-data"
	// minSnapshotThreshold is below what is of use, and cuts the log all the time.
	minSnapshotThreshold = 32 << 10
	// maxBootstrapExpect is more than a cluster can use: each write waits for half of them.
	maxBootstrapExpect = 25
)

func newServerCmd(a *app) *cobra.Command {
	var cfg server.Config
	var logs logFlags
	var file string
	cmd := &cobra.Command{
		Use:   "server",
		Short: "Run a node",
		Long: `Run a node. It stores everything in the data folder; nothing else is needed.

A node that other machines can reach needs a token, which its users and agents
give with --token-file, and TLS, lest others read it on the way: --tls-cert and
--tls-key. docs/security.md shows both, and how a proxy does it.

With --cluster it is one of several nodes that hold the same state: three stand
the loss of one, five of two. All nodes have the same file with the cluster key.
Start the first nodes with --bootstrap-expect and their number, and list them all
in --join. Start later nodes with --join only. These flags are safe to keep: a node
with an empty data directory rejoins the cluster and replaces its old ID. To grow a
single node into a cluster, restart it with --cluster and --join.

Every flag can also be given in the environment, in capitals with ORRERY_ before
it and _ for - (ORRERY_HTTP_ADVERTISE), and in a YAML file with the flag's name as
the key. A flag goes before the environment, and that before the file.`,
		Example: `  orrery server --data /var/lib/orrery
  head -c 24 /dev/urandom | base64 > token
  orrery server --data /var/lib/orrery --http :7700 --token-file token \
    --tls-cert cert.pem --tls-key key.pem

  orrery cluster key --out cluster.key      # once; copy it to every node
  orrery server --data /var/lib/orrery --http :7700 --token-file token \
    --tls-cert cert.pem --tls-key key.pem --cluster :7701 --cluster-key-file cluster.key \
    --bootstrap-expect 3 --join 10.0.0.1:7701,10.0.0.2:7701,10.0.0.3:7701
  orrery server --config /etc/orrery/server.yaml`,
		Args: noArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := a.loadServerConfig(cmd, file); err != nil {
				return err
			}
			if err := checkClusterFlags(cmd, &cfg); err != nil {
				return err
			}
			cfg.Log = a.initDaemonOutput(cmd.Context(), &logs)
			var err error
			if cfg.Token, err = a.loadTokenWithCreateHint(); err != nil {
				return err
			}
			cfg.TokenFile, cfg.Insecure = a.tokenPath(), a.isInsecure()
			cfg.Version, cfg.Watchdog = version(), nodeWatchdogTimeout
			if cfg.MetricNames == 0 {
				cfg.MetricNames = -1 // zero is the default there
			}
			return a.runWithLocalNode(cmd.Context(), cfg, func(ctx context.Context, s *server.Server) error {
				port := ""
				if addr := s.ClusterAddr(); addr != "" {
					port = ", cluster port " + addr
				}
				a.out.Printf("node ready at %s%s, data in %s\n", loopbackURL(s), port, cfg.Data)
				return exit.WaitForInterrupt(ctx)
			})
		},
	}
	registerNodeFlags(cmd, &cfg)
	registerServerFlags(cmd, &cfg)
	cmd.Flags().StringVar(&file, "config", "", "YAML `file` with settings, by the names of the flags")
	_ = cmd.MarkFlagFilename("config", "yaml", "yml")
	_ = cmd.MarkFlagFilename("cluster-key-file")
	logs.register(cmd, "info")
	return cmd
}

// registerServerFlags declares what `orrery dev` has no use for.
func registerServerFlags(cmd *cobra.Command, cfg *server.Config) {
	flags := cmd.Flags()
	flags.StringVar(&cfg.Cluster, "cluster", "", "`address` for the other nodes, TCP and UDP, such as :7701; without it the node is alone")
	flags.StringVar(&cfg.Advertise, "advertise", "", "`address` at which other nodes reach --cluster (default: that, or the host's private address)")
	flags.StringVar(&cfg.HTTPAdvertise, "http-advertise", "", "`URL` at which others reach --http (default: derived from the addresses)")
	flags.StringSliceVar(&cfg.Join, "join", nil, "cluster `addresses` of other nodes, separated by commas; may be repeated, one that lives is enough")
	flags.IntVar(&cfg.BootstrapExpect, "bootstrap-expect", 0, "start a new cluster with this `number` of new nodes, including this one; if you use 1, replace it with --join after the first start")
	flags.StringVar(&cfg.KeyFile, "cluster-key-file", "", "`file` with the cluster key, the same on every node; see `orrery cluster key`")
	flags.DurationVar(&cfg.ElectionTimeout, "election-timeout", 500*time.Millisecond, "how long a follower hears nothing from the leader before it asks for an election")
	flags.Var(flagtypes.ByteSize(&cfg.Memory, memory.MinBudgetBytes), "memory", "how much memory the node may have, a `size` such as 512MB; near it new jobs are refused (default: the limit of its control group, or three quarters of the machine's)")
	flags.Var(flagtypes.ByteSize(&cfg.DiskReserve, 8<<20), "disk-reserve", "disk space reserved for work already accepted, a `size` such as 2GB; new work is rejected when less than this plus the size of the database is available (default: a quarter of the disk, at most 512MiB)")
	flags.IntVar(&cfg.MaxConnections, "max-connections", 0, "maximum number of client and agent connections, lowered to fit the limit on open files (default: what a sixteenth of --memory holds, 256 to 65536)")
	flags.IntVar(&cfg.MetricNames, "metric-names", 100, "how many queues, and how many types of jobs, have series of their own in /metrics; the others are summed as _other, and 0 sums all")
	flags.Var(flagtypes.ByteSize(&cfg.SnapshotThreshold, minSnapshotThreshold), "snapshot-threshold", "`size` of the log at which it is cut (default 64MiB)")
	flags.Var(flagtypes.DurationOrOff(&cfg.BackupEvery, time.Minute), "backup-every", "time between two backups into the data folder, or off (default 1d)")
	flags.IntVar(&cfg.BackupKeep, "backup-keep", 3, "how many of those backups are kept")
	flags.StringVar(&cfg.TLSCert, "tls-cert", "", "`file` with the certificate for --http, PEM, with those up to its authority; read again when it changes")
	flags.StringVar(&cfg.WebhookSecrets, "webhook-secrets", "", "`file` with what webhooks are signed with, NAME=SECRET on each line")
	flags.StringSliceVar(&cfg.NotifyAllow, "notify-allow", nil, "`addresses` that steps of workflows may send requests to although they are not public, as in 10.1.0.0/16,127.0.0.1:9000")
	flags.StringVar(&cfg.TLSKey, "tls-key", "", "`file` with the key of --tls-cert, PEM")
	flagtypes.RestrictRange(cmd, "bootstrap-expect", &cfg.BootstrapExpect, 0, maxBootstrapExpect, strconv.Itoa)
	flagtypes.RestrictRange(cmd, "election-timeout", &cfg.ElectionTimeout, 50*time.Millisecond, time.Minute, flagtypes.FormatDuration)
	flagtypes.RestrictRange(cmd, "max-connections", &cfg.MaxConnections, 16, 1_000_000, strconv.Itoa)
	flagtypes.RestrictRange(cmd, "metric-names", &cfg.MetricNames, 0, 100_000, strconv.Itoa)
	flagtypes.RestrictRange(cmd, "backup-keep", &cfg.BackupKeep, 1, 1000, strconv.Itoa)
}

// loadServerConfig fills in the flags that were not given, from the environment and the
// file.
func (a *app) loadServerConfig(cmd *cobra.Command, file string) error {
	if file == "" {
		file = a.getenv(config.EnvVarForFlag("config"))
	}
	err := config.FillUnsetFlags(cmd.Flags(), config.Sources{
		YAMLPath: file, Getenv: a.getenv, SuggestName: textutil.ClosestMatch,
		ExcludedFlags: []string{"help", "config", "addr", "json", "ca-file", "pin"},
	})
	if invalid, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
		return exit.Usagef("%s%s", strings.TrimSuffix(err.Error(), invalid.Error()), invalidValueText(invalid))
	}
	if err != nil {
		return exit.Usagef("%s", err)
	}
	return nil
}

// checkClusterFlags refuses flags that mean nothing without --cluster: who gives them
// expects a cluster.
func checkClusterFlags(cmd *cobra.Command, cfg *server.Config) error {
	if cfg.Cluster != "" {
		return nil
	}
	for _, name := range []string{"join", "bootstrap-expect", "advertise", "cluster-key-file"} {
		if cmd.Flags().Changed(name) {
			return exit.Usagef("--%s is for nodes of a cluster, and this one has no --cluster", name).
				WithHint("add --cluster :7701, the address at which the other nodes reach this one")
		}
	}
	return nil
}

// registerNodeFlags declares what every command has that runs a node of one's own.
func registerNodeFlags(cmd *cobra.Command, cfg *server.Config) {
	cmd.Flags().StringVar(&cfg.Data, "data", defaultDataDir, "`folder` for everything that the node stores")
	cmd.Flags().StringVar(&cfg.HTTP, "http", "127.0.0.1:7700", "`address` to listen on; port 0 takes a free one")
	cmd.Flags().StringVar(&cfg.Profile, "profile", "", "loopback `address` at which /debug/pprof answers, such as 127.0.0.1:6060")
	_ = cmd.MarkFlagDirname("data")
}
