package cli

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/orrery-io/orrery/cli/internal/config"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/internal/overload/memory"
	"github.com/orrery-io/orrery/server"
)

const (
	defaultDataDir = "orrery-data"
	// maxBootstrapExpect is the largest accepted --bootstrap-expect. Larger clusters are
	// impractical, because every write waits for a majority of the nodes.
	maxBootstrapExpect = 25
)

func newServerCmd(a *app) *cobra.Command {
	var cfg server.Config
	var logs logFlags
	var file string
	cmd := &cobra.Command{
		Use:   "server",
		Short: "Run a node",
		Long: `Run a node. It stores all of its state in the data directory and needs no other services.

If other machines can reach the node, it needs an administrator token (--token-file), and
TLS (--tls-cert and --tls-key) to protect tokens in transit. Give clients and agents tokens
of their own. /docs/operations/security explains both, and how to terminate TLS at a proxy.

For high availability, run several nodes with --cluster and the same cluster key file. Three
nodes tolerate one failure, and five tolerate two. Start the initial nodes with
--bootstrap-expect set to the number of initial nodes, and list them all in --join. Start
later nodes with --join but without --bootstrap-expect. Once the cluster has formed, remove
--bootstrap-expect, or nodes that lose their data may start a second cluster. Keep --join:
a node with an empty data directory then rejoins the cluster and replaces its old ID.
To grow a single node into a cluster, restart it with --cluster and --join.

You can also set each flag with an environment variable, such as ORRERY_HTTP_ADVERTISE for
--http-advertise, or in a YAML file (--config) that uses the flag names as keys. Flags
override environment variables, which override the file.`,
		Example: `  orrery server --data /var/lib/orrery
  (umask 077; head -c 24 /dev/urandom | base64 > token)
  orrery server --data /var/lib/orrery --http :7700 --token-file token \
    --tls-cert cert.pem --tls-key key.pem

  orrery cluster key --out cluster.key      # once; copy it to every node
  orrery server --data /var/lib/orrery --http :7700 --token-file token \
    --tls-cert cert.pem --tls-key key.pem --cluster :7701 --cluster-key-file cluster.key \
    --bootstrap-expect 3 --join 10.0.0.1:7701,10.0.0.2:7701,10.0.0.3:7701
  orrery server --config /etc/orrery/server.yaml`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := a.loadServerConfig(cmd, file); err != nil {
				return err
			}
			if err := checkClusterFlags(cmd, &cfg); err != nil {
				return err
			}

			cfg.Log = a.initDaemonOutput(cmd.Context(), &logs)
			var err error
			cfg.Token, err = a.loadTokenWithCreateHint()
			if err != nil {
				return err
			}
			cfg.TokenFile = a.tokenPath()
			cfg.Insecure = a.isInsecure()
			cfg.Version = version()
			cfg.Watchdog = nodeWatchdogTimeout
			if cfg.MetricsLabelLimit == 0 {
				// The flag's 0 is a limit of zero. server.Config uses -1 for that, because its 0 selects the default.
				cfg.MetricsLabelLimit = -1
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
	registerOIDCFlags(cmd.Flags(), &cfg.OIDC)
	registerConfigFlag(cmd, &file)
	_ = cmd.MarkFlagFilename("cluster-key-file")
	logs.register(cmd, "info")
	return cmd
}

// registerServerFlags adds the flags that only `orrery server` has. The flags that are shared with
// `orrery dev` are added by registerNodeFlags.
func registerServerFlags(cmd *cobra.Command, cfg *server.Config) {
	flags := cmd.Flags()
	flags.StringVar(&cfg.Cluster, "cluster", "",
		"TCP and UDP `address` to listen on for other nodes, such as :7701 (default: run as a standalone node)")
	flags.StringVar(&cfg.Advertise, "advertise", "",
		"cluster `address` to advertise to other nodes (default: --cluster, or the host's private address)")
	flags.StringVar(&cfg.HTTPAdvertise, "http-advertise", "",
		"`URL` that clients and agents use to reach this node's HTTP API (default: derived from the node's addresses)")
	flags.StringSliceVar(&cfg.Join, "join", nil,
		"comma-separated cluster `addresses` of other nodes; at least one address must be reachable; may be repeated")
	flags.IntVar(&cfg.BootstrapExpect, "bootstrap-expect", 0,
		"bootstrap a new cluster with this `number` of new nodes, including this node; "+
			"remove this flag once the cluster has formed, and keep --join")
	flags.StringVar(&cfg.ClusterKeyFile, "cluster-key-file", "",
		"`file` with the cluster key, which must be the same on every node; see \"orrery cluster key\"")
	flags.DurationVar(&cfg.ElectionTimeout, "election-timeout", time.Second,
		"how long a follower waits without contact from the leader before it starts an election")

	flags.Var(flagtypes.ByteSize(&cfg.Memory, memory.MinBudgetBytes), "memory",
		"memory limit as a `size` such as 512MB; new jobs are rejected near the limit "+
			"(default: the cgroup limit, or 75% of the machine's memory)")
	flags.Var(flagtypes.ByteSize(&cfg.DiskReserve, 8<<20), "disk-reserve",
		"disk space to reserve for finishing accepted work, as a `size` such as 2GB; new work is rejected when "+
			"free space falls below this reserve plus the database size (default: 25% of the disk, at most 512MiB)")
	flags.IntVar(&cfg.MaxConnections, "max-connections", 0,
		"maximum number of client and agent connections; the node lowers this number if the open file limit is too low "+
			"(default: as many as fit in --memory, from 256 to 65536)")
	flags.IntVar(&cfg.MetricsLabelLimit, "metrics-label-limit", 100,
		"maximum number of queues that get their own series in /metrics; job types and schedules have separate limits of the same size; "+
			"the remaining queues and types are summed under the label value _other; set 0 to sum them all")

	flags.Var(flagtypes.DurationOrOff(&cfg.BackupEvery, time.Minute), "backup-every",
		"interval between automatic backups to the data directory, or off; also between full copies to --backup-to, where off means 1d (default 1d)")
	flags.IntVar(&cfg.BackupKeep, "backup-keep", 3,
		"number of automatic backups to keep, and of intervals that stay restorable from --backup-to")
	flags.StringVar(&cfg.BackupTo, "backup-to", "",
		"`location` of the continuous backup: s3://BUCKET/PREFIX, or a directory that all nodes share")
	flags.StringArrayVar(&cfg.BackupEncryptTo, "backup-encrypt-to", nil,
		"encrypt every backup that the node writes or serves to this public `key` (repeatable); see \"orrery backup keygen\"")

	flags.StringVar(&cfg.TLSCert, "tls-cert", "",
		"PEM `file` with the TLS certificate chain for the HTTP API; reloaded when the file changes")
	flags.StringSliceVar(&cfg.NotifyAllow, "notify-allow", nil,
		"non-public `addresses` that channels, heartbeats and notify steps may connect to, such as 10.1.0.0/16,127.0.0.1:9000")
	flags.StringSliceVar(&cfg.TrustedProxies, "trusted-proxies", nil,
		"comma-separated `CIDRs` of the reverse proxies whose X-Forwarded-For header identifies the client in the audit log and the node's log")
	flags.StringVar(&cfg.HeartbeatURLFile, "heartbeat-url-file", "",
		"`file` with the URL of a dead man's switch, which the leader requests while the cluster accepts writes")
	flags.Var(flagtypes.DurationOrOff(&cfg.HeartbeatEvery, time.Second), "heartbeat-every",
		"interval between requests to the heartbeat URL, or off (default 1m)")
	flags.BoolVar(&cfg.TLSAuto, "tls-auto", false,
		"serve HTTPS with a certificate from a CA that is derived from --cluster-key-file; see \"orrery cluster ca\"")
	flags.StringSliceVar(&cfg.TLSNames, "tls-names", nil,
		"additional comma-separated host `names` or IP addresses for the --tls-auto certificate, such as a load balancer's name")
	flags.StringVar(&cfg.TLSKey, "tls-key", "", "PEM `file` with the private key for --tls-cert")

	flagtypes.RestrictRange(cmd, "bootstrap-expect", &cfg.BootstrapExpect, 0, maxBootstrapExpect, strconv.Itoa)
	flagtypes.RestrictRange(cmd, "election-timeout", &cfg.ElectionTimeout, 50*time.Millisecond, time.Minute, flagtypes.FormatDuration)
	flagtypes.RestrictRange(cmd, "max-connections", &cfg.MaxConnections, 16, 1_000_000, strconv.Itoa)
	flagtypes.RestrictRange(cmd, "metrics-label-limit", &cfg.MetricsLabelLimit, 0, 100_000, strconv.Itoa)
	flagtypes.RestrictRange(cmd, "backup-keep", &cfg.BackupKeep, 1, 1000, strconv.Itoa)
}

func registerOIDCFlags(flags *pflag.FlagSet, cfg *server.OIDCConfig) {
	flags.StringVar(&cfg.Issuer, "oidc-issuer", "",
		"`URL` of the OpenID Connect provider for single sign-on; see /docs/operations/single-sign-on")
	flags.StringVar(&cfg.ClientID, "oidc-client-id", "", "client `ID` that the OpenID Connect provider assigned to Orrery")
	flags.StringVar(&cfg.ClientSecretFile, "oidc-client-secret-file", "",
		"`file` with the OpenID Connect client secret; omit it for a public client")
	flags.StringVar(&cfg.RedirectURL, "oidc-redirect-url", "",
		"redirect `URL` that is registered with the provider: the dashboard's URL followed by /sso/callback")
	flags.StringVar(&cfg.UsernameClaim, "oidc-username-claim", "", "`claim` that names the user (default: email)")
	flags.StringVar(&cfg.GroupsClaim, "oidc-groups-claim", "", "`claim` that lists the user's groups (default: groups)")
	flags.StringSliceVar(&cfg.Scopes, "oidc-scopes", nil,
		"comma-separated `scopes` to request besides openid (default: email, profile, and groups if the provider lists it)")
}

func registerConfigFlag(cmd *cobra.Command, file *string) {
	cmd.Flags().StringVar(file, "config", "", "YAML configuration `file` that uses the flag names as keys")
	_ = cmd.MarkFlagFilename("config", "yaml", "yml")
}

func (a *app) loadServerConfig(cmd *cobra.Command, file string) error {
	return a.loadConfig(cmd, &file, "addr", "ca-file", "pin")
}

// loadConfig reads flag values from the environment and the configuration file. It does not change
// the excluded flags, or flags that were given on the command line. It sets an empty *file to ORRERY_CONFIG.
func (a *app) loadConfig(cmd *cobra.Command, file *string, excluded ...string) error {
	if *file == "" {
		*file = a.getenv(config.EnvVarForFlag("config"))
	}
	return fillUnsetFlags(cmd.Flags(), config.Sources{
		YAMLPath:      *file,
		Getenv:        a.getenv,
		ExcludedFlags: append(excluded, "help", "config", "json"),
	})
}

// fillUnsetFlags is like config.FillUnsetFlags, but returns a usage error.
func fillUnsetFlags(flags *pflag.FlagSet, src config.Sources) error {
	err := config.FillUnsetFlags(flags, src)
	if valueErr, ok := errors.AsType[*config.ValueError](err); ok {
		if invalid, ok := errors.AsType[*pflag.InvalidValueError](valueErr); ok {
			return exit.Usagef("%s: %s", valueErr.Source, invalidValueText(invalid))
		}
	}
	if err != nil {
		return exit.Usagef("%s", err)
	}
	return nil
}

// checkClusterFlags returns an error if the user set a flag that requires --cluster, such as
// --join, without setting --cluster. If the flag were ignored instead, the user would get a
// standalone node while expecting a cluster.
func checkClusterFlags(cmd *cobra.Command, cfg *server.Config) error {
	if cfg.Cluster != "" {
		return nil
	}

	for _, name := range []string{"join", "bootstrap-expect", "advertise", "cluster-key-file"} {
		isUsedForTLS := name == "cluster-key-file" && cfg.TLSAuto
		if cmd.Flags().Changed(name) && !isUsedForTLS {
			return exit.Usagef("--%s requires --cluster", name).
				WithHint("add --cluster :7701 to set the address on which this node listens for other nodes")
		}
	}
	return nil
}

// registerNodeFlags adds the flags that `orrery server` and `orrery dev` share.
func registerNodeFlags(cmd *cobra.Command, cfg *server.Config) {
	cmd.Flags().StringVar(&cfg.Data, "data", defaultDataDir, "`directory` in which the node stores its data")
	cmd.Flags().StringVar(&cfg.HTTP, "http", "127.0.0.1:7700", "HTTP `address` to listen on; port 0 selects a free port")
	cmd.Flags().StringVar(&cfg.PprofAddr, "pprof-addr", "",
		"loopback `address` on which to serve /debug/pprof, such as 127.0.0.1:6060 (default: disabled)")
	cmd.Flags().StringVar(&cfg.SecretsKeyFile, "secrets-key-file", "",
		"`file` with the keys that encrypt secrets, one per line; see \"orrery secret keygen\"")
	_ = cmd.MarkFlagDirname("data")
}
