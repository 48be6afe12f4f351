package identityapi

import (
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/textutil"
)

func permissionNames() (names []string) {
	for _, p := range access.Permissions() {
		names = append(names, p.String())
	}
	return names
}

func (h *Handler) selfRoutes() []rest.Route {
	return []rest.Route{
		{
			Method: http.MethodGet, Path: "/v1/auth/whoami", OperationID: "whoAmI", Tag: "access", Permission: access.Authenticated, ServedWithoutCluster: true,
			Summary:          "Get your identity and roles",
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The client's identity.", JSONBodyType: reflect.TypeFor[api.WhoAmI]()}},
			CurlExample:      `$ORRERY/v1/auth/whoami`,
			Handle:           h.whoAmI,
		},
		{
			Method: http.MethodGet, Path: "/v1/auth/can-i", OperationID: "checkPermission", Tag: "access", Permission: access.Authenticated,
			Summary:     "Check a permission",
			Description: "Without a queue, type or workflow, checks the permission for the whole namespace. With submit and a type, it also applies the rule for privileged job types.",
			Params: []rest.Param{
				{Name: "permission", Kind: "string", Doc: "The permission to check. Required.", Enum: permissionNames()},
				{Name: "namespace", Kind: "string", DefaultValue: job.DefaultNamespace, Doc: "The namespace, or * for the cluster."},
				{Name: "queue", Kind: "string", Doc: "A queue."},
				{Name: "type", Kind: "string", Doc: "A job type."},
				{Name: "workflow", Kind: "string", Doc: "A workflow. Cannot be combined with queue or type."},
			},
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The result of the check.", JSONBodyType: reflect.TypeFor[api.PermissionCheck]()}},
			CurlExample:      `"$ORRERY/v1/auth/can-i?permission=submit&queue=mail"`,
			Handle:           checkPermission,
		},
	}
}

func (h *Handler) whoAmI(response *rest.Response, _ *http.Request, _ *rest.Query) error {
	me := api.WhoAmI{Identity: response.Principal.Name, Roles: []*job.RoleBinding{}}
	for i := range response.Principal.Bindings {
		me.Roles = append(me.Roles, response.Principal.Bindings[i].Public())
	}
	if g := response.TokenGrant; g != nil {
		if row := h.Machine.Token(g.ID); row != nil {
			me.Token = row.Public()
		}
	}
	return response.WriteJSON(http.StatusOK, &me)
}

func checkPermission(response *rest.Response, r *http.Request, q *rest.Query) error {
	name, _ := q.String("permission")
	i := slices.Index(permissionNames(), name)
	if i < 0 {
		q.AddErrorf("invalid_value", "permission", "is %q; use one of %s", textutil.Excerpt(name), strings.Join(permissionNames(), ", "))
	}
	t := access.Target{
		Namespace: q.NonEmptyString("namespace", job.MaxNameBytes), Workflow: q.NonEmptyString("workflow", job.MaxNameBytes),
		Queue: q.NonEmptyString("queue", job.MaxNameBytes), Type: q.NonEmptyString("type", job.MaxNameBytes),
	}
	if t.Namespace == "" {
		t.Namespace = r.Header.Get(job.NamespaceHeader)
	}
	if t.Workflow != "" && t.Queue+t.Type != "" {
		q.AddErrorf("invalid_value", "workflow", "cannot be combined with queue or type")
	}
	if err := q.Err(); err != nil {
		return err
	}
	required := access.Permissions()[i]
	denied := response.Principal.Check(required, t)
	if required == access.Submit && t.Type != "" {
		denied = response.Principal.CheckJob(t.Namespace, &model.Spec{Type: t.Type, Queue: t.Queue})
	}
	result := api.PermissionCheck{Allowed: denied == nil}
	if denied != nil {
		result.Reason = denied.Message
	}
	return response.WriteJSON(http.StatusOK, &result)
}
