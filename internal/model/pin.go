package model

import (
	"strings"

	"github.com/orrery-io/orrery/api/job"
)

// A job's pin is usually a version of its own handler. A child whose handler has no suitable version is
// pinned to an ancestor's handler instead, as in "order@1", and runs on the agents that have both handlers.

// MaxPinBytes is the maximum length of a pin.
const MaxPinBytes = job.MaxNameBytes + len("@") + job.MaxVersionBytes

// AncestorPin returns the pin for the descendants of a job that runs on the given handler.
func AncestorPin(jobType, version string) string { return jobType + "@" + version }

// MayNameAncestor reports whether a pin has the form of an AncestorPin, which a version can have too.
func MayNameAncestor(pin string) bool { return strings.Contains(pin, "@") }

// Handler returns the agent's capability for a job type, if it has one. It chooses like job.LookupType.
func (a *Agent) Handler(jobType string) (best job.Capability, ok bool) {
	for _, c := range a.Capabilities {
		if c.Type == jobType {
			return c, true
		}
		if len(c.Type) > len(best.Type) && job.MatchesType(c.Type, jobType) {
			best = c
		}
	}
	return best, best.Type != ""
}

// Handles reports whether the agent has a handler for a job type.
func (a *Agent) Handles(jobType string) bool { return a.SatisfiesPin(jobType, "") }

// SatisfiesPin reports whether the agent has a handler for the jobs with a type and a pin, which may be "".
func (a *Agent) SatisfiesPin(jobType, pin string) bool {
	own, ok := a.Handler(jobType)
	if !ok {
		return false
	}
	if pin == "" || pin == own.Version {
		return true
	}

	ancestorType, version, _ := strings.Cut(pin, "@")
	ancestor, _ := a.Handler(ancestorType)
	return version != "" && ancestor.Version == version
}
