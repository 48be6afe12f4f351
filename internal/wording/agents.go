package wording

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/fact"
)

// enrollHint mentions backups because an enrolled agent's join token matters only if its enrollment is lost.
const enrollHint = "to enroll the agent, ask an administrator to run {orrery agent join-token create}, and restart the agent with the new token " +
	"and the same ID and key file; after a restore or rebuild, agents that enrolled after the backup must enroll again"

var agentsCatalog = map[*fact.Code]message{
	fact.AgentIDNotGranted: {
		text: "the join token does not grant the agent ID {agent|quote}",
		hint: "start the agent with an ID that matches one of {patterns|patterns}",
	},
	fact.AgentKeyInUse: {
		text: "the agent's key already belongs to another agent or identity",
		hint: "give each agent its own key file",
	},
	fact.AgentKeyRevoked: {
		text: "the agent's key was revoked, so it cannot enroll again",
		hint: "delete the agent's key file and restart the agent, which then generates a new key",
	},
	fact.AgentMoved:       {text: "from node {node}"},
	fact.AgentShutDown:    {text: "the agent shut down cleanly"},
	fact.AgentUpgraded:    {text: "from version {from} to {to}"},
	fact.ConnectionClosed: {text: "the connection closed"},
	fact.EnrolledWithOtherKey: {
		text: "agent {agent|quote} is already enrolled with another key",
		hint: "start the agent with its key file, or use another ID; if the key is lost, an administrator can run {orrery agent enrollment revoke} and then {orrery agent enrollment rm}",
	},
	fact.EnrollmentActive: {
		text: "the enrollment of agent {agent|quote} is {state}, and only a revoked enrollment can be deleted",
		hint: "run {orrery agent enrollment revoke} first",
	},
	fact.EnrollmentChanged: {
		text: "agent {agent|quote} is enrolled with the key {key}, not {expected|quote}",
		hint: "nothing was changed; compare the key with the one in the agent's log, and try again",
	},
	fact.EnrollmentNotFound: {text: "agent {agent|quote} is not enrolled"},
	fact.EnrollmentRevoked: {
		text: "the enrollment of agent {agent|quote} was revoked",
		hint: "to enroll it again, delete its key file if it has one, and ask an administrator to run {orrery agent enrollment rm}",
	},
	fact.FirstConnection:       {text: "for the first time"},
	fact.HandlerVersionChanged: {text: "a handler's version changed"},
	fact.InvalidTwin:           {text: "twin state is not a JSON object within the limits on size and depth"},
	fact.JoinTokenExpired: {
		text: "the join token expired at {time}",
		hint: enrollHint,
	},
	fact.JoinTokenOrphaned: {
		text: "the join token's creator is no longer an administrator of the namespace",
		hint: enrollHint,
	},
	fact.JoinTokenUnknown: {
		text: "the join token has expired or was revoked, or this cluster did not issue it",
		hint: enrollHint,
	},
	fact.JoinTokenUsedUp: {
		text: "the join token has reached its limit of {limit} uses",
		hint: enrollHint,
	},
	fact.LabelsChanged:   {text: "labels {changes}"},
	fact.LabelsReset:     {text: "labels removed, because a new key enrolled"},
	fact.LeaseExpired:    {text: "no heartbeat before the lease expired"},
	fact.ReportedByAgent: {text: "reported by the agent"},
	fact.RevokedEnrollmentApproved: {
		text: "the enrollment of agent {agent|quote} was revoked, so it cannot be approved",
		hint: "run {orrery agent enrollment rm}, and enroll the agent again",
	},
	fact.StaleSession:  {text: "the report is not from the latest session of agent {agent}"},
	fact.StopCompleted: {text: "completed: {action}"},
	fact.TooManyJoinTokens: {
		text: "the namespace already has {count} join tokens, which is the limit",
		hint: "revoke a join token that you no longer need",
	},
	fact.TooManyLabels: {text: "agent {agent} would have more than {limit} server-assigned labels"},
	fact.TwinModified: {
		text: "the {side} state of agent {agent} has been modified and is now at version {version}",
		hint: "fetch the twin again and reapply your change",
	},
	fact.TwinNotFound: {
		text:    "agent {agent} has no twin",
		hint:    "create one with {0}; the agent does not need to have connected yet",
		actions: []action{request(job.ActionSetTwin, "{agent}")},
	},
	fact.TwinTooLarge: {text: "the {side} state of agent {agent} would have {bytes} bytes; the limit is {limit}"},
	fact.Version:      {text: "version {version}"},
}
