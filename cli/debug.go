package cli

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/cli/internal/bundle"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/shared/trust"
)

func newDebugCmd(a *app) *cobra.Command {
	return asCommandGroup(&cobra.Command{Use: "debug", Short: "Collect diagnostics for a bug report"}, newDebugBundleCmd(a))
}

func newDebugBundleCmd(a *app) *cobra.Command {
	var logFiles []string
	timeout := 15 * time.Second
	cmd := &cobra.Command{
		Use:   "bundle FILE",
		Short: "Save the nodes' diagnostics without secrets or job data",
		Long: `Save each node's cluster status, health conditions, settings and metrics in a new .tar.gz
file. If FILE is -, the archive is written to standard output.

Only a fixed list of fields is copied. The bundle contains node IDs and addresses, but no
tokens, secrets, channel URLs, payloads, results, error text or names of your resources.

The command skips nodes that are down, and fails only if it can collect nothing. If the
cluster has no leader, list every node in --addr and use the nodes' token file.`,
		Example: `  orrery debug bundle debug.tar.gz
  journalctl -u orrery-server -o cat --since yesterday > node.log
  orrery debug bundle debug-with-log.tar.gz --log node.log`,
		Args: oneArg("a file name, such as debug.tar.gz"),
	}
	cmd.Flags().StringArrayVar(&logFiles, "log", nil, "log `file` of \"orrery server\" to filter and include; may be repeated")
	cmd.Flags().Var(flagtypes.Duration(&timeout), "timeout", "maximum `duration` to wait for each node")

	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		path := args[0]
		switch {
		case timeout <= 0:
			return exit.Usagef("--timeout is %s; it must be greater than 0", timeout)
		case path == "-" && a.out.JSONMode:
			return exit.Usagef("cannot use --json when the bundle is written to standard output; specify a file")
		}

		diagnostics := bundle.New(strings.TrimSpace(versionLine()))
		for i, log := range logFiles {
			if err := diagnostics.AddLog(i+1, log); err != nil {
				return exit.Failuref("save the log without line prefixes, as in `journalctl -u orrery-server -o cat > node.log`",
					"--log %s: %s", log, err)
			}
		}
		if err := a.addNodesToBundle(cmd.Context(), diagnostics, timeout); err != nil {
			return err
		}

		for _, missing := range diagnostics.Missing {
			a.out.StderrPrintf("skipped %s\n", output.Sanitize(missing.Source+": "+missing.Reason+": "+missing.Detail))
		}
		if diagnostics.Empty() {
			return exit.Failuref("check --addr and the token; if every node is down, pass the nodes' logs with --log",
				"no diagnostics could be collected")
		}

		if path == "-" {
			return diagnostics.WriteArchive(a.out.Stdout)
		}
		// Build the archive in memory first, so that an error while building it leaves no partial file.
		var archive strings.Builder
		if err := diagnostics.WriteArchive(&archive); err != nil {
			return err
		}
		if err := createFile(path, archive.String(), 0o600); err != nil {
			return exit.Failuref("specify a new file in a writable directory", "save the bundle: %s", err)
		}
		return a.out.PrintResult(diagnostics, "wrote %s with %s and %s\n",
			path, textutil.FormatCount(len(diagnostics.Nodes), "node"), textutil.FormatCount(len(logFiles), "log"))
	}
	return cmd
}

func (a *app) addNodesToBundle(ctx context.Context, diagnostics *bundle.Bundle, timeout time.Duration) error {
	token, err := a.loadToken()
	if err != nil {
		return err
	}
	c, err := a.newClientWithToken(token) // validates and normalizes the addresses
	if err != nil {
		return err
	}

	tlsConfig, err := trust.Config{CAFile: a.caFilePath(), Pins: a.keyPins()}.TLS()
	if err != nil {
		return err
	}
	transport := &http.Transport{
		Proxy:             http.ProxyFromEnvironment,
		DialContext:       a.dial,
		TLSClientConfig:   tlsConfig,
		DisableKeepAlives: true,
	}

	diagnostics.AddNodes(ctx, bundle.Cluster{
		Addrs:    c.Addrs(),
		Token:    token,
		Insecure: a.isInsecure(),
		HTTP:     trust.WithoutRedirects(&http.Client{Transport: transport, Timeout: timeout}),
	})
	return ctx.Err()
}
