package workflow

import (
	"maps"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// EffectKind is a kind of action for which a step needs a permission.
type EffectKind uint8

// The kinds of effects.
const (
	SubmitsJob EffectKind = iota + 1
	CallsAgent
	StartsWorkflow
	SelectsAgents
	SendsRequest
	EmitsEvent
	ReadsEvents
)

// Effect is an action of a step that reads or changes something outside the step's run.
type Effect struct {
	Kind EffectKind
	Step string
	// Name is the handler type of a call, or the name of a child workflow or a channel.
	Name string
	// Version is the version of a child workflow, or 0 for the latest. Only Definition.Effects sets it.
	Version int
	// Computed is set if an expression chose Name.
	Computed bool
	// Job holds the constant fields of a job. It must not be modified.
	Job *model.Template
	// Secrets names the secrets of a request. Only Definition.Effects sets it.
	Secrets []string
}

// AuthorizingEnv is an Env that checks permissions. Any other Env allows every effect.
type AuthorizingEnv interface {
	// Authorize returns an error unless the run may cause the effect. The engine calls it when a
	// step starts, and fails the step without a retry if there is an error. The engine does not call
	// it for jobs, which are authorized when they are admitted.
	Authorize(r *model.Run, e Effect) *job.Error
}

// authorize checks an effect of the step s.
func (ev *evaluator) authorize(s *step, e Effect) *evalError {
	if env, ok := ev.env.(AuthorizingEnv); ok {
		e.Step = s.id
		if err := env.Authorize(ev.run, e); err != nil {
			return &evalError{kind: err.Code, message: err.Message}
		}
	}
	return nil
}

// Effects returns the effects of all steps, including nested steps and compensations, sorted by step
// ID. It omits the jobs and calls whose type or queue is computed.
func (d *Definition) Effects() (effects []Effect) {
	for _, id := range slices.Sorted(maps.Keys(d.stepsByID)) {
		s := d.stepsByID[id]
		if s.runsPerAgent() {
			effects = append(effects, Effect{Kind: SelectsAgents, Step: id})
		}
		if e := s.constantEffect(); e.Kind != 0 {
			e.Step = id
			effects = append(effects, e)
		}
	}
	return effects
}

// constantEffect returns the effect of a step's handler. It returns the zero Effect if there is none,
// or if the effect is only known at run time.
func (s *step) constantEffect() Effect {
	switch a := s.handler.(type) {
	case *jobStep:
		if !a.computesTypeOrQueue {
			return Effect{Kind: SubmitsJob, Job: a.staticTemplate}
		}
	case *callStep:
		if raw, ok := a.handlerType.constantValue(); ok {
			name, _ := decodeJSONString(raw)
			return Effect{Kind: CallsAgent, Name: name}
		}
	case *workflowStep:
		return Effect{Kind: StartsWorkflow, Name: a.workflow, Version: a.version}
	case *notifyStep:
		if a.message != nil {
			if raw, ok := a.message.channel.constantValue(); ok {
				name, _ := decodeJSONString(raw)
				return Effect{Kind: SendsRequest, Name: name}
			}
		}
		request := NotifyRequest{SecretHeaders: a.secretHeaders, SigningSecret: a.signingSecret}
		return Effect{Kind: SendsRequest, Secrets: request.SecretNames()}
	case *emitStep:
		return Effect{Kind: EmitsEvent}
	case *waitStep:
		if a.event != nil {
			return Effect{Kind: ReadsEvents}
		}
	}
	return Effect{}
}
