package command

//go:generate go run ../../internal/cmd/msgpgen type.go

//msgp:replace job.Time with:int64

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// Precondition is a precondition that a row must satisfy for a command to change it. The zero value
// always holds.
type Precondition struct {
	// MustExist requires that the row exists, and MustNotExist that it does not.
	MustExist    bool `msg:"e,omitempty"`
	MustNotExist bool `msg:"a,omitempty"`
	// ExpectedRev, if nonzero, is the revision that the row must have.
	ExpectedRev uint64 `msg:"r,omitempty"`
}

// Holds reports whether the condition holds for a row with revision rev. A zero rev means that the
// row does not exist.
func (c Precondition) Holds(rev uint64) bool {
	if rev == 0 {
		return !c.MustExist && c.ExpectedRev == 0
	}
	return !c.MustNotExist && (c.ExpectedRev == 0 || c.ExpectedRev == rev)
}

// SetJobType creates or replaces the definition of a job type. A paused type stays paused.
type SetJobType struct {
	Name         string       `msg:"n"`
	Spec         job.TypeSpec `msg:"s"`
	Precondition Precondition `msg:"w"`
}

// Kind implements Command.
func (*SetJobType) Kind() Kind { return KindSetJobType }

// DeleteJobType deletes the definition of a job type and removes any pause. If the type has neither, it deletes
// the declarations of its task.
type DeleteJobType struct {
	Name         string       `msg:"n"`
	Precondition Precondition `msg:"w"`
}

// Kind implements Command.
func (*DeleteJobType) Kind() Kind { return KindDeleteJobType }

// PauseJobType pauses or resumes a job type. A type can be paused without having a definition.
type PauseJobType struct {
	Name   string `msg:"n"`
	Paused bool   `msg:"p,omitempty"`
	Reason string `msg:"r,omitempty"`
	// Until is when the pause expires; see PauseQueue.Until.
	Until        job.Time     `msg:"u,omitempty"`
	Precondition Precondition `msg:"w"`
}

// Kind implements Command.
func (*PauseJobType) Kind() Kind { return KindPauseJobType }

// SetCircuit records that the leader opened or closed a job type's circuit. It has no effect on a type
// without a circuit breaker.
type SetCircuit struct {
	Name string `msg:"n"`
	Open bool   `msg:"o,omitempty"`
	// Reason is the error message that opened the circuit, or the reason why it closed.
	Reason string `msg:"r,omitempty"`
}

// Kind implements Command.
func (*SetCircuit) Kind() Kind { return KindSetCircuit }

// SetDeclarations stores the results of counting the options that agents declare.
type SetDeclarations struct {
	// Set holds the new or changed declarations. Apply fills in their namespace and time.
	Set []model.Declaration `msg:"s,omitempty"`
	// Remove holds the obsolete declarations. Only their types and queues matter.
	Remove []model.Declaration `msg:"r,omitempty"`
}

// Kind implements Command.
func (*SetDeclarations) Kind() Kind { return KindSetDeclarations }
