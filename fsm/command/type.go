package command

//go:generate go run ../../internal/msgpgen type.go

//msgp:replace job.Time with:int64

import "github.com/orrery-io/orrery/api/job"

// Condition says what must be true of a row for a command to change it. The zero value
// always is.
type Condition struct {
	// MustExist requires that the row exists, and MustNotExist that it does not.
	MustExist    bool `msg:"e,omitempty"`
	MustNotExist bool `msg:"a,omitempty"`
	// ExpectedRev is the revision that it must have; zero takes any.
	ExpectedRev uint64 `msg:"r,omitempty"`
}

// Holds reports whether the condition is true of a row with a revision; zero is no row.
func (c Condition) Holds(rev uint64) bool {
	if rev == 0 {
		return !c.MustExist && c.ExpectedRev == 0
	}
	return !c.MustNotExist && (c.ExpectedRev == 0 || c.ExpectedRev == rev)
}

// SetType gives a type of jobs a definition. A pause stays.
type SetType struct {
	Name         string       `msg:"n"`
	Spec         job.TypeSpec `msg:"s"`
	Precondition Condition    `msg:"w"`
}

// Kind implements Command.
func (*SetType) Kind() Kind { return KindSetType }

// DeleteType forgets what was said of a type of jobs, with its pause.
type DeleteType struct {
	Name         string    `msg:"n"`
	Precondition Condition `msg:"w"`
}

// Kind implements Command.
func (*DeleteType) Kind() Kind { return KindDeleteType }

// PauseType pauses or resumes a type of jobs. Of one that is paused nothing need be said
// yet.
type PauseType struct {
	Name   string `msg:"n"`
	Paused bool   `msg:"p,omitempty"`
	Reason string `msg:"r,omitempty"`
	// Until is as in SetQueue.
	Until        job.Time  `msg:"u,omitempty"`
	Precondition Condition `msg:"w"`
}

// Kind implements Command.
func (*PauseType) Kind() Kind { return KindPauseType }
