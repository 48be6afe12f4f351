package bench

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
)

// measureCalls measures the round-trip time of calls to one agent or to all agents. It creates no
// jobs.
func (b *benchmark) measureCalls(ctx context.Context) error {
	if err := b.connectConfiguredAgents(ctx); err != nil {
		return err
	}
	b.setStage("calling agents", b.loadDuration(), b.counters.ackedJobs.Load)
	return b.generateLoad(ctx)
}

// nextAgentNumber returns the number of the agent to call, starting at 1, in round-robin order.
func (s *loadWorker) nextAgentNumber() uint64 {
	return (s.requestsSent*uint64(s.bench.cfg.Connections)+uint64(s.connIndex))%uint64(s.bench.cfg.AgentCount) + 1
}

// agentIDDigits is the number of digits in the numeric suffix of an agent's ID.
const agentIDDigits = 5

// newCallTemplate builds a reusable HTTP request that calls one agent. It also returns the byte
// offset of the digits in the agent's ID, so that fillCallTemplate can overwrite them for each
// call.
//
// If the "all" argument is true, the request calls every agent instead, and the offset is 0.
func newCallTemplate(c templateConfig, all bool) (t *requestTemplate, agent int) {
	body := `"` + c.payloadPlaceholder() + `"`
	var head bytes.Buffer
	fmt.Fprintf(&head, "POST %s/v1/", c.basePath)
	if all {
		fmt.Fprintf(&head, "call/%s?target=all&selector=group=%s", JobType, c.queue)
	} else {
		fmt.Fprintf(&head, "agents/%s-", c.queue)
		agent = head.Len()
		fmt.Fprintf(&head, "%0*d/call/%s", agentIDDigits, 0, JobType)
	}
	fmt.Fprintf(&head, " HTTP/1.1\r\nHost: %s\r\nUser-Agent: orrery-bench\r\nContent-Type: application/json\r\nContent-Length: %d\r\n", c.host, len(body))
	if c.token != "" {
		fmt.Fprintf(&head, "Authorization: Bearer %s\r\n", c.token)
	}
	head.WriteString("\r\n")
	t = &requestTemplate{bodyOffset: head.Len(), timestampOffsets: []int{head.Len() + 1}, randomBytes: c.payloadBytes - minPayloadBytes, seed: c.seed}
	t.raw = append(head.Bytes(), body...)
	return t, agent
}

// fillCallTemplate writes the next agent's number and the call's payload into the template.
func (s *loadWorker) fillCallTemplate(t requestTicket) {
	if s.agentIDOffset > 0 {
		putZeroPadded(s.template.raw[s.agentIDOffset:s.agentIDOffset+agentIDDigits], s.nextAgentNumber())
	}
	s.template.fillBody(s.requestsSent, t.dueOffset)
}

// checkCallResponse checks that a call succeeded. If the call went to all agents, it also checks
// that every agent replied.
func (s *loadWorker) checkCallResponse(rep rawHTTPResponse) error {
	if rep.status != http.StatusOK {
		return fmt.Errorf("%s returned status %d", s.conn.target.baseURL, rep.status)
	}
	want := fmt.Appendf(nil, `"end_reason":"all_replied","agents_called":%d,`, s.bench.cfg.AgentCount)
	if s.bench.cfg.CallAllAgents && !bytes.Contains(rep.body, want) {
		return fmt.Errorf("not all %d agents replied: …%s", s.bench.cfg.AgentCount, rep.body[max(0, len(rep.body)-300):])
	}
	return nil
}
