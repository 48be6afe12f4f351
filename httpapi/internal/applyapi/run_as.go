package applyapi

import (
	"cmp"
	"context"
	"fmt"

	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/internal/auth/access"
	"go.yaml.in/yaml/v3"
)

const runAsField = "run_as"

// runsAs returns the identity whose permissions a schedule, workflow or alert uses: its run_as field,
// or else the identity that saved it. For other and missing resources, the identity is unrestricted.
func runsAs(ctx context.Context, m *fsm.Machine, r ref) (access.Principal, error) {
	name := ""
	switch r.kind {
	case kindSchedule:
		if schedule, err := m.Schedule(r.key()); err == nil {
			name = schedule.ResponsibleIdentity()
		}
	case kindAlert:
		if alert := m.Alert(r.key()); alert != nil {
			name = alert.RunAs
		}
	case kindWorkflow:
		version, err := latestVersion(ctx, m, r.key())
		if err != nil {
			return access.Principal{}, err
		}
		if version != nil {
			name = version.RunAs
		}
	default:
	}
	return access.Resolve(m, name), nil
}

// definitionOf returns the stored fields of a document's resource, and the identity that it runs as.
// An alert does not record whether its run_as was explicit, so its fields have one if the document does.
func definitionOf(ctx context.Context, m *fsm.Machine, d *document) (*yaml.Node, access.Principal, error) {
	fields, err := storedFields(ctx, m, d.ref)
	if fields == nil {
		return nil, access.Principal{}, err
	}

	identity, err := runsAs(ctx, m, d.ref)
	runAs := field(d.fields, runAsField)
	namesIdentity := runAs != nil && runAs.Value != "" && runAs.Tag != nullTag
	if namesIdentity && d.kind == kindAlert {
		fields = withDefault(without(fields, runAsField), runAsField, stringNode(identity.Name))
	}
	return fields, identity, err
}

// alertCoverageWarnings warns if a change leaves an unfiltered alert unable to report the cluster's conditions.
func (p *plan) alertCoverageWarnings(c *change) []string {
	affectsAlerts := c.kind == kindAlert || c.kind == kindChannel
	if len(c.steps) == 0 || !affectsAlerts {
		return nil
	}

	for _, alert := range p.sandbox.Machine.Alerts() {
		filtered := cmp.Or(alert.Schedule, alert.Queue, alert.Type, alert.Workflow) != "" ||
			len(alert.Conditions) > 0 || alert.WatchesEvents()
		if alert.Namespace != c.namespace || filtered {
			continue
		}

		affected := alert.Name == c.name
		if c.kind == kindChannel {
			affected = alert.Channel == c.name && alert.AuthorViewsCluster
		}
		if affected && !access.AlertViewsCluster(p.sandbox.Machine, alert) {
			return []string{fmt.Sprintf("alert %s will not report cluster conditions such as node_down; "+
				"for those, you, its identity and the channel's author need the viewer role in all namespaces", alert.Name)}
		}
	}
	return nil
}

// isOrphaned reports whether the caller takes over even an unchanged resource that runs as the identity.
// That happens if the identity has no roles left, or if the resource was saved without a token.
func (p *plan) isOrphaned(identity access.Principal) bool {
	return len(identity.Bindings) == 0 || identity.Name == "" && p.caller.Principal.HasStoredIdentity()
}

func describeIdentity(p access.Principal) string { return cmp.Or(p.Name, "an unrestricted client") }

// describeNewIdentity describes the identity that a resource runs as in the sandbox.
func (p *plan) describeNewIdentity(identity access.Principal) string {
	if p.asViewer && identity.Name == p.caller.Principal.Name {
		return "the identity that applies it"
	}
	return describeIdentity(identity)
}
