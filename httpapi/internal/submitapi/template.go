package submitapi

import (
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/submission"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/model"
)

// typePoliciesSchemaVersion is the first schema version in which all nodes support job type
// definitions.
const typePoliciesSchemaVersion = 6

// AdmitTemplate runs the admission checks on the job template at path p. It updates the template
// with any keys that admission computes.
func (h *Handler) AdmitTemplate(by access.Principal, namespace string, t *model.Template, p rest.FieldPath) error {
	if h.Machine.SchemaVersion() < typePoliciesSchemaVersion {
		t.OmittedFields = 0
	}
	return submission.RejectionError(p, h.Admitter.AdmitTemplate(by, namespace, t, job.TimeOf(time.Now())))
}
