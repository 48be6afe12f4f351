//go:build linux

package chaos

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// creditRecoveryTimeout is how long the leader may take to restore an agent's credit after the last
// job has finished. An agent's credit is the number of jobs that the leader may dispatch to it.
//
// The credit does not return immediately, because the leader needs one or two heartbeats to resolve
// the dispatches that the agent has not confirmed.
const creditRecoveryTimeout = 20 * time.Second

// checkCredit checks that the leader has not leaked any agent slots (invariant 11). Once all jobs
// have finished, the leader must count every slot as free. The check also fails if any node has
// logged that it repaired its slot counts.
func (ha *harness) checkCredit(ctx context.Context) {
	shortfall := "could not list the agents"
	for end := time.Now().Add(creditRecoveryTimeout); shortfall != "" && time.Now().Before(end) && ctx.Err() == nil; ctxutil.Sleep(ctx, 200*time.Millisecond) {
		shortfall = ha.describeCreditShortfall(ctx)
	}
	if shortfall != "" {
		ha.violations.add(11, "%s after the last job: %s", creditRecoveryTimeout, shortfall)
	}
	// Search the logs instead of reading the metric that counts repairs, because that metric is
	// lost whenever a leader is killed.
	for _, n := range ha.nodes {
		text, err := os.ReadFile(n.logFile)
		if err != nil {
			ha.violations.add(11, "%v", err)
		}
		for line := range strings.Lines(string(text)) {
			if strings.Contains(line, creditRepairedLogLine) {
				ha.violations.add(11, "%s: %s", n.name, strings.TrimSpace(line))
			}
		}
	}
}

// creditRepairedLogLine is the message that a leader logs when it repairs its accounting of an
// agent.
const creditRepairedLogLine = `msg="repaired incorrect agent accounting"`

// describeCreditShortfall describes the first agent that still holds jobs or has less credit than
// expected. It returns "" if there is no such agent.
func (ha *harness) describeCreditShortfall(ctx context.Context) string {
	c := newClient(client.Config{Addr: ha.nodes[0].httpAddr})
	agents, err := c.Agents.List(ctx)
	if err != nil {
		return err.Error()
	}
	loads := map[string]*api.AgentLoad{}
	for _, a := range agents {
		loads[a.ID] = a.Load
	}
	for _, p := range ha.agents {
		switch l := loads[p.config.ID]; {
		case l == nil:
			return "the leader reports no load for agent " + p.config.ID
		case l.Assigned != 0 || l.Credit < expectedCredit(p.config.Slots, l):
			return fmt.Sprintf("agent %s has %d slots, holds %d jobs and has credit for %d (backoff %+v)", p.config.ID, p.config.Slots, l.Assigned, l.Credit, l.Backoff)
		}
	}
	return ""
}

// expectedCredit returns the credit that an idle agent should have. This is normally the agent's
// slot count. While the agent is in dispatch backoff, the credit is capped at the backoff window,
// or at 1 if the window is smaller.
func expectedCredit(slots int, l *api.AgentLoad) int {
	if l.Backoff == nil {
		return slots
	}
	return min(slots, max(1, l.Backoff.Window))
}
