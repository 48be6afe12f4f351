package workflow

import (
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/orrery-io/orrery/api/job"
)

// askTimeout is how long calls and requests may take that say nothing of it.
const askTimeout = 30 * job.Second

// calls is a step that calls an agent.
type calls struct {
	typ, payload, agents *template
	timeout              job.Duration
}

// begin leaves the call to the engine, which asks Acts.
func (a *calls) begin(_ *turn, _ *step, sc *scope, _ *job.RunStep) *fault {
	_, wrong := a.call(sc)
	return wrong
}

func (a *calls) call(sc *scope) (*Call, *fault) {
	c := &Call{Timeout: a.timeout}
	var wrong *fault
	if c.Type, wrong = a.typ.text(sc); wrong != nil {
		return nil, wrong
	}
	if a.payload != nil {
		if c.Payload, wrong = a.payload.render(sc); wrong != nil {
			return nil, wrong
		}
	}
	if a.agents != nil {
		if c.Agents, wrong = a.agents.text(sc); wrong != nil {
			return nil, wrong
		}
	}
	return c, nil
}

func (p *parser) readCall(s *step, n, v *yaml.Node, path string) action {
	at := place{step: s}
	a := &calls{typ: p.template(v, at, join(path, "call")), timeout: s.timeout}
	if a.timeout == 0 {
		a.timeout = askTimeout
	}
	s.timeout = 0 // it is that of the call
	if with := lookup(n, "with"); with != nil {
		a.payload = p.template(with, at, join(path, "with"))
	}
	if agents := lookup(n, "agents"); agents != nil {
		a.agents = p.selector(agents, at, join(path, "agents"))
	}
	return a
}

// notifies is a step that sends a request.
type notifies struct {
	url, body *template
	method    string
	headers   []header
	timeout   job.Duration
}

type header struct {
	name  string
	value *template
}

func (a *notifies) begin(_ *turn, _ *step, sc *scope, _ *job.RunStep) *fault {
	_, wrong := a.notify(sc)
	return wrong
}

func (a *notifies) notify(sc *scope) (*Notify, *fault) {
	x := &Notify{Method: a.method, Timeout: a.timeout}
	var wrong *fault
	if x.URL, wrong = a.url.text(sc); wrong != nil {
		return nil, wrong
	}
	if !strings.HasPrefix(x.URL, "http://") && !strings.HasPrefix(x.URL, "https://") {
		return nil, faultf("the address %.100q must begin with https:// or http://", x.URL)
	}
	if a.body != nil {
		if x.Body, wrong = a.body.render(sc); wrong != nil {
			return nil, wrong
		}
	}
	headers := make(map[string]string, len(a.headers))
	for _, h := range a.headers {
		if headers[h.name], wrong = h.value.text(sc); wrong != nil {
			return nil, wrong
		}
	}
	x.Headers = job.LabelsOf(headers)
	return x, nil
}

func (p *parser) readNotify(s *step, _, v *yaml.Node, path string) action {
	path = join(path, "notify")
	at := place{step: s}
	a := &notifies{method: "POST", timeout: s.timeout}
	if a.timeout == 0 {
		a.timeout = askTimeout
	}
	s.timeout = 0 // it is that of the request
	if v.Kind == yaml.ScalarNode {
		a.url = p.template(v, at, path)
		return a
	}
	p.fields(v, path, "notify", []string{"url", "method", "headers", "body"}, func(name string, v *yaml.Node, path string) bool {
		switch name {
		case "url":
			a.url = p.template(v, at, path)
		case "method":
			words := []string{"POST", "PUT", "PATCH", "GET", "DELETE"}
			a.method = words[p.word(v, path, "method", words...)]
		case "headers":
			for i := 0; i+1 < len(v.Content); i += 2 {
				a.headers = append(a.headers, header{v.Content[i].Value, p.template(v.Content[i+1], at, path)})
			}
		case "body":
			a.body = p.template(v, at, path)
		}
		return true
	})
	if a.url == nil {
		p.bad(v, path, "notify needs the url to which the request goes")
	}
	return a
}
