package workflow

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"go.yaml.in/yaml/v3"
)

// emitStep is a step that adds a custom event to the feed. The event is part of the transition that
// completes the step, so it is emitted exactly once. subject and data may be nil.
type emitStep struct{ eventType, subject, data *template }

func (a *emitStep) start(ev *evaluator, s *step, sc *evalScope, st *model.RunStep) (evalErr *evalError) {
	evalErr = ev.authorize(Effect{Kind: EmitsEvent})
	if evalErr != nil {
		return evalErr
	}

	var event model.CustomEvent
	event.Type, evalErr = a.eventType.renderText(sc)
	if evalErr != nil {
		return evalErr
	}
	event.Subject, evalErr = a.subject.renderName(sc, "the event's subject")
	if evalErr != nil {
		return evalErr
	}
	event.Data, evalErr = a.data.render(sc)
	if evalErr != nil {
		return evalErr
	}

	if string(event.Data) == "null" {
		event.Data = nil
	}
	if errs := event.Validate(); len(errs) > 0 {
		return &evalError{kind: "invalid", message: describeEventError(errs[0])}
	}

	ev.emit(event)
	ev.completeStep(s, nil)
	st.Reason = "emitted " + event.Type
	return nil
}

func describeEventError(e job.FieldError) string {
	return "the event's " + e.Pointer[1:] + " " + e.Detail
}

func (p *parser) readEmit(s *step, _, v *yaml.Node, path string) stepHandler {
	path = joinPath(path, "emit")
	emit := new(emitStep)
	p.forEachField(v, path, "emit", []string{"type", "subject", "data"}, func(name string, v *yaml.Node, path string) {
		value := p.readTemplate(v, exprContext{step: s}, path)
		switch name {
		case "type":
			emit.eventType = value
		case "subject":
			emit.subject = value
		case "data":
			emit.data = value
			p.rejectAmbiguousNumber(v, path)
		}
		p.checkConstantEventField(name, value, v, path)
	})

	if emit.eventType == nil && v.Kind == yaml.MappingNode {
		p.errorf(v, path, "emit requires a type, such as type: order.paid")
	}
	return emit
}

// checkConstantEventField validates one field of an emit step, if the field has no expressions.
func (p *parser) checkConstantEventField(name string, t *template, n *yaml.Node, path string) {
	raw, constant := t.constantValue()
	if !constant {
		return
	}

	text, _ := t.renderText(nil) // a constant needs no scope and cannot fail
	event := model.CustomEvent{Type: text, Subject: text, Data: raw}
	for _, fieldErr := range event.Validate() {
		if fieldErr.Pointer == "/"+name {
			p.errorf(n, path, "%s", describeEventError(fieldErr))
		}
	}
}
