package model

import "github.com/orrery-io/orrery/api/job"

//go:generate go run ../cmd/msgpgen declaration.go

//msgp:replace job.Time with:int64
//msgp:replace OptionSet with:uint32

// Declaration holds the options that most of the agents that serve a task in a queue declare for it.
type Declaration struct {
	Namespace string `msg:"ns,omitempty"`
	Type      string `msg:"t"`
	Queue     string `msg:"q"`
	// Options is nil if the agents declare none.
	Options    *TaskOptions `msg:"o,omitempty"`
	DeclaredAt job.Time     `msg:"da,omitempty"`
}

// Key returns the declaration's storage key.
func (d *Declaration) Key() Key { return DeclarationKey(d.Namespace, d.Type, d.Queue) }

// DeclarationKey returns the storage key of a task's declaration for a queue.
func DeclarationKey(namespace, jobType, queue string) Key {
	return KeyOf(namespace, QueueAndType(queue, jobType))
}

// CanBeDeclared reports whether a job type, or an agent's pattern of types, can have a declaration.
func CanBeDeclared(jobType string) bool {
	return !job.IsPrivilegedType(jobType) && job.ValidateName(jobType) == ""
}

// TaskOptions holds some of the options of a task.
type TaskOptions struct {
	// Values has the value of each option in Set. Its other fields are zero.
	Values Template  `msg:"v"`
	Set    OptionSet `msg:"s,omitempty"`
	// NarrowsDisplacement is set if a limit displaces jobs, and the agents that declare it do not operate the namespace.
	NarrowsDisplacement bool `msg:"nd,omitempty"`
}

// TaskShare is what admission has decided about a job and its task's declaration.
type TaskShare struct {
	// Taken holds the options that the job takes, or is nil if there are none.
	Taken *TaskOptions `msg:"t,omitempty"`
	// Ignored holds the declared options that the job cannot have.
	Ignored OptionSet `msg:"i,omitempty"`
	// Unusable is the part of Ignored that the job's route allows, but that its payload or other options do not.
	Unusable OptionSet `msg:"u,omitempty"`
	// Early holds the EarlyOptions that the job would have taken, if its task has no declaration yet.
	Early OptionSet `msg:"e,omitempty"`
}
