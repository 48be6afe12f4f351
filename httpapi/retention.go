package httpapi

import (
	"net/http"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/internal/jsonscan"
)

// retentionDoc is what both routes have in common.
const retentionDoc = "It counts for jobs that don't say it themselves, also for those that have ended already. The most specific one counts: that of the job, of its type, of its queue, of its namespace, of the cluster (the settings retention_completed and so on). What the body leaves out is said no longer."

func (a *API) queueRetentionRoutes() []route {
	return []route{{
		method: http.MethodPut, path: "/v1/queues/{name}/retention", operationID: "setQueueRetention", tag: "queues", permission: access.Operate,
		summary:   "Say how long jobs of a queue are kept after they ended",
		doc:       retentionDoc,
		params:    []param{requestIDParam()},
		body:      typeOf[retentionSchema](),
		responses: []responseSpec{{status: http.StatusOK, doc: "The queue as it is now.", body: typeOf[api.Queue]()}}, errorStatuses: []int{http.StatusNotFound},
		curl:   `-X PUT $ORRERY/v1/queues/default/retention --json '{"completed":"1h","failed":"90d"}'`,
		handle: a.setQueueRetention,
	}}
}

func (a *API) namespaceRetentionRoutes() []route {
	return []route{{
		method: http.MethodPut, path: "/v1/namespaces/{name}/retention", operationID: "setNamespaceRetention", tag: "namespaces", permission: access.Admin,
		summary:   "Say how long jobs of a namespace are kept after they ended",
		doc:       retentionDoc + " For the default namespace the settings say it.",
		params:    []param{requestIDParam()},
		body:      typeOf[retentionSchema](),
		responses: []responseSpec{{status: http.StatusOK, doc: "The namespace as it is now.", body: typeOf[api.Namespace]()}}, errorStatuses: []int{http.StatusNotFound, http.StatusConflict},
		curl:   `-X PUT $ORRERY/v1/namespaces/team-a/retention --json '{"completed":"1h"}'`,
		handle: a.setNamespaceRetention,
	}}
}

// readRetention reads a body that says how long jobs are kept.
func (a *API) readRetention(w *response, r *http.Request) (*job.Retention, error) {
	if _, err := checkContentType(r, mediaJSON); err != nil {
		return nil, err
	}
	b, err := a.readBody(w, r, maxSmallBody)
	if err != nil {
		return nil, err
	}
	defer a.buffers.put(b)
	if f := checkJSON("the body", b.Bytes()); f != nil {
		return nil, f
	}
	var d decoder
	keep := d.retention(fieldPath{}, jsonscan.Trim(b.Bytes()))
	for _, f := range keep.Validate("") {
		d.addError("invalid_value", f)
	}
	return keep, d.err()
}

func (a *API) setQueueRetention(w *response, r *http.Request, _ *query) error {
	name, err := pathName(r, "name", "a queue")
	if err != nil {
		return err
	}
	keep, err := a.readRetention(w, r)
	if err != nil {
		return err
	}
	item, err := w.commandItem(r, &command.SetRetention{Queue: name, Retention: keep})
	if err != nil {
		return err
	}
	if _, err := a.proposeOne(r.Context(), w, item); err != nil {
		return err
	}
	info, err := a.machine.Queue(w.namespacedKey(name))
	if err != nil {
		return errQueueNotFound("queue %q was changed, and has been removed since", name)
	}
	return a.writeJSON(w, http.StatusOK, queueView(&info))
}

func (a *API) setNamespaceRetention(w *response, r *http.Request, _ *query) error {
	name, err := pathNamespace(r)
	if err != nil {
		return err
	}
	keep, err := a.readRetention(w, r)
	if err != nil {
		return err
	}
	item, err := w.commandItem(r, &command.SetRetention{Retention: keep})
	if err != nil {
		return err
	}
	w.namespace = name // what the command is about
	if name == job.DefaultNamespace {
		w.namespace = ""
	}
	if _, err := a.proposeOne(r.Context(), w, item); err != nil {
		return err
	}
	return a.writeNamespace(w, http.StatusOK, name)
}
