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

// undeliveredCodes are the codes that say that an agent has not got a call.
var undeliveredCodes = []string{"agent_not_connected", "agent_busy", "no_handler", "draining"}

func asClientError(err error) (*client.Error, bool) { return errors.AsType[*client.Error](err) }

// callExecutions is what the agents say they did of one call.
type callExecutions struct {
	startCountByAgent, finishCountByAgent map[string]int
	// unfinishedAgentByPID are the processes that have not ended it.
	unfinishedAgentByPID map[int]string
}

// checkCalls compares what callers heard with what the agents did: invariant 17. live are the
// processes of the agents.
func checkCalls(all []*callRecord, activity []activityRecord, live map[int]bool, f *violationLog) (answers int) {
	executions := map[string]*callExecutions{}
	for _, n := range activity {
		if n.Kind != "begin" && n.Kind != "end" {
			continue
		}
		x := executions[n.CallToken]
		if x == nil {
			x = &callExecutions{startCountByAgent: map[string]int{}, finishCountByAgent: map[string]int{}, unfinishedAgentByPID: map[int]string{}}
			executions[n.CallToken] = x
		}
		if n.Kind == "begin" {
			x.startCountByAgent[n.Agent]++
			x.unfinishedAgentByPID[n.PID] = n.Agent
		} else {
			x.finishCountByAgent[n.Agent]++
			delete(x.unfinishedAgentByPID, n.PID)
		}
	}
	for _, x := range all {
		answers += len(x.answers)
		d := executions[x.token]
		if d == nil {
			d = &callExecutions{}
		}
		for _, problem := range slices.Concat(x.executionProblems(d, live), x.answerProblems(d), x.endProblems()) {
			f.add(17, "call %s (agent %q, all %t, %+v, took %s): %s", x.token, x.targetAgentID, x.broadcast, x.opts, x.elapsed, problem)
		}
	}
	return answers
}

// executionProblems says what of the handlers' work was not asked for.
func (r *callRecord) executionProblems(d *callExecutions, live map[int]bool) (problems []string) {
	started := 0
	for agent, n := range d.startCountByAgent {
		started += n
		if n > 1 || r.targetAgentID != "" && agent != r.targetAgentID {
			problems = append(problems, fmt.Sprintf("agent %s has begun it %d times", agent, n))
		}
	}
	if started > 1 && !r.broadcast {
		problems = append(problems, fmt.Sprintf("%d agents have begun it: %v", started, d.startCountByAgent))
	}
	if started > 0 && slices.Contains(undeliveredCodes, r.errorCode) {
		problems = append(problems, fmt.Sprintf("it was refused with %s, and %v have begun it", r.errorCode, d.startCountByAgent))
	}
	for run, agent := range d.unfinishedAgentByPID {
		if live[run] {
			problems = append(problems, fmt.Sprintf("agent %s still works on it, and nobody waits", agent))
		}
	}
	return problems
}

// answerProblems says which answers are not those of this call.
func (r *callRecord) answerProblems(d *callExecutions) (problems []string) {
	parts := map[string]int{}
	for _, s := range r.receivedParts {
		if parts[s.Agent]++; s.Token != r.token || s.PartNumber != parts[s.Agent] {
			problems = append(problems, fmt.Sprintf("part %d of %s is %+v", parts[s.Agent], s.Agent, s))
		}
	}
	received := map[string]bool{}
	for _, a := range r.answers {
		if received[a.Agent] || r.targetAgentID != "" && a.Agent != r.targetAgentID {
			problems = append(problems, fmt.Sprintf("agent %s has answered, once more or unasked", a.Agent))
		}
		received[a.Agent] = true
		if a.Outcome != job.Completed.String() {
			if a.Error != nil && slices.Contains(undeliveredCodes, a.Error.Kind) && d.startCountByAgent[a.Agent] > 0 {
				problems = append(problems, fmt.Sprintf("agent %s is said not to have got it (%s), and has begun it", a.Agent, a.Error.Kind))
			}
			continue
		}
		var s callPart
		if err := json.Unmarshal(a.Result, &s); err != nil || s != (callPart{Token: r.token, Agent: a.Agent}) {
			problems = append(problems, fmt.Sprintf("the answer of %s is %s", a.Agent, a.Result))
		}
		if d.finishCountByAgent[a.Agent] != 1 || parts[a.Agent] != r.wantPartCount {
			problems = append(problems, fmt.Sprintf("agent %s has completed it with %d of %d parts, and ended it %d times", a.Agent, parts[a.Agent], r.wantPartCount, d.finishCountByAgent[a.Agent]))
		}
	}
	return problems
}

// endProblems says what is not true of how the call is said to have ended.
func (r *callRecord) endProblems() (problems []string) {
	if r.end == nil {
		if r.errorCode == "" {
			return []string{"it has no end"}
		}
		return nil
	}
	ok := false
	switch r.end.Reason {
	case "answered":
		ok = len(r.end.UnresponsiveAgents) == 0
	case "enough":
		ok = r.opts.Enough > 0 && len(r.answers) >= r.opts.Enough
	case "timeout":
		ok = r.elapsed >= r.opts.Timeout && len(r.end.UnresponsiveAgents) > 0
	case "stalled":
		ok = r.opts.IdleTimeout > 0 && r.elapsed >= r.opts.IdleTimeout && len(r.end.UnresponsiveAgents) > 0
	}
	if !ok || len(r.answers)+len(r.end.UnresponsiveAgents) != r.end.CalledAgentCount {
		problems = append(problems, fmt.Sprintf("it is said to have ended like this: %+v; there were %d answers", *r.end, len(r.answers)))
	}
	for _, a := range r.answers {
		if slices.Contains(r.end.UnresponsiveAgents, a.Agent) {
			problems = append(problems, fmt.Sprintf("agent %s has answered, and is said to be silent", a.Agent))
		}
	}
	return problems
}
