package rolloutapi

import (
	"crypto/sha256"
	"fmt"
	"maps"

	"go.yaml.in/yaml/v3"
)

const description = "Generated for rollouts. If you delete this workflow, its earlier rollouts can no longer be retried or rolled back."

type object = map[string]any

// inputField returns an expression that reads a field of the run's input.
func inputField(path string) string { return "${{ input." + path + " }}" }

// definition generates the workflow that executes the request. The workflow reads values such as
// the selector and the command from its input, and is named after a hash of its source. Requests
// with the same structure therefore share one workflow.
func (req *request) definition() (name string, source []byte, err error) {
	step := object{"id": "rollout", "agents": req.agentsField()}
	if work := req.targetSteps(); len(work) == 1 && req.Agents.Lock == "" {
		delete(work[0], "id")
		maps.Copy(step, work[0]) // a group would add a child run for each target
	} else {
		step["steps"] = work
	}

	workflow := object{"description": description, "steps": []object{step}}
	if req.rollsBack {
		workflow["on_failure"] = "compensate"
	}

	body, err := yaml.Marshal(workflow) // sorts the keys, so the hash is stable
	if err != nil {
		return "", nil, fmt.Errorf("encode the rollout's workflow: %w", err)
	}
	hash := sha256.Sum256(body)
	name = fmt.Sprintf("rollout-%x", hash[:6]) // package runs reserves names of this form
	return name, append([]byte("workflow: "+name+"\n"), body...), nil
}

func (req *request) agentsField() object {
	agents := object{}
	options := []string{
		"match", "target", "batch", "offline", "unreachable_after", "tolerate", "tolerate_unreachable", "on_budget_exceeded",
	}
	for _, name := range options {
		agents[name] = inputField("agents." + name)
	}

	if req.Agents.Spread != "" {
		agents["spread"] = inputField("agents.spread")
	}
	if req.Agents.Lock != "" {
		agents["lock"] = inputField("agents.lock")
	}
	if gates := req.gates(); len(gates) > 0 {
		agents["between"] = gates
	}
	return agents
}

// targetSteps returns the steps that run for each target.
func (req *request) targetSteps() []object {
	work := object{"workflow": req.Workflow}
	if req.Command != nil {
		work = req.execJob("command")
	}
	if req.Input != nil {
		work["with"] = inputField("input")
	}
	if req.RollbackCommand != nil {
		rollback := req.execJob("rollback_command")
		rollback["always"] = true // a command that failed may have done part of its work
		work["compensate"] = rollback
	}
	work["id"] = "apply"

	if req.HealthCommand == nil {
		return []object{work}
	}
	check := req.execJob("health_command")
	check["id"] = "health_command"
	return []object{work, check}
}

// execJob returns a job step that runs the command in the named input field.
func (req *request) execJob(field string) object {
	payload := object{"argv": inputField(field)}
	step := object{"job": "exec", "with": payload, "allow_shell_expressions": true}
	if field == "health_command" {
		// The application may need time to start. The workflow templates use the same policy.
		step["retry"] = object{"max_attempts": 10, "backoff": "fixed", "initial": "3s"}
	} else {
		payload["keep_background"] = true // the command or its rollback may start a daemon
		step["max_attempts"] = 1          // it may not be safe to repeat, whatever the defaults of the type exec allow
	}

	if req.Timeout != 0 {
		step["timeout"] = inputField("timeout")
	}
	if req.Queue != "" {
		step["queue"] = inputField("queue")
	}
	return step
}

// gates returns the steps that run between batches.
func (req *request) gates() (steps []object) {
	if req.Delay != 0 {
		steps = append(steps, object{"id": "delay", "delay": inputField("delay")})
	}
	if req.healthWorkflow != "" {
		steps = append(steps, object{
			"id": "health_workflow", "workflow": req.healthWorkflow,
			"with": object{"batch": "${{ batch.number }}", "agents": "${{ batch.agents }}"},
		})
	}
	if req.approval {
		// The creator may approve, because the creator could have started the rollout without this gate.
		approval := object{"message": "Batch ${{ batch.number }} has finished. Start the next batch?", "allow_self": true}
		steps = append(steps, object{"id": "approval", "approval": approval})
	}
	return steps
}
