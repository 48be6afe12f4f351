package httpapi

import (
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/internal/jsonscan"
)

// agentPatchSchema is what the OpenAPI document says of the body of PATCH.
type agentPatchSchema struct{}

// Schema implements huma.SchemaProvider.
func (agentPatchSchema) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{
		Type:        huma.TypeObject,
		Description: "A JSON merge patch. Only server_labels can be changed: null removes a label.",
		Examples:    []any{map[string]any{"server_labels": map[string]any{"env": "prod", "canary": nil}}},
	}
}

// agentActionDecoder make a command of what a request says of agents, whose keys it gets.
type agentActionDecoder func(w *response, r *http.Request) (func(ids []string) command.Command, error)

// agentActionRoutes has each action twice: for one agent, and for all that a selector takes.
func (h *agentHandler) agentActionRoutes() []route {
	var all []route
	add := func(x route, verb, one, many string, read agentActionDecoder) {
		x.tag, x.permission = "agents", access.Operate
		x.errorStatuses = []int{http.StatusNotFound}
		if x.method == "" {
			x.method = http.MethodPost
		}
		about, curl, id := x.doc, x.curl, x.operationID
		x.path, x.summary, x.params = "/v1/agents/{id}"+verb, one, []param{requestIDParam()}
		x.responses = []responseSpec{{status: http.StatusOK, doc: "The agent as it is now.", body: reflect.TypeFor[api.Agent]()}}
		x.curl, x.handle = `$ORRERY/v1/agents/laptop`+verb+curl, h.singleAgentAction(read)
		if curl == "" {
			x.curl = `-X POST ` + x.curl
		}
		all = append(all, x)
		x.operationID, x.path, x.summary = id+"s", "/v1/agents"+verb, many
		x.doc = "All at once, or in steps of 1000. id=* takes every agent. " + about
		x.params = []param{selectorParam, {name: "dry_run", kind: "boolean", defaultValue: false, doc: "Only say which agents it would be."}, requestIDParam()}
		x.responses = []responseSpec{{status: http.StatusOK, doc: "Which they were.", body: reflect.TypeFor[api.AgentActionResult]()}}
		x.curl, x.handle = `"$ORRERY/v1/agents`+verb+`?selector=env=prod"`+curl, h.bulkAgentAction(read, agentsPerCommand)
		if curl == "" {
			x.curl = `-X POST ` + x.curl
		}
		all = append(all, x)
	}
	add(route{
		method: http.MethodPatch, operationID: "patchAgent", body: reflect.TypeFor[agentPatchSchema](), bodyTypes: []string{mediaMergePatch, mediaJSON},
		doc:  "Labels of the server win over those that an agent gives itself, and stay when it is away. Only this request changes them.",
		curl: ` -X PATCH --json '{"server_labels":{"env":"prod"}}'`,
	}, "", "Change the server's labels of an agent", "Change the server's labels of many agents", h.decodeLabelPatch)
	add(route{
		operationID: "cordonAgent", body: reflect.TypeFor[api.PauseRequest](), bodyOptional: true,
		doc:  "It begins no more jobs, until it is uncordoned or until the time that is given; what runs goes on, and calls reach it. Of one that is cordoned already, reason and end are changed.",
		curl: ` --json '{"reason":"new disk","for":"2h"}'`,
	}, "/cordon", "Give an agent no more jobs", "Give many agents no more jobs", h.cordonDecoder(true))
	add(route{
		operationID: "uncordonAgent",
		doc:         "A shutdown or restart that has not been carried out is called off.",
	}, "/uncordon", "Give an agent jobs again", "Give many agents jobs again", h.cordonDecoder(false))
	for _, to := range []job.OrderAction{job.OrderShutdown, job.OrderRestart, job.OrderDrain} {
		then := map[job.OrderAction]string{job.OrderShutdown: "end", job.OrderRestart: "begin anew", job.OrderDrain: "end, and stay away from jobs"}[to]
		doc := "It begins no more jobs, and goes when those that it has have ended. One that is away is told when it comes back, unless its process has ended by then."
		if to == job.OrderDrain {
			doc += " It is cordoned as well, so a process that comes back gets no jobs until the agent is uncordoned. While its state is draining, load.held tells how many jobs are left."
		}
		add(route{
			operationID: to.String() + "Agent", body: reflect.TypeFor[api.AgentStopRequest](), bodyOptional: true,
			doc: doc, curl: ` --json '{"reason":"upgrade"}'`,
		}, "/"+to.String(), "Have an agent finish and "+then, "The same for many agents: "+to.String(), h.stopDecoder(to))
	}
	return append(all, route{
		method: http.MethodDelete, path: "/v1/agents/{id}", operationID: "deleteAgent", tag: "agents", permission: access.Operate,
		summary:   "Forget an agent that is gone",
		doc:       "With what operators have said of it. Agents of which they have said nothing are forgotten by themselves, by the setting agent_retention.",
		params:    []param{requestIDParam()},
		responses: []responseSpec{{status: http.StatusNoContent, doc: "It is forgotten."}}, errorStatuses: []int{http.StatusNotFound, http.StatusConflict},
		curl:   `-X DELETE $ORRERY/v1/agents/laptop`,
		handle: h.deleteAgent,
	})
}

// decodeLabelPatch reads a patch of the server's labels.
func (h *agentHandler) decodeLabelPatch(w *response, r *http.Request) (func(ids []string) command.Command, error) {
	b, err := w.readJSON(r, maxSmallBody, mediaMergePatch, mediaJSON)
	if err != nil {
		return nil, err
	}
	defer putBuffer(b)
	var d decoder
	var c command.LabelAgents
	set := make(map[string]string)
	names := []string{"server_labels"}
	d.object(fieldPath{}, b.Bytes(), names, func(_ int, value []byte) {
		at := fieldAt("", names[0])
		if len(value) == 0 || value[0] != '{' {
			d.wrongType(at, "an object", value)
			return
		}
		for key, value := range jsonscan.Members(value) {
			name, _ := jsonscan.Unquote(key)
			if string(value) == "null" {
				c.Reset = append(c.Reset, name)
			} else {
				set[name] = d.string(fieldAt(at.String(), name), value)
			}
		}
	})
	c.Set = job.LabelsOf(set)
	for _, e := range job.ValidateLabels("/server_labels", c.Set) {
		d.addError("invalid_value", e)
	}
	slices.Sort(c.Reset)
	return func(ids []string) command.Command {
		x := c
		x.IDs = ids
		return &x
	}, d.err()
}

func (h *agentHandler) cordonDecoder(on bool) agentActionDecoder {
	return func(w *response, r *http.Request) (func(ids []string) command.Command, error) {
		var p pauseRequest
		var err error
		if on {
			p, err = h.backend.readPause(w, r)
		} else {
			err = w.requireEmptyBody(r)
		}
		return func(ids []string) command.Command {
			return &command.CordonAgents{IDs: ids, Cordoned: on, Reason: p.reason, Until: p.until}
		}, err
	}
}

func (h *agentHandler) stopDecoder(to job.OrderAction) agentActionDecoder {
	return func(w *response, r *http.Request) (func(ids []string) command.Command, error) {
		c := command.OrderAgents{Action: to}
		err := w.decodeBody(r, maxSmallBody, true, []string{"reason", "now", "within"}, func(d *decoder, p fieldPath, name string, value []byte) {
			switch name {
			case "now":
				c.Immediate = d.boolean(p, value)
			case "within":
				c.Until = job.TimeOf(time.Now()).Add(d.duration(p, value, false))
			default:
				c.Reason = decodeReason(d, p, value)
			}
		})
		return func(ids []string) command.Command {
			x := c
			x.IDs = ids
			return &x
		}, err
	}
}

// singleAgentAction records what is said of the agent in the path.
func (h *agentHandler) singleAgentAction(read agentActionDecoder) handlerFunc {
	return func(w *response, r *http.Request, _ *query) error {
		id, err := pathName(r, "id", "an agent")
		if err != nil {
			return err
		}
		of, err := read(w, r)
		if err != nil {
			return err
		}
		if err := h.backend.catchUp(r.Context()); err != nil {
			return err
		}
		key := w.namespacedKey(id)
		if _, err := h.machine.Agent(key); err != nil {
			return wrapAgentNotFound(id, err)
		}
		if _, err := h.backend.proposeCommand(w, r, of([]string{string(key)})); err != nil {
			return err
		}
		agent, err := h.machine.Agent(key)
		if err != nil {
			return wrapAgentNotFound(id, err)
		}
		return w.writeJSON(http.StatusOK, h.agentView(agent))
	}
}

// agentsPerCommand is how many agents one command is about.
const agentsPerCommand = 1000

// maxAgentCommandBytes limits the size of a change times the number of agents in one command.
const maxAgentCommandBytes = 1 << 20

// bulkAgentAction records what is said of all agents that the selector takes.
func (h *agentHandler) bulkAgentAction(read agentActionDecoder, perCommand int) handlerFunc {
	return func(w *response, r *http.Request, q *query) error {
		s, dry := parseSelector(q), q.boolean("dry_run", false)
		if s == nil && len(q.fieldErrors) == 0 {
			q.fail("missing_parameter", "selector", "is required; id=* takes every agent")
		}
		if err := q.err(); err != nil {
			return err
		}
		of, err := read(w, r)
		if err != nil {
			return err
		}
		if err := h.backend.catchUp(r.Context()); err != nil {
			return err
		}
		agents, err := h.selectAgents(r.Context(), s, h.backend.agentsInNamespace(w.namespace))
		if err != nil {
			return err
		}
		said := &api.AgentActionResult{Agents: []string{}, DryRun: dry}
		var keys []string
		for _, x := range agents {
			said.Agents = append(said.Agents, x.ID)
			keys = append(keys, string(x.Key()))
		}
		if dry {
			return w.writeJSON(http.StatusOK, said)
		}
		// Each agent stores its own copy of the change, and memory is checked before each command.
		perCommand := max(1, min(perCommand, maxAgentCommandBytes/of(nil).Msgsize()))
		part := uint32(0)
		for some := range slices.Chunk(keys, perCommand) {
			item, err := w.commandItem(r, of(some))
			if err != nil {
				return err
			}
			item.Part = part
			part++
			res, err := h.backend.proposeOne(r.Context(), w, item)
			if e, ok := errors.AsType[*job.Error](err); ok && said.Changed > 0 && e.Kind != job.Unknown {
				partial := *e
				partial.Message = fmt.Sprintf("only %d of %d agents were changed: %s", said.Changed, len(keys), e.Message)
				return &partial
			} else if err != nil {
				return err
			}
			said.Changed += int64(res.Count)
		}
		return w.writeJSON(http.StatusOK, said)
	}
}

func (h *agentHandler) deleteAgent(w *response, r *http.Request, _ *query) error {
	id, err := pathName(r, "id", "an agent")
	if err != nil {
		return err
	}
	if err := w.requireEmptyBody(r); err != nil {
		return err
	}
	res, err := h.backend.proposeCommand(w, r, &command.ForgetAgents{IDs: []string{string(w.namespacedKey(id))}})
	if err != nil {
		return err
	}
	if res.Count == 0 {
		if _, err := h.machine.Agent(w.namespacedKey(id)); err != nil {
			return wrapAgentNotFound(id, err)
		}
		return job.Errorf(job.Conflict, "agent_connected", "agent %s is connected", id).WithHint("POST /v1/agents/%s/shutdown ends it", id)
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}
