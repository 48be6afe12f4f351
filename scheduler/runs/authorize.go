package runs

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/scheduler/admission"
)

// checkEffect returns an error unless principal may cause an effect. Jobs go through package admission instead.
func checkEffect(principal access.Principal, namespace string, effect workflow.Effect) *job.Error {
	whole := access.Target{Namespace: namespace}
	switch effect.Kind {
	case workflow.CallsAgent:
		return principal.CheckCall(namespace, effect.Name)
	case workflow.StartsWorkflow:
		return principal.Check(access.Submit, access.Target{Namespace: namespace, Workflow: effect.Name})
	case workflow.SendsRequest: // as powerful as an http job
		if err := principal.CheckCall(namespace, "http"); err != nil {
			return err.WithHint(`a notify step needs the operator role, or a submitter role that lists the type "http" and the secrets of the step or its channel`)
		}
		return nil
	case workflow.EmitsEvent:
		return principal.Check(access.Submit, whole)
	case workflow.SelectsAgents, workflow.ReadsEvents:
		return principal.Check(access.View, whole)
	default:
		return principal.Denied(access.Submit, whole)
	}
}

// explainDenial returns a copy of err whose message starts with an explanation. It returns nil if err is nil.
func explainDenial(err *job.Error, format string, args ...any) *job.Error {
	if err == nil {
		return nil
	}
	explained := *err
	explained.Message = fmt.Sprintf(format, args...) + ": " + err.Message
	return &explained
}

// AuthorizeDefinition returns an error unless the principal may save def. It returns the identity that
// the new version runs as. The admitter applies the defaults of job types.
func (d *DefinitionCache) AuthorizeDefinition(
	author access.Principal, namespace string, def *workflow.Definition, admitter *admission.Admitter,
) (runAs string, err *job.Error) {
	if err := checkNotGenerated(def.Name); err != nil {
		return "", err
	}

	runAs = cmp.Or(def.RunAs, author.Name)
	if err := author.CheckRunAs(d.machine, namespace, runAs); err != nil {
		return "", err
	}
	if def.AllowOldVersions {
		if err := author.Check(access.Operate, access.Target{Namespace: namespace}); err != nil {
			return "", explainDenial(err, "allow_old_versions enables versions that may run as other identities")
		}
	}

	if err := d.checkWorkflowIdentity(access.Resolve(d.machine, runAs), namespace, def, admitter); err != nil {
		return "", err
	}
	return runAs, nil
}

// checkWorkflowIdentity returns an error unless the identity that def runs as may use all of its triggers and steps.
func (d *DefinitionCache) checkWorkflowIdentity(
	identity access.Principal, namespace string, def *workflow.Definition, admitter *admission.Admitter,
) *job.Error {
	if !identity.HasStoredIdentity() {
		return nil
	}

	for i := range def.Triggers {
		if err := checkTrigger(identity, namespace, def.Name, &def.Triggers[i]); err != nil {
			return explainDenial(err, "trigger %s is not allowed", def.Triggers[i].Name)
		}
	}

	target := access.Target{Namespace: namespace, Workflow: def.Name}
	for _, effect := range def.Effects() {
		var err *job.Error
		if effect.Kind != workflow.SubmitsJob {
			err = cmp.Or(checkEffect(identity, namespace, effect), identity.CheckSecrets(target, d.secretsOf(namespace, effect)))
		} else if _, rejection := admitter.For(admission.Step).WithoutBuiltinPayloads().AdmitJob(identity, namespace, effect.Job, 0); rejection != nil {
			err = rejection.Denied // other problems may be fixed by the time the step starts
		}
		if err != nil {
			return explainDenial(err, "%s is not allowed", model.DescribeStep(effect.Step))
		}
	}
	return nil
}

// secretsOf returns the names of the secrets that an effect would use now.
func (d *DefinitionCache) secretsOf(namespace string, e workflow.Effect) []string {
	if e.Kind == workflow.SendsRequest {
		if c := d.machine.Channel(model.KeyOf(namespace, e.Name)); c != nil {
			return c.SecretNames()
		}
	}
	return e.Secrets
}

// checkTrigger returns an error unless the identity of the named workflow may use a trigger.
func checkTrigger(identity access.Principal, namespace, name string, trigger *workflow.Trigger) *job.Error {
	target := access.Target{Namespace: namespace, Workflow: name}
	switch {
	case trigger.Event != nil:
		return cmp.Or(identity.Check(access.View, access.Target{Namespace: namespace}), identity.Check(access.Submit, target))
	case trigger.Webhook.SecretName == "":
		return nil // the client that sends the request starts the run
	}
	// Without the second check, the workflow's author could test guesses of any secret.
	return cmp.Or(identity.Check(access.Submit, target), identity.CheckSecrets(target, []string{trigger.Webhook.SecretName}))
}

// AuthorizeWebhook returns an error unless a signed webhook may start a run with the given spec.
func (d *DefinitionCache) AuthorizeWebhook(namespace string, spec *model.RunSpec, trigger *workflow.Trigger) *job.Error {
	identity := access.Resolve(d.machine, spec.RunAs)
	return explainDenial(checkTrigger(identity, namespace, spec.Workflow, trigger), triggerDeniedMessage)
}

// Authorize implements workflow.ClusterEnv.
func (e *runEnv) Authorize(r *model.Run, effect workflow.Effect) *job.Error {
	check := func(p access.Principal) *job.Error { return checkEffect(p, r.Namespace, effect) }
	if err := check(access.Resolve(e.term.Machine, r.RunAs)); err != nil || !effect.Computed {
		return explainDenial(err, stepDeniedMessage)
	}
	return e.term.checkInputAuthors(r, check)
}

const (
	stepDeniedMessage    = "the workflow's identity may not run this step"
	triggerDeniedMessage = "the workflow's identity may not use this trigger"
)

// checkEventDelivery returns an error if a waiting run has lost the permission to read events.
func (t *leaderTerm) checkEventDelivery(r waitingRun) *job.RunError {
	err := checkEffect(access.Resolve(t.Machine, r.RunAs), r.Namespace, workflow.Effect{Kind: workflow.ReadsEvents})
	return deniedRunError(explainDenial(err, stepDeniedMessage))
}

// deniedRunError converts a failed permission check to the error of a step. It returns nil if err is nil.
func deniedRunError(err *job.Error) *job.RunError {
	if err == nil {
		return nil
	}
	return &job.RunError{Kind: err.Code, Message: err.Message}
}

// checkInputAuthors runs check for every possible source of run's input: its creator, the identities of
// its ancestor workflows, and the sender of its event or webhook. Call it for a step whose type or
// queue is computed.
func (t *leaderTerm) checkInputAuthors(run *model.Run, check func(access.Principal) *job.Error) *job.Error {
	err := check(access.Resolve(t.Machine, run.CreatedBy))
	for _, name := range run.InputAuthors {
		err = cmp.Or(err, check(access.Resolve(t.Machine, name)))
	}
	if err == nil && run.ExternalInput {
		// Any submitter can emit an event, and the sender of a signed webhook has no identity.
		err = check(access.Principal{
			Name:     "the sender of the event or webhook",
			Bindings: []model.RoleBinding{{Role: access.RoleSubmitter, Namespace: access.AllNamespaces}},
		})
	}
	return explainDenial(err, "the step's type or queue is computed, so every identity that supplied the run's input also needs permission to run the step")
}

// checkComputedJob returns an error unless principal may choose the type and queue of a step's job. That choice
// determines which agent receives the job's secrets, so principal must also be allowed to use those.
// It also selects the failure handler.
func (t *leaderTerm) checkComputedJob(principal access.Principal, namespace string, spec *model.Spec) *job.Error {
	err := cmp.Or(principal.CheckJob(namespace, spec), principal.CheckFailureHandler(namespace, spec, t.Machine.TypeDefaults))
	if err != nil {
		return err
	}

	defaults := t.Machine.TypeDefaults(namespace, spec.Type)
	overridesDefaultQueue := defaults != nil && defaults.Queue != "" && defaults.Queue != spec.Queue
	if overridesDefaultQueue {
		return principal.Check(access.Operate, access.JobTarget(namespace, spec))
	}
	return nil
}

// inheritInputAuthors copies the parent's input authors to the child and adds the parent's identity,
// because any of them can influence the child's input.
func inheritInputAuthors(child *model.RunSpec, parent *model.Run) {
	child.InputAuthors = parent.InputAuthors
	child.ExternalInput = parent.ExternalInput
	if name := parent.RunAs; name != "" && name != child.RunAs && !slices.Contains(child.InputAuthors, name) {
		child.InputAuthors = append(slices.Clip(child.InputAuthors), name)
	}
}

// AuthorizeMessage performs the permission checks for a message that go beyond its route's permission.
// Call it after RouteMessage has accepted the message.
func (d *DefinitionCache) AuthorizeMessage(ctx context.Context, sender access.Principal, run *model.Run, message *model.RunMessage) error {
	var denied *job.Error
	if message.Kind == model.RunVote {
		def, err := d.ForRun(ctx, run)
		if err != nil {
			return err
		}
		denied = d.checkVoter(sender, run, def, message)
	} else {
		denied = checkSender(sender, run, message.Kind)
	}

	if denied != nil { // a nil *job.Error must not become a non-nil error
		return denied
	}
	return nil
}

// checkSender keeps a run's creator from steering steps that use the workflow's permissions. Unless
// the creator is an operator, it may cancel only the whole run that it started. A signal needs the same
// permission as a custom event, which can also end a wait.
func checkSender(sender access.Principal, run *model.Run, kind model.RunMessageKind) *job.Error {
	startedByStep := run.Parent != nil || run.Cause.Kind == "run"
	switch {
	case kind == model.RunCancel && !startedByStep && run.PausedAt == 0: // a cancellation would end an operator's pause
		return nil
	case kind == model.RunSignal && sender.Can(access.Submit, access.Target{Namespace: run.Namespace}):
		return nil
	}
	return sender.Check(access.Operate, access.Target{Namespace: run.Namespace, Workflow: run.Workflow})
}

// checkVoter enforces the "roles" and "allow_self" fields of an approval step. The engine enforces
// "by" and "count".
func (d *DefinitionCache) checkVoter(voter access.Principal, run *model.Run, def *workflow.Definition, vote *model.RunMessage) *job.Error {
	if voter.Name == "" {
		return nil // a node without tokens has only one user
	}

	approval := def.ApprovalSettings(vote.Step)
	target := access.Target{Namespace: run.Namespace, Workflow: run.Workflow}
	hasRole := func(role string) bool { return voter.HasRoleOrGroup(d.machine, role, target) }
	if len(approval.Roles) > 0 && !slices.ContainsFunc(approval.Roles, hasRole) {
		return job.Errorf(job.Forbidden, "not_an_approver", "%s has none of the roles or groups that may vote on this step: %.500q", voter.Name, approval.Roles)
	}

	causedRun := voter.Name == run.CreatedBy || slices.Contains(run.Initiators, voter.Name)
	if causedRun && vote.Approve && !approval.AllowSelf {
		return job.Errorf(job.Forbidden, "self_approval", "%s started or caused this run, and so cannot approve it", voter.Name).
			WithHint("ask another approver, or add `allow_self: true` to the approval step")
	}
	return nil
}

// checkNotGenerated rejects the name of a rollout's workflow. The rollouts of all identities share such
// a workflow, and its input contains the command to run.
func checkNotGenerated(name string) *job.Error {
	if !model.IsGeneratedWorkflow(name) {
		return nil
	}
	return job.Errorf(job.Conflict, "workflow_reserved", "the workflow name %s is reserved for rollouts", name).
		WithHint("use %s or POST /v1/rollouts", job.Mention("rollout start"))
}

// NewRolloutSpec is like NewRunSpecWithin, for the generated workflow of a rollout. The run uses the
// permissions of the given principal.
func (d *DefinitionCache) NewRolloutSpec(
	ctx context.Context, by access.Principal, namespace, name string, input job.JSON, b *budget.Budget,
) (*model.RunSpec, error) {
	spec, err := d.newRunSpec(ctx, namespace, name, 0, input, b)
	if err == nil {
		spec.RunAs = by.Name
	}
	return spec, err
}
