package httpapi

import (
	"bytes"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/callapi"
	"github.com/orrery-io/orrery/httpapi/internal/clusterapi"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/submission"
	"github.com/orrery-io/orrery/internal/model"
)

// Some Config fields have types that are declared in internal packages. These aliases let other
// packages name those types.
type (
	// Node proposes Raft commands, and can wait until this node has applied all acknowledged
	// writes. *cluster.Node implements it.
	Node = backend.Node
	// Caller sends calls to agents on any node.
	Caller = callapi.AgentCaller
	// Cluster adds and removes cluster members, and creates and restores backups.
	Cluster = clusterapi.Cluster
	// MemoryBudget limits the memory of requests in flight.
	MemoryBudget = rest.MemoryBudget
)

// BodyTimeout is the time that a client has to send a request. Use it as the ReadTimeout of the
// http.Server.
const BodyTimeout = rest.BodyTimeout

// ErrStandalone is the error that a Cluster returns for a membership operation if this node has no
// cluster port.
var ErrStandalone = clusterapi.ErrStandalone

// DecodeStepTemplate decodes the job template in a workflow step, following the same rules as for a
// job submission.
func DecodeStepTemplate(raw []byte) (*model.Template, []job.FieldError) {
	return submission.DecodeStepTemplate(raw)
}

// DecodeSubmission decodes a job submission, without validating its values.
func DecodeSubmission(raw []byte) (*model.Template, []job.FieldError) {
	return submission.DecodeUnvalidated(raw)
}

// CheckSubmission returns the error with which the API would reject the encoding of a job submission.
func CheckSubmission(raw []byte) error {
	if err := rest.CheckJSON("the job", raw); err != nil {
		return err
	}
	_, err := submission.Decode(rest.FieldPath{}, bytes.TrimSpace(raw))
	return err
}
