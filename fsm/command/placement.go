package command

//go:generate go run ../../internal/msgpgen placement.go

//msgp:replace job.Time with:int64

import "github.com/orrery-io/orrery/api/job"

// schemaPlacement is the first version of the schema in which jobs have a placement.
const schemaPlacement = 11

// ForgetSticky forgets which agents have the sticky keys that were not used since a moment.
type ForgetSticky struct {
	Before job.Time `msg:"b"`
}

// Kind implements Command.
func (*ForgetSticky) Kind() Kind { return KindForgetSticky }
