package command

//go:generate go run ../../internal/msgpgen placement.go

//msgp:replace job.Time with:int64

import "github.com/orrery-io/orrery/api/job"

// ForgetSticky forgets which agents have the sticky keys that were not used since a moment.
type ForgetSticky struct {
	UnusedSince job.Time `msg:"b"`
}

// Kind implements Command.
func (*ForgetSticky) Kind() Kind { return KindForgetSticky }
