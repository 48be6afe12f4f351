package agentapi

import (
	"maps"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/text/builtinhint"
)

// admitHello returns an error unless the principal may make the claims in a hello. The leader checks
// the ID again, because this node's state may be out of date.
func (h *Handler) admitHello(principal access.Principal, namespace string, hello *wire.Hello) *job.Error {
	key := model.KeyOf(namespace, hello.ID)
	row, _ := h.Machine.Agent(key)
	enrollment := h.Machine.Enrollment(key)
	if err := access.CheckAgentID(principal.AgentOwner(), key, row, enrollment); err != nil {
		return err
	}

	whole := access.Target{Namespace: namespace}
	// Labels attract jobs and calls, so claiming one needs the same permission as assigning it. An
	// enrolled agent gets exactly what its enrollment grants. Any other agent that lacks the Operate
	// permission has an empty grant, so it can claim no labels and no group.
	if enrollment != nil || !principal.Can(access.Operate, whole) {
		var grant model.AgentGrant
		if enrollment != nil {
			grant = enrollment.Grant
		}
		if err := applyGrant(principal, &grant, hello); err != nil {
			return err
		}
	} else if err := checkDeclaredLabels(row, hello); err != nil {
		return err
	}

	if principal.Can(access.ConnectAgent, whole) {
		return nil
	}
	return admitQueuesAndTypes(principal, namespace, hello)
}

// checkDeclaredLabels applies the rules for new labels to the keys that the agent has not declared before.
// row is nil for a new agent.
func checkDeclaredLabels(row *model.Agent, hello *wire.Hello) *job.Error {
	added := maps.Clone(hello.Labels)
	if row != nil {
		for _, label := range row.Labels {
			delete(added, label.Key)
		}
	}

	if problems := ValidateNewLabels("hello.labels", job.LabelsOf(added)); len(problems) > 0 {
		return job.Errorf(job.Invalid, "invalid_hello", "%s %s", problems[0].Pointer, problems[0].Detail).
			WithHint("correct the label in the agent's configuration")
	}
	return nil
}

// applyGrant sets the agent's labels, group and name, and rejects a hello that claims more than the grant allows.
func applyGrant(principal access.Principal, grant *model.AgentGrant, hello *wire.Hello) *job.Error {
	const hint = "remove it from the agent's configuration; an agent gets labels and a group from the join token with which it first enrolls, and an operator can add labels with `orrery agent label`"
	granted := make(map[string]string, len(grant.Labels))
	for _, label := range grant.Labels {
		granted[label.Key] = label.Value
	}

	for _, key := range slices.Sorted(maps.Keys(hello.Labels)) {
		if value, ok := granted[key]; !ok || value != hello.Labels[key] {
			return job.Errorf(job.Forbidden, access.CodeDenied, "%s was not granted the label %q",
				principal.Name, key+"="+hello.Labels[key]).
				WithHint(hint)
		}
	}
	if hello.Group != "" && hello.Group != grant.Group {
		return job.Errorf(job.Forbidden, access.CodeDenied, "%s was not granted the group %q", principal.Name, hello.Group).
			WithHint(hint)
	}

	hello.Labels = granted
	hello.Group = grant.Group
	hello.Name = hello.ID // selectors match names, so a chosen name would attract another agent's jobs
	return nil
}

// admitQueuesAndTypes checks that the principal's role covers every combination of queue and job type
// that the agent could receive. If the role does not cover a built-in type that needs no flag, it removes that type
// from hello, and rejects the agent only if that leaves no type.
func admitQueuesAndTypes(principal access.Principal, namespace string, hello *wire.Hello) *job.Error {
	var admitted []job.Capability
	for _, capability := range hello.Capabilities {
		target := func(queue string) access.Target {
			return access.Target{Namespace: namespace, Queue: queue, Type: capability.Type}
		}
		deniedQueue := slices.IndexFunc(hello.Queues,
			func(queue string) bool { return !principal.Can(access.ConnectAgent, target(queue)) })
		switch {
		case deniedQueue < 0:
			admitted = append(admitted, capability)
		case !builtinhint.IsAlwaysOffered(capability.Type):
			return errNarrowedAgent(principal, target(hello.Queues[deniedQueue]))
		}
	}

	if len(admitted) == 0 {
		target := access.Target{Namespace: namespace, Queue: hello.Queues[0]}
		if len(hello.Capabilities) > 0 {
			target.Type = hello.Capabilities[0].Type
		}
		return errNarrowedAgent(principal, target)
	}
	hello.Capabilities = admitted
	return nil
}

func errNarrowedAgent(p access.Principal, t access.Target) *job.Error {
	return p.Denied(access.ConnectAgent, t).
		WithHint("configure the agent with only the queues and job types that its role covers")
}
