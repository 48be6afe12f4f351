package model

import "github.com/orrery-io/orrery/api/job"

//go:generate go run ../cmd/msgpgen result_subject.go

// ResultSubject identifies the work of a namespace whose results are counted together. Jobs have a Queue and
// a Type, and runs have neither.
type ResultSubject struct {
	Queue    string `msg:"q,omitempty"`
	Type     string `msg:"t,omitempty"`
	Schedule string `msg:"sn,omitempty"`
	Workflow string `msg:"w,omitempty"`
	Step     string `msg:"s,omitempty"`
}

// ResultSubject separates the jobs of each schedule, and the generic jobs of each workflow step, from the
// other jobs of their type.
func (j *Job) ResultSubject() ResultSubject {
	if j.RunStep != nil && j.Workflow != "" && job.IsGenericType(j.Type) {
		return ResultSubject{
			Queue:    j.Queue,
			Type:     j.Type,
			Schedule: j.Schedule,
			Workflow: j.Workflow,
			Step:     j.RunStep.Step,
		}
	}
	return ResultSubject{Queue: j.Queue, Type: j.Type, Schedule: j.OwningSchedule()}
}
