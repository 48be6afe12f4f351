package cli

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/cli/internal/exit"
)

const agentReadyTimeout = 5 * time.Second

func newAgentReadyCmd(a *app) *cobra.Command {
	var addr string
	cmd := &cobra.Command{
		Use:   "ready",
		Short: "Check that an agent on this machine is ready",
		Long: `Check that an agent on this machine is connected to its cluster and is not draining. The exit
code is 1 if it is not ready. Use this command as a container's health check. It needs no token.`,
		Example: `  orrery agent ready --health-addr :7790`,
		Args:    noArgs,
		RunE: withArgs(func(ctx context.Context, _ []string) error {
			return a.checkAgentReady(ctx, cmp.Or(addr, a.getenv("ORRERY_AGENT_HEALTH_ADDR")))
		}),
	}
	cmd.Flags().StringVar(&addr, "health-addr", "", "`address` of the agent's readiness check (default: ORRERY_AGENT_HEALTH_ADDR)")
	return cmd
}

func (a *app) checkAgentReady(ctx context.Context, addr string) error {
	if addr == "" {
		return exit.Usagef("the agent's health address is not set").
			WithHint("set ORRERY_AGENT_HEALTH_ADDR to an address such as :7790, for both the agent and this command")
	}

	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+loopbackAddr(addr)+"/readyz", nil)
	if err != nil {
		return exit.Usagef("%q is not an address such as :7790", addr)
	}
	direct := http.Client{Timeout: agentReadyTimeout, Transport: &http.Transport{DialContext: a.dial, DisableKeepAlives: true}}
	resp, err := direct.Do(req)
	if err != nil {
		return exit.Failuref("check that the agent is running with the same health address", "%s", err)
	}
	defer resp.Body.Close()

	if resp.StatusCode != http.StatusOK {
		return exit.Failuref("the agent's log shows why it is not connected or is draining",
			"the agent at %s is not ready (%s)", addr, resp.Status)
	}
	return a.out.PrintResult(map[string]bool{"ready": true}, "the agent is ready\n")
}
