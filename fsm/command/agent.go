package command

//go:generate go run ../../internal/cmd/msgpgen agent.go

//msgp:replace job.Time with:int64
//msgp:replace job.StopAction with:uint8
//msgp:limit arrays:100000 maps:100000 marshal:true

import "github.com/orrery-io/orrery/api/job"

// The commands in this file record operator actions on agents, including offline agents. In each
// command, the IDs field holds the keys of the agents. Unknown agents are skipped.

// LabelAgents changes the server-side labels of agents, which override the labels that the agents
// report.
type LabelAgents struct {
	IDs []string   `msg:"i"`
	Set job.Labels `msg:"s,omitempty"`
	// RemoveKeys lists the server-side labels to remove.
	RemoveKeys []string `msg:"r,omitempty"`
}

// Kind implements Command.
func (*LabelAgents) Kind() Kind { return KindLabelAgents }

// CordonAgents cordons or uncordons agents. A cordoned agent receives no new jobs. Uncordoning an
// agent normally also cancels its pending stop request. The exception is a command that ends a
// timed cordon (see Until).
type CordonAgents struct {
	IDs      []string `msg:"i"`
	Cordoned bool     `msg:"c,omitempty"`
	Reason   string   `msg:"r,omitempty"`
	// PinnedOnly exempts pinned jobs from the cordon. Agents that have a full cordon are skipped.
	PinnedOnly bool `msg:"p,omitempty"`
	// Until is when the cordon expires, or zero if it does not expire.
	//
	// If Cordoned is false, a nonzero Until makes the command conditional. The command then
	// uncordons only the agents whose cordon expires at that time.
	Until job.Time `msg:"u,omitempty"`
}

// Kind implements Command.
func (*CordonAgents) Kind() Kind { return KindCordonAgents }

// RequestAgentAction requests that agents drain, shut down or restart. No request is recorded for an agent
// that has already exited.
type RequestAgentAction struct {
	IDs []string `msg:"i"`
	// Action is the kind of stop to request.
	//
	// If Action is zero, the command clears an earlier stop request, which the agent has completed.
	// CompletedOrderIndex then identifies that request by its log index.
	Action              job.StopAction `msg:"t,omitempty"`
	Immediate           bool           `msg:"n,omitempty"`
	Deadline            job.Time       `msg:"u,omitempty"` // when to stop waiting for running jobs
	Reason              string         `msg:"r,omitempty"`
	CompletedOrderIndex uint64         `msg:"d,omitempty"`
}

// Kind implements Command.
func (*RequestAgentAction) Kind() Kind { return KindRequestAgentAction }
