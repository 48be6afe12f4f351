package api

import "github.com/orrery-io/orrery/api/job"

// Problem is the body of every error response (RFC 9457).
type Problem struct {
	Type      string           `json:"type" doc:"A URN that names the code." example:"urn:orrery:problem:job_not_found"`
	Title     string           `json:"title" doc:"The HTTP status in words." example:"Not Found"`
	Status    int              `json:"status" doc:"The HTTP status." example:"404"`
	Detail    string           `json:"detail" doc:"What is wrong, in one sentence; with errors, the first of them." example:"there is no such job"`
	Code      string           `json:"code" doc:"A stable word for programs." example:"job_not_found"`
	Hint      string           `json:"hint,omitempty" doc:"What to do next."`
	Job       job.ID           `json:"job,omitempty" doc:"The job that is in the way."`
	Errors    []job.FieldError `json:"errors,omitempty" doc:"Everything that is wrong with the request."`
	Reference string           `json:"reference,omitempty" doc:"Names the entry in the node's log that says more."`
}
