package admission

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// DecodeFunc decodes a job submission in JSON.
type DecodeFunc func(raw []byte) (*model.Template, []job.FieldError)

// Declaration holds the options that an agent's task declares for a job.
type Declaration struct {
	// Options is wire.Reject.Options, and Decode decodes it.
	Options job.JSON
	Decode  DecodeFunc
	// Agent is the agent's identity, and Creator the identity that is responsible for the job.
	Agent, Creator access.Principal
}

// AdmitDeclared returns the spec that j has after it takes the declared value of each option that is unset.
// The spec has no payload.
func (a *Admitter) AdmitDeclared(j *model.Job, d Declaration) (*model.Spec, *Rejection) {
	unset := j.OpenOptions()
	if typ := a.jobTypes.Type(model.KeyOf(j.Namespace, j.Type)); typ != nil && typ.Retention != nil {
		unset &^= model.OptionRetention
	}
	declared, taken, fieldErrs := d.decodeUnset(j.Type, unset)
	if len(fieldErrs) > 0 {
		return nil, newRejection(codeInvalidValue, fieldErrs)
	}

	spec := specWithDeclared(j, declared, taken)
	if rejection := a.authorizeDeclared(j, spec, taken, d); rejection != nil {
		return nil, rejection
	}
	if taken.Fields()&model.FieldConcurrency != 0 {
		spec.DisplacementScope = d.displacementScope(j.Namespace, spec)
	}

	if spec.Collect != nil { // only the first of the collected payloads determines the keys
		spec.Payload, _ = valueAtPointer(spec.Payload, "/0")
	}
	fieldErrs = a.computeLimitKeys(spec, declared.FairnessKeyFrom)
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
		return nil, newRejection(codeInvalidValue, fieldErrs)
	}
	return spec, nil
}

// decodeUnset decodes those of the declared options that are in unset, and returns which they are.
func (d Declaration) decodeUnset(jobType string, unset model.OptionSet) (*model.Template, model.OptionSet, []job.FieldError) {
	var members map[string]json.RawMessage
	if len(d.Options) > wire.MaxOptionsBytes || json.Unmarshal(d.Options, &members) != nil || members == nil {
		return nil, 0, fieldError("/options", fmt.Sprintf("must be a JSON object of at most %d bytes", wire.MaxOptionsBytes))
	}

	var taken model.OptionSet
	for _, name := range slices.Sorted(maps.Keys(members)) {
		switch bit := model.OptionSet(wire.OptionBits[name]); {
		case bit == 0:
			return nil, 0, fieldError("/"+name, "is not an option that an agent can supply")
		case bit&unset == 0, string(members[name]) == "null":
			delete(members, name)
		default:
			taken |= bit
		}
	}

	members["type"], _ = json.Marshal(jobType) // encoding a string cannot fail
	submission, _ := json.Marshal(members)     // nor can encoding values that were just decoded
	declared, fieldErrs := d.Decode(submission)
	return declared, taken, fieldErrs
}

// specWithDeclared returns a copy of j's spec with the options in taken. It evaluates no key expressions.
func specWithDeclared(j *model.Job, declared *model.Template, taken model.OptionSet) *model.Spec {
	spec := new(*j.Spec)
	spec.Unset = 0
	spec.KeyExpressions = slices.Clip(spec.KeyExpressions)
	model.ApplyDefaults(model.DefaultsOf(&declared.Spec, taken.Fields()), spec, taken.Fields())

	spec.Retention = cmp.Or(declared.Retention, spec.Retention)
	if len(declared.Secrets) > 0 {
		spec.Secrets = declared.Secrets
	}
	if len(declared.Metadata) > 0 {
		spec.Metadata = model.MergeLabels(declared.Metadata, spec.Metadata)
	}
	model.ResolveRelativeTimes(spec, j.CreatedAt, 0, declared.ExpiresIn)
	model.NormalizeSpec(spec)
	return spec
}

// authorizeDeclared checks the options that lead to other queues, job types or secrets. The job's creator needs
// the permissions to submit them, and the agent's own roles must cover them too.
func (a *Admitter) authorizeDeclared(j *model.Job, spec *model.Spec, taken model.OptionSet, d Declaration) *Rejection {
	refuse := func(option string, err *job.Error) *Rejection {
		return newRejection(err.Code, fieldError("/"+option, "is not allowed: "+err.Message))
	}
	checkCovered := func(s *model.Spec) *job.Error {
		if d.Agent.CheckJob(j.Namespace, &model.Spec{Type: s.Type, Queue: s.Queue}) == nil {
			return nil
		}
		return d.Agent.Check(access.ConnectAgent, access.JobTarget(j.Namespace, s))
	}

	target := access.JobTarget(j.Namespace, spec)
	if spec.Queue != j.Queue {
		if err := cmp.Or(checkCovered(spec), d.Creator.CheckJob(j.Namespace, spec)); err != nil {
			return refuse("queue", err)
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
	handler := model.Spec{Type: spec.OnFailure, Queue: spec.Queue}
	model.ApplyDefaults(a.typeDefaults(j.Namespace, handler.Type), &handler, model.FieldQueue)
	err := cmp.Or(checkCovered(&handler), d.Creator.CheckFailureHandler(j.Namespace, spec, a.typeDefaults))
	if err != nil {
		return refuse("on_failure", err)
	}
	return nil
}

// displacementScope returns the Spec.DisplacementScope of a job that takes its concurrency limits from its task.
// Unless the agent operates the namespace, the job displaces only jobs of its queue and type, which the agent
// could fail anyway.
func (d Declaration) displacementScope(namespace string, spec *model.Spec) string {
	scope := d.Creator.DisplacementScope(namespace, spec, nil)
	if d.Agent.DisplacementScope(namespace, spec, nil) == "" {
		return scope
	}
	return scope + " " + model.QueueAndType(spec.Queue, spec.Type) // no identity has a space in its name
}
