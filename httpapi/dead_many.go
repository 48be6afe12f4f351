package httpapi

import (
	"net/http"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// deadMost is how many dead letters a request changes by a filter while it waits.
const deadMost = 2000

// changeMany begins an operation when the filter selects many dead letters, or has been
// begun by this request before, and reports whether that was the answer.
func (a *API) changeMany(w *response, r *http.Request, s *selection, action job.BulkAction) (done bool, err error) {
	if !s.hasFilter || s.dryRun {
		return false, nil
	}
	q, err := w.request(r)
	if err != nil {
		return false, err
	}
	if err := a.caughtUp(r.Context()); err != nil {
		return false, err
	}
	if err := a.machine.Flush(r.Context()); err != nil {
		return false, err
	}
	n, all, err := a.machine.CountJobsFor(r.Context(), s.filter, countTime)
	if err != nil {
		return false, err
	}
	if q != nil {
		// What a request has begun it goes on with, whatever there is by now.
		if first, found, err := a.machine.Answer(q, 0); err == nil && found {
			if first.Job == 0 {
				return false, nil
			}
			n, all = max(n, deadMost+1), true
		}
	}
	if all && n <= deadMost {
		return false, nil
	}
	o, err := a.proposeOperation(w, r, &command.StartOperation{
		Action: action, Filter: s.filter.String(), Set: job.Change{Payload: s.payload, Queue: s.queue}, Total: n, AtLeast: !all,
	})
	if err != nil {
		return false, err
	}
	w.Header().Set("Location", w.located("/v1/operations/"+o.ID.String()))
	return true, a.reply(w, http.StatusAccepted, &DeadAnswer{Matched: o.Total, IDs: []job.ID{}, Operation: new(showOperation(o))})
}
