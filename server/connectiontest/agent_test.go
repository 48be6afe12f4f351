package connectiontest

import (
	"context"
	"net/http"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

var agentCases = []testCase{
	{name: "agent behind a balancer", run: agentBehindBalancer},
	{name: "agent with rotated files", run: agentWithRotatedFiles},
	{name: "agent without an upgrade", run: agentWithoutUpgrade},
	{name: "agent proxy variables", run: func(s *scenario) { proxyVariables(s, "agent") }, needsProcess: true},
	{name: "agent proxy exceptions", run: func(s *scenario) { proxyExceptions(s, "agent") }, needsProcess: true},
	{name: "agent readiness", run: agentReadiness, needsProcess: true},
}

// runJob also shows that the agent has processed its welcome.
func (s *scenario) runJob() {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), patience)
	defer cancel()
	j, err := s.node.SubmitAndWait(ctx, api.Submission{Type: "echo", Payload: "hello"})
	s.check(err)
	if string(j.Result) != `"hello"` {
		s.t.Fatalf("the job is %s with the result %s", j.State, j.Result)
	}
}

func agentBehindBalancer(s *scenario) {
	balancer, reachable := s.newProxy(), s.newProxy()
	firewalled := []*proxy{s.newProxy(), s.newProxy(), s.newProxy()}
	advertised := []string{reachable.url()}
	for _, p := range firewalled {
		p.setFault(silence)
		advertised = append(advertised, p.url())
	}
	balancer.update(func() { balancer.advertised = advertised })
	s.start("agent", balancer.url())
	for n := 1; n <= 2; n++ {
		balancer.awaitWelcomes(n)
		s.runJob()
		balancer.dropConnections()
	}
	balancer.awaitWelcomes(3)
	if len(reachable.matching(wire.ConnectPath)) > 0 {
		s.t.Error("the agent preferred an advertised address to the configured one")
	}

	balancer.stop()
	reachable.awaitWelcomes(1)
	s.runJob()
	for _, p := range firewalled {
		if len(p.matching(wire.ConnectPath)) > 0 {
			s.t.Error("the agent tried an advertised address that was not ready")
		}
	}
}

func agentWithRotatedFiles(s *scenario) {
	p := s.newProxy()
	p.setFault(requireToken(oldToken))
	caFile := p.restartWithNewCA()
	s.start("agent", p.url(), "ORRERY_TOKEN_FILE="+s.writeFile("token", oldToken+"\n"), "ORRERY_CA_FILE="+caFile)
	s.runJob()

	s.writeFile("token", newToken+"\n")
	p.setFault(requireToken(newToken))
	p.restartWithNewCA()
	p.awaitWelcomes(2)

	s.writeFile("token", "")
	s.writeFile("ca.pem", "")
	p.dropConnections()
	p.awaitWelcomes(3)
	s.runJob()
}

func agentWithoutUpgrade(s *scenario) {
	stripping, rejecting := s.newProxy(), s.newProxy()
	stripping.setFault(func(w http.ResponseWriter, r *http.Request, forward http.HandlerFunc) {
		r.Header.Del("Upgrade")
		r.Header.Del("Connection")
		forward(w, r)
	})
	rejecting.setFault(reject(http.StatusUpgradeRequired))
	for p, words := range map[*proxy][]string{stripping: {"proxy", "426"}, rejecting: {"proxy", "426", serverName}} {
		d := s.start("agent", p.url())
		for _, word := range words {
			s.eventually(word+" in the agent's stderr", func() bool { return strings.Contains(d.stderr.String(), word) })
		}
	}
}

func agentReadiness(s *scenario) {
	p, healthAddr := s.newProxy(), s.freeAddr()
	awaitStatus := func(status int) {
		s.t.Helper()
		s.eventually("/readyz to return "+http.StatusText(status), func() bool {
			resp, err := s.httpClient.Get("http://" + healthAddr + "/readyz")
			if err != nil {
				return false
			}
			resp.Body.Close()
			return resp.StatusCode == status
		})
	}
	p.stop()
	s.start("agent", p.url(), "ORRERY_AGENT_HEALTH_ADDR="+healthAddr)
	awaitStatus(http.StatusServiceUnavailable)
	p.start()
	awaitStatus(http.StatusOK)
	p.stop()
	awaitStatus(http.StatusServiceUnavailable)
}
