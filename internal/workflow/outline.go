package workflow

import (
	"encoding/json"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// Ref identifies a version of a workflow. Version zero is the latest.
type Ref struct {
	Workflow model.Key
	Version  int
}

// Outline summarizes the work that a workflow can start, including its nested steps and compensations.
type Outline struct {
	IsRollout bool
	Children  []Ref
	Jobs      []JobOutline
}

// JobOutline describes the jobs of a step. A field is zero if it is omitted or computed.
type JobOutline struct {
	Type    string       `json:"type"`
	Timeout job.Duration `json:"timeout"`
	Lease   job.Duration `json:"lease"`
}

// Outline returns the outline of d, which belongs to the given namespace. The lists are unordered.
func (d *Definition) Outline(namespace string) Outline {
	outline := Outline{IsRollout: d.IsRollout()}
	for _, s := range d.stepsByID {
		switch handler := s.handler.(type) {
		case *workflowStep:
			outline.Children = append(outline.Children, Ref{model.KeyOf(namespace, handler.workflow), handler.version})
		case *jobStep:
			jobOutline := JobOutline{Timeout: handler.staticTemplate.Timeout, Lease: handler.staticTemplate.Lease}
			if handler.staticTemplate.Type != computedType {
				jobOutline.Type = handler.staticTemplate.Type
			}
			outline.Jobs = append(outline.Jobs, jobOutline)
		}
	}
	return outline
}

// ParseOutline returns the outline of a stored version, without needing the API's decoder for job fields.
// A version that does not parse cannot run, so its outline is empty.
func ParseOutline(v *model.WorkflowVersion) Outline {
	d, _ := Parse(v.Source, ParseOptions{AlreadyStored: true, ParseSubmission: parseJobOutline})
	if d == nil {
		return Outline{}
	}
	return d.Outline(v.Namespace)
}

func parseJobOutline(raw []byte) (*model.Template, []job.FieldError) {
	var j JobOutline
	_ = json.Unmarshal(raw, &j) // the fields were validated when the version was stored
	return &model.Template{Spec: model.Spec{Type: j.Type, Timeout: j.Timeout, Lease: j.Lease}}, nil
}

// OutlineLoader returns the outline of a version, or an empty one if the version does not exist.
type OutlineLoader func(Ref) (Outline, error)

// Walk visits the given versions and their child workflows at any depth. It loads each Ref once.
func (load OutlineLoader) Walk(roots []Ref, visit func(Ref, Outline)) error {
	seen := map[Ref]bool{}
	for queue := slices.Clone(roots); len(queue) > 0; queue = queue[1:] {
		ref := queue[0]
		if seen[ref] {
			continue
		}
		seen[ref] = true

		outline, err := load(ref)
		if err != nil {
			return err
		}
		visit(ref, outline)
		queue = append(queue, outline.Children...)
	}
	return nil
}

// MayRollOut reports whether a version or any child workflow that it can reach has a rollout step.
func (load OutlineLoader) MayRollOut(ref Ref) (found bool, err error) {
	err = load.Walk([]Ref{ref}, func(_ Ref, o Outline) { found = found || o.IsRollout })
	return found, err
}

// RefOf returns the version that r executes.
func RefOf(r *model.Run) Ref { return Ref{model.KeyOf(r.Namespace, r.Workflow), r.Version} }
