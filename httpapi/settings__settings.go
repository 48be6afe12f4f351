package httpapi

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
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/internal/jsonscan"
)

// settingsHandler serves /v1/settings and /v1/limits/system.
type settingsHandler struct {
	backend *Backend
	machine *fsm.Machine
}

// settingsPatchSchema is what the OpenAPI document says of the body of PATCH.
type settingsPatchSchema struct{}

// Schema implements huma.SchemaProvider.
func (settingsPatchSchema) Schema(huma.Registry) *huma.Schema {
	s := &huma.Schema{
		Type:                 huma.TypeObject,
		Description:          "A JSON merge patch on the values, by name: what is named is set, null returns to the default.",
		Properties:           map[string]*huma.Schema{},
		AdditionalProperties: false,
		Examples:             []any{map[string]any{"retention_completed": "7d", "cancel_grace": nil}},
	}
	for _, x := range job.AllSettings() {
		s.Properties[x.Name] = &huma.Schema{Type: huma.TypeString, Nullable: true, Description: x.Doc + " " + x.Range() + "; " + x.Format(x.Default) + " when it is not set."}
	}
	return s
}

// settingsResource is all of the API that is about settings.
func (h *settingsHandler) settingsResource() resource {
	return resource{
		clusterwide: true,
		tag:         "settings", doc: "What the cluster goes by, the same on every node.",
		routes:        append(h.settingsRoutes(), h.systemLimitRoutes()...),
		schemaAliases: map[reflect.Type]reflect.Type{reflect.TypeFor[job.SettingUnit](): reflect.TypeFor[settingUnitSchema]()},
		fieldDocs: fieldDocs{"SystemLimit": {
			"name":        "What is bounded.",
			"value":       "A number of the unit: bytes, milliseconds, or what the description says.",
			"unit":        "What the value counts.",
			"description": "What it means.",
		}},
	}
}

func (h *settingsHandler) settingsRoutes() []route {
	now := func(doc string) []responseSpec {
		return []responseSpec{{status: http.StatusOK, doc: doc, body: reflect.TypeFor[api.Settings]()}}
	}
	return []route{
		{
			method: http.MethodGet, path: "/v1/settings", operationID: "getSettings", tag: "settings", permission: access.View,
			summary:   "See the settings of the cluster",
			params:    append(consistencyParams(), ifNoneMatchParam()),
			responses: append(now("All settings, with what they mean. ETag begins with the revision."), notModifiedResponse()),
			curl:      `$ORRERY/v1/settings`,
			handle:    h.getSettings,
		},
		{
			method: http.MethodPatch, path: "/v1/settings", operationID: "patchSettings", tag: "settings", permission: access.Admin,
			summary: "Change settings of the cluster",
			doc:     "A JSON merge patch (RFC 7396) on the values by name: what is named is set, null returns to the default. It takes effect at once, on all nodes.",
			params: []param{
				{name: "If-Match", in: "header", kind: "string", doc: "Only when the settings have this revision, as in the ETag of an answer; * means any. The ETag of a 412 tells the revision that they have.", example: `"1234"`},
				requestIDParam(),
			},
			body: reflect.TypeFor[settingsPatchSchema](), bodyTypes: []string{mediaMergePatch, mediaJSON},
			responses:     now("The settings as they are now."),
			errorStatuses: []int{http.StatusBadRequest, http.StatusPreconditionFailed, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType},
			curl:          `-X PATCH $ORRERY/v1/settings --json '{"retention_completed":"7d"}'`,
			handle:        h.patchSettings,
		},
	}
}

func (h *settingsHandler) getSettings(w *response, r *http.Request, q *query) error {
	if err := h.backend.prepareRead(w, r, q); err != nil {
		return err
	}
	return h.writeSettings(w)
}

func (h *settingsHandler) writeSettings(w *response) error {
	row := h.machine.Settings()
	applied, _ := h.machine.Applied()
	w.raiseIndex(applied)
	w.setRevision(row.Rev)
	s := &api.Settings{Revision: row.Rev, UpdatedAt: row.UpdatedAt, UpdatedBy: row.UpdatedBy}
	for _, x := range job.AllSettings() {
		v, set := row.Value(x.Name)
		if !set {
			v = x.Default
		}
		s.Settings = append(s.Settings, api.Setting{
			Name: x.Name, Value: x.Format(v), Default: x.Format(x.Default), Set: set,
			Unit: x.Unit.String(), Range: x.Range(), Description: x.Doc,
		})
	}
	return w.writeJSON(http.StatusOK, s)
}

func (h *settingsHandler) patchSettings(w *response, r *http.Request, _ *query) error {
	if _, err := checkContentType(r, mediaMergePatch, mediaJSON); err != nil {
		return err
	}
	c, err := settingsCondition(r)
	if err != nil {
		return err
	}
	b, err := w.readBody(r, maxSmallBody)
	if err != nil {
		return err
	}
	defer putBuffer(b)
	if f := checkJSON("the body", b.Bytes()); f != nil {
		return f
	}
	if err := decodeSettingsPatch(c, b.Bytes()); err != nil {
		return err
	}
	_, err = h.backend.proposeCommand(w, r, c)
	if isRevisionConflict(err) && c.CheckRev {
		e := job.Errorf(job.Conflict, "precondition_failed", "the settings were changed meanwhile: their revision is not %d any more", c.Rev).
			WithHint("read them again, and repeat your change on what they are now")
		return &httpError{cause: e, status: http.StatusPreconditionFailed, revision: h.machine.Settings().Rev}
	}
	if err != nil {
		return err
	}
	return h.writeSettings(w)
}

// settingsCondition makes the command for a request, still without changes.
func settingsCondition(r *http.Request) (*command.SetSettings, error) {
	c := new(command.SetSettings)
	if len(r.Header.Values("If-None-Match")) > 0 {
		return nil, errInvalidHeader("If-None-Match", "makes no sense here")
	}
	match := r.Header.Values("If-Match")
	if len(match) == 0 || len(match) == 1 && strings.TrimSpace(match[0]) == "*" {
		return c, nil
	}
	rev, ok := parseETag(strings.TrimSpace(match[0]))
	if !ok || len(match) > 1 {
		return nil, errInvalidHeader("If-Match", `must be * or one revision as in an ETag, such as "1234" with its quotes`)
	}
	c.CheckRev, c.Rev = true, rev
	return c, nil
}

// decodeSettingsPatch reads a merge patch into c.
func decodeSettingsPatch(c *command.SetSettings, patch []byte) error {
	d := decoder{fieldNoun: "setting"}
	names, all := job.SettingNames(), job.AllSettings()
	d.object(fieldPath{}, patch, names, func(n int, value []byte) {
		x, p := &all[n], fieldAt("", names[n])
		text := string(value)
		switch {
		case value[0] == '"':
			text = d.string(p, value)
		case jsonTypeName(value) != "a number" || x.Unit == job.UnitDuration:
			d.wrongType(p, "text such as "+strconv.Quote(x.Format(x.Default)), value)
			return
		}
		v, err := x.Parse(text)
		if err != nil {
			d.fail("invalid_value", p, "%v", err)
			return
		}
		c.Set = append(c.Set, job.SettingValue{Name: x.Name, Value: v})
	})
	if err := d.err(); err != nil {
		return err
	}
	for key, value := range jsonscan.Members(jsonscan.Trim(patch)) {
		if name, err := jsonscan.Unquote(key); err == nil && isNull(value) && slices.Contains(names, name) {
			c.Reset = append(c.Reset, name)
		}
	}
	return nil
}
