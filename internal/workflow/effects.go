package workflow

import (
	"maps"
	"slices"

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
	// Step is the ID of the step. Only Definition.Effects sets it.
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

// authorize checks an effect of a step that is starting.
func (ev *evaluator) authorize(e Effect) *evalError {
	if ev.cluster == nil {
		return nil
	}
	return asEvalError(ev.cluster.Authorize(ev.run, e))
}

// Effects returns the effects of all steps, including nested steps and compensations, sorted by step
// ID. It omits the jobs and calls whose type or queue is computed.
func (d *Definition) Effects() (effects []Effect) {
	for _, id := range slices.Sorted(maps.Keys(d.stepsByID)) {
		s := d.stepsByID[id]
		if s.runsPerAgent() {
			effects = append(effects, Effect{Kind: SelectsAgents, Step: id})
		}
		if effect := s.constantEffect(); effect.Kind != 0 {
			effect.Step = id
			effects = append(effects, effect)
		}
	}
	return effects
}

// constantEffect returns the effect of a step's handler. It returns the zero Effect if there is none,
// or if the effect is only known at run time.
func (s *step) constantEffect() Effect {
	switch handler := s.handler.(type) {
	case *jobStep:
		if !handler.computesTypeOrQueue {
			return Effect{Kind: SubmitsJob, Job: handler.staticTemplate}
		}
	case *callStep:
		if name := handler.handlerType.constantText(); name != "" {
			return Effect{Kind: CallsAgent, Name: name}
		}
	case *workflowStep:
		return Effect{Kind: StartsWorkflow, Name: handler.workflow, Version: handler.version}
	case *notifyStep:
		if handler.message != nil {
			if name := handler.message.channel.constantText(); name != "" {
				return Effect{Kind: SendsRequest, Name: name}
			}
		}
		request := NotifyRequest{SecretHeaders: handler.secretHeaders, SigningSecret: handler.signingSecret}
		return Effect{Kind: SendsRequest, Secrets: request.SecretNames()}
	case *emitStep:
		return Effect{Kind: EmitsEvent}
	case *waitStep:
		if handler.event != nil {
			return Effect{Kind: ReadsEvents}
		}
	}
	return Effect{}
}
