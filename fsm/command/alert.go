package command

import "github.com/orrery-io/orrery/internal/model"

//go:generate go run ../../internal/cmd/msgpgen alert.go

// SetAlert creates an alert, or replaces its definition and keeps its state. The proposer must have
// validated Spec and applied its defaults.
type SetAlert struct {
	Name string          `msg:"n"`
	Spec model.AlertSpec `msg:"s"`
}

// Kind implements Command.
func (*SetAlert) Kind() Kind { return KindSetAlert }

// DeleteAlert deletes an alert, including a message that has not been delivered.
type DeleteAlert struct {
	Name string `msg:"n"`
}

// Kind implements Command.
func (*DeleteAlert) Kind() Kind { return KindDeleteAlert }

// AdvanceAlert replaces the state of an alert. It is rejected unless the alert has ExpectedVersion.
type AdvanceAlert struct {
	Name            string           `msg:"n"`
	ExpectedVersion uint64           `msg:"v"`
	State           model.AlertState `msg:"s"`
}

// Kind implements Command.
func (*AdvanceAlert) Kind() Kind { return KindAdvanceAlert }
