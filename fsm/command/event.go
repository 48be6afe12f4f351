package command

//go:generate go run ../../internal/cmd/msgpgen event.go

import "github.com/orrery-io/orrery/internal/model"

// EmitEvent adds a custom event to the event feed. The proposer must have validated the event.
type EmitEvent struct {
	Event model.CustomEvent `msg:"e"`
}

// Kind implements Command.
func (*EmitEvent) Kind() Kind { return KindEmitEvent }
