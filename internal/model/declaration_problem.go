package model

import "github.com/orrery-io/orrery/api/job"

// DeclarationProblem describes a task whose agents disagree about its options, or declare invalid ones.
type DeclarationProblem struct {
	Namespace string `json:"namespace,omitempty"`
	Type      string `json:"type"`
	// Error is why a declaration is invalid. If it is empty, the agents of Queue disagree about Options.
	Error   string   `json:"error,omitempty"`
	Queue   string   `json:"queue,omitempty"`
	Options []string `json:"options,omitempty"`
	// Agents is the number of agents whose declaration is not in effect.
	Agents int      `json:"agents"`
	Since  job.Time `json:"since"`
}
