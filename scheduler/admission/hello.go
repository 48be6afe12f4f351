package admission

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// DecodeFunc decodes a job submission in JSON.
type DecodeFunc func(raw []byte) (*model.Template, []job.FieldError)

// decodeOptions decodes those of the options from an agent that are in wanted, and returns which they are.
func (decode DecodeFunc) decodeOptions(
	jobType string, options []byte, wanted model.OptionSet,
) (*model.Template, model.OptionSet, []job.FieldError) {
	var members map[string]json.RawMessage
	if len(options) > wire.MaxOptionsBytes || json.Unmarshal(options, &members) != nil || members == nil {
		return nil, 0, fieldError("/options", fmt.Sprintf("must be a JSON object of at most %d bytes", wire.MaxOptionsBytes))
	}

	var found model.OptionSet
	for _, name := range slices.Sorted(maps.Keys(members)) {
		switch bit := model.OptionNamed(name); {
		case bit == 0:
			return nil, 0, fieldError("/"+textutil.Excerpt(name), "is not an option that an agent can supply")
		case bit&wanted == 0, string(members[name]) == "null":
			delete(members, name)
		default:
			found |= bit
		}
	}

	members["type"], _ = json.Marshal(jobType) // encoding a string cannot fail
	submission, _ := json.Marshal(members)     // nor can encoding values that were just decoded
	declared, fieldErrs := decode(submission)
	if len(fieldErrs) > 0 {
		return nil, 0, fieldErrs
	}
	for _, name := range declared.Without { // an empty ordering key or a zero delay
		found &^= model.OptionNamed(name)
	}
	return declared, found, nil
}

// ParseDeclaration decodes and validates the options that an agent's hello declares for a task. It checks no
// permissions. The result is nil if the task has no options.
func (a *Admitter) ParseDeclaration(jobType string, options []byte, decode DecodeFunc) (*model.TaskOptions, *Rejection) {
	t, set, fieldErrs := decode.decodeOptions(jobType, options, everyOption)
	if len(fieldErrs) > 0 {
		return nil, newRejection(codeInvalidValue, fieldErrs)
	}
	model.NormalizeSpec(&t.Spec)

	const anyTime = job.Time(1)
	spec := t.Spec
	model.ResolveRelativeTimes(&spec, anyTime, t.Delay, t.ExpiresIn)
	expressions := model.DefaultsOf(&t.Spec, ^model.FieldSet(0))
	expressions.FairnessKeyFrom = t.FairnessKeyFrom
	if fieldErrs := slices.Concat(model.ValidateSpec(&spec), a.CheckDefaults(expressions)); len(fieldErrs) > 0 {
		return nil, newRejection(codeInvalidValue, fieldErrs)
	}
	return model.TaskOptionsOf(t, set, false), nil
}

// AuthorizeDeclaration checks that an agent's roles cover the options that lead from one of its queues to other
// queues, job types or secrets. It returns the options as they count for this agent.
//
// An agent needs no permission to run the jobs that name their own secrets or failure handler, so its roles often
// lack them. Those options are then left out, and the others still count. If there is a rejection and no option is
// left out, the whole declaration is invalid.
func (a *Admitter) AuthorizeDeclaration(
	agent access.Principal, namespace, jobType, queue string, options *model.TaskOptions,
) (_ *model.TaskOptions, leftOut model.OptionSet, rejection *Rejection) {
	if options.Options()&(model.OptionQueue|model.OptionSecrets|model.OptionOnFailure|model.OptionConcurrency) == 0 {
		return options, 0, nil
	}

	spec := options.Values.Spec
	spec.Type = jobType
	spec.Queue = cmp.Or(spec.Queue, queue)
	if err := checkCovered(agent, namespace, &spec); err != nil {
		return nil, 0, notAllowed("queue", err)
	}
	if spec.OnFailure != "" {
		if err := checkCovered(agent, namespace, a.failureHandlerOf(namespace, &spec)); err != nil {
			leftOut |= model.OptionOnFailure
			rejection = notAllowed("on_failure", err)
		}
	}
	if err := agent.CheckSecrets(access.JobTarget(namespace, &spec), spec.Secrets); err != nil {
		leftOut |= model.OptionSecrets
		rejection = newRejection(err.Code, fieldError("/secrets",
			"are not all listed in a submitter role of the agent: "+strings.Join(spec.Secrets, ", ")))
	}

	if narrows := agent.DisplacementScope(namespace, &spec, nil) != ""; narrows || leftOut != 0 {
		options = model.TaskOptionsOf(&options.Values, options.Set&^leftOut, narrows)
	}
	return options, leftOut, rejection
}

// checkCovered returns an error unless an agent may submit or run the jobs with the type and queue of s.
func checkCovered(agent access.Principal, namespace string, s *model.Spec) *job.Error {
	target := access.JobTarget(namespace, s)
	if agent.Can(access.ConnectAgent, target) || agent.CheckJob(namespace, &model.Spec{Type: s.Type, Queue: s.Queue}) == nil {
		return nil
	}
	return agent.Check(access.ConnectAgent, target)
}

// failureHandlerOf returns the type and queue of a job's failure handler.
func (a *Admitter) failureHandlerOf(namespace string, s *model.Spec) *model.Spec {
	handler := &model.Spec{Type: s.OnFailure, Queue: s.Queue}
	model.ApplyDefaults(a.typeDefaults(namespace, handler.Type), handler, model.FieldQueue)
	return handler
}

func notAllowed(option string, err *job.Error) *Rejection {
	return newRejection(err.Code, fieldError("/"+option, "is not allowed: "+err.Message))
}
