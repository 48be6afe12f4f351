package model

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

//go:generate go run ../cmd/msgpgen workflow.go

//msgp:replace job.Time with:int64
//msgp:replace job.ID with:int64

// Workflow describes a workflow across all its versions. New runs use the newest version by
// default.
//
// Rows are immutable: the state machine creates a new row for each change.
//
//apigen:public
type Workflow struct {
	// Namespace is the namespace of the workflow and its runs. Omitted for the default namespace.
	Namespace string `json:"namespace,omitempty" msg:"ns,omitempty"`
	// Name is the workflow's name.
	Name string `json:"name" msg:"n"`
	// Description is a human-readable description.
	Description string `json:"description,omitempty" msg:"d,omitempty"`
	// Version is the version of the definition. New runs use the latest version by default.
	//
	// Version numbers start at 1, and a restore or recovery can leave gaps.
	Version int `json:"version" msg:"v"`
	// VersionGaps lists the numbers that were skipped because of a restore or recovery, in ascending order.
	VersionGaps []VersionGap `json:"-" msg:"g,omitempty"`
	// Rev changes with every new version. The ETag starts with this value.
	Rev uint64 `json:"revision" msg:"rv"`
	// CreatedAt is the time at which the first version was saved.
	CreatedAt job.Time `json:"created_at" msg:"ca"`
	// UpdatedAt is the time at which the latest version was saved.
	UpdatedAt job.Time `json:"updated_at" msg:"ua"`
	// UpdatedBy is the identity that saved the latest version. Omitted if no token was used.
	UpdatedBy string `json:"updated_by,omitempty" msg:"ub,omitempty"`
	// HasTriggers reports whether the workflow has triggers that start runs automatically.
	HasTriggers bool `json:"has_triggers,omitempty" msg:"tr,omitempty"`
	// TriggerCursor marks how far the event feed has been checked against the workflow's triggers.
	// All events at or before this log index have been checked.
	TriggerCursor uint64 `json:"-" msg:"se,omitempty"`
	// TriggerError is the most recent error that prevented a trigger from starting a run.
	TriggerError string `json:"trigger_error,omitempty" msg:"f,omitempty"`
	// TriggerErrorAt is when that error occurred.
	TriggerErrorAt job.Time `json:"trigger_error_at,omitempty,omitzero" msg:"fa,omitempty"`
	// CreatedAfterID is the last ID that the cluster issued before the workflow was created. A
	// workflow can be deleted and created again with the same name. Runs with a higher ID belong to
	// the current workflow. The other runs belong to an earlier workflow with that name.
	CreatedAfterID job.ID `json:"-" msg:"si,omitempty"`
	// VersionBytes is how much the workflow's versions count toward the stored_bytes quota.
	VersionBytes int64 `json:"-" msg:"vb,omitempty"`
	// Runs is the number of runs in each state. States with no runs are omitted.
	Runs job.RunCounts `json:"runs" msg:"r"`
	// OpenChildRunCount counts the unfinished child runs, which Runs excludes.
	OpenChildRunCount int64 `json:"-" msg:"oc,omitempty"`
	// RetainingRunCount counts the runs that may need this workflow for a rollback. Those runs
	// prevent the workflow from being deleted. See Run.UndeletableWorkflows.
	RetainingRunCount int64 `json:"-" msg:"rr,omitempty"`
}

// VersionGap is a range of skipped version numbers. For example, if LastBefore is 3 and FirstAfter
// is 7, versions 4 to 6 do not exist.
type VersionGap struct {
	LastBefore int `msg:"a"`
	FirstAfter int `msg:"n"`
}

// HasVersion reports whether the workflow has the given version.
func (w *Workflow) HasVersion(version int) bool {
	skipsVersion := func(g VersionGap) bool { return g.LastBefore < version && version < g.FirstAfter }
	return version >= 1 && version <= w.Version && !slices.ContainsFunc(w.VersionGaps, skipsVersion)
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

// Key returns the workflow's storage key.
func (w *Workflow) Key() Key { return KeyOf(w.Namespace, w.Name) }

// OwnsRun reports whether the run r belongs to this workflow, and not to a deleted workflow that
// had the same name. A new run that has no ID yet counts as belonging to this workflow.
func (w *Workflow) OwnsRun(r *Run) bool { return r.ID == 0 || r.ID > w.CreatedAfterID }

// Matches reports whether retained refers to this workflow. It returns false if retained refers to an earlier
// workflow that had the same name.
func (w *Workflow) Matches(retained RetainedWorkflow) bool {
	return retained.Name == w.Name && retained.Run > w.CreatedAfterID
}

// WorkflowVersion describes one version of a workflow's definition. It never changes.
//
//apigen:public
type WorkflowVersion struct {
	// Namespace is the workflow's namespace. Omitted for the default namespace.
	Namespace string `json:"namespace,omitempty" msg:"ns,omitempty"`
	// Name is the workflow's name.
	Name string `json:"name" msg:"n"`
	// Version is the version number. Versions start at 1. After a restore or recovery, some version numbers
	// are skipped.
	Version int `json:"version" msg:"v"`
	// Source is the definition's original YAML or JSON.
	Source []byte `json:"-" msg:"s"`
	// CreatedAt is the time at which the version was saved.
	CreatedAt job.Time `json:"created_at" msg:"ca"`
	// CreatedBy is the identity that saved the version. Omitted if no token was used.
	CreatedBy string `json:"created_by,omitempty" msg:"cb,omitempty"`
	// RunAs is the identity whose permissions the version's steps and triggers use. If it is omitted, they
	// have every permission.
	//
	// It is "", which has every permission, if the version was saved without a token or before the cluster
	// supported identities.
	RunAs string `json:"run_as,omitempty" msg:"ru,omitempty"`
	// LogIndex is the log index at which the version was stored. The version's triggers apply to
	// the events after that index, up to and including the LogIndex of the next version.
	LogIndex uint64 `json:"-" msg:"li,omitempty"`
}

// Key returns the version's storage key.
func (v *WorkflowVersion) Key() Key { return WorkflowVersionKey(KeyOf(v.Namespace, v.Name), v.Version) }

// WorkflowVersionKey returns the storage key of one version of a workflow.
func WorkflowVersionKey(workflow Key, version int) Key {
	return Key(fmt.Sprintf("%s@%08d", workflow, version))
}

var generatedWorkflowName = regexp.MustCompile(`^rollout-[0-9a-f]{12}$`)

// IsGeneratedWorkflow reports whether name belongs to a workflow that is generated for rollouts. Such
// a workflow is not listed, counted or exported.
func IsGeneratedWorkflow(name string) bool { return generatedWorkflowName.MatchString(name) }

// Title returns the name to display for a run. The name of a generated workflow is only a hash, so a
// rollout is named after the command or workflow in its input.
func (r *Run) Title() string {
	if !IsGeneratedWorkflow(r.Workflow) {
		return r.Workflow
	}

	var input struct {
		Command  []string
		Workflow string
	}
	if json.Unmarshal(r.Input, &input) != nil || len(input.Command)+len(input.Workflow) == 0 {
		return "rollout"
	}

	// Splitting into words and joining them again puts a multi-line command on one line.
	words := strings.Fields(cmp.Or(input.Workflow, strings.Join(input.Command, " ")))
	return "rollout: " + textutil.Truncate(strings.Join(words, " "), 60)
}
