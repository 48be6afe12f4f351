package admission

import (
	"cmp"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/model"
)

// HandBack holds the options that an agent supplies for a job that it has not started.
type HandBack struct {
	// Options is wire.Reject.Options, and Decode decodes it.
	Options job.JSON
	Decode  DecodeFunc
	// Agent is the agent's identity, and Creator the identity that is responsible for the job.
	Agent, Creator access.Principal
	// ByPattern is set if the agent handles the job's type through a pattern, which cannot have a declaration.
	ByPattern bool
	// InUpgrade is set if the job was accepted after the cluster version rose, but before the leader had stored the
	// declarations of the connected agents. Like an older job, it runs without its task's ordering key.
	InUpgrade bool
	// Ancestors is set if the job is an awaited child or a compensation.
	Ancestors *Ancestors
}

// AdmitHandBack returns the spec that j has after it takes the declared value of each option that is unset.
// The spec has no payload.
//
// If the job was accepted before its task's declaration and has missed its ordering key, missedOrder describes
// what a retry will do. The job must then fail with the new spec.
func (a *Admitter) AdmitHandBack(j *model.Job, d HandBack) (_ *model.Spec, missedOrder string, _ *Rejection) {
	unset := j.OpenOptions()
	if j.RunAt != 0 { // an edit has set it
		unset &^= model.OptionDelay
	}
	if typ := a.jobTypes.Type(model.KeyOf(j.Namespace, j.Type)); typ != nil && typ.Retention != nil {
		unset &^= model.OptionRetention
	}
	declared, found, fieldErrs := d.Decode.decodeOptions(j.Type, d.Options, unset)
	if len(fieldErrs) > 0 {
		return nil, "", newRejection(codeInvalidValue, fieldErrs)
	}

	taken := found &^ (model.OptionOrdering | model.DeduplicationOptions)
	spec := specWithDeclared(j, declared, taken)
	if rejection := a.authorizeDeclared(j, spec, taken, d); rejection != nil {
		return nil, "", rejection
	}
	if taken.Fields()&model.FieldConcurrency != 0 {
		spec.DisplacementScope = d.displacementScope(j.Namespace, spec)
	}

	if spec.Collect != nil { // only the first of the collected payloads determines the keys
		spec.Payload, _ = valueAtPointer(spec.Payload, "/0")
	}
	fieldErrs = a.computeLimitKeys(spec, declared.FairnessKeyFrom)

	if found&model.OptionOrdering != 0 {
		var isOrdered bool
		var rejection *Rejection
		isOrdered, missedOrder, rejection = a.orderEarlyJob(j, d, spec, declared)
		if rejection != nil {
			return nil, "", rejection
		}
		if isOrdered {
			taken |= model.OptionOrdering
			raiseOrderedAttempts(d.routeOf(j), spec, unset&^found)
		}
	}
	if a.jobTypes.SchemaVersion() >= gate.Declarations {
		spec.FromTask |= taken
		spec.IgnoredOptions |= found &^ taken
	}
	spec.Payload = nil
	spec.PayloadBytes = nil

	// These options acted at submission, and their values may since have changed in ways that a submission cannot.
	probe := *spec
	probe.RunAt = 0
	probe.ExpiresAt = 0
	probe.Unique = nil
	probe.Collect = nil
	probe.DependsOn = nil
	fieldErrs = slices.Concat(fieldErrs, model.ValidateSpec(&probe), a.validateSelector(declared.Requires))
	if len(fieldErrs) > 0 {
		return nil, "", newRejection(codeInvalidValue, fieldErrs)
	}
	return spec, missedOrder, nil
}

// specWithDeclared returns a copy of j's spec with the options in taken. It evaluates no key expressions.
func specWithDeclared(j *model.Job, declared *model.Template, taken model.OptionSet) *model.Spec {
	spec := new(*j.Spec)
	spec.Unset = 0
	spec.KeyExpressions = slices.Clip(spec.KeyExpressions)
	model.ApplyDefaults(model.DefaultsOf(&declared.Spec, taken.Fields()), spec, taken.Fields())
	// ApplyDefaults gives an ordering key to any job without one, but only orderEarlyJob may do so here.
	spec.OrderingKey = j.OrderingKey
	spec.OrderingKeyFrom = j.OrderingKeyFrom

	spec.Retention = cmp.Or(declared.Retention, spec.Retention)
	if len(declared.Secrets) > 0 {
		spec.Secrets = declared.Secrets
	}
	spec.Resources = model.MergeResources(declared.Resources, j.Resources)
	if len(declared.Metadata) > 0 {
		spec.Metadata = model.MergeLabels(declared.Metadata, spec.Metadata)
	}
	model.ResolveRelativeTimes(spec, j.CreatedAt, declared.Delay, declared.ExpiresIn)
	model.NormalizeSpec(spec)
	return spec
}

// authorizeDeclared checks the options that lead to other queues, job types or secrets. The job's creator needs
// the permissions to submit them, and the agent's own roles must cover them too.
func (a *Admitter) authorizeDeclared(j *model.Job, spec *model.Spec, taken model.OptionSet, d HandBack) *Rejection {
	target := access.JobTarget(j.Namespace, spec)
	if spec.Queue != j.Queue {
		if err := cmp.Or(checkCovered(d.Agent, j.Namespace, spec), d.Creator.CheckJob(j.Namespace, spec)); err != nil {
			return notAllowed("queue", err)
		}
	}
	if taken&model.OptionSecrets != 0 {
		if err := cmp.Or(d.Agent.CheckSecrets(target, spec.Secrets), d.Creator.CheckSecrets(target, spec.Secrets)); err != nil {
			return newRejection(err.Code, fieldError("/secrets", "is not allowed: "+err.Message+
				"; name the secrets in the submission, or list them in a submitter role of both the agent and the job's creator"))
		}
	}

	if spec.OnFailure == "" || spec.OnFailure == j.OnFailure && spec.Queue == j.Queue {
		return nil
	}
	err := cmp.Or(checkCovered(d.Agent, j.Namespace, a.failureHandlerOf(j.Namespace, spec)), d.Creator.CheckFailureHandler(j.Namespace, spec, a.typeDefaults))
	if err != nil {
		return notAllowed("on_failure", err)
	}
	return nil
}

// displacementScope returns the Spec.DisplacementScope of a job that takes its concurrency limits from its task.
// Unless the agent operates the namespace, the job displaces only jobs of its queue and type, which the agent
// could fail anyway.
func (d HandBack) displacementScope(namespace string, spec *model.Spec) string {
	scope := d.Creator.DisplacementScope(namespace, spec, nil)
	if d.Agent.DisplacementScope(namespace, spec, nil) == "" {
		return scope
	}
	return model.NarrowDisplacementScope(scope, spec)
}
