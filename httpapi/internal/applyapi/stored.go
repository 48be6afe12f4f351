package applyapi

import (
	"context"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/httpapi/internal/submission"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"go.yaml.in/yaml/v3"
)

// storedRefs returns the resources that may have a definition, in dependency order.
func storedRefs(m *fsm.Machine) []ref {
	refs := []ref{{kind: kindSettings}}
	for _, n := range m.Namespaces() {
		refs = append(refs, ref{kindNamespace, "", n.Name})
		for _, x := range m.Channels(model.StoredNamespace(n.Name)) {
			refs = append(refs, ref{kindChannel, x.Namespace, x.Name})
		}
	}
	for _, x := range m.Identities() {
		if access.ValidateName(x.Name) == "" { // only enrollment and single sign-on can create the others
			refs = append(refs, ref{kindIdentity, "", x.Name})
		}
	}
	for _, x := range m.Queues() {
		refs = append(refs, ref{kindQueue, x.Namespace, x.Name})
	}
	for _, x := range m.Limits() {
		refs = append(refs, ref{kindLimit, x.Namespace, x.Key})
	}
	for _, x := range m.Types() {
		refs = append(refs, ref{kindType, x.Namespace, x.Name})
	}
	for _, x := range m.Workflows() {
		refs = append(refs, ref{kindWorkflow, x.Namespace, x.Name})
	}
	for _, x := range m.Schedules() {
		refs = append(refs, ref{kindSchedule, x.Namespace, x.Name})
	}
	for _, x := range m.Alerts() {
		refs = append(refs, ref{kindAlert, x.Namespace, x.Name})
	}

	slices.SortFunc(refs, ref.compare)
	return refs
}

// storedFields returns a resource's definition as the fields of a document. It returns nil if the
// resource does not exist, or is implicit and has only default values.
func storedFields(ctx context.Context, m *fsm.Machine, r ref) (fields *yaml.Node, err error) {
	if r.kind == kindWorkflow {
		version, err := latestVersion(ctx, m, r.key())
		if version == nil {
			return nil, err
		}
		docs, err := readYAML(version.Source)
		if len(docs) == 0 {
			return nil, fmt.Errorf("read %s: %w", r, err)
		}

		root := docs[0].Content[0]
		if measure(root).jsonBytes > maxDocumentBytes { // too large to expand, but it can still be replaced or pruned
			return withDefault(new(yaml.Node), "source", stringNode(string(version.Source))), nil
		}
		return compact(without(root, "workflow")), nil
	}

	text, err := marshalJSON(storedDefinition(m, r))
	if err != nil {
		return nil, fmt.Errorf("encode %s: %w", r, err)
	}
	fields = fromJSON(text)
	hasOnlyDefaults := r.isImplicit() && len(fields.Content) == 0
	if fields.Tag == nullTag || hasOnlyDefaults {
		return nil, nil
	}
	return fields, nil
}

// latestVersion returns nil if the workflow does not exist.
func latestVersion(ctx context.Context, m *fsm.Machine, key model.Key) (v *model.WorkflowVersion, err error) {
	if w := m.Workflow(key); w != nil {
		v, err = m.WorkflowVersion(ctx, key, w.Version)
	}
	return v, err
}

// containerDefinition holds the fields of a namespace or queue.
type containerDefinition struct {
	api.NamespaceRequest
	Retention *job.Retention  `json:"retention,omitempty"`
	Quotas    api.QuotaLimits `json:"quotas,omitzero"`
}

// scheduleDefinition omits the template fields that come from the job type's defaults.
type scheduleDefinition struct{ spec *model.ScheduleSpec }

func (s scheduleDefinition) MarshalJSON() ([]byte, error) {
	text, err := marshalJSON(s.spec)
	if err != nil {
		return nil, err
	}
	return job.JSON(text).MergePatch(submission.PatchRemovingInheritedFields(s.spec.Template.OmittedFields)), nil
}

// storedDefinition returns a value whose JSON encoding is the resource's definition, or nil.
func storedDefinition(m *fsm.Machine, r ref) any {
	switch r.kind {
	case kindSettings:
		return settingOverrides(m.Settings())
	case kindNamespace:
		return namespaceDefinition(m, r.name)
	case kindIdentity:
		if x := m.Identity(r.name); x != nil {
			return api.IdentityRequest{Description: x.Description, Roles: x.Public().Roles}
		}
	case kindQueue:
		if x, err := m.Queue(r.key()); err == nil {
			return containerDefinition{Retention: x.Retention}
		}
	case kindLimit:
		if x, ok := m.Limit(r.key()); ok && x.Declared() {
			return api.LimitRequest{
				Description: x.Description,
				Concurrency: x.Concurrency,
				Rate:        x.Rate,
				Weight:      x.Weight,
			}
		}
	case kindType:
		if x := m.Type(r.key()); x != nil {
			return &x.TypeSpec
		}
	case kindChannel:
		if x := m.Channel(r.key()); x != nil {
			return &x.ChannelSpec
		}
	case kindSchedule:
		if x, err := m.Schedule(r.key()); err == nil {
			return scheduleDefinition{&x.ScheduleSpec}
		}
	case kindAlert:
		if x := m.Alert(r.key()); x != nil {
			spec := x.AlertSpec
			if spec.RunAs == x.UpdatedBy { // unlike other resources, an alert stores the default
				spec.RunAs = ""
			}
			return &spec
		}
	case kindWorkflow: // stored as text
	}
	return nil
}

func isPaused(m *fsm.Machine, r ref) bool {
	switch r.kind {
	case kindQueue:
		x, err := m.Queue(r.key())
		return err == nil && x.Paused
	case kindLimit:
		x, ok := m.Limit(r.key())
		return ok && x.Paused != nil
	case kindType:
		x := m.Type(r.key())
		return x != nil && x.Paused
	case kindSchedule:
		x, err := m.Schedule(r.key())
		return err == nil && x.Paused
	default:
		return false
	}
}

func settingOverrides(row *model.SettingsRow) map[string]string {
	overrides := map[string]string{}
	for _, s := range model.AllSettings() {
		if v, ok := row.Value(s.Name); ok {
			overrides[s.Name] = s.Format(v)
		}
	}
	return overrides
}

func namespaceDefinition(m *fsm.Machine, name string) *containerDefinition {
	quotas := m.Quotas(model.StoredNamespace(name))
	d := &containerDefinition{Quotas: api.QuotaLimits(quotas)}
	if name == job.DefaultNamespace {
		return d
	}
	if n := m.Namespace(name); n != nil {
		d.Description = n.Description
		d.Retention = n.Retention
		return d
	}
	return nil
}
