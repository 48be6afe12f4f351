package scheduleapi

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

func (h *Handler) maintenanceRoutes() []rest.Route {
	params := func(windowDoc string) []rest.Param {
		return append(filterParams(),
			rest.Param{
				Name: "all",
				Kind: "boolean",
				Doc:  "Select all schedules in the namespace. Required if there is no filter.",
			},
			rest.Param{Name: "window", Doc: windowDoc},
			rest.Param{Name: "dry_run", Kind: "boolean", Doc: "Return the matching schedules without changing them."})
	}

	return []rest.Route{
		{
			Pattern:     "POST /v1/schedules/pause",
			OperationID: "pauseSchedules",
			Permission:  access.Operate,
			Summary:     "Pause multiple schedules",
			Description: fmt.Sprintf("Atomically starts a maintenance window for up to %d matching schedules that your roles cover. ", job.MaxWindowSchedules) +
				"Their existing pauses are unchanged, and each schedule stays paused until all of its pauses have ended. " +
				"Starting a window again replaces its reason and expiration time.",
			Params:        params("The name of the window. The default is derived from your identity, the filter and the reason."),
			BodyOptional:  true,
			Returns:       "The window and its schedules.",
			ErrorStatuses: []int{http.StatusNotFound},
			CurlExample:   `"$ORRERY/v1/schedules/pause?host=db1" --json '{"reason":"new disk","for":"2h"}'`,
			Handler:       rest.InOut(h.pauseSchedules),
		},
		{
			Pattern:     "POST /v1/schedules/resume",
			OperationID: "resumeSchedules",
			Permission:  access.Operate,
			Summary:     "Resume multiple schedules",
			Description: "Ends one maintenance window for the matching schedules that your roles cover, and leaves their other pauses unchanged. " +
				"By default, that is the window that was started with the same filter, or else the only window of the matching schedules, " +
				"unless it was already open when another window started. Returns 409 ambiguous_window if there are several.",
			Params:        params("The name of the window to end. It needs no filter."),
			Returns:       "The window, its schedules, and the schedules that stay paused.",
			ErrorStatuses: []int{http.StatusNotFound},
			CurlExample:   `-X POST "$ORRERY/v1/schedules/resume?host=db1"`,
			Handler:       rest.Out(h.resumeSchedules),
		},
	}
}

// maintenance is a request to start or end a maintenance window.
type maintenance struct {
	command.PauseSchedules
	filter scheduleFilter
	now    job.Time
}

func (h *Handler) pauseSchedules(x *rest.Exchange, body rest.Body[api.PauseRequest]) (*api.MaintenanceResult, error) {
	pause, err := h.DecodePause(x, body.RawJSON)
	if err != nil {
		return nil, err
	}
	return h.changeWindow(x, command.PauseSchedules{Paused: true, Reason: pause.Reason, Until: pause.Until})
}

func (h *Handler) resumeSchedules(x *rest.Exchange) (*api.MaintenanceResult, error) {
	return h.changeWindow(x, command.PauseSchedules{})
}

// changeWindow completes cmd from the request's query, and commits it.
func (h *Handler) changeWindow(x *rest.Exchange, cmd command.PauseSchedules) (*api.MaintenanceResult, error) {
	m := &maintenance{PauseSchedules: cmd, now: h.Machine.Now()}
	result := &api.MaintenanceResult{Schedules: []string{}, DryRun: x.Query.Boolean("dry_run", false)}
	if err := m.parseQuery(x.Query); err != nil {
		return nil, err
	}

	if err := h.CatchUpOnce(x); err != nil {
		return nil, err
	}
	rejection := h.planMaintenance(x, m, result)
	if result.DryRun {
		return result, rejection
	}

	m.Names = result.Schedules
	res, err := h.ProposeChecked(x, 0, &m.PauseSchedules, rejection)
	// If a request to resume is replayed, its window has already ended. The plan above may then describe
	// another window, so report only the recorded count.
	if res.Replayed && !m.Paused {
		result = &api.MaintenanceResult{Schedules: []string{}}
	}
	result.Changed = res.AffectedCount
	return result, err
}

func (m *maintenance) parseQuery(q *rest.Query) error {
	m.filter = parseScheduleFilter(q)
	m.FilterHash = m.filter.hash()
	windows := q.ValidatedNames("window")
	if len(windows) > 1 {
		q.AddErrorf("invalid_value", "window", "has %d names; specify one", len(windows))
	} else if len(windows) == 1 {
		m.Window = windows[0]
	}

	hasFilter := !reflect.ValueOf(m.filter).IsZero()
	endsNamedWindow := !m.Paused && m.Window != ""
	hasSelection := q.Boolean("all", false) || hasFilter || endsNamedWindow
	if !hasSelection && q.Err() == nil {
		q.AddErrorf("missing_parameter", "all", "must be true if there is no filter")
	}
	return q.Err()
}

// planMaintenance chooses the window, and fills in the result.
func (h *Handler) planMaintenance(x *rest.Exchange, m *maintenance, result *api.MaintenanceResult) (err error) {
	if err := h.checkNamedSchedules(x, m.filter.names); err != nil {
		return err
	}

	var rows []*model.Schedule
	rows, result.Denied = h.maintenanceTargets(x, m)
	switch {
	case m.Window != "": // the request names the window
	case m.Paused:
		m.Window = shortHash(x.Principal.Name, m.FilterHash, m.Reason)
	default:
		m.Window, err = m.chooseWindow(rows)
	}
	if err != nil {
		return err
	}

	m.describe(rows, result)
	if n := len(result.Schedules); n > job.MaxWindowSchedules {
		return rest.BadRequest("out_of_range", "%d schedules match, but the limit is %d; use a narrower filter", n, job.MaxWindowSchedules)
	}
	return nil
}

// describe adds the window to result, with the schedules that enter or leave it, and any other pauses that they have.
func (m *maintenance) describe(rows []*model.Schedule, result *api.MaintenanceResult) {
	result.Window = m.Window
	for _, row := range rows {
		pauses := row.PausesAt(m.now)
		var others []job.SchedulePause
		isInWindow := false
		for _, pause := range pauses {
			if pause.Window != "" && pause.Window == m.Window {
				isInWindow = true
			} else {
				others = append(others, *pause.Public())
			}
		}
		if m.Paused || isInWindow {
			result.Schedules = append(result.Schedules, row.Name)
		}
		if len(others) > 0 {
			result.AlsoPaused = append(result.AlsoPaused, api.PausedSchedule{Name: row.Name, Pauses: others})
		}
	}
}

// checkNamedSchedules returns an error unless all of the schedules exist and the client may change them.
func (h *Handler) checkNamedSchedules(x *rest.Exchange, names []string) error {
	for _, name := range names {
		row, err := h.Machine.Schedule(x.NamespacedKey(name))
		if err != nil {
			return job.Errorf(job.NotFound, job.ErrScheduleNotFound.Code, "schedule %q not found", name)
		}
		if !x.Principal.Can(access.Operate, h.ScheduleTarget(row.Namespace, &row.ScheduleSpec)) {
			return x.Principal.DeniedFor(access.Operate, "schedule "+name)
		}
	}
	return nil
}

// maintenanceTargets returns the selected schedules that the client may change, and the names of those
// that it may only view. For resuming, a filter also selects the schedules that it paused and no longer matches.
func (h *Handler) maintenanceTargets(x *rest.Exchange, m *maintenance) (rows []*model.Schedule, denied []string) {
	isFailing := h.newFailingTest(x)
	everySchedule := new(scheduleFilter)
	for row := range h.matchingSchedules(x, everySchedule, isFailing, "") {
		selected := h.matches(&m.filter, isFailing, row)
		if !m.Paused {
			isPausedMatch := selected && row.Paused
			wasPausedByFilter := slices.ContainsFunc(row.PausesAt(m.now), m.hasSameFilter)
			selected = isPausedMatch || wasPausedByFilter
		}
		if !selected {
			continue
		}

		target := h.ScheduleTarget(row.Namespace, &row.ScheduleSpec)
		switch {
		case x.Principal.Can(access.Operate, target):
			rows = append(rows, row)
		case x.Principal.Can(access.View, target):
			denied = append(denied, row.Name)
		}
	}
	return rows, denied
}

func (m *maintenance) hasSameFilter(p model.SchedulePause) bool { return p.FilterHash == m.FilterHash }

// chooseWindow returns the window to end if the request names none, or "" if there is none to end. The candidates
// are the windows that were started with the request's filter, or else all windows of the selected schedules.
//
// If a later window has overlapped a window, the earlier one can be chosen only by its filter. Otherwise, a request
// that is meant for the later window, but arrives after that has ended, would end the earlier one by mistake.
func (m *maintenance) chooseWindow(rows []*model.Schedule) (string, error) {
	var pauses []model.SchedulePause
	for _, row := range rows {
		pauses = append(pauses, row.PausesAt(m.now)...)
	}

	byFilter := slices.ContainsFunc(pauses, m.hasSameFilter)
	windows := map[string]string{} // descriptions by name
	var chosen string
	var overlapped bool
	for _, pause := range pauses {
		isCandidate := pause.Window != "" && (!byFilter || m.hasSameFilter(pause))
		if isCandidate {
			windows[pause.Window] = fmt.Sprintf("%s (%s)", pause.Window, cmp.Or(pause.Reason, "started "+pause.At.String()))
			chosen = pause.Window
			overlapped = overlapped || pause.Overlapped
		}
	}

	switch {
	case len(windows) > 1:
		descriptions := textutil.ListNames(slices.Sorted(maps.Values(windows)))
		return "", job.Errorf(job.Conflict, "ambiguous_window", "the schedules are in %d maintenance windows: %s",
			len(windows), descriptions).
			WithHint("nothing was resumed; name the window to end, as in %s", job.Mention("schedule resume --window NAME"))
	case overlapped && !byFilter:
		return "", nil
	}
	return chosen, nil
}

func shortHash(parts ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	return hex.EncodeToString(sum[:4])
}
