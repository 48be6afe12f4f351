package identityapi

import (
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

func permissionNames() []string {
	return sliceutil.Map(access.Permissions(), access.Permission.String)
}

func (h *Handler) selfRoutes() []rest.Route {
	return []rest.Route{
		{
			Pattern:              "GET /v1/auth/whoami",
			OperationID:          "whoAmI",
			Permission:           access.Authenticated,
			ServedWithoutCluster: true,
			Summary:              "Get your identity and roles",
			Returns:              "The client's identity.",
			CurlExample:          `$ORRERY/v1/auth/whoami`,
			Handler:              rest.Out(h.whoAmI),
		},
		{
			Pattern:     "GET /v1/auth/can-i",
			OperationID: "checkPermission",
			Permission:  access.Authenticated,
			Summary:     "Check a permission",
			Description: "Without a queue, type or workflow, checks the permission for the whole namespace. With submit and a type, it also applies the rule for privileged job types.",
			Params: []rest.Param{
				{Name: "permission", Doc: "The permission to check.", Required: true, Enum: permissionNames()},
				{Name: "namespace", DefaultValue: job.DefaultNamespace, Doc: "The namespace, or * for the cluster."},
				{Name: "queue", Doc: "A queue."},
				{Name: "type", Doc: "A job type."},
				{Name: "workflow", Doc: "A workflow. Cannot be combined with queue or type."},
			},
			Returns:     "The result of the check.",
			CurlExample: `"$ORRERY/v1/auth/can-i?permission=submit&queue=mail"`,
			Handler:     rest.Out(checkPermission),
		},
	}
}

func (h *Handler) whoAmI(x *rest.Exchange) (*api.WhoAmI, error) {
	me := api.WhoAmI{Identity: x.Principal.Name, Roles: []*job.RoleBinding{}}
	for i := range x.Principal.Bindings {
		me.Roles = append(me.Roles, x.Principal.Bindings[i].Public())
	}
	if g := x.TokenGrant; g != nil {
		if row := h.Machine.Token(g.ID); row != nil {
			me.Token = row.Public()
		}
	}
	return &me, nil
}

func checkPermission(x *rest.Exchange) (*api.PermissionCheck, error) {
	q := x.Query
	name, _ := q.String("permission")
	permissionIndex := slices.Index(permissionNames(), name)
	if permissionIndex < 0 {
		q.AddErrorf("invalid_value", "permission", "is %q; use one of %s",
			textutil.Excerpt(name), strings.Join(permissionNames(), ", "))
	}

	target := access.Target{
		Namespace: q.NonEmptyString("namespace", job.MaxNameBytes),
		Workflow:  q.NonEmptyString("workflow", job.MaxNameBytes),
		Queue:     q.NonEmptyString("queue", job.MaxNameBytes),
		Type:      q.NonEmptyString("type", job.MaxNameBytes),
	}
	if target.Namespace == "" {
		target.Namespace = x.Request.Header.Get(job.NamespaceHeader)
	}
	if target.Workflow != "" && target.Queue+target.Type != "" {
		q.AddErrorf("invalid_value", "workflow", "cannot be combined with queue or type")
	}
	if err := q.Err(); err != nil {
		return nil, err
	}

	required := access.Permissions()[permissionIndex]
	denied := x.Principal.Check(required, target)
	if required == access.Submit && target.Type != "" {
		denied = x.Principal.CheckJob(target.Namespace, &model.Spec{Type: target.Type, Queue: target.Queue})
	}

	result := api.PermissionCheck{Allowed: denied == nil}
	if denied != nil {
		result.Reason = denied.Message
	}
	return &result, nil
}
