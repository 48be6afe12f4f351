package model

//go:generate go run ../cmd/msgpgen result_subject.go

// ResultSubject identifies the work of a namespace whose results are counted together: either a job type
// in one queue, or a workflow.
type ResultSubject struct {
	Queue    string `msg:"q,omitempty"`
	Type     string `msg:"t,omitempty"`
	Workflow string `msg:"w,omitempty"`
}
