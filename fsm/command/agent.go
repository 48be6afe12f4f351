package command

//go:generate go run ../../internal/msgpgen agent.go

//msgp:replace job.Time with:int64
//msgp:replace job.OrderAction with:uint8
//msgp:limit arrays:100000 maps:100000 marshal:true

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/schema"
)

// The commands of this file are what operators say of agents, also of those that are away. IDs
// are the agents' keys; those that are not there are passed over.

// LabelAgents changes the labels that win over the agents' own.
type LabelAgents struct {
	IDs []string   `msg:"i"`
	Set job.Labels `msg:"s,omitempty"`
	// RemoveKeys are the keys of labels that the server no longer has.
	RemoveKeys []string `msg:"r,omitempty"`
}

// Kind implements Command.
func (*LabelAgents) Kind() Kind { return KindLabelAgents }

// CordonAgents keeps agents from beginning jobs, or ends that, and calls off what they were told
// to do.
type CordonAgents struct {
	IDs      []string `msg:"i"`
	Cordoned bool     `msg:"c,omitempty"`
	Reason   string   `msg:"r,omitempty"`
	// Until is when it ends by itself; zero means never. To end it, only what ends then is meant,
	// and zero is whatever there is.
	Until job.Time `msg:"u,omitempty"`
}

// Kind implements Command.
func (*CordonAgents) Kind() Kind { return KindCordonAgents }

// OrderAgents tells agents to stop or to restart. Those that have left are passed over.
type OrderAgents struct {
	IDs []string `msg:"i"`
	// Action is zero for an order that has been carried out, of which CompletedOrderIndex is the index.
	Action              job.OrderAction `msg:"t,omitempty"`
	Immediate           bool            `msg:"n,omitempty"`
	Deadline            job.Time        `msg:"u,omitempty"` // see job.Order
	Reason              string          `msg:"r,omitempty"`
	CompletedOrderIndex uint64          `msg:"d,omitempty"`
}

// Kind implements Command.
func (*OrderAgents) Kind() Kind { return KindOrderAgents }

// MinSchemaVersion implements Versioned.
func (a *OrderAgents) MinSchemaVersion() int {
	return schemaVersionIf(a.Action == job.OrderDrain || a.Deadline != 0, schema.VersionPlacement)
}
