//go:build linux

package chaos

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// undeliveredCodes are the error codes that guarantee that no handler started for the call.
var undeliveredCodes = []string{"agent_not_connected", "agent_busy", "no_handler", "draining"}

func asClientError(err error) (*client.Error, bool) { return errors.AsType[*client.Error](err) }

// callExecutions summarizes the agents' activity records for one call.
type callExecutions struct {
	startCountByAgent, finishCountByAgent map[string]int
	// unfinishedAgentByPID lists the processes that started the call but did not finish it.
	unfinishedAgentByPID map[int]string
}

// checkCalls checks invariant 17 by comparing the responses that callers received with the agents'
// activity records. It returns the number of replies. The "live" argument holds the PIDs of the
// agents that are still running.
func checkCalls(all []*callRecord, activity []activityRecord, live map[int]bool, l *violationLog) (answers int) {
	executions := map[string]*callExecutions{}
	for _, r := range activity {
		if r.Kind != "begin" && r.Kind != "end" {
			continue
		}
		x := executions[r.CallToken]
		if x == nil {
			x = &callExecutions{startCountByAgent: map[string]int{}, finishCountByAgent: map[string]int{}, unfinishedAgentByPID: map[int]string{}}
			executions[r.CallToken] = x
		}
		if r.Kind == "begin" {
			x.startCountByAgent[r.Agent]++
			x.unfinishedAgentByPID[r.PID] = r.Agent
		} else {
			x.finishCountByAgent[r.Agent]++
			delete(x.unfinishedAgentByPID, r.PID)
		}
	}
	for _, x := range all {
		answers += len(x.answers)
		e := executions[x.token]
		if e == nil {
			e = &callExecutions{}
		}
		for _, problem := range slices.Concat(x.executionProblems(e, live), x.answerProblems(e), x.endProblems()) {
			l.add(17, "call %s (agent %q, broadcast %t, %+v, took %s): %s", x.token, x.targetAgentID, x.broadcast, x.opts, x.elapsed, problem)
		}
	}
	return answers
}

// executionProblems reports handlers that ran too often, ran on the wrong agent or are still
// running.
func (r *callRecord) executionProblems(e *callExecutions, live map[int]bool) (problems []string) {
	started := 0
	for agent, n := range e.startCountByAgent {
		started += n
		if n > 1 || r.targetAgentID != "" && agent != r.targetAgentID {
			problems = append(problems, fmt.Sprintf("agent %s started the call %d times, want at most once and only on a target agent", agent, n))
		}
	}
	if started > 1 && !r.broadcast {
		problems = append(problems, fmt.Sprintf("%d agents started the call, want at most 1: %v", started, e.startCountByAgent))
	}
	if started > 0 && slices.Contains(undeliveredCodes, r.errorCode) {
		problems = append(problems, fmt.Sprintf("the call was rejected with %s, but agents started it: %v", r.errorCode, e.startCountByAgent))
	}
	for run, agent := range e.unfinishedAgentByPID {
		if live[run] {
			problems = append(problems, fmt.Sprintf("agent %s is still running the handler after the call ended", agent))
		}
	}
	return problems
}

// answerProblems checks the replies and streamed parts that the caller received. It reports any
// reply or part that contradicts the call or the agents' record of executions.
func (r *callRecord) answerProblems(e *callExecutions) (problems []string) {
	parts := map[string]int{}
	for _, p := range r.receivedParts {
		if parts[p.Agent]++; p.Token != r.token || p.PartNumber != parts[p.Agent] {
			problems = append(problems, fmt.Sprintf("part %d from agent %s has the wrong token or number: %+v", parts[p.Agent], p.Agent, p))
		}
	}
	received := map[string]bool{}
	for _, a := range r.answers {
		if received[a.Agent] || r.targetAgentID != "" && a.Agent != r.targetAgentID {
			problems = append(problems, fmt.Sprintf("agent %s replied twice or was not a target of the call", a.Agent))
		}
		received[a.Agent] = true
		if a.Outcome != job.Completed.String() {
			if a.Error != nil && slices.Contains(undeliveredCodes, a.Error.Kind) && e.startCountByAgent[a.Agent] > 0 {
				problems = append(problems, fmt.Sprintf("the call was reported as not delivered to agent %s (%s), but the agent started it", a.Agent, a.Error.Kind))
			}
			continue
		}
		var p callPart
		if err := json.Unmarshal(a.Result, &p); err != nil || p != (callPart{Token: r.token, Agent: a.Agent}) {
			problems = append(problems, fmt.Sprintf("agent %s replied with the wrong result: %s", a.Agent, a.Result))
		}
		if e.finishCountByAgent[a.Agent] != 1 || parts[a.Agent] != r.wantPartCount {
			problems = append(problems, fmt.Sprintf("agent %s completed the call with %d of %d parts and its handler returned %d times, want all parts and one return", a.Agent, parts[a.Agent], r.wantPartCount, e.finishCountByAgent[a.Agent]))
		}
	}
	return problems
}

// endProblems checks the call's end message against the replies and the elapsed time.
func (r *callRecord) endProblems() (problems []string) {
	if r.end == nil {
		if r.errorCode == "" {
			return []string{"got neither an end message nor an error"}
		}
		return nil
	}
	ok := false
	switch r.end.Reason {
	case "all_replied":
		ok = len(r.end.UnresponsiveAgents) == 0
	case "max_replies":
		ok = r.opts.MaxReplies > 0 && len(r.answers) >= r.opts.MaxReplies
	case "timeout":
		ok = r.elapsed >= r.opts.Timeout && len(r.end.UnresponsiveAgents) > 0
	case "idle_timeout":
		ok = r.opts.IdleTimeout > 0 && r.elapsed >= r.opts.IdleTimeout && len(r.end.UnresponsiveAgents) > 0
	}
	if !ok || len(r.answers)+len(r.end.UnresponsiveAgents) != r.end.CalledAgentCount {
		problems = append(problems, fmt.Sprintf("end message %+v is inconsistent with the call, which got %d replies", *r.end, len(r.answers)))
	}
	for _, a := range r.answers {
		if slices.Contains(r.end.UnresponsiveAgents, a.Agent) {
			problems = append(problems, fmt.Sprintf("agent %s replied, but is listed as unresponsive", a.Agent))
		}
	}
	return problems
}
