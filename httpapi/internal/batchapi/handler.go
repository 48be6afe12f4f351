package batchapi

import (
	"reflect"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/jobapi"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/submitapi"
)

// Handler serves /v1/batches.
type Handler struct {
	Backend       *backend.Backend
	Machine       *fsm.Machine
	JobHandler    *jobapi.Handler
	SubmitHandler *submitapi.Handler
}

// Resource returns the routes and documentation for batches.
func (h *Handler) Resource() rest.Resource {
	return rest.Resource{
		Tag: "batches", Doc: "Track the progress of a group of jobs, and run callback jobs when the group finishes.",
		Routes: slices.Concat(h.batchReadRoutes(), h.batchWriteRoutes()),
		SchemaAliases: map[reflect.Type]reflect.Type{
			reflect.TypeFor[job.StateCounts](): reflect.TypeFor[rest.StateCountsSchema](),
		},
		FieldDocs: rest.FieldDocs{
			"Batch":        batchFieldDocs(),
			"CreatedBatch": batchFieldDocs(),
			"NestedCounts": {
				"unfinished": "The number of nested batches that have not finished.",
				"succeeded":  "The number of nested batches that succeeded.",
				"failed":     "The number of nested batches that failed or were cancelled.",
			},
			"Callbacks": {
				"success":  "The ID of the job created from on_success.",
				"failure":  "The ID of the job created from on_failure.",
				"complete": "The ID of the job created from on_complete.",
			},
		},
	}
}

// batchFieldDocs documents the fields of a batch in responses.
func batchFieldDocs() map[string]string {
	return map[string]string{
		"id":          "The batch's ID, which is lower than the IDs of its jobs.",
		"namespace":   "The namespace of the batch and its jobs. Omitted for the default namespace.",
		"description": "A human-readable description.",
		"tags":        "Tags that you can filter batches by.",
		"metadata":    "Key-value pairs for your own use.",
		"parent":      "The parent batch, which does not finish until this batch has finished.",
		"on_success":  "The job to create when every job in the batch has completed.",
		"on_failure":  "The job to create if the batch finishes and not every job has completed.",
		"on_complete": "The job to create when the batch finishes, regardless of the outcome.",
		"state": "The batch's state. An open batch accepts jobs and cannot finish. A running batch finishes when its last job does. " +
			"A cancelling batch is stopping its jobs. The terminal states are succeeded, failed and cancelled. " +
			"A failed batch changes to succeeded if its unsuccessful jobs are retried and complete.",
		"jobs":          "The number of jobs in each state. States with no jobs are omitted. Finished jobs are still counted after they are deleted.",
		"batches":       "The number of nested batches, by outcome.",
		"callbacks":     "The callback jobs that were created when the batch finished.",
		"created_at":    "When the batch was created.",
		"created_by":    "The identity that created the batch.",
		"closed_at":     "When the batch was closed. A closed batch accepts new jobs only from running jobs that belong to it.",
		"finished_at":   "When the batch first finished.",
		"cancel_reason": "The reason given for the cancellation.",
	}
}
