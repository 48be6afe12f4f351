package job

//go:generate go run ../../internal/msgpgen workflow.go

//msgp:replace Time with:int64
//msgp:replace ID with:int64

import (
	"fmt"
	"math"
	"slices"
)

// Limits of workflows.
const (
	// MaxDefinitionBytes bounds the text of a definition, in bytes.
	MaxDefinitionBytes = 512 << 10
	// MaxWorkflows bounds how many there are: their rows stay in memory.
	MaxWorkflows = 10_000
)

// Workflow is the row of a workflow: what is said of all its versions, of which the newest is the one
// that runs. Rows are immutable; apply makes a new version.
type Workflow struct {
	// Namespace is where it belongs, and its runs with it; "" is the default one.
	Namespace   string `json:"namespace,omitempty" msg:"ns,omitempty"`
	Name        string `json:"name" msg:"n"`
	Description string `json:"description,omitempty" msg:"d,omitempty"`
	// Version is the newest version. All are kept. They count from 1, except for VersionGaps.
	Version int `json:"version" msg:"v"`
	// VersionGaps lists the numbers that were skipped because of a restore or recovery, in ascending order.
	VersionGaps []VersionGap `json:"-" msg:"g,omitempty"`
	// Rev is the log index of the last change of the definition, or of the pause.
	Rev uint64 `json:"revision" msg:"rv"`
	// CreatedAt and UpdatedAt are the leader's clock. UpdatedBy is the name of the token with which the
	// newest version was set; "" for none.
	CreatedAt Time   `json:"created_at" msg:"ca"`
	UpdatedAt Time   `json:"updated_at" msg:"ua"`
	UpdatedBy string `json:"updated_by,omitempty" msg:"ub,omitempty"`
	// HasTriggers means that something begins runs of it by itself: the newest definition says what.
	HasTriggers bool `json:"triggered,omitempty" msg:"tr,omitempty"`
	// TriggerMemoryBytes estimates the memory of the parsed newest definition if it has event triggers,
	// and is zero otherwise. The leader keeps such definitions in memory.
	TriggerMemoryBytes int `json:"-" msg:"tb,omitempty"`
	// TriggerCursor is the log index up to which all events have been looked at for its triggers.
	TriggerCursor uint64 `json:"-" msg:"se,omitempty"`
	// TriggerError is why a trigger could not begin a run, the last time that one could not; TriggerErrorAt is when.
	TriggerError   string `json:"trigger_error,omitempty" msg:"f,omitempty"`
	TriggerErrorAt Time   `json:"trigger_error_at,omitempty,omitzero" msg:"fa,omitempty"`
	// CreatedAfterID is the last id that was given before it was made: runs up to it belong to another workflow
	// that had its name.
	CreatedAfterID ID `json:"-" msg:"si,omitempty"`
	// Runs counts its runs by state, but for those that are a part of another one.
	Runs RunCounts `json:"runs" msg:"r"`
	// OpenChildRunCount counts the open runs that Runs omits because they have a parent.
	OpenChildRunCount int64 `json:"-" msg:"oc,omitempty"`
}

// HighestWorkflowVersion is the highest workflow version that a request may name.
const HighestWorkflowVersion = min(math.MaxInt, 1<<53-1)

// VersionGap is a range of unused version numbers: those between LastBefore and FirstAfter, exclusive.
type VersionGap struct {
	LastBefore int `msg:"a"`
	FirstAfter int `msg:"n"`
}

// HasVersion reports whether the workflow has the given version.
func (w *Workflow) HasVersion(version int) bool {
	return version >= 1 && version <= w.Version &&
		!slices.ContainsFunc(w.VersionGaps, func(g VersionGap) bool { return g.LastBefore < version && version < g.FirstAfter })
}

// VersionBefore returns the version that precedes the given one, or zero for the first.
func (w *Workflow) VersionBefore(version int) int {
	for _, g := range w.VersionGaps {
		if g.LastBefore < version && version <= g.FirstAfter {
			return g.LastBefore
		}
	}
	return version - 1
}

// Key names the workflow in the whole cluster.
func (w *Workflow) Key() Key { return KeyOf(w.Namespace, w.Name) }

// OwnsRun reports whether a run is one of the workflow, and not of another one that had its name. One without an id
// is about to be made.
func (w *Workflow) OwnsRun(r *Run) bool { return r.ID == 0 || r.ID > w.CreatedAfterID }

// WorkflowVersion is the row of one definition of a workflow. It never changes.
type WorkflowVersion struct {
	Namespace string `json:"namespace,omitempty" msg:"ns,omitempty"`
	Name      string `json:"name" msg:"n"`
	Version   int    `json:"version" msg:"v"`
	// Source is YAML or JSON, as it was given.
	Source    []byte `json:"-" msg:"s"`
	CreatedAt Time   `json:"created_at" msg:"ca"`
	CreatedBy string `json:"created_by,omitempty" msg:"cb,omitempty"`
}

// Key names the version in the whole cluster.
func (v *WorkflowVersion) Key() Key { return VersionKey(KeyOf(v.Namespace, v.Name), v.Version) }

// VersionKey is the key of one version of a workflow.
func VersionKey(workflow Key, version int) Key { return Key(fmt.Sprintf("%s@%08d", workflow, version)) }

// RunCounts are numbers of runs, indexed by RunState; index 0 is not used. In JSON it is an object
// without those that are zero.
type RunCounts [11]int64

// Open is how many have not ended.
func (c *RunCounts) Open() (n int64) {
	for _, s := range RunStates {
		if !s.Ended() {
			n += c[s]
		}
	}
	return n
}

// MarshalJSON writes an object in the order of the states.
func (c RunCounts) MarshalJSON() ([]byte, error) { return marshalCounts(c[:], RunStates) }

// UnmarshalJSON reads what MarshalJSON writes. States that this version does not know are left out.
func (c *RunCounts) UnmarshalJSON(b []byte) error {
	*c = RunCounts{}
	return unmarshalCounts(b, c[:], RunStates)
}
