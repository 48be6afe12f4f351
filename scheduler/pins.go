package scheduler

import (
	"fmt"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// A handler can pin its jobs to its version. The dispatch stores the pin, and the job keeps it if it saves
// progress. The pin is then part of the job's group key, and only the agent classes with that version serve
// the group. Pinned jobs need no pool, so they share a fair queue with the other jobs. The exception is a
// child with a model.AncestorPin, because a class would otherwise need a key for each pair of handlers.

// handlerKey identifies the jobs of a type that are pinned to a version, or its unpinned jobs.
type handlerKey struct{ jobType, pinnedVersion string }

// handlerKeysOf returns the keys of the jobs that an agent handles and currently accepts.
func handlerKeysOf(a *model.Agent) (keys []handlerKey) {
	for _, c := range a.Capabilities {
		if a.AcceptsJobs(false) {
			keys = append(keys, handlerKey{jobType: c.Type})
		}
		if c.Version != "" && a.AcceptsJobs(true) {
			keys = append(keys, handlerKey{c.Type, c.Version})
		}
	}
	return keys
}

// pinVersionsOf maps the job types that an agent pins to their handlers' versions.
func pinVersionsOf(a *model.Agent) map[string]string {
	versions := map[string]string{}
	hasPatterns := hasTypePatterns(a)
	for _, c := range a.Capabilities {
		if c.Pin {
			versions[c.Type] = c.Version
		} else if hasPatterns {
			versions[c.Type] = "" // overrides a wider pattern
		}
	}
	return versions
}

// agreesWithPin reports whether the pin of a dispatched job, or the lack of one, is right for the agent's
// current session. The agent may have restarted with another version since it was chosen.
func (a *agent) agreesWithPin(row *model.Job) bool {
	if row.PinnedVersion == "" {
		return job.LookupType(a.pinVersions, row.Type) == ""
	}
	return a.registration.ServesVersion(row.Queue, row.Type, row.PinnedVersion)
}

// removeRepinnedJob removes an edited job from the group of its previous pin. The event does not record that
// pin, but few versions have pending jobs.
func (rg *readyGroups) removeRepinnedJob(queue model.Key, row *model.Job) {
	previous := *row
	for version := range rg.groupsByPin {
		previous.PinnedVersion = version
		rg.removeJob(groupKey{queue, row.Type, previous.ConstraintKey()}, row.ID)
	}
}

// VersionGoneReason returns the reason why a pinned job waits if no connected agent has its version.
func VersionGoneReason(row *model.Job) WaitReason {
	return WaitReason{
		Kind: api.ReasonVersionGone,
		Text: fmt.Sprintf("the job is pinned to version %s of %s, and no connected agent that serves queue %s has that version",
			row.PinnedVersion, row.Type, row.Queue),
	}
}
