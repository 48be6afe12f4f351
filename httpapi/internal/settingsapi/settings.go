package settingsapi

import (
	"slices"
	"strconv"

	"github.com/danielgtaylor/huma/v2"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
)

// Handler serves /v1/settings and /v1/limits/system.
type Handler struct {
	*backend.Backend
}

// settingsPatchSchema describes the body of PATCH /v1/settings in the OpenAPI document.
type settingsPatchSchema struct{}

// Schema implements huma.SchemaProvider.
func (settingsPatchSchema) Schema(huma.Registry) *huma.Schema {
	schema := &huma.Schema{
		Type:                 huma.TypeObject,
		Description:          "A JSON merge patch that maps setting names to values. Null resets a setting to its default.",
		Properties:           map[string]*huma.Schema{},
		AdditionalProperties: false,
		Examples:             []any{map[string]any{"retention_completed": "7d", "cancel_grace": nil}},
	}
	for _, setting := range model.AllSettings() {
		schema.Properties[setting.Name] = &huma.Schema{
			Type:     huma.TypeString,
			Nullable: true,
			Description: setting.Description + " Range: " + setting.DescribeRange() +
				". Default: " + setting.Format(setting.Default) + ".",
		}
	}
	return schema
}

// Resource returns the routes and documentation for settings and system limits.
func (h *Handler) Resource() rest.Resource {
	return rest.Resource{
		Clusterwide: true,
		Tag:         "settings",
		Doc:         "View and change the settings that apply to every node in the cluster.",
		Routes:      append(h.settingsRoutes(), h.systemLimitRoutes()...),
	}
}

func (h *Handler) settingsRoutes() []rest.Route {
	return []rest.Route{
		{
			Pattern:     "GET /v1/settings",
			OperationID: "getSettings",
			Permission:  access.View,
			Summary:     "Get cluster settings",
			Cacheable:   true,
			Returns:     "All settings with their values, defaults and descriptions. The ETag starts with the revision.",
			CurlExample: `$ORRERY/v1/settings`,
			Handler:     rest.Out(h.getSettings),
		},
		{
			Pattern:     "PATCH /v1/settings",
			OperationID: "patchSettings",
			Permission:  access.Admin,
			Summary:     "Update cluster settings",
			Description: "The body is a JSON merge patch (RFC 7396) that maps setting names to values. " +
				"Null resets a setting to its default. Changes take effect immediately on all nodes.",
			Params:      []rest.Param{rest.IfMatchParam},
			Returns:     "The updated settings.",
			CurlExample: `-X PATCH $ORRERY/v1/settings --json '{"retention_completed":"7d"}'`,
			Handler:     rest.InOut(h.patchSettings),
		},
	}
}

func (h *Handler) getSettings(x *rest.Exchange) (*api.Settings, error) {
	row := h.Machine.Settings()
	h.ReportAppliedIndex(x)
	x.SetETagRevision(row.Rev)

	settings := &api.Settings{Revision: row.Rev, UpdatedAt: row.UpdatedAt, UpdatedBy: row.UpdatedBy}
	for _, setting := range model.AllSettings() {
		value, isSet := row.Value(setting.Name)
		if !isSet {
			value = row.Default(&setting)
		}
		settings.Settings = append(settings.Settings, api.Setting{
			Name:        setting.Name,
			Value:       setting.Format(value),
			Default:     setting.Format(row.Default(&setting)),
			Overridden:  isSet,
			Unit:        setting.Unit.String(),
			Range:       setting.DescribeRange(),
			Description: setting.Description,
		})
	}
	return settings, nil
}

// patchSettings handles If-Match itself instead of using Route.Revision. For other resources, revision
// zero means that the resource does not exist, but the settings exist before their first change.
func (h *Handler) patchSettings(x *rest.Exchange, body rest.Body[settingsPatchSchema]) (*api.Settings, error) {
	precondition, hasRevision, err := x.ParsePrecondition()
	if err != nil {
		return nil, err
	}
	cmd := &command.SetSettings{CheckRev: hasRevision, ExpectedRev: precondition.ExpectedRev}
	if err := decodeSettingsPatch(cmd, body.RawJSON); err != nil {
		return nil, err
	}

	res, err := h.Propose(x, cmd)
	if rest.IsRevisionConflict(err) {
		err = rest.PreconditionFailed(res.Err, h.Machine.Settings().Rev)
	}
	if err != nil {
		return nil, err
	}
	return h.getSettings(x)
}

// decodeSettingsPatch decodes a JSON merge patch into cmd.
func decodeSettingsPatch(cmd *command.SetSettings, patch []byte) error {
	d := rest.Decoder{FieldNoun: "setting"}
	names := model.SettingNames()
	settings := model.AllSettings()
	d.ForEachFieldIndex(rest.FieldPath{}, patch, names, func(i int, value []byte) {
		setting := &settings[i]
		path := rest.FieldAt("", names[i])

		// Any value may be a string. A bare number is also allowed, except for a duration, which needs a unit.
		text := string(value)
		switch {
		case value[0] == '"':
			text = d.String(path, value)
		case rest.JSONTypeName(value) != "a number" || setting.Unit == job.UnitDuration:
			d.AddWrongTypeError(path, "a string such as "+strconv.Quote(setting.Format(setting.Default)), value)
			return
		}

		parsed, err := setting.Parse(text)
		if err != nil {
			d.AddErrorf("invalid_value", path, "%v", err)
			return
		}
		cmd.Set = append(cmd.Set, model.SettingValue{Name: setting.Name, Value: parsed})
	})
	if err := d.Err(); err != nil {
		return err
	}

	// ForEachFieldIndex skips null values, which reset a setting.
	for name, value := range jsonscan.Fields(jsonscan.Trim(patch)) {
		if rest.IsNull(value) && slices.Contains(names, name) {
			cmd.ResetNames = append(cmd.ResetNames, name)
		}
	}
	return nil
}
