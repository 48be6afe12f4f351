package command

//go:generate go run ../../internal/cmd/msgpgen placement.go

//msgp:replace job.Time with:int64

import "github.com/orrery-io/orrery/api/job"

// PruneStickyKeys deletes the agent assignments of sticky keys that have not been used since
// UnusedSince.
type PruneStickyKeys struct {
	UnusedSince job.Time `msg:"b"`
}

// Kind implements Command.
func (*PruneStickyKeys) Kind() Kind { return KindPruneStickyKeys }
