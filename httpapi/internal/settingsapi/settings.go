package settingsapi

import (
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/jsonscan"
	"github.com/orrery-io/orrery/internal/model"
)

// Handler serves /v1/settings and /v1/limits/system.
type Handler struct {
	Backend *backend.Backend
	Machine *fsm.Machine
}

// settingsPatchSchema describes the body of PATCH /v1/settings in the OpenAPI document.
type settingsPatchSchema struct{}

// Schema implements huma.SchemaProvider.
func (settingsPatchSchema) Schema(huma.Registry) *huma.Schema {
	s := &huma.Schema{
		Type:                 huma.TypeObject,
		Description:          "A JSON merge patch that maps setting names to values. Null resets a setting to its default.",
		Properties:           map[string]*huma.Schema{},
		AdditionalProperties: false,
		Examples:             []any{map[string]any{"retention_completed": "7d", "cancel_grace": nil}},
	}
	for _, setting := range model.AllSettings() {
		s.Properties[setting.Name] = &huma.Schema{Type: huma.TypeString, Nullable: true, Description: setting.Description + " Range: " + setting.DescribeRange() + ". Default: " + setting.Format(setting.Default) + "."}
	}
	return s
}

// Resource returns the routes and documentation for settings and system limits.
func (h *Handler) Resource() rest.Resource {
	return rest.Resource{
		Clusterwide: true,
		Tag:         "settings", Doc: "View and change the settings that apply to every node in the cluster.",
		Routes: append(h.settingsRoutes(), h.systemLimitRoutes()...),
	}
}

func (h *Handler) settingsRoutes() []rest.Route {
	okResponses := func(doc string) []rest.ResponseSpec {
		return []rest.ResponseSpec{{Status: http.StatusOK, Doc: doc, JSONBodyType: reflect.TypeFor[api.Settings]()}}
	}
	return []rest.Route{
		{
			Method: http.MethodGet, Path: "/v1/settings", OperationID: "getSettings", Tag: "settings", Permission: access.View,
			Summary:          "Get cluster settings",
			Params:           append(backend.ConsistencyParams(), rest.IfNoneMatchParam()),
			SuccessResponses: append(okResponses("All settings with their values, defaults and descriptions. The ETag starts with the revision."), rest.NotModifiedResponse()),
			CurlExample:      `$ORRERY/v1/settings`,
			Handle:           h.getSettings,
		},
		{
			Method: http.MethodPatch, Path: "/v1/settings", OperationID: "patchSettings", Tag: "settings", Permission: access.Admin,
			Summary: "Update cluster settings",
			Description: "The body is a JSON merge patch (RFC 7396) that maps setting names to values. " +
				"Null resets a setting to its default. Changes take effect immediately on all nodes.",
			Params: []rest.Param{
				{Name: "If-Match", In: "header", Kind: "string", Doc: "Apply the change only if the settings have this revision, taken from the ETag of an earlier response. " +
					"Use * to match any revision. A mismatch returns 412 with the current revision in the ETag header.", Example: `"1234"`},
				rest.RequestIDParam(),
			},
			RequestBodyType: reflect.TypeFor[settingsPatchSchema](), RequestMediaTypes: []string{rest.MediaMergePatch, rest.MediaJSON},
			SuccessResponses: okResponses("The updated settings."),
			ErrorStatuses:    []int{http.StatusBadRequest, http.StatusPreconditionFailed, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType},
			CurlExample:      `-X PATCH $ORRERY/v1/settings --json '{"retention_completed":"7d"}'`,
			Handle:           h.patchSettings,
		},
	}
}

func (h *Handler) getSettings(response *rest.Response, r *http.Request, q *rest.Query) error {
	if err := h.Backend.PrepareJSONRead(response, r, q); err != nil {
		return err
	}
	return h.writeSettings(response)
}

func (h *Handler) writeSettings(r *rest.Response) error {
	row := h.Machine.Settings()
	applied, _ := h.Machine.AppliedPosition()
	r.RaiseIndexHeader(applied)
	r.SetETagRevision(row.Rev)
	s := &api.Settings{Revision: row.Rev, UpdatedAt: row.UpdatedAt, UpdatedBy: row.UpdatedBy}
	for _, setting := range model.AllSettings() {
		v, set := row.Value(setting.Name)
		if !set {
			v = row.Default(&setting)
		}
		s.Settings = append(s.Settings, api.Setting{
			Name: setting.Name, Value: setting.Format(v), Default: setting.Format(row.Default(&setting)), Overridden: set,
			Unit: setting.Unit.String(), Range: setting.DescribeRange(), Description: setting.Description,
		})
	}
	return r.WriteJSON(http.StatusOK, s)
}

func (h *Handler) patchSettings(response *rest.Response, r *http.Request, _ *rest.Query) error {
	if _, err := rest.CheckContentType(r, rest.MediaMergePatch, rest.MediaJSON); err != nil {
		return err
	}
	c, err := newSetSettingsCommand(r)
	if err != nil {
		return err
	}
	b, err := response.ReadBody(r, rest.MaxSmallBodyBytes)
	if err != nil {
		return err
	}
	defer rest.PutBuffer(b)
	if f := rest.CheckJSON("the body", b.Bytes()); f != nil {
		return f
	}
	if err := decodeSettingsPatch(c, b.Bytes()); err != nil {
		return err
	}
	_, err = h.Backend.ProposeCommand(response, r, c)
	if rest.IsRevisionConflict(err) && c.CheckRev {
		e := job.Errorf(job.Conflict, "precondition_failed", "the settings have been modified: their revision is no longer %d", c.ExpectedRev).
			WithHint("fetch the settings again and reapply your change")
		return &rest.HTTPError{Cause: e, StatusOverride: http.StatusPreconditionFailed, CurrentRevision: h.Machine.Settings().Rev}
	}
	if err != nil {
		return err
	}
	return h.writeSettings(response)
}

// newSetSettingsCommand returns a command that has the request's If-Match condition but no changes
// yet.
func newSetSettingsCommand(r *http.Request) (*command.SetSettings, error) {
	c := new(command.SetSettings)
	if len(r.Header.Values("If-None-Match")) > 0 {
		return nil, rest.InvalidHeader("If-None-Match", "is not supported by this endpoint")
	}
	match := r.Header.Values("If-Match")
	if len(match) == 0 || len(match) == 1 && strings.TrimSpace(match[0]) == "*" {
		return c, nil
	}
	rev, ok := rest.ParseETag(strings.TrimSpace(match[0]))
	if !ok || len(match) > 1 {
		return nil, rest.InvalidHeader("If-Match", `must be * or a single ETag, such as "1234" (including the quotes)`)
	}
	c.CheckRev, c.ExpectedRev = true, rev
	return c, nil
}

// decodeSettingsPatch decodes a JSON merge patch into c.
func decodeSettingsPatch(c *command.SetSettings, patch []byte) error {
	d := rest.Decoder{FieldNoun: "setting"}
	names, all := model.SettingNames(), model.AllSettings()
	d.ForEachFieldIndex(rest.FieldPath{}, patch, names, func(n int, value []byte) {
		s, p := &all[n], rest.FieldAt("", names[n])
		text := string(value)
		switch {
		case value[0] == '"':
			text = d.String(p, value)
		case rest.JSONTypeName(value) != "a number" || s.Unit == job.UnitDuration:
			d.AddWrongTypeError(p, "a string such as "+strconv.Quote(s.Format(s.Default)), value)
			return
		}
		v, err := s.Parse(text)
		if err != nil {
			d.AddErrorf("invalid_value", p, "%v", err)
			return
		}
		c.Set = append(c.Set, model.SettingValue{Name: s.Name, Value: v})
	})
	if err := d.Err(); err != nil {
		return err
	}
	for key, value := range jsonscan.Members(jsonscan.Trim(patch)) {
		if name, err := jsonscan.Unquote(key); err == nil && rest.IsNull(value) && slices.Contains(names, name) {
			c.ResetNames = append(c.ResetNames, name)
		}
	}
	return nil
}
