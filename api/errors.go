package api

import "github.com/orrery-io/orrery/api/job"

// Problem is the body of every error response (RFC 9457).
type Problem struct {
	// Type is a URN that contains the error code.
	Type string `json:"type" example:"urn:orrery:problem:job_not_found"`
	// Title is the HTTP status text.
	Title string `json:"title" example:"Not Found"`
	// Status is the HTTP status code.
	Status int `json:"status" example:"404"`
	// Detail is a one-sentence description of the problem. If there are validation errors, it describes the
	// first one.
	Detail string `json:"detail" example:"job not found"`
	// Code is a stable, machine-readable error code.
	Code string `json:"code" example:"job_not_found"`
	// Hint is a suggestion for how to fix the problem.
	Hint string `json:"hint,omitempty"`
	// HintParts holds the hint, split around its actions. Omitted if it has none.
	HintParts []job.AdvicePart `json:"hint_parts,omitempty"`
	// Job is the ID of the job that the request conflicts with.
	Job job.ID `json:"job,omitempty"`
	// Errors holds the validation errors of the request.
	Errors []job.FieldError `json:"errors,omitempty"`
	// Reference is an identifier to search for in the node's log, which has more details.
	Reference string `json:"reference,omitempty"`
}
