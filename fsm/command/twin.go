package command

//go:generate go run ../../internal/cmd/msgpgen twin.go

//msgp:replace model.Key with:string
//msgp:replace job.JSON with:[]byte
//msgp:replace model.TwinSide with:uint8

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// ChangeTwin atomically updates the desired or reported document in the twins of the given agents.
// Missing twins are created.
type ChangeTwin struct {
	Agents []model.Key `msg:"a"`
	// Side selects the desired or the reported document.
	Side model.TwinSide `msg:"d,omitempty"`
	// Patch is a JSON merge patch. If Replace is set, Patch replaces the whole document instead.
	Patch   job.JSON `msg:"p"`
	Replace bool     `msg:"r,omitempty"`
	// Precondition is checked against the document's version.
	Precondition Precondition `msg:"w"`
	// SeenDesiredVersion and Error are set when an agent reports its state. SeenDesiredVersion is
	// the latest version of the desired state that the agent has received. The values are stored in
	// the ObservedVersion and Error fields of job.Twin.
	SeenDesiredVersion uint64 `msg:"s,omitempty"`
	Error              string `msg:"e,omitempty"`
	// Session is the agent's session in which the report arrived, or "" for a request over HTTP.
	// The command is rejected unless this is the agent's latest session.
	Session string `msg:"se,omitempty"`
}

// Kind implements Command.
func (*ChangeTwin) Kind() Kind { return KindChangeTwin }

// DeleteTwin deletes an agent's desired and reported state.
type DeleteTwin struct {
	Agent model.Key `msg:"a"`
}

// Kind implements Command.
func (*DeleteTwin) Kind() Kind { return KindDeleteTwin }
