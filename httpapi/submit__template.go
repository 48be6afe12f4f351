package httpapi

import (
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// typePoliciesSchemaVersion is the schema of the state with which every node knows types.
const typePoliciesSchemaVersion = 6

// admitTemplate admits the template at p and stores its computed keys in it.
func (h *submitHandler) admitTemplate(w *response, t *job.Template, p fieldPath) error {
	if h.machine.SchemaVersion() < typePoliciesSchemaVersion {
		t.Omitted = 0
	}
	return rejectionError(p, h.admitter.Template(w.namespace, t, job.TimeOf(time.Now())))
}
