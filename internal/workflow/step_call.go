package workflow

import (
	"cmp"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/lang/selector"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/text/yamldoc"
)

// defaultCallTimeout applies to call and notify steps that have no timeout field.
const defaultCallTimeout = 30 * job.Second

// MaxCallOutputBytes is the maximum size of the output of a call step. It is lower than for other
// steps, because the leader holds the replies of thousands of calls in memory.
const MaxCallOutputBytes = 256 << 10

// maxNotifyHeaderBytes limits the total size of a notify step's URL and headers. Without it, each
// header could be as large as the body.
const maxNotifyHeaderBytes = 64 << 10

// callStep is a step that calls an agent.
type callStep struct {
	handlerType, payload, agentSelector *template
	timeout                             job.Duration
}

// The start method only checks that the call can be built and is allowed; it does not call the
// agent. Later, the leader gets the call from RenderAction and sends it to the agent.
func (s *callStep) start(ev *evaluator, _ *step, sc *evalScope, _ *model.RunStep) *evalError {
	call, evalErr := s.buildCall(sc)
	if evalErr != nil {
		return evalErr
	}
	_, isConstant := s.handlerType.constantValue()
	return ev.authorize(Effect{Kind: CallsAgent, Name: call.Type, Computed: !isConstant})
}

func (s *callStep) buildCall(sc *evalScope) (*Call, *evalError) {
	call := &Call{Timeout: s.timeout, RunAs: sc.run.RunAs}
	var evalErr *evalError
	call.Type, evalErr = s.handlerType.renderName(sc, "the handler type")
	if evalErr != nil {
		return nil, evalErr
	}
	call.Payload, evalErr = s.payload.render(sc)
	if evalErr != nil {
		return nil, evalErr
	}

	if s.agentSelector != nil {
		call.AgentSelector, evalErr = renderSelector(s.agentSelector, sc, "agents")
		if evalErr != nil {
			return nil, evalErr
		}
	}
	if agent := sc.pinnedAgent(sc.step); agent != nil {
		call.AgentSelector = selector.RestrictToAgent(call.AgentSelector, agent.ID)
	}
	return call, nil
}

func (p *parser) readCall(s *step, n, v *yaml.Node, path string) stepHandler {
	site := exprContext{step: s, inOwnLoop: true}
	call := &callStep{handlerType: p.readTemplate(v, site, joinPath(path, "call")), timeout: cmp.Or(s.timeout, defaultCallTimeout)}
	s.timeout = 0 // the timeout applies to each call, not to the whole step

	p.checkBuiltinPayload(n, v, path)
	inPayload := site
	inPayload.inCommand = p.queueShellCheck(n, path)
	if with := mappingValue(n, "with"); with != nil {
		call.payload = p.readTemplate(yamldoc.StringifyPayloadFields(v.Value, with), inPayload, joinPath(path, "with"))
	}
	if agents := mappingValue(n, "agents"); agents != nil {
		call.agentSelector = p.readSelector(agents, site, joinPath(path, "agents"))
	}
	return call
}

// notifyStep is a step that sends an HTTP request, or a message to a channel.
type notifyStep struct {
	// If message is set, timeout is the only other field that applies.
	message   *messageTemplate
	url, body *template
	method    string
	headers   []headerTemplate
	// secretHeaders and signingSecret hold the names of secrets; see NotifyRequest.
	secretHeaders job.Labels
	signingSecret string
	timeout       job.Duration
}

type headerTemplate struct {
	name  string
	value *template
}

func (s *notifyStep) start(ev *evaluator, _ *step, sc *evalScope, _ *model.RunStep) *evalError {
	if _, evalErr := s.buildRequest(sc); evalErr != nil {
		return evalErr
	}
	return ev.authorize(Effect{Kind: SendsRequest})
}

func (s *notifyStep) buildRequest(sc *evalScope) (*NotifyRequest, *evalError) {
	request := &NotifyRequest{
		Method:        s.method,
		Timeout:       s.timeout,
		SecretHeaders: s.secretHeaders,
		SigningSecret: s.signingSecret,
		Workflow:      sc.run.Workflow,
		RunAs:         sc.run.RunAs,
	}
	var evalErr *evalError
	if s.message != nil {
		request.Message, evalErr = s.message.render(sc)
		if evalErr != nil {
			return nil, evalErr
		}
		return request, nil
	}

	request.URL, evalErr = s.url.renderText(sc)
	if evalErr != nil {
		return nil, evalErr
	}
	if !strings.HasPrefix(request.URL, "http://") && !strings.HasPrefix(request.URL, "https://") {
		return nil, evalErrorf("the URL %.100q must start with https:// or http://", request.URL)
	}
	request.Body, evalErr = s.body.render(sc)
	if evalErr != nil {
		return nil, evalErr
	}

	headers := make(map[string]string, len(s.headers))
	size := len(request.URL)
	for _, h := range s.headers {
		headers[h.name], evalErr = h.value.renderText(sc)
		if evalErr != nil {
			return nil, evalErr
		}
		size += len(h.name) + len(headers[h.name])
	}
	if size > maxNotifyHeaderBytes {
		return nil, evalErrorf("the URL and headers total %d bytes, but the limit is %d KiB; send large values in the body",
			size, maxNotifyHeaderBytes>>10)
	}
	request.Headers = job.LabelsOf(headers)
	return request, nil
}

func (p *parser) readNotify(s *step, _, v *yaml.Node, path string) stepHandler {
	path = joinPath(path, "notify")
	site := exprContext{step: s}
	notify := &notifyStep{method: "POST", timeout: cmp.Or(s.timeout, defaultCallTimeout)}
	s.timeout = 0 // the timeout applies to each request, not to the whole step

	if v.Kind == yaml.ScalarNode {
		notify.url = p.readTemplate(v, site, path)
		return notify
	}
	if mappingValue(v, "channel") != nil || mappingValue(v, "title") != nil {
		notify.message = p.readMessage(v, site, path)
		return notify
	}

	known := []string{"url", "method", "headers", "body", "secret_headers", "signing_secret"}
	p.forEachField(v, path, "notify", known, func(name string, v *yaml.Node, path string) {
		switch name {
		case "url":
			notify.url = p.readTemplate(v, site, path)
		case "method":
			words := []string{"POST", "PUT", "PATCH", "GET", "DELETE"}
			notify.method = words[p.readEnum(v, path, "method", words...)]
		case "headers":
			for i := 0; i+1 < len(v.Content); i += 2 {
				value := p.readTemplate(yamldoc.StringifyScalars(v.Content[i+1]), site, path)
				notify.headers = append(notify.headers, headerTemplate{name: v.Content[i].Value, value: value})
			}
		case "secret_headers":
			notify.secretHeaders = p.readSecretHeaders(v, path)
		case "signing_secret":
			notify.signingSecret = p.readSecretName(v, path)
		case "body":
			notify.body = p.readTemplate(v, site, path)
		}
	})

	usesSecret := len(notify.secretHeaders) > 0 || notify.signingSecret != ""
	if notify.url == nil {
		p.errorf(v, path, `notify requires a "url" or "channel" field`)
	} else if url := mappingValue(v, "url"); url != nil && usesSecret {
		p.checkLiteralHost(url, joinPath(path, "url"))
	}
	return notify
}
