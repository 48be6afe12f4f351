package workflow

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"cel.dev/cel-go/cel"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/webhook"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"go.yaml.in/yaml/v3"
)

// Trigger describes an event or webhook that automatically starts a run of the workflow. Exactly
// one of Event and Webhook is set.
type Trigger struct {
	// Name is unique in the workflow.
	Name    string
	Event   *EventFilter
	Webhook *WebhookTrigger

	inputTemplate *template
}

// WebhookTrigger is a trigger that starts a run when an HTTP request arrives.
type WebhookTrigger struct {
	// Name is the last part of the webhook's path, /v1/hooks/NAME.
	Name string
	// SecretName is the name of the secret that requests must be signed with. If it is "", requests
	// need an API token instead.
	SecretName string
	// Scheme is the only signature scheme that the webhook accepts. It is "" if there is no secret.
	Scheme webhook.SignatureScheme

	condition *expression
}

// TriggerData holds the values that the expressions of a trigger can read.
type TriggerData struct {
	// Payload is the event, or the body of the webhook request.
	Payload job.JSON
	// Headers is an object with the headers of a webhook request. It is nil for an event.
	Headers job.JSON
}

// Accepts reports whether a request satisfies the webhook's condition.
func (w *WebhookTrigger) Accepts(request TriggerData) (bool, *job.RunError) {
	result, evalErr := w.condition.evalBool(&evalScope{triggerPayload: request.Payload, webhookHeaders: request.Headers})
	if evalErr != nil {
		return false, evalErr.runError(nil, "")
	}
	return result, nil
}

// EventFilter is a filter that selects events for a trigger or a wait step.
type EventFilter struct {
	// Types are the event types to match, such as "job.completed".
	Types []string

	condition *expression
	// waitingStep and waitingRun identify the step that waits for the event. They are nil for a
	// trigger.
	waitingStep *step
	waitingRun  *runView
}

// Matches reports whether an event passes the filter. The work of
// evaluating the condition is charged to the budget b, which may be nil.
//
// For a trigger, Matches returns every evaluation error. For a waiting step, Matches returns an
// error only if a work limit is exceeded. Any other error, such as a missing field, means that the
// event does not match the step.
func (e *EventFilter) Matches(event *Event, b *budget.Budget) (bool, *job.RunError) {
	if !sliceutil.Allows(e.Types, event.eventType) {
		return false, nil
	}

	sc := e.scope()
	sc.event = event
	sc.triggerPayload = event.encoded
	sc.triggerBudget = b
	result, evalErr := e.condition.evalBool(sc)
	if evalErr != nil && (e.waitingRun == nil || evalErr.overBudget) {
		return false, evalErr.runError(nil, "")
	}
	return result, nil
}

// scope returns the scope of the filter's condition, without an event.
func (e *EventFilter) scope() *evalScope {
	sc := &evalScope{runView: e.waitingRun, step: e.waitingStep}
	// In the filter of a wait step, now() is the time at which the step started.
	if e.waitingRun != nil && e.waitingRun.stepState(e.waitingStep) != nil {
		sc.now = e.waitingRun.stepState(e.waitingStep).StartedAt
	}
	return sc
}

// BuildRunInput computes the input of a run from the event or webhook request that triggered it.
// The caller must validate the result with Definition.ValidateInput.
func (t *Trigger) BuildRunInput(cause TriggerData) (job.JSON, *job.RunError) {
	raw, evalErr := t.inputTemplate.render(&evalScope{triggerPayload: cause.Payload, webhookHeaders: cause.Headers})
	if evalErr != nil {
		return nil, evalErr.runError(nil, "cannot compute the input for trigger "+t.Name+": ")
	}
	return raw, nil
}

func (p *parser) readTriggers(n *yaml.Node, path string) {
	if n.Kind != yaml.SequenceNode {
		p.errorf(n, path, "triggers must be a list")
		return
	}
	if len(n.Content) > maxTriggers {
		p.errorf(n, path, "the workflow has %d triggers, and the limit is %d; combine them by listing several event types in one trigger",
			len(n.Content), maxTriggers)
		return
	}

	names := make(map[string]bool)
	for i, node := range n.Content {
		triggerPath := indexPath(path, i)
		trigger := p.readTrigger(node, triggerPath, "trigger_"+strconv.Itoa(i+1))
		if problem := job.ValidateName(trigger.Name); problem != "" || names[trigger.Name] {
			p.errorf(node, triggerPath, "the trigger name %s", cmp.Or(problem, "is already used by another trigger"))
		}
		names[trigger.Name] = true
		p.rootDef.Triggers = append(p.rootDef.Triggers, trigger)
	}
}

func (p *parser) readTrigger(n *yaml.Node, path, defaultName string) Trigger {
	trigger := Trigger{Name: defaultName}
	payloadVariable := "event"
	if mappingValue(n, "webhook") != nil {
		payloadVariable = "body"
	}

	p.forEachField(n, path, "a trigger", []string{"name", "event", "webhook", "input"}, func(name string, v *yaml.Node, path string) {
		switch name {
		case "name":
			trigger.Name = p.readString(v, path)
		case "event":
			trigger.Event = p.readEvent(v, exprContext{}, path)
			p.rejectDeletionEventTypes(trigger.Event, v, path)
		case "webhook":
			trigger.Webhook = p.readWebhook(v, path)
		case "input":
			trigger.inputTemplate = p.readData(v, exprContext{triggerVariable: payloadVariable}, path)
		}
	})

	if (trigger.Event == nil) == (trigger.Webhook == nil) {
		p.errorf(n, path, `a trigger requires exactly one of "event" and "webhook"`)
	}
	return trigger
}

// rejectDeletionEventTypes reports the event types job.JobDeleted and job.RunDeleted in a trigger.
//
// A trigger on deletions could loop forever: retention eventually deletes each triggered run, and
// that deletion would trigger another run. Orrery normally stops such loops by limiting the length
// of a chain of triggered runs. That limit does not help here, because a deletion event does not
// identify its chain.
func (p *parser) rejectDeletionEventTypes(e *EventFilter, n *yaml.Node, path string) {
	for _, typ := range e.Types {
		if typ == job.JobDeleted.String() || typ == job.RunDeleted.String() {
			p.errorf(n, path, "%s cannot trigger a workflow, because deleting the triggered runs and their jobs could trigger the workflow again in an endless loop; use an event such as %s or %s",
				typ, job.JobCompleted, job.RunEnded)
		}
	}
}

// maxEventTypes limits the types in one event filter. The leader indexes each waiting step by all of
// its types.
const maxEventTypes = 100

// readEvent parses the event filter of a trigger or a wait step.
func (p *parser) readEvent(n *yaml.Node, site exprContext, path string) *EventFilter {
	site.triggerVariable = "event"
	filter := new(EventFilter)
	p.forEachField(n, path, "event", []string{"type", "if"}, func(name string, v *yaml.Node, path string) {
		if name == "if" {
			filter.condition = p.readRequiredExpression(v, site, path, "if", cel.BoolType)
			return
		}
		for _, node := range listOrSingle(v) {
			typ := p.readString(node, path)
			if _, err := job.ParseEventType(typ); err != nil {
				hint := textutil.DidYouMean(typ, job.EventTypes())
				p.errorf(node, path, "unknown event type %q%s", typ,
					cmp.Or(hint, "; it is not a built-in type, and as a custom type it "+job.ValidateCustomEventType(typ)))
			}
			filter.Types = append(filter.Types, typ)
		}
	})

	if len(filter.Types) > maxEventTypes {
		p.errorf(n, path, "event lists %d types, and the limit is %d; use fewer types, and distinguish events by their subject or data",
			len(filter.Types), maxEventTypes)
	}
	if len(filter.Types) == 0 && n.Kind == yaml.MappingNode {
		p.errorf(n, path, "event requires a type, such as type: %s", job.JobCompleted)
	}
	return filter
}

func (p *parser) readWebhook(n *yaml.Node, path string) *WebhookTrigger {
	hook := new(WebhookTrigger)
	p.forEachField(n, path, "webhook", []string{"name", "secret", "signature", "if"}, func(name string, v *yaml.Node, path string) {
		switch name {
		case "name":
			hook.Name = p.readString(v, path)
		case "secret":
			hook.SecretName = p.readString(v, path)
			if v.Tag == "!!str" && hook.SecretName == "" {
				p.errorf(v, path, "the webhook secret is empty; name one of the namespace's secrets, or remove the field to require an API token")
			}
		case "signature":
			scheme := p.readString(v, path)
			hook.Scheme = webhook.SignatureScheme(scheme)
			if !slices.Contains(webhook.SignatureSchemes(), scheme) {
				p.errorf(v, path, "unknown signature scheme %q; use one of %s", scheme, strings.Join(webhook.SignatureSchemes(), ", "))
			}
		case "if":
			hook.condition = p.readRequiredExpression(v, exprContext{triggerVariable: "body"}, path, "if", cel.BoolType)
		}
	})

	if hook.SecretName != "" {
		hook.Scheme = cmp.Or(hook.Scheme, webhook.GitHub)
	} else if hook.Scheme != "" {
		p.errorf(n, path, `the webhook has a signature scheme but no secret; add "secret" with the name of one of the namespace's secrets`)
	}
	if problem := job.ValidateName(hook.Name); problem != "" {
		p.errorf(n, path, "the webhook name %s", problem)
	}
	return hook
}
