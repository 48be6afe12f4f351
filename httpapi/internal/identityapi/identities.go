package identityapi

import (
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// Handler serves /v1/identities, /v1/tokens and /v1/auth.
type Handler struct {
	*backend.Backend
}

// Resource returns the routes and documentation for access control.
func (h *Handler) Resource() rest.Resource {
	return rest.Resource{
		Tag:         "access",
		Clusterwide: true,
		Doc:         "Manage identities, their roles and their tokens.",
		Routes:      slices.Concat(h.identityRoutes(), h.tokenRoutes(), h.selfRoutes()),
	}
}

func (h *Handler) identityRoutes() []rest.Route {
	return []rest.Route{
		{
			Pattern:     "GET /v1/identities",
			OperationID: "listIdentities",
			Permission:  access.Admin,
			Summary:     "List identities",
			Paged:       true,
			Returns:     "A page of identities.",
			CurlExample: `$ORRERY/v1/identities`,
			Handler:     rest.Out(h.listIdentities),
		},
		{
			Pattern:     "PUT /v1/identities/{name}",
			OperationID: "putIdentity",
			Permission:  access.Admin,
			Summary:     "Create or replace an identity",
			Description: "A change of roles applies to the identity's existing tokens. It also ends their streams and agent connections, which must reconnect. " +
				"Returns 409 if a schedule, workflow or alert still runs as a deleted identity with this name.",
			Revision:    h.revision,
			Returns:     "The identity.",
			Created:     "The identity was created.",
			CurlExample: `-X PUT $ORRERY/v1/identities/ci --json '{"roles":[{"role":"submitter","namespace":"default"}]}'`,
			Handler:     backend.Put(h.Backend, h.getIdentity, h.putIdentity),
		},
		{
			Pattern:     "GET /v1/identities/{name}",
			OperationID: "getIdentity",
			Permission:  access.Admin,
			Summary:     "Get an identity",
			Cacheable:   true,
			Returns:     "The identity.",
			CurlExample: `$ORRERY/v1/identities/ci`,
			Handler:     rest.Out(h.getIdentity),
		},
		{
			Pattern:     "DELETE /v1/identities/{name}",
			OperationID: "deleteIdentity",
			Permission:  access.Admin,
			Summary:     "Delete an identity",
			Description: "Also revokes its tokens. Its existing jobs still run, but schedules and workflows that run as the identity can no longer submit jobs.",
			Revision:    h.revision,
			Returns:     "The identity was deleted.",
			CurlExample: `-X DELETE $ORRERY/v1/identities/ci`,
			Handler:     rest.Do(h.deleteIdentity),
		},
	}
}

func (h *Handler) listIdentities(x *rest.Exchange) (*api.IdentityList, error) {
	page, next := rest.List(x, "identities", h.Machine.Identities(), func(row *model.Identity) (string, bool) {
		return row.Name, true
	}, publicIdentity)
	return &api.IdentityList{Identities: page, NextCursor: next}, nil
}

// publicIdentity lists each role once, although version 0.1.0 stored duplicates. A client revokes a role by
// removing it from this list, so a duplicate would keep the role in force.
func publicIdentity(row *model.Identity) *job.Identity {
	identity := *row
	identity.Roles = distinctBindings(row.Roles)
	return identity.Public()
}

// distinctBindings returns the first of each group of bindings that differ only in how their patterns are listed.
func distinctBindings(bindings []model.RoleBinding) (distinct []model.RoleBinding) {
	set := sliceutil.SortedSet[string]
	seen := map[string]bool{}
	for _, b := range bindings {
		key := fmt.Sprintf("%q %q %q", b.Role, b.Namespace, [][]string{set(b.Queues), set(b.Types), set(b.Workflows), set(b.Secrets)})
		if !seen[key] {
			seen[key] = true
			distinct = append(distinct, b)
		}
	}
	return distinct
}

func (h *Handler) getIdentity(x *rest.Exchange) (*job.Identity, error) {
	if row := h.Machine.Identity(x.Name); row != nil {
		x.SetETagRevision(row.Rev)
		return publicIdentity(row), nil
	}
	return nil, fsm.ErrNoIdentity(x.Name)
}

// patternsField decodes a list that narrows a role. It rejects an empty list, so that a client whose
// computed list happens to be empty does not grant the whole namespace by accident.
func patternsField(name string, patterns *[]string) rest.Field {
	return rest.FuncField(name, func(d *rest.Decoder, p rest.FieldPath, value []byte) {
		*patterns = d.Strings(p, value, access.MaxPatternsPerBinding)
		if len(*patterns) == 0 && value[0] == '[' {
			d.AddErrorf("invalid_value", p, "is empty; list at least one name, or omit the field")
		}
	})
}

func decodeBinding(d *rest.Decoder, p rest.FieldPath, raw []byte) (binding model.RoleBinding) {
	errorsBefore := len(d.FieldErrors)
	d.Object(p, raw, rest.Fields{
		rest.StringField("role", &binding.Role),
		rest.StringField("namespace", &binding.Namespace),
		patternsField("queues", &binding.Queues),
		patternsField("types", &binding.Types),
		patternsField("workflows", &binding.Workflows),
		patternsField("secrets", &binding.Secrets),
	})
	if len(d.FieldErrors) == errorsBefore {
		d.AddInvalid(p, access.ValidateBinding(&binding))
	}
	return binding
}

func (h *Handler) putIdentity(x *rest.Exchange, body rest.Body[api.IdentityRequest]) (*job.Identity, error) {
	cmd := &command.SetIdentity{Name: x.Name, Precondition: x.Precondition}
	err := body.Decode(rest.Fields{
		rest.DescriptionField(&cmd.Description),
		rest.ArrayField("roles", "roles", access.MaxBindings, func(d *rest.Decoder, p rest.FieldPath, raw []byte) {
			cmd.Roles = append(cmd.Roles, decodeBinding(d, p, raw))
		}),
	})
	if err != nil {
		return nil, err
	}

	cmd.Roles = distinctBindings(cmd.Roles)

	// Single sign-on and enrollment create identities with reserved names. An administrator may change
	// those identities, but not create them.
	if problem := access.ValidateName(x.Name); problem != "" {
		if h.Machine.Identity(x.Name) == nil {
			return nil, rest.BadRequest("invalid_name", "%q is not a valid identity name: it %s",
				textutil.Excerpt(rest.AuditText(x.Name)), problem)
		}
		cmd.Precondition.MustExist = true
	}

	if err := h.CatchUpOnce(x); err != nil {
		return nil, err
	}
	if err := h.Commit(x, cmd, h.checkInheritsNothing(x)); err != nil {
		return nil, err
	}
	return h.getIdentity(x)
}

func (h *Handler) deleteIdentity(x *rest.Exchange) error {
	return h.Commit(x, &command.DeleteIdentity{Name: x.Name, Precondition: x.Precondition}, nil)
}

// revision implements rest.Route.Revision.
func (h *Handler) revision(x *rest.Exchange) uint64 {
	if row := h.Machine.Identity(x.Name); row != nil {
		return row.Rev
	}
	return 0
}
